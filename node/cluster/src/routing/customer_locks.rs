//! Queues the requests that change the same customer through this node.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use reckoner_core::base::id::AccountId;
use tokio::sync::{Mutex, OwnedMutexGuard};

/// A lock for each customer that has a request in progress.
#[derive(Default)]
pub struct CustomerLocks(parking_lot::Mutex<BTreeMap<AccountId, Weak<Mutex<()>>>>);

impl CustomerLocks {
    /// Waits for the customer's earlier requests.
    pub async fn lock(&self, customer: &AccountId) -> OwnedMutexGuard<()> {
        self.lock_of(customer).lock_owned().await
    }

    pub fn is_locked(&self, customer: &AccountId) -> bool {
        self.0.lock().get(customer).is_some_and(|lock| lock.strong_count() > 0)
    }

    fn lock_of(&self, customer: &AccountId) -> Arc<Mutex<()>> {
        let mut locks = self.0.lock();
        locks.retain(|_, lock| lock.strong_count() > 0);
        let lock = locks.get(customer).and_then(Weak::upgrade).unwrap_or_default();
        locks.insert(customer.clone(), Arc::downgrade(&lock));
        lock
    }
}

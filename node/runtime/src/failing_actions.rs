//! The automatic actions that keep failing on this node, for the exception queue.
//!
//! A shard's leader repeats them every minute, so a new leader soon has the same list and nothing is replicated.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use reckoner_core::base::id::AccountId;
use tokio::time::Instant;

use crate::internal::FailingAction;

/// An action that was not attempted for so long is no longer due, or has moved to another node.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(300);

/// The most that a node reports.
const REPORTED_MAX: usize = 1_000;

#[derive(Default)]
pub struct FailingActions(Mutex<BTreeMap<(AccountId, &'static str), Failure>>);

struct Failure {
    at: Instant,
    is_repeated: bool,
    reason: String,
}

impl FailingActions {
    /// Records the result of an attempt. `action` is its subject in the exception queue.
    pub fn note(&self, customer: &AccountId, action: &'static str, result: Result<(), String>) {
        let (mut failures, key) = (self.0.lock(), (customer.clone(), action));
        let is_repeated = failures.remove(&key).is_some();
        if let Err(reason) = result {
            if !is_repeated {
                tracing::warn!(%customer, action, reason, "an automatic action failed");
            }
            failures.insert(key, Failure { at: Instant::now(), is_repeated, reason });
        }
    }

    /// The actions whose last two attempts have failed.
    pub fn report(&self) -> Vec<FailingAction> {
        let mut failures = self.0.lock();
        failures.retain(|_, failure| failure.at.elapsed() < FORGOTTEN_AFTER);
        let repeated = failures.iter().filter(|(_, failure)| failure.is_repeated).take(REPORTED_MAX);
        Vec::from_iter(repeated.map(|((customer, action), failure)| FailingAction {
            customer: customer.to_string(),
            action: (*action).to_owned(),
            reason: failure.reason.clone(),
        }))
    }
}

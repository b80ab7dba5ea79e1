//! Remembers the headroom of the customers whose authorizations this node has decided.

use std::sync::Arc;

use quick_cache::Weighter;
use quick_cache::sync::Cache;
use reckoner_core::base::id::AccountId;
use reckoner_shard::machine::authorization::headroom::Headroom;

/// The estimated memory, which is enough for about 20,000 customers.
const BYTES_MAX: u64 = 128 << 20;
const CUSTOMERS: usize = 20_000;

/// An entry may be out of date. Screening compares it with the customer's state before each use.
pub struct Headrooms(Cache<AccountId, Arc<Headroom>, BySize>);

#[derive(Clone)]
struct BySize;

impl Weighter<AccountId, Arc<Headroom>> for BySize {
    fn weight(&self, _: &AccountId, headroom: &Arc<Headroom>) -> u64 {
        headroom.bytes() as u64
    }
}

impl Default for Headrooms {
    fn default() -> Self {
        Headrooms(Cache::with_weighter(CUSTOMERS, BYTES_MAX, BySize))
    }
}

impl Headrooms {
    pub fn get(&self, customer: &AccountId) -> Option<Arc<Headroom>> {
        self.0.get(customer)
    }

    pub fn insert(&self, customer: AccountId, headroom: Headroom) {
        self.0.insert(customer, Arc::new(headroom));
    }
}

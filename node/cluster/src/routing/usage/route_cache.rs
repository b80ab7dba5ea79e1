//! A node's cache of where each account's usage goes, and of the catalogue that describes it there. An entry may be
//! out of date: the shard rejects usage that does not belong to it, and the account is then looked up again.

use std::hash::BuildHasher as _;
use std::sync::Arc;

use hashbrown::{DefaultHashBuilder, HashTable};
use parking_lot::RwLock;
use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::time::Period;
use reckoner_core::pricing::catalogue::Catalogue;

/// Accounts in the cache, at about 170 bytes each. A full cache is emptied.
const ACCOUNTS_MAX: usize = 1 << 20;

/// The customers of one account over time.
pub struct Route {
    account: AccountId,
    /// Most accounts have only one customer, which is kept inline.
    first: Destination,
    later: Box<[Destination]>,
}

/// Where an account's usage of one period goes.
pub struct Destination {
    pub customer: AccountId,
    pub slot: Slot,
    pub period: Period,
    /// The customer's newest catalogue. `None` if the replica that answered is behind.
    pub catalogue: Option<Arc<Catalogue>>,
}

impl Route {
    /// `None` for an account that has never had a customer.
    pub(super) fn new(account: AccountId, mut destinations: impl Iterator<Item = Destination>) -> Option<Route> {
        Some(Route { account, first: destinations.next()?, later: destinations.collect() })
    }

    pub fn destinations(&self) -> impl Iterator<Item = &Destination> {
        std::iter::once(&self.first).chain(&self.later)
    }
}

/// Only ever looked up, never iterated.
#[derive(Default)]
pub struct RouteCache {
    hasher: DefaultHashBuilder,
    routes: RwLock<HashTable<Arc<Route>>>,
}

impl RouteCache {
    pub(super) fn get_all(&self, accounts: &[&str]) -> Vec<Option<Arc<Route>>> {
        let routes = self.routes.read();
        let find = |account: &&str| routes.find(self.hasher.hash_one(account), |own| own.account.as_str() == *account);
        accounts.iter().map(|account| find(account).cloned()).collect()
    }

    /// Replaces the routes of these accounts. `None` removes one.
    pub(super) fn put_all(&self, accounts: &[AccountId], found: &[Option<Arc<Route>>]) {
        let (mut routes, hash) = (self.routes.write(), |account: &AccountId| self.hasher.hash_one(account.as_str()));
        if routes.len() + accounts.len() > ACCOUNTS_MAX {
            routes.clear();
        }
        for (account, route) in accounts.iter().zip(found) {
            if let Ok(old) = routes.find_entry(hash(account), |own| own.account == *account) {
                old.remove();
            }
            if let Some(route) = route {
                routes.insert_unique(hash(account), route.clone(), |own| hash(&own.account));
            }
        }
    }
}

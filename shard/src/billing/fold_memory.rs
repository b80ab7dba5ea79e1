//! The dimensions of the items that clauses charge, such as a tax on one service. Bill after bill has the same ones, so
//! they are made once.

use std::cell::RefCell;
use std::hash::BuildHasher as _;
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashTable;

use crate::base::id::ClauseId;
use crate::base::text::is_same_text;
use crate::usage::series::Dimensions;

/// About 1 MB.
const KNOWN_MAX: usize = 4_096;

/// Only looked up, and no bill depends on what it holds.
#[derive(Default)]
pub struct ChargeNames(RefCell<HashTable<Arc<Dimensions>>>);

impl ChargeNames {
    /// The service, with the clause as usage type.
    pub fn of(&self, service: &str, clause: &ClauseId) -> Arc<Dimensions> {
        let (mut known, clause) = (self.0.borrow_mut(), clause.as_str());
        let hash = |service: &str, clause: &str| FixedState::default().hash_one((service, clause));
        let is_it =
            |own: &Arc<Dimensions>| is_same_text(&own.service, service) && is_same_text(&own.usage_type, clause);
        if let Some(dimensions) = known.find(hash(service, clause), is_it) {
            return dimensions.clone();
        }

        if known.len() >= KNOWN_MAX {
            known.clear();
        }
        let (operation, region, attributes) = Default::default();
        let new = Dimensions { service: service.into(), usage_type: clause.into(), operation, region, attributes };
        let hash_of = |own: &Arc<Dimensions>| hash(&own.service, &own.usage_type);
        known.insert_unique(hash(service, clause), Arc::new(new), hash_of).get().clone()
    }
}

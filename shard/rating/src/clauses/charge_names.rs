//! The dimensions of the items that clauses charge, such as a tax on one service. Bill after bill has the same ones.

use std::hash::BuildHasher as _;
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use reckoner_core::base::id::ClauseId;
use reckoner_core::base::text::{Ends, is_same_text};
use reckoner_core::usage::series::Dimensions;

/// Dimensions that are kept: about 1 MB.
const NAMES_MAX: usize = 4_096;

/// Only looked up.
#[derive(Default)]
pub(crate) struct ChargeNames(HashTable<Arc<Dimensions>>);

impl ChargeNames {
    /// The service, with the clause as usage type.
    pub fn of(&mut self, service: &str, clause: &ClauseId) -> Arc<Dimensions> {
        let (known, clause) = (&mut self.0, clause.as_str());
        let hash = |service: &str, clause: &str| {
            let [service, clause] = [service, clause].map(|text| Ends::of(text.as_bytes()).words);
            FixedState::default().hash_one((service.0 ^ clause.1.rotate_left(32), service.1 ^ clause.0))
        };
        let is_it =
            |own: &Arc<Dimensions>| is_same_text(&own.service, service) && is_same_text(&own.usage_type, clause);
        if let Some(dimensions) = known.find(hash(service, clause), is_it) {
            return dimensions.clone();
        }

        if known.len() >= NAMES_MAX {
            known.clear();
        }
        let (operation, region, attributes) = Default::default();
        let new = Dimensions { service: service.into(), usage_type: clause.into(), operation, region, attributes };
        let hash_of = |own: &Arc<Dimensions>| hash(&own.service, &own.usage_type);
        known.insert_unique(hash(service, clause), Arc::new(new), hash_of).get().clone()
    }
}

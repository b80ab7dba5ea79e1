//! Shares the dimensions of archived series that are read one customer after another. Equal ones are then compared and
//! encoded by their address.

use std::hash::BuildHasher as _;
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashTable;

use crate::base::text::is_same_text;
use crate::machine::encoding::snapshot_rows::dimensions_from_wire;
use crate::machine::encoding::wire_state;
use crate::usage::series::Dimensions;

/// Dimensions that are kept: about 1 MB.
const KNOWN_MAX: usize = 4_096;

/// Each with its hash. Only looked up.
#[derive(Default)]
pub(in crate::machine) struct KnownDimensions(HashTable<(u64, Arc<Dimensions>)>);

impl KnownDimensions {
    pub fn of(&mut self, wire: &wire_state::Dimensions) -> Arc<Dimensions> {
        let names = [&wire.service, &wire.usage_type, &wire.operation, &wire.region];
        let hash = FixedState::default().hash_one((names, &wire.attributes));
        let is_it = |(_, own): &(u64, Arc<Dimensions>)| {
            let mut own_names = [&own.service, &own.usage_type, &own.operation, &own.region].into_iter().zip(names);
            own_names.all(|(own, name)| is_same_text(own, name))
                && own.attributes.iter().flat_map(|(name, value)| [name, value]).eq(&wire.attributes)
        };
        if let Some((_, known)) = self.0.find(hash, is_it) {
            return known.clone();
        }
        if self.0.len() >= KNOWN_MAX {
            self.0.clear();
        }
        self.0.insert_unique(hash, (hash, Arc::new(dimensions_from_wire(wire))), |own| own.0).get().1.clone()
    }
}

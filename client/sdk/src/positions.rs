//! How far in the logs acknowledgements reach.

use std::collections::BTreeMap;

use crate::proto::Position;

/// The highest position of each shard. A log may take batches in another order than they are answered in, so the
/// latest answer need not have it.
#[derive(Clone, Debug, Default)]
pub struct Positions(BTreeMap<u32, Position>);

impl Positions {
    /// Takes a position in, unless its shard has a higher one.
    pub fn raise(&mut self, position: Position) {
        let known = self.0.entry(position.shard).or_insert(position);
        if position.index > known.index {
            *known = position;
        }
    }

    /// By shard.
    pub fn to_vec(&self) -> Vec<Position> {
        self.0.values().copied().collect()
    }
}

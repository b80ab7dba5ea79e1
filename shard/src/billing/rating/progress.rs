//! The progress that a pool takes over from the other prices of its cycle.

use crate::base::money::{Money, Quantity};

/// The position of a part in its cycle. The default is that of a pool which lasts the whole cycle.
#[derive(Clone, Copy, Default)]
pub(super) struct Progress {
    /// The free units that earlier parts have used.
    pub free_used: Quantity,
    /// The paid units of earlier parts, and of later ones.
    pub before: Quantity,
    pub after: Quantity,
    /// A later part charges the flat fee of a cycle without usage.
    pub has_later_flat_fee: bool,
    /// `None` if the pool has its limits to itself.
    pub shared_maximum: Option<SharedMaximum>,
}

#[derive(Clone, Copy)]
pub(super) struct SharedMaximum {
    pub size: Option<Money>,
    /// By earlier parts.
    pub used: Money,
}

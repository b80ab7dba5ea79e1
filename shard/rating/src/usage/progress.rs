//! The progress that a pool takes over from the other prices of its cycle.

use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::pricing::document::price::Model;
use reckoner_core::pricing::rate::{Ladder, Slice};

use super::charge_part::ChargePart;
use crate::body::bill::Source;

/// The position of a part in its cycle. The default is that of a pool which lasts the whole cycle.
#[derive(Default)]
pub(super) struct Progress {
    /// The free units that earlier parts have used.
    pub free_used: Quantity,
    /// The paid units of earlier parts, and of later ones.
    pub before: Quantity,
    pub after: Quantity,
    /// The charges of earlier parts in the tier where this one starts.
    pub tier_cost: Money,
    /// The series of earlier parts, for a price that looks at their levels or their records.
    pub earlier: Vec<usize>,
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

/// The sum of the `charges` in the tier that holds `height`, if it is a graduated tier with a cap. Otherwise zero.
pub(super) fn capped_tier_cost<'c>(
    ladder: &Ladder,
    height: Quantity,
    charges: impl IntoIterator<Item = &'c ChargePart>,
) -> Money {
    let tier = ladder.tiers.iter().rfind(|tier| tier.begin < height && tier.end.is_none_or(|end| height < end));
    let tier = tier.filter(|tier| tier.cap.is_some() && !matches!(ladder.model, Model::Volume | Model::Stairstep));
    let Some(begin) = tier.map(|tier| tier.begin) else { return Money::ZERO };
    let is_in_tier = |charge: &&ChargePart| matches!(&charge.source, Source::Price { tier, .. } if tier.begin >= begin);
    Money(charges.into_iter().filter(is_in_tier).fold(0, |sum, charge| charge.amount.abs().saturating_add(sum)))
}

/// A tier's cap holds for all parts together. The first of a part's `slices` gets what the `earlier` cost leaves of it.
pub(super) fn keep_tier_cap(ladder: &Ladder, slices: &mut [Slice], earlier: Money) {
    if let Some(slice) = slices.first_mut().filter(|_| !earlier.is_zero())
        && let Some(cap) = ladder.tiers[slice.tier].cap
    {
        slice.amount = slice.amount.min(Money((cap.0 - earlier.0).max(0)));
    }
}

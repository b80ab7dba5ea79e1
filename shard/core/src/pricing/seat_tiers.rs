//! The tiers of a per-seat fee. Each tier is billed as a fee of its own under the fee's SKU, so a seat change charges
//! and credits only the tiers that it affects.

use super::compile::ladder::number;
use super::document::fee::{FeeDocument, Prorate, SeatModel};
use super::limits::{FEE_MAX, FEE_QUANTITY_MAX};
use crate::base::money::{Money, Quantity};
use crate::base::problem::{DocumentPath, Problems};

const SEAT_TIERS_MAX: usize = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SeatTier {
    model: SeatModel,
    above: Quantity,
    up_to: Quantity,
}

impl SeatTier {
    /// The seats that are charged at this tier's amount.
    pub fn charged(&self, seats: Quantity) -> Quantity {
        match self.model {
            SeatModel::Graduated => Quantity((seats.min(self.up_to).0 - self.above.0).max(0)),
            SeatModel::Volume if self.above < seats && seats <= self.up_to => seats,
            SeatModel::Volume => Quantity::ZERO,
        }
    }
}

/// The tiers of a plan's fee, each with the amount for one seat. Empty for a fee with a single amount.
pub(super) fn compile(fee: &FeeDocument, path: &DocumentPath, problems: &mut Problems) -> Vec<(SeatTier, Money)> {
    if fee.model.is_none() && fee.tiers.is_empty() {
        return Vec::new();
    }
    let conflicts = [
        (fee.tiers.is_empty(), "has a `model` but no `tiers`", "add `tiers`, or remove `model`"),
        (fee.model.is_none(), "has `tiers` but no `model`", "set `model` to `graduated` or `volume`"),
        (!fee.per_seat, "has `tiers`, but is not charged per seat", "set `per_seat: true`"),
        (!fee.amount.is_empty(), "has both `amount` and `tiers`", "remove `amount`; each tier has its own"),
        (fee.free_seats.is_some(), "has both `free_seats` and `tiers`", "give the first tier an `amount` of 0 instead"),
        (fee.prorate == Prorate::None, "has `tiers`, which need proration", "remove `prorate: none`"),
        (fee.tiers.len() > SEAT_TIERS_MAX, "has too many tiers", &format!("use at most {SEAT_TIERS_MAX}")),
    ];
    let conflict = conflicts.iter().find(|(applies, ..)| *applies);
    let (Some(model), None) = (fee.model, conflict) else {
        conflict
            .into_iter()
            .for_each(|(_, fault, help)| problems.error(path, format!("fee {} {fault}", fee.id), *help));
        return Vec::new();
    };

    let (mut tiers, mut above) = (Vec::new(), Quantity::ZERO);
    for (index, tier) in fee.tiers.iter().enumerate() {
        let (path, is_last) = (path.key("tiers").index(index), index + 1 == fee.tiers.len());
        let bound =
            tier.up_to.as_ref().map(|text| number(text, "up_to", FEE_QUANTITY_MAX, &path.key("up_to"), problems));
        if bound.is_none() != is_last || bound.is_some_and(|bound| bound <= above) {
            let message = format!("the tiers of fee {} must cover every number of seats exactly once", fee.id);
            problems.error(
                &path,
                message,
                "give each tier a higher `up_to` than the one before, and the last tier none",
            );
        }
        let up_to = bound.unwrap_or(FEE_QUANTITY_MAX);
        let amount = number(&tier.amount, "amount", FEE_MAX, &path.key("amount"), problems);
        tiers.push((SeatTier { model, above, up_to }, amount));
        above = up_to;
    }
    tiers
}

//! Turns the true-up of a price's minimum into the units that would have met it, so that private rates apply to them.
//!
//! The minimum is measured at the list price. Without this, usage at a private rate would replace a true-up at the list
//! price, and more usage would cost less.

use reckoner_core::base::money::{Money, Quantity, Rate};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_core::pricing::document::pool::PoolPeriod;
use reckoner_core::pricing::document::price::Model;

use crate::body::bill::{Line, PricePart, Source};
use crate::draft::{Draft, Terms};

pub(crate) fn is_price_true_up(line: &Line) -> bool {
    matches!(line.source, Source::PricePart { part: PricePart::Minimum { .. }, .. })
}

impl Terms<'_> {
    /// The paid usage lines of an item with their units, and its true-ups with the units that they stand for.
    pub(crate) fn slices_with_missing_units<'d>(
        &self,
        draft: &'d Draft<'_>,
        item: usize,
    ) -> impl Iterator<Item = (&'d Line, Quantity)> {
        let rate = self.rate_of_missing_units(draft, item);
        let true_ups = draft.charged(item).filter(|line| is_price_true_up(line) && line.amount > Money::ZERO);
        let missing = true_ups.filter_map(move |line| {
            Some((line, Quantity(multiply_divide(line.amount.0, Rate::ONE.0, rate?.0, Rounding::HalfUp)?)))
        });
        draft.paid_slices(item).chain(missing)
    }

    /// The rate of the first tier. `None` if the price does not charge each unit by itself.
    fn rate_of_missing_units(&self, draft: &Draft<'_>, item: usize) -> Option<Rate> {
        let price = self.catalogue.price(self.catalogue.sku(self.used[*draft.items.get(item)?].sku).price);
        let is_by_unit = !matches!(price.ladder.model, Model::Volume | Model::Stairstep | Model::Package);
        let applies =
            is_by_unit && price.period != PoolPeriod::ContractYear && self.input.rules.settles_floors_together;
        let first = price.ladder.tiers.first().filter(|tier| applies && tier.block.is_none())?;
        Some(first.rate).filter(|rate| *rate > Rate::ZERO)
    }
}

//! Compares the prices of two catalogue versions over time. All times are a customer's local times.

use std::collections::BTreeSet;

use crate::base::time::{DAY, Period, Timestamp};
use crate::pricing::catalogue::{Catalogue, Convert, Price, SeriesPattern, Sku};
use crate::pricing::rate::Ladder;

impl Catalogue {
    /// Whether both versions charge the same for a SKU at a time, or both lack the SKU.
    pub fn has_same_price(&self, other: &Catalogue, sku: &str, at: Timestamp) -> bool {
        self.price_at(sku, at) == other.price_at(sku, at)
    }

    /// The first time from `from` on at which the two versions price a SKU differently.
    pub fn first_price_difference(&self, other: &Catalogue, sku: &str, from: Timestamp) -> Option<Timestamp> {
        let dates = self.change_dates(sku).chain(other.change_dates(sku)).filter(|date| *date > from);
        dates.chain([from]).filter(|at| !self.has_same_price(other, sku, *at)).min()
    }

    /// The dates in the `changes` of a SKU's price.
    pub fn change_dates(&self, sku: &str) -> impl Iterator<Item = Timestamp> {
        let price = self.sku_by_id(sku).map(|index| self.price(self.sku(index).price));
        price.into_iter().flat_map(|price| price.changes.iter().map(|(from, _)| *from))
    }

    /// The days at which its prices divide usage that machine version 3 counts without days. A trial can end on any
    /// later day, which [`Timestamp::END`] stands for.
    pub fn days_beyond_version_3(&self) -> BTreeSet<Timestamp> {
        let (mut days, has_trial) = (BTreeSet::new(), self.plans().any(|plan| plan.trial.is_some()));
        for meter in self.meters().iter().filter(|meter| !meter.has_daily_sums()) {
            let is_sum = meter.aggregation.rules().is_additive;
            days.extend(&meter.price_days);
            days.extend((is_sum && meter.is_rated_by_day).then(|| Timestamp(self.effective.start().0 + DAY)));
            days.extend((is_sum && has_trial).then_some(Timestamp::END));
        }
        days
    }

    /// The day from which this version bills differently than `base`, if that is after the start of its first cycle.
    /// The version cannot change a bill whose period ends by that day.
    pub fn changes_from(&self, base: &Catalogue) -> Option<Timestamp> {
        let start = self.effective.start();
        // A dated change that repeats the current rate differs only by its date.
        let new_dates = base.skus().iter().map(|sku| sku.id.as_str()).flat_map(|sku| {
            self.change_dates(sku).filter(move |day| !base.change_dates(sku).any(|known| known == *day))
        });
        let first = self.first_difference(base, start).or_else(|| new_dates.min());
        first.filter(|day| *day > start && self.skus().len() == base.skus().len())
    }

    /// Whether this version has more SKUs than `base`, and otherwise bills a period alike.
    pub fn extends_during(&self, base: &Catalogue, period: &Period) -> bool {
        self.skus().len() > base.skus().len()
            && self.first_difference(base, period.from).is_none_or(|day| day >= period.until)
    }

    /// Ignores the SKUs that `base` lacks.
    fn first_difference(&self, base: &Catalogue, from: Timestamp) -> Option<Timestamp> {
        if self.fingerprint.rest != base.fingerprint.rest {
            return Some(from);
        }
        let prices = base.skus().iter().filter_map(|sku| self.first_price_difference(base, sku.id.as_str(), from));
        let (plans, base_plans) = (self.plan_versions(), base.plan_versions());
        prices.chain(plans.symmetric_difference(&base_plans).map(|(_, day, _)| *day)).min()
    }

    /// Everything that decides a SKU's charge at a time.
    fn price_at(&self, sku: &str, at: Timestamp) -> Option<(&SeriesPattern, &Convert, Price)> {
        let Sku { matches, convert, price, .. } = self.sku(self.sku_by_id(sku)?);
        let price = self.price(*price);
        let ladder = price.ladder_at(at).clone();
        Some((matches, convert, Price { name: None, ladder, changes: Vec::new(), ..price.clone() }))
    }
}

impl Price {
    fn ladder_at(&self, at: Timestamp) -> &Ladder {
        self.changes.iter().rfind(|(from, _)| *from <= at).map_or(&self.ladder, |(_, ladder)| ladder)
    }
}

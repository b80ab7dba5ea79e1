//! The utilisation, coverage, amortised cost and saving of reservations in one cycle.

use std::collections::BTreeMap;

use reckoner_core::base::id::{AccountId, ClauseId, PriceId, SkuId};
use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::active::Span;
use reckoner_core::pricing::reservation::document::ReservationCategory;
use reckoner_core::usage::series::SeriesKey;

use super::hours::{Clock, HourSet};
use super::sweep::{Benefit, ReservedUsage, Slice};
use crate::input::FoldInput;
use crate::open_items::amounts::scaled;

/// The reservations of a customer in one cycle.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReservationReport {
    /// By id.
    pub reservations: Vec<ReservationRow>,
    /// Usage that several reservations match counts once.
    pub total: Savings,
}

/// One reservation in one cycle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReservationRow {
    pub id: ClauseId,
    pub plan: PriceId,
    pub owner: AccountId,
    pub category: ReservationCategory,
    pub seats: Quantity,
    /// In local time.
    pub term: Span,
    pub budget: Quantity,
    pub used: Quantity,
    pub savings: Savings,
}

/// Amounts in the catalogue's currency. On-demand costs are after private rates, and before other discounts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Savings {
    /// The on-demand cost of the payer's usage that could be covered, within the term.
    pub eligible: Money,
    /// The part of it that is covered.
    pub covered: Money,
    pub amortised: Money,
}

impl Savings {
    pub fn saving(&self) -> Money {
        Money(self.covered.0 - self.amortised.0)
    }
}

impl ReservationReport {
    /// `payers` come from a fold of the input.
    pub(crate) fn new(input: &FoldInput<'_>, payers: &[ReservedUsage]) -> ReservationReport {
        let (clock, mut report) =
            (Clock::new(&input.hierarchy.calendar, &input.period()), ReservationReport::default());
        for ReservedUsage { slices, benefits } in payers {
            let mut eligible_hours = vec![HourSet::default(); slices.len()];
            for benefit in benefits.iter().filter(|benefit| !benefit.reservation.times.is_empty()) {
                let lengths = (0..).zip(clock.lengths(&benefit.reservation, Timestamp::END));
                let (hours, mut eligible) =
                    (HourSet::from_iter(lengths.filter(|hour| hour.1 > 0).map(|hour| hour.0)), 0);
                for (position, _) in benefit.candidates.iter() {
                    eligible += slices[*position].cost_within(hours);
                    eligible_hours[*position].add(hours);
                }
                report.reservations.push(row(benefit, Money(eligible)));
                report.total.covered.0 += benefit.covered.0;
            }
            report.total.amortised.0 += benefits.iter().map(|benefit| benefit.cost.0).sum::<i128>();
            report.total.eligible.0 +=
                slices.iter().zip(eligible_hours).map(|(slice, hours)| slice.cost_within(hours)).sum::<i128>();
        }
        report.reservations.sort_by(|one, other| one.id.cmp(&other.id));
        report
    }
}

fn row(Benefit { reservation, budget, used, covered, cost, .. }: &Benefit, eligible: Money) -> ReservationRow {
    ReservationRow {
        id: reservation.id.clone(),
        plan: reservation.plan.clone(),
        owner: reservation.owner.account().clone(),
        category: reservation.terms.category,
        seats: reservation.seats,
        term: reservation.term,
        budget: *budget,
        used: *used,
        savings: Savings { eligible, covered: *covered, amortised: *cost },
    }
}

impl Slice {
    fn cost_within(&self, hours: HourSet) -> i128 {
        if hours.includes(self.usage.all) {
            return self.cost.0;
        }
        let by_hour = self.usage.hours.iter().zip(&self.usage.units);
        let units = by_hour.filter(|(hour, _)| hours.contains(**hour)).map(|(_, units)| units).sum();
        scaled(self.cost.0, units, self.quantity.0)
    }
}

/// The covered on-demand cost of each series and SKU, by day of the cycle from 0.
pub(crate) fn covered_by_day(payers: &[ReservedUsage]) -> BTreeMap<(&SeriesKey, &SkuId), [i128; 31]> {
    let mut all = BTreeMap::new();
    for slice in payers.iter().flat_map(|payer| &payer.slices).filter(|slice| !slice.covered.0.is_zero()) {
        let days: &mut [i128; 31] = all.entry((&slice.series, &slice.sku)).or_default();
        for ((hour, units), left) in slice.usage.hours.iter().zip(&slice.usage.units).zip(&slice.usage.left) {
            days[usize::from(hour / 24)] += scaled(slice.cost.0, units - left, slice.quantity.0);
        }
    }
    all
}

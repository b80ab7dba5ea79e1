//! Spends the hourly budgets of one payer's reservations on its usage.
//!
//! Hours do not affect each other. Each reservation therefore goes through the usage once, in its own order, and visits
//! only the hours that still have both budget and usage.

use std::sync::Arc;

use ethnum::I256;
use reckoner_core::base::id::SkuId;
use reckoner_core::base::money::{Money, Quantity, Rate};
use reckoner_core::base::wide::{Rounding, divide};
use reckoner_core::usage::series::SeriesKey;

use super::hours::{ExactBudget, HourSet};
use super::reservation::Reservation;

/// One payer's reservations in a cycle, and the usage that they can cover.
#[derive(Debug, Default)]
pub struct ReservedUsage {
    /// In the order of their lines.
    pub(super) slices: Vec<Slice>,
    /// In the order in which they apply.
    pub(super) benefits: Vec<Benefit>,
}

/// A paid usage line.
#[derive(Debug)]
pub(super) struct Slice {
    pub item: usize,
    pub line: u32,
    pub series: SeriesKey,
    pub sku: SkuId,
    pub quantity: Quantity,
    /// The on-demand cost of the quantity.
    pub cost: Money,
    /// The on-demand price of a unit, without the rounding of the line.
    pub price: Rate,
    /// The units and the cost that reservations have covered.
    pub covered: (Quantity, Money),
    pub usage: HourlyUsage,
}

/// The units of a slice in each hour that has any.
#[derive(Debug, Default)]
pub(super) struct HourlyUsage {
    pub hours: Vec<u16>,
    pub units: Vec<i128>,
    /// The units that are not covered.
    pub left: Vec<i128>,
    pub all: HourSet,
    /// The hours with units that are not covered.
    open: HourSet,
}

/// The positions of the slices that a plan matches, in the order in which it takes them, with their rates.
pub(super) type Candidates = Arc<[(usize, Rate)]>;

/// The result of one reservation.
#[derive(Debug)]
pub(super) struct Benefit {
    pub reservation: Reservation,
    pub candidates: Candidates,
    /// Up to the time of an interim bill.
    pub budget: Quantity,
    pub used: Quantity,
    /// The ids of its covered lines, each with the budget that it has used.
    pub lines: Vec<(u32, Quantity)>,
    /// The on-demand cost that they take off.
    pub covered: Money,
    /// The amortised cost, in the catalogue's currency.
    pub cost: Money,
}

/// The rest of a reservation's budget, by hour.
pub(super) struct HourlyBudget {
    left: Vec<ExactBudget>,
    open: HourSet,
}

impl HourlyUsage {
    /// `buckets` are units by their minute of the cycle, in order.
    pub fn new(buckets: &[(u32, i128)]) -> HourlyUsage {
        let by_hour = buckets.chunk_by(|one, next| one.0 / 60 == next.0 / 60);
        let sums = by_hour.map(|hour| ((hour[0].0 / 60) as u16, hour.iter().map(|(_, units)| units).sum::<i128>()));
        let (mut hours, mut units) = (Vec::with_capacity(buckets.len()), Vec::with_capacity(buckets.len()));
        for (hour, sum) in sums.filter(|(_, sum)| *sum > 0) {
            hours.push(hour);
            units.push(sum);
        }
        let all = hours.iter().copied().collect();
        HourlyUsage { all, open: all, left: units.clone(), hours, units }
    }
}

impl HourlyBudget {
    pub fn new(left: Vec<ExactBudget>) -> HourlyBudget {
        HourlyBudget { open: (0..).zip(&left).filter(|(_, budget)| **budget > 0).map(|(hour, _)| hour).collect(), left }
    }

    pub fn is_spent(&self) -> bool {
        self.open == HourSet::default()
    }

    /// Covers as much of some usage as it can. Returns the units, and the budget that they take.
    pub fn cover(&mut self, usage: &mut HourlyUsage, rate: Rate) -> (i128, ExactBudget) {
        let (rate, mut covered, mut used) = (I256::from(rate.0), 0, I256::ZERO);
        for hour in self.open.shared_with(usage.open) {
            let position = usage.hours.partition_point(|earlier| *earlier < hour);
            let (left, budget) = (&mut usage.left[position], &mut self.left[usize::from(hour)]);
            let (units, cost) = match I256::from(*left) * rate {
                cost if cost < *budget => (*left, cost),
                _ => {
                    self.open.remove(hour);
                    (divide(*budget, rate, Rounding::Up).as_i128(), *budget)
                }
            };
            (*left, *budget, covered, used) = (*left - units, *budget - cost, covered + units, used + cost);
            if *left == 0 {
                usage.open.remove(hour);
            }
        }
        (covered, used)
    }
}

impl ReservedUsage {
    fn slice(&self, line: u32) -> Option<&Slice> {
        self.slices.binary_search_by_key(&line, |slice| slice.line).ok().map(|position| &self.slices[position])
    }

    /// The units and the cost that reservations have covered of a usage line.
    pub(crate) fn covered(&self, line: u32) -> (Quantity, Money) {
        self.slice(line).map(|slice| slice.covered).unwrap_or_default()
    }

    /// The units that they have left of a line, by minute of the cycle. `None` if they have covered nothing of it.
    pub(crate) fn uncovered(&self, line: u32) -> Option<(Vec<u32>, &[i128])> {
        let usage = &self.slice(line).filter(|slice| !slice.covered.0.is_zero())?.usage;
        Some((usage.hours.iter().map(|hour| u32::from(*hour) * 60).collect(), &usage.left))
    }
}

//! Lets most rounds go without rating. A round rates more usage than its calls ask for. If that fits caps that less
//! usage cannot raise, then all usage below it fits too, for as long as nothing else that rating reads has changed.

use std::collections::BTreeMap;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::usage::day_log::{self, SideCell, day_number};
use reckoner_core::usage::series::SeriesKey;

use super::call::TIME_TOLERANCE;
use super::pending::PendingUsage;
use super::rater::{OpenCycle, Rater};
use crate::machine::invoicing::fold_source::{FoldCounter, FoldSource};
use crate::machine::record::customer::Customer;
use crate::machine::state::{RootRow, SlotData, State, governing};

/// A round first tries to reserve this many times its own usage.
const RESERVE_FACTOR: u32 = 64;

/// After a reserve that does not fit, the next one is this many times smaller.
const RESERVE_DIVISOR: u32 = 4;

/// Larger customers are rated in every round, because their shard would wait while their counters are compared.
const COUNTERS_MAX: usize = 1_024;

/// Everything but counters and holds that the rating of a customer's running cycle depends on.
#[derive(Clone, PartialEq)]
pub(super) struct RatingBasis {
    row: RootRow,
    catalogue: Hash,
    machine: u32,
}

/// The result of a customer's latest attempt to reserve usage. It is a fact about rating, so it is not replicated.
pub struct Headroom {
    basis: RatingBasis,
    /// The local time during which the customer's plans and caps stay the same.
    valid: Period,
    /// The reserve factor of the next attempt. At 0 there is none.
    factor: u32,
    /// `None` if the reserve did not fit.
    rated: Option<RatedUsage>,
}

/// Usage that exceeds no cap.
struct RatedUsage {
    /// Only its terms.
    cycle: OpenCycle,
    /// Counters with their holds.
    counters: Totals,
    /// The highest values of those that have a reserve. All others must stay as they are.
    reserved: Totals,
}

type Totals = BTreeMap<(SeriesKey, Option<u16>), FoldCounter>;

impl RatingBasis {
    /// `None` if other cycles can affect the running one, since their usage changes no row.
    pub fn of(state: &State, root: &Customer, held: &PendingUsage, now: Timestamp) -> Option<RatingBasis> {
        let is_open = |time: i64| root.calendar().cycle_at(Timestamp(time)) == root.open();
        let is_alone = is_open(now.0 - TIME_TOLERANCE) && is_open(now.0 + TIME_TOLERANCE) && !root.is_busy();
        if !is_alone || root.series() as usize > COUNTERS_MAX {
            return None;
        }
        let row = root.row().into_owned();
        let catalogue = governing(state.catalogues.get(&row.hierarchy.catalogue)?, root.name(), root.open())?.hash;
        let has_earlier_usage = !row.cycles.late.is_empty() || held.times().any(|time| !is_open(time.0));
        let is_small = row.hierarchy.accounts().len() <= COUNTERS_MAX;
        (is_small && !has_earlier_usage).then_some(RatingBasis { row, catalogue, machine: state.machine })
    }
}

impl Headroom {
    /// Rates the `usage` of a round with a reserve, unless the `previous` attempts have shown that none fits.
    pub(super) fn reserve(
        (basis, previous): (&RatingBasis, Option<&Headroom>),
        (source, rater): (&FoldSource, &Rater<'_>),
        usage: &PendingUsage,
    ) -> Option<Headroom> {
        let factor = previous.map_or(RESERVE_FACTOR, |previous| previous.factor);
        if factor == 0 || usage.records() == 0 || source.counters.len() > COUNTERS_MAX {
            return None;
        }
        let today = source.hierarchy.calendar.local(rater.now);
        let current = totals(source.counters.iter().cloned(), (source, today));

        // Earlier reserves stay, so that calls for different series do not take turns at rating.
        let earlier = previous.and_then(|previous| previous.rated.as_ref());
        let mut reserved = earlier.map(|rated| rated.reserved.clone()).unwrap_or_default();
        for (key, mut counter) in totals(usage.counters(source), (source, today)) {
            let (value, records) = amounts(current.get(&key));
            counter.value = counter.value.checked_mul((1 + factor).into())?.checked_add(value)?;
            counter.records = counter.records * u64::from(1 + factor) + records;
            reserved.insert(key, counter);
        }
        let mut further = Vec::new();
        for (key, counter) in &mut reserved {
            let (value, records) = amounts(current.get(key));
            (counter.value, counter.records) = (counter.value.max(value), counter.records.max(records));
            let (value, records) = (counter.value - value, counter.records - records);
            further.extend((value > 0 || records > 0).then(|| FoldCounter { value, records, ..counter.clone() }));
        }

        let rated = rater.is_safely_within_caps(&further).then(|| {
            let (balances, drawn_later, year_terms, earlier, drawn, counters) = Default::default();
            let terms = FoldSource { balances, drawn_later, year_terms, earlier, drawn, counters, ..source.clone() };
            RatedUsage { cycle: (terms, Vec::new()), counters: current, reserved }
        });
        let valid = Period { from: today, until: rater.entitlements.until };
        let factor = if rated.is_some() { factor } else { factor / RESERVE_DIVISOR };
        Some(Headroom { basis: basis.clone(), valid, factor, rated })
    }

    /// A rough size, for a cache.
    pub fn bytes(&self) -> usize {
        let RootRow { hierarchy, contracts, cycles, .. } = &self.basis.row;
        let counters = self.rated.as_ref().map_or(0, |rated| rated.counters.len() + rated.reserved.len());
        let rows = counters + hierarchy.accounts().len() + cycles.cut.len() + cycles.off_cycle.len();
        4_096 + 256 * rows + contracts.iter().map(|version| 6 * version.bytes()).sum::<usize>()
    }

    pub(super) fn is_valid(&self, basis: &RatingBasis, now: Timestamp) -> bool {
        self.valid.contains(basis.row.hierarchy.calendar.local(now)) && self.basis == *basis
    }

    /// The terms of the cycle, if its reserve fits.
    pub(super) fn cycle(&self) -> Option<&OpenCycle> {
        Some(&self.rated.as_ref()?.cycle)
    }

    /// Whether the customer's counters and some `pending` usage are within the usage that was rated. It must be valid.
    pub(super) fn covers(&self, data: &SlotData, pending: &PendingUsage) -> bool {
        let Some(RatedUsage { cycle: (source, _), counters: rated, reserved }) = &self.rated else { return false };
        let (mut counters, series) = (pending.counters(source), data.series_of(&self.basis.row).into_iter());
        data.add_counters(series, (source.cycle, &source.catalogue), &mut counters);
        totals(counters, (source, self.valid.from)).iter().all(|(key, counter)| match reserved.get(key) {
            Some(most) => (0..=most.value).contains(&counter.value) && counter.records <= most.records,
            None => rated.get(key) == Some(counter),
        })
    }
}

/// Adds up the counters of one series and bucket. Only sums can have several. The usage of a local day is kept apart
/// from the rest of its month, because holds are for that day.
fn totals(counters: impl IntoIterator<Item = FoldCounter>, (source, today): (&FoldSource, Timestamp)) -> Totals {
    let (mut totals, today) = (Totals::new(), day_number(&source.hierarchy.calendar.period(source.cycle), today));
    let divide = |mut month: FoldCounter| {
        let is_sum = source.catalogue.meter(month.meter).aggregation.rules().is_additive;
        let taken = is_sum.then(|| day_log::update(&mut month.days, today, |_| SideCell::default()));
        let Some(SideCell { value, records }) = taken.filter(|taken| *taken != SideCell::default()) else {
            return [Some(month), None];
        };
        let (series, (observations, days)) = (month.series.clone(), Default::default());
        let day = FoldCounter { series, meter: month.meter, bucket: Some(today), value, records, observations, days };
        (month.value, month.records) = (month.value - value, month.records - records);
        [(!month.days.is_empty() || !month.observations.is_empty()).then_some(month), Some(day)]
    };
    for counter in counters.into_iter().flat_map(divide).flatten() {
        let (value, records) = (counter.value, counter.records);
        let add =
            |total: &mut FoldCounter| (total.value, total.records) = (total.value + value, total.records + records);
        totals.entry((counter.series.clone(), counter.bucket)).and_modify(add).or_insert(counter);
    }
    totals
}

fn amounts(counter: Option<&FoldCounter>) -> (i128, u64) {
    counter.map_or((0, 0), |counter| (counter.value, counter.records))
}

//! Finds where a counter is stored, in its cycle's lane or in a side table, and reads and writes it there.

use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::pricing::document::Bucket;
use reckoner_core::usage::counter::{BUCKET_CELLS_MAX, LATE_CELLS_MAX, Lane, SideCell, SideKey, lane_of};
use reckoner_core::usage::day_log::{self, is_dated};
use reckoner_core::usage::observation::{CorrectionTally, Join, ObservationKey, correction_key};
use reckoner_rating::invoicing::kind::Kind;

use super::marketplace::seller_limits::Catalogues;
use crate::machine::record::customer::Customer;
use crate::machine::state::{MeterRow, SlotData};

/// The bucket of a customer's local time. Before machine version 4, a month has no days.
pub(super) fn bucket_at(kind: Bucket, (cycle, local): (&Period, Timestamp), machine: u32) -> Option<u16> {
    (kind != Bucket::Month || supports(machine, Feature::DayLogs)).then(|| kind.number(cycle, local))
}

/// One counter of a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CounterAddress {
    /// Ordinal.
    pub cycle: u32,
    pub bucket: Option<u16>,
    pub late: bool,
    /// Its day number, if it is in the lane.
    day: Option<u16>,
}

/// The change that a record makes to a counter.
#[derive(Clone, Copy, Debug)]
pub(super) enum CounterChange {
    /// The new value of [`CounterAddress::total`], and whether the counter has one record more.
    Total(i128, bool),
    /// A record that makes this the bucket's peak.
    Peak(i128),
}

impl CounterAddress {
    /// `number` is the series' number, if it has one.
    pub fn of(
        data: &SlotData,
        (meter, number): (&MeterRow, Option<u32>),
        (cycle, bucket, late): (u32, Option<u16>, bool),
        machine: u32,
    ) -> CounterAddress {
        // Daily totals that machine version 3 began stay in the side table.
        let is_begun = || number.is_some_and(|number| data.counters.buckets.of(number, cycle).next().is_some());
        let day = match meter.bucket_in(cycle) {
            _ if late || meter.has_sizes() => None,
            Bucket::Month => Some(bucket.unwrap_or(0)),
            Bucket::Day if supports(machine, Feature::DayLogs) && !is_begun() => bucket.map(|day| day + 1),
            _ => None,
        };
        CounterAddress { cycle, bucket, late, day }
    }

    fn key(&self, number: u32) -> SideKey {
        SideKey { number, cycle: self.cycle, bucket: self.bucket }
    }

    /// Whether it shares its [total](CounterAddress::total) with the other days of its cycle.
    pub fn is_in_lane(&self) -> bool {
        self.day.is_some()
    }

    /// The value that the meter's ceiling limits: in a lane, that of the whole cycle. `None` if it needs a new cell.
    pub fn total(&self, data: &SlotData, number: Option<u32>) -> Option<i128> {
        let (number, counters) = (number?, &data.counters);
        match (self.late, self.day) {
            (true, _) => counters.late.get(&self.key(number)).map(|cell| cell.value),
            (false, None) => counters.buckets.get(&self.key(number)).map(|cell| cell.value),
            (false, Some(_)) => Some(counters.lanes[lane_of(self.cycle)].read(number).0),
        }
    }

    /// The total of its own bucket, and the usage without a day that can belong to it.
    pub fn of_bucket(&self, data: &SlotData, number: Option<u32>) -> (SideCell, i128) {
        let (Some(number), counters) = (number, &data.counters) else { return Default::default() };
        let Some(day) = self.day else {
            let table = if self.late { &counters.late } else { &counters.buckets };
            return (table.get(&self.key(number)).unwrap_or_default(), 0);
        };
        let lane = &counters.lanes[lane_of(self.cycle)];
        let ((value, records), log) = (lane.read(number), lane.day_log(number));
        if log.is_empty() {
            return if day == 0 { (SideCell { value, records }, 0) } else { (SideCell::default(), value) };
        }
        let total = day_log::entries(&log).find(|(known, _)| *known == day).map(|(_, total)| total);
        let undated = day_log::entries(&log).filter(|(day, _)| !is_dated(*day)).map(|(_, total)| total.value);
        (total.unwrap_or_default(), undated.sum())
    }

    fn tally_key(&self, number: u32) -> ObservationKey {
        ObservationKey { number, cycle: self.cycle, at: correction_key(self.bucket) }
    }

    /// The tally of a correction that adds a `difference` to this counter of a customer.
    pub fn tally(&self, (customer, meter): (&Customer, &MeterRow), uncharged: u8, difference: i128) -> CorrectionTally {
        let has_interim_bills = || {
            let cycles = customer.cycles();
            let mut runs = cycles.off_cycle.iter().map(|bills| &bills.run).chain(&cycles.run);
            runs.any(|run| run.cycle.ordinal() == self.cycle && run.cause.kind(run.interim) == Kind::Interim)
        };
        let is_billed = meter.aggregation.rules().is_additive && (self.late || has_interim_bills());
        CorrectionTally { uncharged, removed: if is_billed { difference.saturating_neg() } else { 0 } }
    }

    /// Whether [`CounterAddress::add_tally`] has room.
    pub fn check_room_for_tally(&self, data: &SlotData, number: Option<u32>) -> Result<(), Refusal> {
        let table = if self.late { &data.counters.late_observations } else { &data.counters.observations };
        table.check_room(&self.tally_key(number.unwrap_or(u32::MAX)), Join::Add)
    }

    pub fn add_tally(&self, data: &mut SlotData, number: u32, tally: CorrectionTally) {
        let table = if self.late { &mut data.counters.late_observations } else { &mut data.counters.observations };
        if tally != CorrectionTally::default() {
            table.put(self.tally_key(number), tally.into(), Join::Add);
        }
    }

    /// Whether there is room for new counters like this one.
    pub fn check_room(
        &self,
        data: &SlotData,
        more: usize,
        (meter, catalogues): (u16, &Catalogues<'_>),
    ) -> Result<(), Refusal> {
        let (table, max) = match (self.late, self.day) {
            (true, _) if more > 0 => (&data.counters.late, LATE_CELLS_MAX),
            (false, None) if more > 0 => (&data.counters.buckets, BUCKET_CELLS_MAX),
            _ => return Ok(()),
        };
        catalogues.check_share(data, meter, "stored usage totals", (table.len() + more, max))?;
        table.check_room(more, max)
    }

    /// Makes a change that has passed all checks.
    pub fn count(&self, data: &mut SlotData, number: u32, change: CounterChange) {
        let (value, is_record) = match change {
            CounterChange::Total(value, is_record) => (value, is_record),
            CounterChange::Peak(value) => (value, true),
        };
        match (self.late, self.day, change) {
            (true, ..) => data.counters.late.count(self.key(number), value, is_record.into()),
            (false, None, _) => data.counters.buckets.count(self.key(number), value, is_record.into()),
            (false, Some(day @ 1..), CounterChange::Peak(_)) => {
                data.lane_with(number, self.cycle).count_peak(number, day, value);
            }
            (false, Some(day), _) => data.lane_with(number, self.cycle).count(number, day, value, is_record),
        }
    }
}

impl SlotData {
    /// The lane of a cycle, with a cell for a series.
    pub(in crate::machine) fn lane_with(&mut self, number: u32, cycle: u32) -> &mut Lane {
        let (lane, table) = (&mut self.counters.lanes[lane_of(cycle)], &self.series);
        if lane.cell_mut(number).is_none() {
            lane.cover(number, table.rows.len(), &|number| table.meta_of(number));
        }
        lane
    }

    /// The counters of a series in a cycle that is in memory, by the buckets of its meter.
    pub(in crate::machine) fn cells(&self, number: u32, cycle: u32) -> impl Iterator<Item = (Option<u16>, SideCell)> {
        let lane = &self.counters.lanes[lane_of(cycle)];
        let (value, records) = lane.read(number);
        let is_daily = records > 0 && self.meter_of(number).bucket_in(cycle) == Bucket::Day;
        let log = if is_daily { lane.day_log(number) } else { Vec::new() };
        let days = Vec::from_iter(day_log::entries(&log).map(|(day, total)| (Some(day.saturating_sub(1)), total)));
        let buckets = self.counters.buckets.of(number, cycle).map(|(key, cell)| (key.bucket, cell));
        (records > 0 && !is_daily).then_some((None, SideCell { value, records })).into_iter().chain(days).chain(buckets)
    }

    /// The day log of a counter that [`SlotData::cells`] has returned. Only a monthly total has one.
    pub(in crate::machine) fn day_log(&self, number: u32, cycle: u32, bucket: Option<u16>) -> Vec<u8> {
        if bucket.is_none() { self.counters.lanes[lane_of(cycle)].day_log(number) } else { Vec::new() }
    }

    /// The same as [`SlotData::cells`], with a monthly total divided by its day numbers.
    pub(in crate::machine) fn cells_by_day(&self, number: u32, cycle: u32) -> Vec<(Option<u16>, SideCell)> {
        let mut cells = Vec::new();
        for (bucket, cell) in self.cells(number, cycle) {
            let log = self.day_log(number, cycle, bucket);
            cells.extend(log.is_empty().then_some((bucket, cell)));
            cells.extend(day_log::entries(&log).map(|(day, total)| (Some(day), total)));
        }
        cells
    }

    /// The local times that each counter of a series covers.
    pub(in crate::machine) fn usage_times(
        &self,
        number: u32,
        (cycle, period): (u32, &Period),
    ) -> Vec<(Period, SideCell)> {
        let meter = self.meter_of(number);
        let times = |bucket| meter.bucket_in(cycle).times(period, meter.time_of(bucket));
        self.cells_by_day(number, cycle).into_iter().map(|(bucket, cell)| (times(bucket), cell)).collect()
    }
}

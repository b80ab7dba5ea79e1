//! Turns holds into counters, so that rating treats them as usage that has happened.

use std::collections::BTreeMap;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::document::record::EachRecord;
use reckoner_core::usage::series::SeriesKey;

use super::call::TIME_TOLERANCE;
use super::holds::{HeldCounter, HeldTotal, Hold};
use crate::machine::invoicing::fold_source::{FoldCounter, FoldSource};
use crate::machine::query::{Resolution, View};
use crate::machine::state::SlotData;

/// Usage that is not counted yet, by counter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PendingUsage(BTreeMap<HeldCounter, HeldTotal>);

impl PendingUsage {
    pub(super) fn held(data: &SlotData, customer: u32, now: Timestamp) -> PendingUsage {
        PendingUsage(data.holds.as_ref().map(|table| table.totals(customer, now)).unwrap_or_default())
    }

    pub fn records(&self) -> u64 {
        self.0.values().map(|(_, records)| records).sum()
    }

    pub fn times(&self) -> impl Iterator<Item = Timestamp> {
        self.0.keys().map(|counter| counter.time)
    }

    /// The counters that belong to the cycle of a source.
    pub fn counters(&self, source: &FoldSource) -> Vec<FoldCounter> {
        self.0.iter().filter_map(|(counter, total)| counter.in_source(source, *total)).collect()
    }

    pub(super) fn with<'h>(mut self, holds: impl IntoIterator<Item = &'h Hold>) -> PendingUsage {
        for hold in holds {
            let total = self.0.entry(hold.counter.clone()).or_default();
            *total = (total.0 + hold.value, total.1 + 1);
        }
        self
    }
}

impl HeldCounter {
    /// `None` if it belongs to another cycle.
    pub(super) fn in_source(&self, source: &FoldSource, (value, records): HeldTotal) -> Option<FoldCounter> {
        let (calendar, catalogue) = (&source.hierarchy.calendar, &source.catalogue);
        let local = Some(calendar.local(self.time)).filter(|local| calendar.cycle_of(*local) == source.cycle)?;
        let meter = source.hierarchy.account(&self.account).and(catalogue.meter_by_id(self.meter.as_str()))?;
        let time = catalogue.meter(meter).bucket.number(&calendar.period(source.cycle), local);
        let bucket = Some(self.size.map_or(time, |size| EachRecord::with_time(size, time)));
        let series = SeriesKey { account: self.account.clone(), dimensions: self.dimensions.clone() };
        Some(FoldCounter { series, meter, bucket, value, records, observations: Vec::new(), days: Vec::new() })
    }
}

impl View {
    pub fn held_usage(&self, root: &AccountId, now: Timestamp) -> Result<PendingUsage, Refusal> {
        let data = self.slot_of_root(root)?;
        Ok(PendingUsage::held(data, data.root_number(root)?, now.max(self.stamp)))
    }

    /// A customer's holds, in no useful order.
    pub fn usage_holds(&self, root: &AccountId, now: Timestamp) -> Result<impl Iterator<Item = &Hold>, Refusal> {
        let data = self.slot_of_root(root)?;
        let (customer, now) = (data.root_number(root)?, now.max(self.stamp));
        Ok(data.holds.iter().flat_map(move |table| table.of_customer(customer, now)))
    }

    /// The cycles in which records can be authorized now. There are two for a few minutes around the end of a cycle.
    pub fn authorizing_cycles(&self, root: &AccountId, now: Timestamp) -> Result<Vec<CycleId>, Refusal> {
        let cycles = self.cycles(root)?;
        let cycle_at = |offset: i64| cycles.calendar.cycle_at(Timestamp(now.0 + offset)).max(cycles.open);
        let mut near = vec![cycle_at(-TIME_TOLERANCE), cycle_at(TIME_TOLERANCE)];
        near.dedup();
        near.retain(|cycle| {
            cycles.check_not_after_end(*cycle).is_ok() && cycles.counting(now).any(|open| open == *cycle)
        });
        Ok(near)
    }

    /// The sums that came late for a cycle that is being closed. Its source lacks them until its bills are issued.
    pub fn late_while_closing(&self, source: &FoldSource) -> Result<Vec<FoldCounter>, Refusal> {
        let (root, catalogue) = (&source.hierarchy.root, &source.catalogue);
        let cycles = self.cycles(root)?;
        if cycles.closing() != Some(source.cycle) || !cycles.late.contains_key(&source.cycle) {
            return Ok(Vec::new());
        }
        let lines = self.usage_at(root, source.cycle, Resolution::Days)?.into_iter().filter(|line| line.late_value > 0);
        Ok(Vec::from_iter(lines.filter_map(|line| {
            let meter = catalogue.meter_by_id(line.meter.as_str())?;
            let is_sum =
                catalogue.meter(meter).aggregation.rules().is_additive && !catalogue.meter(meter).keeps_records;
            let (value, records, observations) = (line.late_value, line.late_records, Vec::new());
            is_sum.then_some(FoldCounter {
                series: line.series,
                meter,
                bucket: line.bucket,
                value,
                records,
                observations,
                days: Vec::new(),
            })
        })))
    }
}

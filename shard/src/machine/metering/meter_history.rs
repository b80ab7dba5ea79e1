//! Keeps the versions of a slot's meters, so that each cycle is counted as its own catalogue version defines it.

use std::collections::BTreeSet;
use std::sync::Arc;

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::{AccountId, CatalogueName, MeterId};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, DAY, Period, Timestamp};
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::record::EachRecord;
use reckoner_core::pricing::document::{Aggregation, Bucket};
use reckoner_core::pricing::versions::meters::MeterChange;
use reckoner_core::usage::counter::{SideKey, lane_of};
use reckoner_core::usage::day_log::DAYS;
use reckoner_core::usage::series::SeriesTable;
use reckoner_rating::invoicing::cycle::newest_counting;

use super::ingest::SegmentCounter;
use super::marketplace::seller_limits::Catalogues;
use crate::machine::query::View;
use crate::machine::record::customer::Customer;
use crate::machine::state::{MeterRow, PendingCatalogue, SlotData, State, governing};

impl MeterRow {
    /// The bucket in the cycle of an ordinal.
    #[inline]
    pub fn bucket_in(&self, cycle: u32) -> Bucket {
        self.changes_after(cycle).next().map_or(self.bucket, |change| change.bucket_before)
    }

    /// The bucket at a customer's local time.
    pub fn bucket_at(&self, local: Timestamp, calendar: &Calendar) -> Bucket {
        if self.changes.is_empty() { self.bucket } else { self.bucket_in(ordinal_at(local, calendar)) }
    }

    /// The ordinal of the last cycle in which a record of that period counts.
    pub(super) fn last_cycle(&self, start: Timestamp, end: Option<Timestamp>, calendar: &Calendar) -> u32 {
        let last = end.filter(|end| self.spreads && *end > start).map_or(start, |end| Timestamp(end.0 - 1));
        ordinal_at(calendar.local(last.clamp(Timestamp::FIRST, Timestamp::END)), calendar)
    }

    pub(super) fn changes_after(&self, cycle: u32) -> impl Iterator<Item = &MeterChange> {
        self.changes.iter().filter(move |change| cycle < change.since)
    }

    /// Whether the meter has an attribute only from a later cycle.
    pub(super) fn gains_after(&self, cycle: u32, attribute: &str) -> bool {
        self.changes_after(cycle).flat_map(|change| &change.added_attributes).any(|name| **name == *attribute)
    }

    /// The bucket of a series in a cycle, unless the meter has one of the series' attributes only from a later cycle.
    #[inline(never)]
    pub(super) fn bucket_of_series(&self, cycle: u32, table: &SeriesTable, series: u32) -> Option<Bucket> {
        let dimensions = &table.metrics[table.rows[series as usize].metric as usize].dimensions;
        (!dimensions.attributes.iter().any(|(name, _)| self.gains_after(cycle, name))).then(|| self.bucket_in(cycle))
    }
}

/// The ordinal of the cycle of a local time, or of the nearest cycle that is supported.
fn ordinal_at(local: Timestamp, calendar: &Calendar) -> u32 {
    calendar.cycle_of(local.clamp(Timestamp::FIRST, Timestamp(Timestamp::END.0 - 1))).ordinal()
}

impl Catalogues<'_> {
    /// Rejects late usage that the catalogue version of its cycle's cutoff cannot rate. Only a customer's last cycle
    /// can close before a version that applies to it.
    pub(super) fn check_billable(&self, root: &Customer, cycle: u32, meter: &MeterRow) -> Result<(), Refusal> {
        let last =
            root.last().filter(|last| last.ordinal() == cycle && supports(self.machine, Feature::LastCycleCheck));
        let Some(last) = last else { return Ok(()) };
        let row = root.row();
        let billed = row.cycles.find(last).and_then(|cut| self.compiled.get(&cut.inputs.catalogue_hash));
        let current = self.versions.get(&row.hierarchy.catalogue).and_then(|all| governing(all, root.name(), last));
        let Some((billed, current)) = billed.zip(current.and_then(|version| self.compiled.get(&version.hash))) else {
            return Ok(());
        };
        if billed.meter_by_id(meter.id.as_str()).is_some() && billed.meter_change(current, &meter.id).is_none() {
            return Ok(());
        }
        let detail = format!(
            "customer '{}' had its final bill for {last} before meter {} was added or changed, so this late usage \
             cannot be rated; charge it with a one-off invoice",
            root.name(),
            meter.id
        );
        Err(Refusal::new(Reason::UnknownMeter, detail))
    }
}

impl SegmentCounter<'_> {
    /// Whether a record has usage that a pending catalogue version will count in finer buckets or more series.
    #[cold]
    pub(super) fn needs_version(&self, version: &PendingCatalogue) -> bool {
        let (data, segment) = (&self.live.data, self.segment);
        let changed = data.meter_numbers(&version.name, &BTreeSet::from_iter(&version.changed_meters));
        (0..segment.records as usize).any(|at| {
            let Some(target) = self.target(at).ok().filter(|target| changed.contains(&target.meter)) else {
                return false;
            };
            let start = segment.start_of(segment.start.get(at) as u64);
            let end = segment.end_of(start, segment.end.get(at) as u64);
            let (meter, root) = (&data.meters[usize::from(target.meter)], &data.roots[target.root(data)]);
            meter.last_cycle(start, end, root.calendar()) >= version.effective.ordinal()
        })
    }
}

impl View {
    /// A meter of a customer's catalogue, or `None` if it has counted nothing in the customer's slot.
    pub fn meter_row(&self, customer: &AccountId, id: &MeterId) -> Option<&MeterRow> {
        let data = self.slot(slot_of(customer.as_str()))?;
        let catalogue = data.roots[data.roots.number_of(customer)?].catalogue();
        data.meters.iter().find(|row| row.catalogue == catalogue && row.id == *id)
    }
}

impl State {
    /// Rejects a change of meters from a cycle in which they have usage. Counters cannot be split afterwards.
    pub(in crate::machine) fn check_meters_unused(
        &self,
        catalogue: &CatalogueName,
        meters: &[MeterId],
        effective: CycleId,
    ) -> Result<(), Refusal> {
        let meters = BTreeSet::from_iter(meters);
        let usage = self.slots.iter().flatten().map(|live| &live.data).flat_map(|data| {
            let rows = data.meter_numbers(catalogue, &meters);
            data.usage_since(rows, effective, self.stamp).map(move |(series, cycle)| (data, series, cycle))
        });
        let Some((data, series, cycle)) = usage.max_by_key(|(.., cycle)| *cycle) else { return Ok(()) };
        let cycle = CycleId::from_ordinal(cycle).unwrap_or(effective);
        let detail = format!(
            "meter {} cannot change from {effective}, because account '{}' already has usage in {cycle}; set \
             `effective` to {} or later",
            data.meter_of(series).id,
            data.series.key_of(series).account,
            cycle.next()
        );
        Err(Refusal::new(Reason::EffectiveTooEarly, detail))
    }

    /// Records in every slot the changes that a catalogue version makes to its meters.
    pub(in crate::machine) fn change_meters(&mut self, before: &Catalogue, next: &Catalogue) {
        let changed = before.changed_meters(next);
        let changed = BTreeSet::from_iter(&changed);
        for live in self.slots.iter_mut().flatten() {
            let rows = live.data.meter_numbers(&next.name, &changed);
            if rows.is_empty() {
                continue;
            }
            live.thaw();

            // The activation must not fail. Usage can have arrived under machine version 2, or after the hold expired.
            let data = &mut live.data;
            let bucket_of = |row: &MeterRow| next.version_of(&row.id).map_or(row.bucket, |meter| meter.bucket);
            for (series, cycle) in Vec::from_iter(data.usage_since(rows.clone(), next.effective, self.stamp)) {
                data.refine_counters(series, cycle, bucket_of(data.meter_of(series)));
            }
            for number in rows {
                let row = &mut Arc::make_mut(&mut data.meters)[usize::from(number)];
                row.changes.extend(before.meter_change(next, &row.id));
                row.bucket = bucket_of(row);
            }
        }
    }
}

impl SlotData {
    pub(in crate::machine) fn meter_numbers(
        &self,
        catalogue: &CatalogueName,
        ids: &BTreeSet<&MeterId>,
    ) -> BTreeSet<u16> {
        let is_wanted =
            |row: &MeterRow| ids.contains(&row.id) && self.catalogues[usize::from(row.catalogue)] == *catalogue;
        (0..).zip(self.meters.iter()).filter(|(_, row)| is_wanted(row)).map(|(number, _)| number).collect()
    }

    /// The series of some meters, each with the ordinals of the open cycles from `first` in which it has counters.
    pub(in crate::machine) fn usage_since(
        &self,
        meters: BTreeSet<u16>,
        first: CycleId,
        now: Timestamp,
    ) -> impl Iterator<Item = (u32, u32)> {
        let count = if meters.is_empty() { 0 } else { self.series.rows.len() as u32 };
        let running = ordinal_at(now, &Calendar::default());
        let all = (0..count).map(|series| (series, self.series.meta_of(series)));
        all.filter(move |(_, meta)| meters.contains(&(meta.meter() as u16))).flat_map(move |(series, meta)| {
            let open = self.roots[meta.root() as u32].open();
            let cycles = open.max(first).ordinal()..=newest_counting(open, running);
            cycles.filter(move |cycle| self.cells(series, *cycle).next().is_some()).map(move |cycle| (series, cycle))
        })
    }

    /// Moves each counter of a series and a cycle to the finer bucket that starts at the same time.
    fn refine_counters(&mut self, series: u32, cycle: u32, finer: Bucket) {
        let meter = self.meter_of(series).clone();
        let Some(length) = finer.length().filter(|_| finer != meter.bucket) else { return };
        let period = Period { from: Timestamp(0), until: Timestamp(i64::from(DAYS) * DAY) };
        let cells = self.cells_by_day(series, cycle);
        self.counters.lanes[lane_of(cycle)].forget(series);
        self.counters.buckets.forget(series, cycle);
        for (bucket, cell) in cells {
            let time = (meter.bucket.start(&period, meter.time_of(bucket)).0 / length) as u16;
            let bucket = if meter.has_sizes() { EachRecord::with_time(bucket.unwrap_or(0), time) } else { time };
            let key = SideKey { number: series, cycle, bucket: Some(bucket) };
            let known = self.counters.buckets.get(&key).unwrap_or_default();
            let cell =
                if known.records > 0 { known.join(cell, meter.aggregation == Aggregation::Maximum) } else { cell };
            self.counters.buckets.restore(key, cell);
        }
    }
}

//! The counters of a billed cycle as bytes, kept beside its bills once they have left memory, and back. Where the bytes
//! lie is the node's business.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::Message;
use reckoner_core::base::formats;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::text::compare_texts;
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::catalogue::{Catalogue, MeterIndex};
use reckoner_core::pricing::document::{Aggregation, Bucket};
use reckoner_core::usage::counter::SideCell;
use reckoner_core::usage::day_log;
use reckoner_core::usage::observation::{Entry, Join, Observation, ObservationKey, entries_of, joined};
use reckoner_core::usage::series::SeriesKey;
use reckoner_rating::invoicing::cycle::Status;
use smallvec::SmallVec;

use super::fold_source::FoldCounter;
use crate::machine::encoding::{snapshot_rows, wire_state, wire_values};
use crate::machine::query::View;
use crate::machine::state::{RootRow, SlotData, join_of};

/// First field of an archive.
pub const ARCHIVE_FORMAT: u32 = formats::ARCHIVE.newest;

/// Number of the field `series` of [`wire_state::Archive`].
const SERIES_TAG: u32 = 4;

impl View {
    /// The counters of a cut cycle as bytes, to be kept beside its bills; the hash is blake3 of them.
    pub fn archive(&self, root: &AccountId, cycle: CycleId) -> Result<Vec<u8>, Refusal> {
        match self.cycle_status(root, cycle)? {
            Status::Closing => self.packed(root, cycle),
            status => {
                let detail = format!(
                    "cannot archive the usage of customer '{root}' for cycle {cycle}, because the cycle's status is \
                     {status:?}; usage is archived only while a cycle is closing"
                );
                Err(Refusal::new(Reason::CycleNotOpen, detail))
            }
        }
    }

    /// What a cycle that is in memory counted on time so far, as an archive keeps it.
    pub fn packed(&self, root: &AccountId, cycle: CycleId) -> Result<Vec<u8>, Refusal> {
        let slot = self.slot_of_root(root)?;
        let row = self.root_row(root)?;
        let status = row.cycles.status(cycle, self.stamp);
        if matches!(status, Status::Never | Status::Ahead | Status::Issued) {
            let open = row.cycles.open;
            let detail = format!(
                "the usage of customer '{root}' for cycle {cycle} is not in memory, because that cycle is not open; \
                 request cycle {open} or the cycle after it"
            );
            return Err(Refusal::new(Reason::CycleNotOpen, detail));
        }
        Ok(slot.archive_of(&row, cycle))
    }
}

impl SlotData {
    /// [`View::packed`] of a cycle that is in memory.
    pub(in crate::machine) fn archive_of(&self, row: &RootRow, cycle: CycleId) -> Vec<u8> {
        // The series are the last field, written one by one: all of a large customer's at once are gigabytes.
        let mut bytes = archive(&row.hierarchy.root, cycle, Vec::new()).encode_to_vec();
        self.on_time(row, cycle).for_each(|series| prost::encoding::message::encode(SERIES_TAG, &series, &mut bytes));
        bytes
    }

    /// What a hierarchy's series counted in a cycle that is in memory.
    pub(in crate::machine) fn on_time<'a>(
        &'a self,
        row: &RootRow,
        cycle: CycleId,
    ) -> impl Iterator<Item = wire_state::ArchivedSeries> + use<'a> {
        let counted = move |number| {
            let with_days = |(bucket, cell)| wire_state::CounterCell {
                days: self.day_log(number, cycle.ordinal(), bucket),
                ..snapshot_rows::cell_to_wire(bucket, &cell)
            };
            (
                self.cells(number, cycle.ordinal()).map(with_days).collect(),
                self.observations_of(number, cycle.ordinal()),
            )
        };
        self.pack(self.series_of(row), counted)
    }

    /// What they counted after its cut.
    pub(in crate::machine) fn late(&self, row: &RootRow, cycle: CycleId) -> Vec<wire_state::ArchivedSeries> {
        self.late_of(self.series_of(row), cycle)
    }

    /// The same of some series, by their numbers.
    pub(in crate::machine) fn late_of(&self, series: Vec<u32>, cycle: CycleId) -> Vec<wire_state::ArchivedSeries> {
        let ordinal = cycle.ordinal();
        let counted = move |number| {
            let cells = self
                .counters
                .late
                .of(number, ordinal)
                .map(|(key, cell)| snapshot_rows::cell_to_wire(key.bucket, &cell));
            (cells.collect(), self.late_observations_of(number, cycle))
        };
        self.pack(series, counted).collect()
    }

    /// What a series keeps beside a sum of a cycle after its cut. Changes of a level that is carried on are kept under
    /// the cycle that was open when they came: they change all closed ones from their own on.
    fn late_observations_of(&self, number: u32, cycle: CycleId) -> BTreeMap<i128, Observation> {
        let (meter, late, ordinal) = (self.meter_of(number), &self.counters.late_observations, cycle.ordinal());
        let join = meter.join().unwrap_or(Join::Add);
        if !meter.is_carried() {
            return joined(late.of(number, ordinal, ordinal), join);
        }
        let root = self.series.members[self.series.rows[number as usize].member as usize].root;
        let end = self.roots[root].calendar().period(cycle).until;
        let came_since = late.of(number, ordinal + 1, u32::MAX).into_iter();
        joined(came_since.filter(|(key, _)| key.at < i128::from(end.0)), join)
    }

    fn pack<'a, C>(
        &'a self,
        series: Vec<u32>,
        counted: C,
    ) -> impl Iterator<Item = wire_state::ArchivedSeries> + use<'a, C>
    where
        C: Fn(u32) -> (Vec<wire_state::CounterCell>, BTreeMap<i128, Observation>),
    {
        series.into_iter().filter_map(move |number| {
            let (cells, observations) = counted(number);
            let key = (!(cells.is_empty() && observations.is_empty())).then(|| self.series.key_of(number))?;
            Some(pack(&key, self.meter_of(number).id.as_str(), cells, &observations))
        })
    }
}

/// Bytes of series, sorted by account, then dimensions.
pub(in crate::machine) fn archive(
    root: &AccountId,
    cycle: CycleId,
    series: Vec<wire_state::ArchivedSeries>,
) -> wire_state::Archive {
    wire_state::Archive { format: ARCHIVE_FORMAT, root: root.to_string(), cycle: cycle.ordinal(), series }
}

/// Puts the series of one account into the order of an archive.
pub(in crate::machine) fn sort_series(series: &mut [wire_state::ArchivedSeries]) {
    fn texts(series: &wire_state::ArchivedSeries) -> Option<([&str; 4], &[String])> {
        let own = series.dimensions.as_ref()?;
        Some(([&own.service, &own.usage_type, &own.operation, &own.region], &own.attributes))
    }
    series.sort_by(|one, other| match texts(one).zip(texts(other)) {
        Some(((names, attributes), (its, its_attributes))) => {
            let different = names.iter().zip(its).map(|(one, other)| compare_texts(one, other)).find(|own| own.is_ne());
            different.unwrap_or_else(|| attributes.cmp(its_attributes))
        }
        None => one.dimensions.is_some().cmp(&other.dimensions.is_some()),
    });
}

fn pack(
    key: &SeriesKey,
    meter: &str,
    cells: Vec<wire_state::CounterCell>,
    observations: &BTreeMap<i128, Observation>,
) -> wire_state::ArchivedSeries {
    let of = |at: &i128| ObservationKey { number: 0, cycle: 0, at: *at };
    wire_state::ArchivedSeries {
        account: key.account.to_string(),
        dimensions: Some(snapshot_rows::dimensions_to_wire(&key.dimensions)),
        meter: meter.to_owned(),
        cells,
        observations: observations
            .iter()
            .map(|(at, observation)| snapshot_rows::observation_to_wire(&of(at), observation))
            .collect(),
    }
}

/// A series of an archive.
struct ArchivedCounters {
    key: SeriesKey,
    meter: MeterIndex,
    /// Sorted by bucket.
    cells: SmallVec<[(Option<u16>, SideCell); 1]>,
    /// The day log of the cell without a bucket.
    days: Vec<u8>,
    observations: BTreeMap<i128, Observation>,
    join: Join,
}

fn unpack(series: &wire_state::ArchivedSeries, catalogue: &Catalogue) -> Result<ArchivedCounters, String> {
    let dimensions = series.dimensions.as_ref().ok_or("a series has no dimensions")?;
    let key = SeriesKey {
        account: wire_values::account(&series.account)?,
        dimensions: Arc::new(snapshot_rows::dimensions_from_wire(dimensions)),
    };
    let index = catalogue.meter_by_id(&series.meter);
    let index = index.ok_or_else(|| format!("meter {} is not in the catalogue", series.meter))?;
    let meter = catalogue.meter(index);
    let join = join_of(meter.aggregation, meter.level.records, meter.keeps_records).unwrap_or(Join::Add);
    let observations = joined(series.observations.iter().map(snapshot_rows::observation_from_wire), join);
    let mut own = ArchivedCounters { key, meter: index, cells: SmallVec::new(), days: Vec::new(), observations, join };
    for cell in &series.cells {
        let (bucket, total) = snapshot_rows::cell_from_wire(cell)?;
        *own.cell(bucket) = total;
        if bucket.is_none() {
            own.days.clone_from(&cell.days);
        }
    }
    Ok(own)
}

/// The counters of an archive, as a fold takes them under a catalogue; the error says what is wrong with the bytes.
pub fn read_archive(bytes: &[u8], catalogue: &Catalogue) -> Result<Vec<FoldCounter>, String> {
    let mut counters = Vec::new();
    for series in &decode(bytes)?.series {
        unpack(series, catalogue)?.add_to(&mut counters);
    }
    Ok(counters)
}

/// The same for series that may occur several times, as those of an archive and its late usage do.
pub(in crate::machine) fn read_series<'s>(
    series: impl Iterator<Item = &'s wire_state::ArchivedSeries>,
    catalogue: &Catalogue,
) -> Result<Vec<FoldCounter>, String> {
    Ok(counters_of(join_all(series, catalogue)?))
}

fn counters_of(all: Vec<ArchivedCounters>) -> Vec<FoldCounter> {
    let mut counters = Vec::with_capacity(all.len());
    all.into_iter().for_each(|series| series.add_to(&mut counters));
    counters
}

impl ArchivedCounters {
    fn cell(&mut self, bucket: Option<u16>) -> &mut SideCell {
        let at = self.cells.partition_point(|(own, _)| *own < bucket);
        if self.cells.get(at).is_none_or(|(own, _)| *own != bucket) {
            self.cells.insert(at, (bucket, SideCell::default()));
        }
        &mut self.cells[at].1
    }

    fn add_to(self, counters: &mut Vec<FoldCounter>) {
        let ArchivedCounters { key: series, meter, mut cells, mut days, observations, join } = self;
        let mut observations: Vec<Entry> = entries_of(observations, join);
        if cells.is_empty() && !observations.is_empty() {
            // Meters that keep something alone have one counter a cycle, of nothing.
            cells.push((None, SideCell::default()));
        }
        for (bucket, SideCell { value, records }) in cells {
            let (observations, days) = (std::mem::take(&mut observations), std::mem::take(&mut days));
            counters.push(FoldCounter { series: series.clone(), meter, bucket, value, records, observations, days });
        }
    }
}

/// Each series once, in order.
fn join_all<'s>(
    series: impl Iterator<Item = &'s wire_state::ArchivedSeries>,
    catalogue: &Catalogue,
) -> Result<Vec<ArchivedCounters>, String> {
    let mut parts = Vec::with_capacity(series.size_hint().0);
    for own in series {
        parts.push(unpack(own, catalogue)?);
    }
    // Stable: the parts of a series are joined in the order in which they came.
    parts.sort_by(|one, other| one.key.cmp(&other.key));
    let mut all: Vec<ArchivedCounters> = Vec::with_capacity(parts.len());
    for mut next in parts {
        match all.last_mut().filter(|last| last.key.cmp(&next.key).is_eq()) {
            Some(last) => join(last, next, catalogue)?,
            None => {
                // A series can have nothing but late usage.
                let is_monthly = catalogue.meter(next.meter).bucket == Bucket::Month;
                if is_monthly && next.cells.first().is_some_and(|(bucket, _)| bucket.is_some()) {
                    let cells = std::mem::take(&mut next.cells);
                    join_cells(&mut next, cells, catalogue)?;
                }
                all.push(next);
            }
        }
    }
    Ok(all)
}

/// Archives of one cycle, their bytes one behind the other, together with what came late, as one archive.
pub(in crate::machine) fn with_late(
    bytes: &[u8],
    late: &[wire_state::ArchivedSeries],
    catalogue: &Catalogue,
) -> Result<wire_state::Archive, String> {
    let mut whole = decode(bytes)?;
    let all = join_all(whole.series.iter().chain(late), catalogue)?;
    let series = all.iter().map(|series| {
        let cells = series.cells.iter().map(|(bucket, cell)| wire_state::CounterCell {
            days: if bucket.is_none() { series.days.clone() } else { Vec::new() },
            ..snapshot_rows::cell_to_wire(*bucket, cell)
        });
        pack(&series.key, catalogue.meter(series.meter).id.as_str(), cells.collect(), &series.observations)
    });
    whole.series = series.collect();
    Ok(whole)
}

fn join_cells(
    series: &mut ArchivedCounters,
    cells: impl IntoIterator<Item = (Option<u16>, SideCell)>,
    catalogue: &Catalogue,
) -> Result<(), String> {
    let meter = catalogue.meter(series.meter);
    let is_peak = meter.aggregation == Aggregation::Maximum;
    for (mut bucket, own) in cells {
        // A monthly total has its late usage in its day log. Day 0 stands for usage without a day.
        if meter.bucket == Bucket::Month && meter.sizes().is_empty() && (bucket.is_some() || !series.days.is_empty()) {
            if series.days.is_empty() {
                let undated = *series.cell(None);
                day_log::update(&mut series.days, 0, |_| undated);
            }
            day_log::update(&mut series.days, bucket.take().unwrap_or(0), |known| known.join(own, is_peak));
        }
        let cell = series.cell(bucket);
        cell.records = cell.records.saturating_add(own.records);
        cell.value = match is_peak {
            true => cell.value.max(own.value),
            false => cell.value.checked_add(own.value).ok_or("a usage counter overflows 128 bits")?,
        };
    }
    Ok(())
}

fn join(series: &mut ArchivedCounters, late: ArchivedCounters, catalogue: &Catalogue) -> Result<(), String> {
    join_cells(series, late.cells, catalogue)?;
    for (at, own) in late.observations {
        match series.observations.entry(at) {
            std::collections::btree_map::Entry::Vacant(vacant) => {
                vacant.insert(own);
            }
            std::collections::btree_map::Entry::Occupied(mut vacant) => vacant.get_mut().join(own, series.join),
        }
    }
    Ok(())
}

fn decode(bytes: &[u8]) -> Result<wire_state::Archive, String> {
    let archive = wire_state::Archive::decode(bytes).map_err(|error| error.to_string())?;
    if !formats::ARCHIVE.reads(archive.format) {
        return Err(format!(
            "the archive has format {}, but this binary reads format {}",
            archive.format,
            formats::ARCHIVE
        ));
    }
    Ok(archive)
}

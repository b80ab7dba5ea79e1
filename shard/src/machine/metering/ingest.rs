//! Counts a batch of usage, segment by segment: checks the writer, and has the fast path for plain records. `by_id.rs`
//! and `by_number.rs` find duplicates, and `counting.rs` has the checks of all other records.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::id::NAME_BYTES_MAX;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::document::Bucket;
use reckoner_core::usage::correction::needs_record_states;
use reckoner_core::usage::counter::{CYCLES_AHEAD_MAX, lane_of};
use reckoner_core::usage::last_totals::not_supported_yet;
use reckoner_core::usage::segment::{Batch, Mode, PROPERTIES_FORMAT, Reference, Segment};
use reckoner_core::usage::verdict::{BatchVerdict, NO_SERIES, SegmentVerdict, Verdict, VerdictRange};

use super::archiving::Recorder;
use super::counting::count;
use super::deduplication::id_store::IdStore;
use super::deduplication::read_ahead::SEGMENTS_TOGETHER;
use super::first_use::FIRST_USE_STEPS;
use super::marketplace::seller_limits::Catalogues;
use super::record::Record;
use super::target::{Target, account_of, unknown_account};
use super::window::Window;
use crate::machine::authorization::holds::UnheldRecords;
use crate::machine::command::{Effect, UsageNotes};
use crate::machine::moves::transfer_table::Transfers;
use crate::machine::state::{LiveSlot, SlotData, State};

/// Segments ahead whose slots are read before their turn.
const AHEAD: usize = 4;

/// Meters of such a slot that are read: most slots have no more.
const METERS_AHEAD: usize = 16;

impl State {
    /// Counts a batch, segment by segment.
    pub(in crate::machine) fn ingest(
        &mut self,
        bytes: &[u8],
        notes: &UsageNotes,
        effects: &mut Vec<Effect>,
    ) -> BatchVerdict {
        let slot_epoch = self.identity.as_ref().map_or(0, |identity| identity.epoch);
        let has_totals = |batch: &Batch<'_>| batch.segments.iter().any(|segment| segment.totals_as_of.is_some());
        let batch = match Batch::read(bytes) {
            // An older binary cannot read such a batch, so it must change nothing here either.
            Ok(batch) if !supports(self.machine, Feature::RestatedTotals) && has_totals(&batch) => {
                return BatchVerdict { refused: Some(not_supported_yet()), slot_epoch, segments: Vec::new() };
            }
            Ok(_) if !supports(self.machine, Feature::UsageArchive) && bytes[0] >= PROPERTIES_FORMAT => {
                let detail = "records with `properties` need every node to run this release; finish the upgrade first";
                let refused = Some(Refusal::new(Reason::InvalidValue, detail));
                return BatchVerdict { refused, slot_epoch, segments: Vec::new() };
            }
            Ok(batch)
                if !supports(self.machine, Feature::RecordStates) && batch.segments.iter().any(has_long_reference) =>
            {
                return BatchVerdict { refused: Some(needs_record_states()), slot_epoch, segments: Vec::new() };
            }
            Ok(batch) => batch,
            Err(refusal) => return BatchVerdict { refused: Some(refusal), slot_epoch, segments: Vec::new() },
        };
        let mut verdict = BatchVerdict { refused: None, slot_epoch, segments: Vec::new() };
        let mut window = Window::new(self.stamp, self.machine);
        let (mut writer, mut steps, mut defined) = (None, FIRST_USE_STEPS, Vec::new());
        for (at, segment) in (0..).zip(&batch.segments).filter(|(at, _)| notes.includes(*at)) {
            if (at as usize).is_multiple_of(SEGMENTS_TOGETHER) && segment.generation == 0 && segment.ids.is_some() {
                let rest = &batch.segments[at as usize..];
                self.read_ahead(&rest[..rest.len().min(SEGMENTS_TOGETHER)], window.ordinal);
            }
            if let Some(later) =
                batch.segments.get(at as usize + AHEAD).filter(|own| own.ids.is_none() || own.generation > 0)
            {
                self.touch(later, &window);
            }
            let admitted = self.check_writer(segment, &mut writer);
            let count = |state: &mut State| {
                let new_series = (!segment.definitions.is_empty()).then(|| state.next_series(segment.slot));
                let counted = state.ingest_segment((at, segment), notes, &mut window, &mut defined, effects)?;
                new_series.into_iter().for_each(|from| state.watch_first_use(segment.slot, from, &mut steps));
                Ok(counted)
            };
            let counted = admitted.and_then(|()| self.part(|state| state.roots_of_segment(segment), count));
            let live = self.slots[usize::from(segment.slot.0)].as_ref();
            let table = live.map_or(0, |live| live.data.series.generation);
            let (whole, series, ranges) = match counted {
                Ok(counted) => (None, counted.series, counted.ranges),
                Err(refusal) => (Some(refusal), Vec::new(), Ranges::default()),
            };
            let is_plain = whole.is_none()
                && series.is_empty()
                && ranges.rest.is_empty()
                && (segment.generation == table || segment.generation == 0);
            if !is_plain {
                let (slot, generation, ranges) = (segment.slot, table, ranges.into_vec());
                verdict.segments.push(SegmentVerdict { at, slot, slot_epoch, generation, series, whole, ranges });
            }
        }

        // Sealing comes last, so that it cannot outdate the search for this batch.
        if supports(self.machine, Feature::IdsOnDisk) && batch.segments.iter().any(|segment| segment.mode == Mode::ById)
        {
            self.seal_ids(effects);
        }
        verdict
    }

    /// Reads a little of a segment's slot before its turn, so that its memory is on its way.
    fn touch(&self, segment: &Segment<'_>, window: &Window) {
        let Some(live) = &self.slots[usize::from(segment.slot.0)] else {
            return;
        };
        let data = &live.data;
        let meters = data.meters.iter().take(METERS_AHEAD).fold(0, |seen, meter| seen ^ meter.since);
        let producer = data.deduplication.producers.get(0).map(|own| own.cycle);
        std::hint::black_box((data.series.generation, meters, producer, live.opens.first().copied()));
        // Two numbers stand for all: neighbours of a small slot share their chunks.
        let mut some = [0; 2];
        let some = &mut some[..2.min(segment.records as usize)];
        segment.series.fill(0, some);
        data.counters.lanes[lane_of(window.ordinal)].touch(some, segment.definitions.len() as u64);
    }

    /// Whether the writer of a segment may go on. Segments of a batch mostly have the same, which is looked up once.
    fn check_writer<'a>(&self, segment: &Segment<'a>, latest: &mut Option<(&'a str, u64)>) -> Result<(), Refusal> {
        let Some(epoch) = segment.mode.epoch().filter(|_| segment.records > 0) else { return Ok(()) };
        if *latest != Some((segment.producer, epoch)) {
            self.epochs.check(segment.producer, epoch, self.stamp)?;
            *latest = Some((segment.producer, epoch));
        }
        Ok(())
    }

    fn ingest_segment(
        &mut self,
        (at, segment): (u32, &Segment<'_>),
        notes: &UsageNotes,
        window: &mut Window,
        defined: &mut Vec<Result<Target, Refusal>>,
        effects: &mut Vec<Effect>,
    ) -> Result<SegmentResult, Refusal> {
        // These checks refuse the whole segment before anything changes.
        self.check_owned(segment.slot)?;
        let Some(live) = self.slots[usize::from(segment.slot.0)].as_deref() else {
            check_generation(segment, 0)?;
            return Ok(SegmentResult::nobody(segment));
        };
        check_generation(segment, live.data.series.generation)?;
        if live.data.transfers.as_deref().is_some_and(Transfers::some_leave) {
            check_leaving(&live.data, segment)?;
        }
        let by_id = segment.mode == Mode::ById;
        let producer = live.data.deduplication.producer(&live.deduplication_index, segment.producer);
        // A token for one customer can send ids under any producer name, so ids bind the name for that customer only.
        let has_ids = supports(self.machine, Feature::StrictRecordIds)
            && live.deduplication_index.recent.has_producer(segment.producer);
        match (segment.records, has_ids) {
            (0, _) => (),
            (_, true) => live.data.deduplication.check_room(producer, by_id)?,
            (_, false) => live.data.deduplication.check_kind(producer, segment.producer, by_id)?,
        }
        let is_sealing = supports(self.machine, Feature::IdsOnDisk);
        match (by_id && segment.totals_as_of.is_none(), is_sealing) {
            (true, true) => self.check_searched(live, segment, notes.findings.searched_for(at))?,
            (true, false) => self.check_id_room(segment)?,
            (false, _) => (),
        }

        // Resolve each series definition once for all its records.
        let live = self.slots[usize::from(segment.slot.0)].as_deref_mut().expect("the slot is there");
        live.thaw();
        let (meters, metrics) = (live.data.meters.len(), live.data.series.metrics.len());
        let catalogues = Catalogues { versions: &self.catalogues, compiled: &self.compiled, machine: self.machine };
        let define = |definition| Target::of_definition(live, &catalogues, definition);
        defined.clear();
        defined.extend(segment.definitions.iter().map(define));
        let recorder =
            self.outbox.is_recording.then(|| Recorder::new(Arc::make_mut(&mut self.outbox), effects, segment));
        let mut counting = SegmentCounter {
            recorder,
            live,
            catalogues,
            is_simulation: self.is_simulation,
            has_ids,
            stamp: self.stamp,
            unheld: &mut self.unheld,
            window,
            segment,
            defined,
            ranges: Ranges::default(),
            newest: 0,
        };
        for version in self.pending.values().filter(|version| !version.changed_meters.is_empty()) {
            if self.stamp < version.until && counting.needs_version(version) {
                counting.finish(meters, metrics, true);
                return Err(version.refusal());
            }
        }

        // The mode decides how duplicates are detected.
        match segment.mode {
            Mode::ById if let Some(as_of) = segment.totals_as_of => counting.restate(as_of),
            Mode::ById if is_sealing => {
                counting.by_id(&mut IdStore::Queues { sizes: &mut self.queue_sizes, findings: &notes.findings });
            }
            Mode::ById => {
                let mut store = IdStore::Hours(BTreeMap::new());
                counting.by_id(&mut store);
                let counted = counting.finish(meters, metrics, notes.is_brief);
                if let IdStore::Hours(gained) = store {
                    gained.into_iter().for_each(|(owner, count)| self.id_memory.add((segment.slot.0, owner), count));
                }
                self.trim_ids();
                return Ok(counted);
            }
            Mode::Sequenced { previous, first, .. } => counting.sequenced(producer, previous, first),
            Mode::Unordered { first, .. } => counting.one_by_one(producer, None, first, Order::None),
            Mode::Rerouted { first, .. } => counting.one_by_one(producer, None, first, Order::Rerouted),
        }
        Ok(counting.finish(meters, metrics, notes.is_brief))
    }
}

/// Whether an older binary cannot read a segment's corrections.
fn has_long_reference(segment: &Segment<'_>) -> bool {
    segment.corrects.is_some_and(|references| references.iter().any(|reference| reference.len() > NAME_BYTES_MAX))
}

/// Numbers of another table mean other series: such a segment is refused before anything moves.
fn check_generation(segment: &Segment<'_>, table: u32) -> Result<(), Refusal> {
    let definitions = segment.definitions.len() as u64;
    let is_stale = match segment.generation {
        0 => (0..segment.records as usize).any(|index| segment.series.get(index) as u64 >= definitions),
        generation => generation != table,
    };
    if is_stale {
        let detail = format!(
            "the request identifies its usage series by outdated numbers (generation {}, while slot {} is at \
             generation {table}); send the request again with each series' full definition (account and dimensions)",
            segment.generation, segment.slot
        );
        return Err(Refusal::new(Reason::StaleSeries, detail));
    }
    Ok(())
}

/// Usage of an account that is leaving waits until it is known elsewhere: a segment with any is refused before anything
/// moves.
pub(in crate::machine) fn check_leaving(data: &SlotData, segment: &Segment<'_>) -> Result<(), Refusal> {
    for index in 0..segment.records as usize {
        let reference = segment.reference(segment.series.get(index) as u64);
        let Some(account) = account_of(data, segment, reference) else { continue };
        let start = segment.start_of(segment.start.get(index) as u64);
        let end = segment.end_of(start, segment.end.get(index) as u64);
        // A record that lasts ends before its end.
        let last = end.map_or(start, |end| start.max(Timestamp(end.0.saturating_sub(1))));
        if let Some(own) = data.transfers().waits(account, last) {
            let detail = format!(
                "account '{account}' is being moved from customer '{}' to customer '{}', effective {}; try again in a \
                 moment",
                own.root, own.other, own.at
            );
            return Err(Refusal::new(Reason::Moving, detail));
        }
    }
    Ok(())
}

/// A segment that was not refused whole.
struct SegmentResult {
    series: Vec<u32>,
    ranges: Ranges,
}

impl SegmentResult {
    /// In a slot without hierarchies nobody's usage counts.
    fn nobody(segment: &Segment<'_>) -> SegmentResult {
        let mut ranges = Ranges::default();
        for index in 0..segment.records as usize {
            let account = match segment.reference(segment.series.get(index) as u64) {
                Reference::Definition(index) => segment.definitions[index as usize].account,
                Reference::Number(_) => "",
            };
            ranges.push(1, Verdict::Refused(unknown_account(account, segment.slot)));
        }
        SegmentResult { series: vec![NO_SERIES; segment.definitions.len()], ranges }
    }
}

/// Runs of equal verdicts.
#[derive(Default)]
pub(super) struct Ranges {
    /// Records at the front that were accepted on time. That is nearly always all of them, which needs no allocation.
    accepted: u32,
    rest: Vec<VerdictRange>,
}

impl Ranges {
    #[inline]
    pub fn push(&mut self, count: u32, verdict: Verdict) {
        match self.rest.last_mut() {
            _ if count == 0 => (),
            None if matches!(verdict, Verdict::Accepted { late: false }) => self.accepted += count,
            Some(last) if last.verdict == verdict => last.count += count,
            last => {
                let first = last.map_or(self.accepted, |last| last.first + last.count);
                self.rest.push(VerdictRange { first, count, verdict });
            }
        }
    }

    fn into_vec(self) -> Vec<VerdictRange> {
        let front = VerdictRange { first: 0, count: self.accepted, verdict: Verdict::Accepted { late: false } };
        (self.accepted > 0).then_some(front).into_iter().chain(self.rest).collect()
    }
}

/// What the numbers of a segment say of those between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    /// What lies between is for other slots.
    Rising,
    /// Nothing: each stands for itself.
    None,
    /// Nothing, and they came to another slot first.
    Rerouted,
}

/// Counts one segment.
pub(super) struct SegmentCounter<'a> {
    pub live: &'a mut LiveSlot,
    pub catalogues: Catalogues<'a>,
    is_simulation: bool,
    /// Some customer of the slot has ids of this producer, so each numbered record is checked.
    pub has_ids: bool,
    pub stamp: Timestamp,
    pub unheld: &'a mut UnheldRecords,
    pub window: &'a mut Window,
    pub segment: &'a Segment<'a>,
    /// What the definitions came to.
    pub defined: &'a mut [Result<Target, Refusal>],
    pub ranges: Ranges,
    recorder: Option<Recorder<'a>>,
    /// Ordinal of the newest cycle that a record counted in.
    pub newest: u32,
}

impl<'a> SegmentCounter<'a> {
    /// Forgets the meters that were looked up for refused records alone, and answers the series' numbers.
    fn finish(self, meters: usize, metrics: usize, is_brief: bool) -> SegmentResult {
        let data = &mut self.live.data;
        if data.meters.len() > meters {
            let used =
                (metrics..data.series.metrics.len()).map(|metric| usize::from(data.series.metrics[metric].meter));
            let until = used.map(|meter| meter + 1).max().unwrap_or(0).max(meters);
            Arc::make_mut(&mut data.meters).truncate(until);
        }
        let number = |defined: &Result<Target, Refusal>| defined.as_ref().ok().and_then(|target| target.number);
        let told = if is_brief { &[][..] } else { self.defined };
        let series = told.iter().map(|defined| number(defined).unwrap_or(NO_SERIES)).collect();
        SegmentResult { series, ranges: self.ranges }
    }

    /// What a record counts in.
    pub(super) fn target(&self, at: usize) -> Result<Target, Refusal> {
        match self.segment.reference(self.segment.series.get(at) as u64) {
            Reference::Definition(index) => self.defined[index as usize].clone(),
            Reference::Number(number) => Target::of_number(&self.live.data, number).ok_or_else(|| {
                let detail = format!(
                    "slot {} has no usage series with the number {number}; send the full series definition (account \
                     and dimensions) instead of the number",
                    self.live.data.slot
                );
                Refusal::new(Reason::InvalidValue, detail)
            }),
        }
    }

    /// Counts a record with every check, and learns the number of its series.
    pub(super) fn count(&mut self, at: usize, record: &Record<'_>) -> Result<Verdict, Refusal> {
        if !self.is_simulation {
            self.catalogues.check_not_earnings(&self.live.data, record.target.meter)?;
        }
        let is_archived = || self.live.data.meters[usize::from(record.target.meter)].is_archived;
        let mut recorder = self.recorder.as_mut().filter(|_| is_archived());
        let additions = recorder.as_mut().map(|recorder| &mut recorder.additions);
        let counted = count(self.live, record, self.window, &self.catalogues, additions)?;
        if let Some(recorder) = recorder {
            recorder.keep(&mut self.live.data, (self.segment, at), record, (self.stamp, self.catalogues.machine));
        }
        self.newest = self.newest.max(counted.cycle);
        if let Reference::Definition(index) = self.segment.reference(self.segment.series.get(at) as u64)
            && let Ok(target) = &mut self.defined[index as usize]
            && target.number.is_none()
        {
            *target = Target::of_number(&self.live.data, counted.series).unwrap_or(*target);
        }
        Ok(Verdict::Accepted { late: counted.late })
    }

    /// The hot path: one add at a known address. False where anything is out of the ordinary, and nothing has changed.
    #[inline]
    pub(super) fn count_plain(&mut self, series: u32, quantity: i128, start: Timestamp) -> bool {
        let ordinal = self.window.ordinal_of(start);
        let data = &mut self.live.data;
        let lane = &mut data.counters.lanes[lane_of(ordinal)];
        let Some(cell) = lane.cell_mut(series) else {
            return false;
        };
        let meta = cell.meta;
        let meter = &data.meters[meta.meter()];
        let (open, day) = (self.live.opens[meta.root()], self.window.day_of(start));
        let ahead = ordinal.wrapping_sub(open.ordinal());
        let counts = match ahead {
            0 => day >= open.first_day(),
            _ => ahead == 1 || ahead <= CYCLES_AHEAD_MAX && ordinal <= self.window.running,
        };
        let bucket = if meter.changes.is_empty() {
            Some(meter.bucket)
        } else {
            meter.bucket_of_series(ordinal, &data.series, series)
        };
        // The first record of a daily meter finds out where its counters are.
        let is_plain =
            meter.only_adds() && (bucket == Some(Bucket::Month) || bucket == Some(Bucket::Day) && cell.day() > 0);
        if !counts || meta.checked() || !is_plain || meter.is_signed || ordinal < meter.since || quantity < 0 {
            return false;
        }
        if self.recorder.is_some() && meter.is_archived {
            return false;
        }
        let Some(sum) = cell.value().checked_add(quantity).filter(|sum| *sum <= meter.ceiling) else {
            return false;
        };
        if cell.day() == day {
            let is_first_or_carry = cell.count(sum);
            lane.note_record(series, is_first_or_carry);
        } else {
            lane.count(series, day, sum, true);
        }
        self.newest = self.newest.max(ordinal);
        true
    }
}

//! Moves record ids between memory and disk, since machine version 2: seals ids into runs when the memory budget is
//! used up, says which records the leader must look up in the runs, and expires runs.
//!
//! The longest queues are sealed first. A producer or customer with little usage therefore keeps all its ids in memory,
//! where they never expire.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{ShardId, Slot};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{HOUR, SECOND, Timestamp};
use reckoner_core::content::ContentId;
use reckoner_core::placement::{SLOTS, SlotRange};
use reckoner_core::usage::correction::RecordReference;
use reckoner_core::usage::id_runs::{IdFindings, IdProbe, IdRun, IdRuns, UsageSecond, encode_run, run_key, second_of};
use reckoner_core::usage::ids::{IdEntry, IdIndex, RecentId, RecordState, id_owner, key_of, producer_hash};
use reckoner_core::usage::recent_ids::{RecentIndex, SealMark};
use reckoner_core::usage::segment::{Batch, Mode, Segment};

use crate::machine::command::{Done, Effect};
use crate::machine::metering::target::account_of;
use crate::machine::state::{LiveSlot, State};

/// Ids in one run. Sealing them takes some milliseconds, during which the shard's usage waits.
const RUN_IDS_MAX: u64 = 1 << 16;

/// With a small budget, a run holds this fraction of it.
const RUN_SHARE: u64 = 8;

const HOUR_SECONDS: UsageSecond = (HOUR / SECOND) as UsageSecond;

/// The lookups that a batch needs before it is proposed.
#[derive(Clone, Debug, Default)]
pub struct IdSearch {
    /// Sorted.
    pub probes: Vec<IdProbe>,
    pub runs: Arc<IdRuns>,
    /// See [`IdFindings::unsearched`].
    pub unsearched: Vec<u32>,
    /// Whether the shard compares a record with every counted record of the same id.
    pub(in crate::machine) compares_all: bool,
    /// The shard, if its ids are also to be found in runs that do not cover their usage times.
    pub at_any_time: Option<ShardId>,
}

impl IdSearch {
    /// Each run that can hold any of the records, with those records.
    pub fn candidates(&self) -> impl Iterator<Item = (&IdRun, impl Iterator<Item = &IdProbe>)> {
        let seconds = self.probes.iter().map(|probe| probe.second);
        let span = seconds.clone().min().zip(seconds.max());
        let is_near = move |run: &&IdRun| span.is_some_and(|(from, until)| run.from <= until && from <= run.until);
        self.runs.runs.iter().filter(is_near).filter_map(|run| {
            let from = self.probes.partition_point(|probe| probe.slot.0 < run.slots.first);
            let of_slots = self.probes[from..].iter().take_while(|probe| probe.slot.0 <= run.slots.last);
            let mut covered = of_slots.filter(|probe| run.covers(probe)).peekable();
            covered.peek().is_some().then_some((run, covered))
        })
    }

    /// The findings of this search. The ids of newer runs must come first, since they have the records' later states.
    pub fn findings(&self, mut found: Vec<RecentId>, mut unreadable: Vec<[u64; 2]>) -> IdFindings {
        found.sort_by_key(|&RecentId { entry, .. }| (entry.key, entry.series, entry.content));
        found.dedup_by(|&mut RecentId { entry: one, .. }, &mut RecentId { entry: other, .. }| {
            one.key == other.key && (one == other || !self.compares_all)
        });
        unreadable.sort_unstable();
        unreadable.dedup();
        IdFindings { searched: self.runs.newest, unsearched: self.unsearched.clone(), found, unreadable }
    }
}

impl State {
    /// The runs that hold this shard's older ids.
    pub fn id_runs(&self) -> &Arc<IdRuns> {
        &self.id_runs
    }

    /// A search without probes.
    pub(in crate::machine) fn empty_search(&self) -> IdSearch {
        let at_any_time = supports(self.machine, Feature::RecordStates).then_some(self.shard);
        IdSearch { runs: self.id_runs.clone(), at_any_time, ..IdSearch::default() }
    }

    /// The records of a batch that must be looked up in runs. The state may be older than the one that applies the
    /// batch, because applying checks the runs that were added in between.
    pub fn id_search(&self, batch: &Batch<'_>) -> IdSearch {
        let compares_all = supports(self.machine, Feature::StrictRecordIds);
        let mut search = IdSearch { compares_all, ..self.empty_search() };
        let has_ids = |segment: &Segment<'_>| segment.mode == Mode::ById && segment.totals_as_of.is_none();
        for (at, segment) in (0..).zip(&batch.segments).filter(|(_, segment)| has_ids(segment)) {
            let is_known = |live: &&LiveSlot| [0, live.data.series.generation].contains(&segment.generation);
            match self.slots[usize::from(segment.slot.0)].as_deref().filter(is_known) {
                Some(live) => add_probes(live, segment, self.machine, &mut search.probes),
                None => search.unsearched.push(at),
            }
        }
        search.probes.sort_unstable();
        search.probes.dedup();
        search
    }

    /// Rejects a segment that has a record which could be in a run newer than run number `searched`.
    pub(in crate::machine) fn check_searched(
        &self,
        live: &LiveSlot,
        segment: &Segment<'_>,
        searched: u64,
    ) -> Result<(), Refusal> {
        let newer = self.id_runs.after(searched);
        if !newer.iter().any(|run| run.slots.contains(segment.slot)) {
            return Ok(());
        }
        let mut probes = Vec::new();
        add_probes(live, segment, self.machine, &mut probes);
        let may_hold = |run: &IdRun, probe: &IdProbe| match supports(self.machine, Feature::RecordStates) {
            true => self.id_runs.may_hold(run, probe),
            false => run.covers(probe),
        };
        if !probes.iter().any(|probe| newer.iter().any(|run| may_hold(run, probe))) {
            return Ok(());
        }
        let detail = "record ids were moved to disk while these records were being checked for duplicates; send the \
                      records again";
        Err(Refusal::new(Reason::OutOfOrder, detail))
    }

    /// Seals one run, if the ids in memory exceed the budget by enough to fill it. A run holds more ids than an entry
    /// can add, so one per entry keeps up.
    pub(in crate::machine::metering) fn seal_ids(&mut self, effects: &mut Vec<Effect>) {
        let capacity = self.id_capacity();
        let excess = self.queue_sizes.count().saturating_sub(capacity);
        if excess < (capacity / RUN_SHARE).clamp(1, RUN_IDS_MAX) {
            return;
        }

        // Aiming at more than one run's ids lets neighbouring slots fill it, so that a lookup meets few runs.
        let wanted = excess.min(RUN_IDS_MAX) as usize;
        let keep = self.queue_sizes.length_that_frees((wanted as u64).max(capacity / RUN_SHARE));
        let (sealed_at, start) = (second_of(self.stamp), self.id_runs.next_slot);
        let (mut entries, mut visited) = (Vec::with_capacity(wanted), Vec::new());
        let (mut from, mut until) = (UsageSecond::MAX, 0);
        for slot in (start..SLOTS).chain(0..start).filter(|slot| !self.migrations.leaving.contains_key(slot)) {
            let live = self.slots[usize::from(slot)].as_deref_mut();
            let Some(live) = live.filter(|live| live.data.deduplication.recent.may_exceed(keep)) else { continue };
            live.thaw();
            let (recent, index) = (&mut live.data.deduplication.recent, &mut live.deduplication_index.recent);
            let taken = recent.take_excess(index, &mut self.queue_sizes, (keep, wanted - entries.len()), sealed_at);
            visited.extend((!taken.is_empty()).then_some(slot));
            for id @ RecentId { entry, second, .. } in taken {
                (from, until) = (from.min(second), until.max(second));
                entries.push(RecentId { entry: IdEntry { key: run_key(Slot(slot), entry.key), ..entry }, ..id });
            }
            if entries.len() >= wanted {
                break;
            }
        }
        let (Some(&first), Some(&last)) = (visited.iter().min(), visited.iter().max()) else { return };

        entries.sort_unstable_by_key(|id| { id.entry }.key);
        let has_states = supports(self.machine, Feature::RecordStates);
        let (ids, bytes) = (entries.len() as u32, encode_run(&entries, has_states));
        let (hash, slots) = (*blake3::hash(&bytes).as_bytes(), SlotRange { first, last });
        // Ids from machine version 1 are dated at the end of their hour.
        let from = from - from % HOUR_SECONDS;
        let run = IdRun { number: 0, hash, slots, from, until, sealed_at, ids };
        let ContentId { cycle, slot, .. } = ContentId::of_id_run(&run);
        effects.push(Effect::ContentMade { slot, cycle, hash, bytes });
        let runs = Arc::make_mut(&mut self.id_runs);
        runs.next_slot = (visited[visited.len() - 1] + 1) % SLOTS;
        runs.push(run, has_states.then(|| entries.iter().map(|id| { id.entry }.key[0]).collect()));
    }

    /// Drops the runs whose retention period began before `before`.
    pub(in crate::machine) fn expire_ids(&mut self, before: Timestamp) -> Done {
        let (expired, kept): (Vec<IdRun>, _) = self.id_runs.runs.iter().partition(|run| run.retained_from() < before);
        if expired.is_empty() {
            return Done::Unchanged;
        }
        Arc::make_mut(&mut self.id_runs).runs = kept;

        // Leaving slots carry their own copies of the runs, which expire wherever the slots end up.
        for run in &expired {
            for slot in (run.slots.first..=run.slots.last).filter(|slot| !self.migrations.leaving.contains_key(slot)) {
                let live = self.slots[usize::from(slot)].as_deref_mut();
                let Some(live) = live.filter(|live| live.data.deduplication.recent.has_sealed_since(run.from)) else {
                    continue;
                };
                live.thaw();
                let mark = live.data.deduplication.recent.expired.get_or_insert(SealMark { sealed_at: 0, until: 0 });
                *mark = SealMark { sealed_at: mark.sealed_at.max(run.sealed_at), until: mark.until.max(run.until) };
            }
        }
        Done::Count(expired.len() as u32)
    }

    /// Stops counting the ids of slots that are about to leave, and gives the first of them the runs that they need.
    pub(in crate::machine) fn release_ids(&mut self, slots: SlotRange) {
        let mut carried: Vec<IdRun> = self.id_runs.runs.iter().filter_map(|run| run.within(slots)).collect();
        for live in self.slots.iter_unedited().filter(|live| slots.contains(live.data.slot)) {
            self.id_memory.subtract_slot(live.data.slot, &live.data.deduplication.ids);
            self.queue_sizes.subtract_slot(&live.data.deduplication.recent);
            if !carried.is_empty() {
                live.thaw();
                live.data.deduplication.recent.carried = std::mem::take(&mut carried);
            }
        }
    }

    /// Forgets the runs that span none of this shard's slots.
    pub(in crate::machine) fn drop_foreign_id_runs(&mut self) {
        let owned = self.identity.as_ref().map_or(&[][..], |identity| &identity.slots);
        Arc::make_mut(&mut self.id_runs).runs.retain(|run| owned.iter().any(|slots| run.within(*slots).is_some()));
    }

    /// Counts the ids of all slots again, after the slots or the machine version have been replaced.
    pub(in crate::machine) fn recount_ids(&mut self) {
        (self.id_memory, self.queue_sizes) = Default::default();
        for slot in 0..SLOTS {
            if !self.migrations.leaving.contains_key(&slot) {
                self.adopt_ids(slot);
            }
        }
    }

    /// Starts counting the ids of a slot, and takes over the runs that it carries.
    pub(in crate::machine) fn adopt_ids(&mut self, slot: u16) {
        let Some(live) = self.slots[usize::from(slot)].as_deref_mut() else { return };
        if supports(self.machine, Feature::IdsOnDisk) {
            convert_hours(live);
        }
        self.id_memory.add_slot(live.data.slot, &live.data.deduplication.ids);
        self.queue_sizes.add_slot(&live.data.deduplication.recent);
        if live.data.deduplication.recent.carried.is_empty() {
            return;
        }

        // The shard already has a run if the move was cancelled, or if the slots were here before.
        live.thaw();
        let runs = Arc::make_mut(&mut self.id_runs);
        let mut known: BTreeMap<Hash, Vec<SlotRange>> = BTreeMap::new();
        runs.runs.iter().for_each(|run| known.entry(run.hash).or_default().push(run.slots));
        for run in std::mem::take(&mut live.data.deduplication.recent.carried) {
            if !known.get(&run.hash).into_iter().flatten().any(|slots| run.within(*slots) == Some(run)) {
                runs.push(run, None);
            }
        }
    }
}

/// Moves the ids of machine version 1, which are kept by hour, into queues.
fn convert_hours(live: &mut LiveSlot) {
    if live.data.deduplication.ids.hours.is_empty() {
        return;
    }
    live.thaw();
    let known = &mut live.data.deduplication;
    for ((owner, hour), entries) in std::mem::take(&mut known.ids.hours) {
        let second = second_of(Timestamp(hour.saturating_add(1).saturating_mul(HOUR) - 1));
        known.recent.restore(
            owner,
            None,
            entries.iter().map(|entry| RecentId { entry: *entry, second, state: RecordState::Unknown.pack() }),
        );
    }
    live.deduplication_index.ids = IdIndex::default();
    live.deduplication_index.recent = RecentIndex::build(&known.recent);
}

/// Adds a probe for each id that is not in memory and whose owner has sealed ids: those of the records, and those that
/// they correct. An id that is in memory with another time may have been reused, and its first record may be in a run.
/// Before machine version 4, only records that are not newer than the sealed ids are searched.
fn add_probes(live: &LiveSlot, segment: &Segment<'_>, machine: u32, probes: &mut Vec<IdProbe>) {
    let (data, index) = (&live.data, &live.deduplication_index.recent);
    let (recent, has_states) = (&data.deduplication.recent, supports(machine, Feature::RecordStates));
    let earliest = |second: UsageSecond| if has_states { 0 } else { second };
    let has_sealed = recent.has_sealed_since(earliest(second_of(Timestamp(segment.base))));
    let Some(ids) = segment.ids.filter(|_| has_sealed) else { return };
    let (own, mut corrects) =
        (producer_hash(segment.producer), segment.corrects.filter(|_| has_states).map(|texts| texts.iter()));
    for (at, id) in ids.iter().enumerate() {
        let original =
            corrects.as_mut().and_then(Iterator::next).filter(|bytes| !bytes.is_empty()).map(RecordReference::decode);
        let second = second_of(segment.start_of(segment.start.get(at) as u64));
        let account = account_of(data, segment, segment.reference(segment.series.get(at) as u64));
        let Some(account) = account.filter(|_| recent.has_sealed_since(earliest(second))) else { continue };

        // An account that has moved within the slot has a member for each of its customers.
        for member in data.series.namesakes(data.series.member_of(&live.series_index, account)) {
            let customer = data.series.members[member as usize].root;
            let mut probe = |(producer, hash): (&str, u64), id: &[u8], is_own: bool| {
                if recent.sealed(index, id_owner(hash, customer)).is_some_and(|sealed| earliest(second) <= sealed.until)
                {
                    let key = key_of(producer, customer, id);
                    let is_other = |known: RecentId| {
                        is_own && supports(machine, Feature::StrictRecordIds) && { known.second } != second
                    };
                    if recent.find_with_time(index, key).is_none_or(is_other) {
                        probes.push(IdProbe { slot: segment.slot, second, key: run_key(segment.slot, key) });
                    }
                }
            };
            probe((segment.producer, own), id, true);
            if let Some(original) = original {
                let producer = original.producer_or(segment.producer);
                probe((producer, producer_hash(producer)), original.id, false);
            }
        }
    }
}

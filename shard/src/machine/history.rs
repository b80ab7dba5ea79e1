//! Pages of history: the records of one cycle that hierarchies of one slot stored together. A slot names its pages by
//! hash, and each page names the bills and archives of its records. So a closed month costs a slot one hash, however
//! many customers it has. Pages lie beside the bills; the rules are those of `billing::history`.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::Message;

use super::archive::archive;
use super::command::{Done, Effect};
use super::query::View;
use super::roots::Root;
use super::snapshot_cycles::{cycles_from_wire, cycles_to_wire};
use super::state::{RootRow, SlotData, State};
use super::wire_state;
use crate::base::hash::Hash;
use crate::base::id::{AccountId, Slot};
use crate::base::refusal::{Reason, Refusal};
use crate::base::time::CycleId;
use crate::billing::cycle::Cycles;

/// A page ends with the record that takes it past this size: it is made while its shard waits, and read as a whole.
const PAGE_BYTES: usize = 256 << 10;

/// A page, read.
pub struct HistoryPage(wire_state::HistoryPage);

impl HistoryPage {
    /// Reads a page whose hash is right. It is refused where a newer program wrote it.
    pub fn read(bytes: &[u8]) -> Result<HistoryPage, Refusal> {
        wire_state::HistoryPage::decode(bytes).map(HistoryPage).map_err(unreadable)
    }

    /// Its records, each with the name of its hierarchy's root.
    pub fn into_records(self) -> impl Iterator<Item = (String, Vec<u8>)> {
        self.0.records.into_iter().map(|own| (own.root, own.record))
    }
}

/// Reads a record: cycles that have the stored one alone. It is refused where a newer program wrote it.
pub fn read_record(bytes: &[u8]) -> Result<Cycles, Refusal> {
    cycles_from_wire(&wire_state::Cycles::decode(bytes).map_err(unreadable)?).map_err(unreadable)
}

fn unreadable(why: impl std::fmt::Display) -> Refusal {
    Refusal::new(Reason::InvalidDocument, format!("a stored cycle cannot be read: {why}"))
}

/// A page of one cycle that is being filled.
pub(super) struct PageWriter {
    cycle: CycleId,
    records: Vec<wire_state::HistoryRecord>,
    bytes: usize,
}

impl PageWriter {
    pub fn new(cycle: CycleId) -> PageWriter {
        PageWriter { cycle, records: Vec::new(), bytes: 0 }
    }

    /// Adds a hierarchy's record, and answers its hash.
    pub fn add(&mut self, root: &AccountId, record: &Cycles) -> Hash {
        let record = cycles_to_wire(record).encode_to_vec();
        let hash = *blake3::hash(&record).as_bytes();
        self.bytes += record.len();
        self.records.push(wire_state::HistoryRecord { root: root.to_string(), record });
        hash
    }

    pub fn is_full(&self) -> bool {
        self.bytes >= PAGE_BYTES
    }

    /// Makes what was added the slot's newest page of the cycle, and begins another.
    pub fn write(&mut self, data: &mut SlotData, effects: &mut Vec<Effect>) {
        let PageWriter { cycle, records, .. } = std::mem::replace(self, PageWriter::new(self.cycle));
        if records.is_empty() {
            return;
        }
        let hash = emit(data.slot, cycle, wire_state::HistoryPage { records }.encode_to_vec(), effects);
        let pages = Arc::make_mut(&mut data.pages);
        pages.retain(|page| *page != (cycle, hash));
        pages.insert(pages.partition_point(|(own, _)| *own <= cycle), (cycle, hash));
    }
}

/// Hands a content to the node, and answers its hash.
fn emit(slot: Slot, cycle: CycleId, bytes: Vec<u8>, effects: &mut Vec<Effect>) -> Hash {
    let hash = *blake3::hash(&bytes).as_bytes();
    effects.push(Effect::ContentMade { slot, cycle, hash, bytes });
    hash
}

impl State {
    /// Moves a cycle out of memory, of as many hierarchies of the slot as may store it and fit one page.
    pub(super) fn store_cycle(
        &mut self,
        slot: Slot,
        cycle: CycleId,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        self.check_owned(slot)?;
        let Some(live) = self.slots[usize::from(slot.0)].as_mut() else { return Ok(Done::Unchanged) };
        let is_storable = |row: &RootRow| {
            row.halted.is_none() && row.cycles.oldest_in_memory() == cycle && row.cycles.storable().is_some()
        };
        let storable = live.data.roots.exceptions().filter(|(_, row)| is_storable(row));
        let storable: Vec<u32> = storable.map(|(number, _)| number).collect();
        if storable.is_empty() {
            return Ok(Done::Unchanged);
        }

        live.thaw();
        let (mut page, mut late) = (PageWriter::new(cycle), live.data.series_with_late_usage(cycle));
        for number in storable {
            let root = live.data.roots[number].name().clone();
            live.due.changed(number);

            // All late usage of the cycle is billed by now, so it leaves too.
            let late = late.remove(&number).map(|series| live.data.take_late_usage(series, cycle));
            let late = late.map(|series| emit(slot, cycle, archive(&root, cycle, series).encode_to_vec(), effects));
            Arc::make_mut(&mut live.row_mut(number).cycles).store_oldest(|mut record| {
                record.cut[0].late_archives.extend(late);
                page.add(&root, &record)
            });
            if page.is_full() {
                break;
            }
        }
        page.write(&mut live.data, effects);
        Ok(Done::Changed)
    }

    /// Brings a hierarchy's newest stored cycle back into memory.
    pub(super) fn recall_cycle(&mut self, root: &AccountId, cycle: CycleId, record: &[u8]) -> Result<Done, Refusal> {
        let (live, number) = self.root_mut(root)?;
        let cycles = &mut live.row_mut(number).cycles;
        if !cycles.is_stored(cycle) {
            return Ok(Done::Unchanged);
        }
        recall(cycles, record).map(|()| Done::Changed)
    }
}

/// Takes no record but the one whose hash the cycles name.
fn recall(cycles: &mut Arc<Cycles>, record: &[u8]) -> Result<(), Refusal> {
    if cycles.carried.as_ref().is_none_or(|carried| carried.latest != *blake3::hash(record).as_bytes()) {
        return Err(Refusal::new(Reason::VersionConflict, "another cycle was stored meanwhile; try again"));
    }
    let record = read_record(record)?;
    Arc::make_mut(cycles).recall(record);
    Ok(())
}

impl SlotData {
    /// Series with late usage of a cycle, by root number and in order.
    fn series_with_late_usage(&self, cycle: CycleId) -> BTreeMap<u32, Vec<u32>> {
        let mut by_root: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
        for (key, _) in self.counters.late.iter().filter(|(key, _)| key.cycle == cycle.ordinal()) {
            let member = self.series.rows[key.number as usize].member;
            let series = by_root.entry(self.series.members[member as usize].root).or_default();
            // A late change of a carried level stays: it belongs to all cycles since.
            if series.last() != Some(&key.number) && !self.meter_of(key.number).is_carried() {
                series.push(key.number);
            }
        }
        by_root.retain(|_, series| !series.is_empty());
        by_root
    }

    fn take_late_usage(&mut self, series: Vec<u32>, cycle: CycleId) -> Vec<wire_state::ArchivedSeries> {
        let packed = self.late_of(series.clone(), cycle);
        for number in series {
            self.counters.late.forget(number, cycle.ordinal());
            self.counters.late_observations.forget(number, cycle.ordinal());
        }
        packed
    }

    /// The pages of a cycle, oldest first. Where a hierarchy has a record in several, the last one counts.
    pub fn pages_of(&self, cycle: CycleId) -> impl DoubleEndedIterator<Item = Hash> {
        self.pages.iter().filter(move |(own, _)| *own == cycle).map(|(_, hash)| *hash)
    }
}

impl View {
    /// Brings a hierarchy's newest stored cycle back for this reader alone. A view does that for one hierarchy.
    pub fn recall(&mut self, root: &AccountId, record: &[u8]) -> Result<(), Refusal> {
        let mut row = self.root_row(root)?.into_owned();
        recall(&mut row.cycles, record)?;
        self.recalled = Some(Root::Exception(row));
        Ok(())
    }
}

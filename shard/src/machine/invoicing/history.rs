//! Pages of history: the records of one cycle that hierarchies of one slot stored together. A slot names its pages by
//! hash, and each page holds or names the bills and archives of its records.
//! Pages lie beside the bills; the rules are those of `reckoner_rating::invoicing::history`.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::Message;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_core::content::ContentId;
use reckoner_ledger::day::Day;
use reckoner_ledger::notify::event::{Event, EventKind};
use reckoner_ledger::notify::feed::FeedEntry;
use reckoner_ledger::storage::page::StoredPayments;
use reckoner_ledger::storage::payer_table::PayerKey;
use reckoner_rating::invoicing::cycle::{Cycles, IssuedBill, Phase};
use reckoner_rating::invoicing::history::CLOSING_RECORD;
use reckoner_rating::invoicing::kind::Kind;

use super::archive::archive;
use super::contents::{emit, unreadable};
use super::fold_source::NoSource;
use crate::machine::command::{Done, Effect, StoredCycle};
use crate::machine::encoding::snapshot_cycles::{cycles_from_wire, cycles_to_wire};
use crate::machine::encoding::snapshot_root::{contract_from_wire, contract_to_wire};
use crate::machine::encoding::{wire_pages, wire_state};
use crate::machine::pages::closed_rows::{ClosedRow, ClosedRows};
use crate::machine::pages::page_entry::ANY_CUSTOMERS;
use crate::machine::pages::page_list::PageSearch;
use crate::machine::query::View;
use crate::machine::record::customer::Customer;
use crate::machine::state::{Blobs, ContractVersion, LiveSlot, RootRow, SlotData, State};

/// A page ends with the record that takes it past this size: it is made while its shard waits, and read as a whole.
pub(in crate::machine) const PAGE_BYTES: usize = 256 << 10;

/// A page, read.
pub struct HistoryPage(wire_pages::HistoryPage);

impl AsRef<wire_pages::HistoryPage> for HistoryPage {
    fn as_ref(&self) -> &wire_pages::HistoryPage {
        &self.0
    }
}

impl HistoryPage {
    /// Reads a page whose hash is right. It is refused where a newer program wrote it.
    pub fn read(bytes: &[u8]) -> Result<HistoryPage, Refusal> {
        wire_pages::HistoryPage::decode(bytes).map(HistoryPage).map_err(unreadable)
    }

    /// The cycle of a hierarchy, where this page has it. It lacks a correction that a newer page holds.
    ///
    /// # Errors
    /// The catalogue of a plain bill is not here, or this program cannot read the page or write that bill.
    pub fn cycle_of(&self, root: &AccountId, blobs: &dyn Blobs) -> Result<Option<StoredCycle>, NoSource> {
        if let Some(own) = self.0.records.iter().find(|own| own.root == root.as_str()) {
            return Ok(Some(StoredCycle { record: own.record.clone(), contents: Vec::new() }));
        }
        if let Some(page) = &self.0.closed {
            let rows = ClosedRows::of(page).map_err(unreadable)?;
            let row = rows.by_name().find(|(name, _)| *name == root.as_str());
            return Ok(row.map(|(_, row)| rows.row(row)?.stored()).transpose().map_err(unreadable)?);
        }
        self.0.plain.as_ref().map_or(Ok(None), |plain| plain.cycle_of(root.as_str(), blobs))
    }

    /// Whether the page has a correction of a plain customer.
    pub fn corrects(&self, root: &AccountId) -> bool {
        self.0.corrections.iter().any(|own| own.root == root.as_str())
    }

    /// The same as [`HistoryPage::cycle_of`], with the correction in a `newer` page of the cycle. A cycle has one such
    /// correction at most.
    ///
    /// # Errors
    /// As [`HistoryPage::cycle_of`].
    pub fn corrected_cycle_of(
        &self,
        root: &AccountId,
        newer: Option<&HistoryPage>,
        blobs: &dyn Blobs,
    ) -> Result<Option<StoredCycle>, NoSource> {
        let Some(mut stored) = self.cycle_of(root, blobs)? else { return Ok(None) };
        let correction = newer.and_then(|page| page.0.corrections.iter().find(|own| own.root == root.as_str()));
        correction.map(|own| own.add_to(&mut stored, blobs)).transpose()?;
        Ok(Some(stored))
    }

    /// The name of each customer here, with the number of bills of its close and whether those are shadow bills.
    pub fn closes(&self) -> Result<Vec<(String, u64, bool)>, Refusal> {
        let close = |name: &str, record: Cycles| {
            let cut = record.cut.first().ok_or_else(|| unreadable("a record has no cycle"))?;
            Ok((name.to_owned(), record.closing_bills(cut.cycle) as u64, cut.inputs.is_shadow))
        };
        let mut closes = self.0.plain.as_ref().map(wire_pages::PlainPage::closes).transpose()?.unwrap_or_default();
        closes.extend(self.of_rows(|row| close(row.name.as_str(), row.record(Hash::default()).map_err(unreadable)?))?);
        for stored in &self.0.records {
            closes.push(close(&stored.root, read_record(&stored.record)?)?);
        }
        Ok(closes)
    }

    /// The pages that it lists, if it is an index.
    pub fn indexed(&self) -> impl Iterator<Item = Hash> {
        self.0.index.iter().filter_map(|page| page.hash.as_slice().try_into().ok())
    }

    /// The entries of a page of the feed.
    pub fn feed_entries(&self) -> Result<Vec<FeedEntry>, Refusal> {
        FeedEntry::read_all(&self.0.events).map_err(unreadable)
    }

    /// What a page of payments has of a payer that names it.
    pub fn payments_of(&self, (root, payer): &PayerKey) -> Result<StoredPayments, Refusal> {
        let record = self.0.payers.iter().find(|own| own.root == *root && own.payer == payer.as_str());
        postcard::from_bytes(&record.ok_or_else(|| unreadable("a payer is missing from the archive page"))?.payments)
            .map_err(unreadable)
    }

    /// The events of the bills that were booked with it, whose due days the feed has in runs.
    pub fn bill_events(&self, cycle: CycleId, dues: &[(u32, Option<Day>)]) -> Result<Vec<Event>, Refusal> {
        let mut bills = self.0.plain.as_ref().map(wire_pages::PlainPage::booked_bills).transpose()?.unwrap_or_default();
        let announced = self.of_rows(|row| {
            Ok(row.bills.first().filter(|_| row.is_announced).map(|bill| (bill.envelope.clone(), bill.payable)))
        })?;
        bills.extend(announced.into_iter().flatten());
        let dues = dues.iter().flat_map(|(count, due)| std::iter::repeat_n(*due, *count as usize));
        let event = |((IssuedBill { payer, number, currency, issued_at, .. }, payable), due)| {
            let kind =
                EventKind::BillIssued { number, cycle, kind: Kind::Anniversary.name().into(), payable, currency, due };
            Event { at: issued_at, customer: Some(payer.clone()), payer: Some(payer), kind }
        };
        Ok(bills.into_iter().zip(dues).map(event).collect())
    }

    /// The bills and archives that lie beside it.
    pub(in crate::machine) fn contents(&self, cycle: CycleId) -> Result<Vec<Hash>, Refusal> {
        let mut contents = self.0.plain.as_ref().map(wire_pages::PlainPage::contents).transpose()?.unwrap_or_default();
        for stored in &self.0.records {
            contents.extend(read_record(&stored.record)?.contents_of(cycle));
        }
        self.of_rows(|row| {
            let mut record = row.record(Hash::default()).map_err(unreadable)?;
            record.cut[0].phase = Phase::Closing;
            contents.extend(record.contents_of(cycle));
            Ok(())
        })?;
        contents.extend(self.0.corrections.iter().filter_map(|row| Hash::try_from(&row.body[..]).ok()));
        Ok(contents)
    }

    fn of_rows<T>(&self, read: impl FnMut(ClosedRow<'_>) -> Result<T, Refusal>) -> Result<Vec<T>, Refusal> {
        let Some(page) = &self.0.closed else { return Ok(Vec::new()) };
        let rows = ClosedRows::of(page).map_err(unreadable)?;
        rows.all().map_err(unreadable)?.into_iter().map(read).collect()
    }
}

/// The contents that an archive page refers to.
pub struct NamedByPage {
    /// Bills and archives.
    pub contents: Vec<ContentId>,
    /// The pages that an index lists.
    pub pages: Vec<ContentId>,
}

/// # Errors
/// A newer program wrote the page.
pub fn named_by_page(id: &ContentId, bytes: &[u8]) -> Result<NamedByPage, Refusal> {
    let (page, beside) = (HistoryPage::read(bytes)?, |hash| ContentId { hash, ..*id });
    let contents = page.contents(id.cycle)?.into_iter().map(beside).collect();
    Ok(NamedByPage { contents, pages: page.indexed().map(beside).collect() })
}

/// Reads a record: cycles that have the stored one alone. It is refused where a newer program wrote it.
pub fn read_record(bytes: &[u8]) -> Result<Cycles, Refusal> {
    cycles_from_wire(&wire_state::Cycles::decode(bytes).map_err(unreadable)?).map_err(unreadable)
}

/// The contract versions that were archived with a record.
pub(in crate::machine) fn read_amendments(record: &[u8]) -> Result<Vec<ContractVersion>, Refusal> {
    let contracts = wire_pages::RecordContracts::decode(record).map_err(unreadable)?.contracts;
    contracts.iter().map(|contract| contract_from_wire(contract).map_err(unreadable)).collect()
}

/// The end of a record, which [`read_amendments`] reads.
pub(super) fn amendments_to_wire(versions: &[ContractVersion]) -> Vec<u8> {
    wire_pages::RecordContracts { contracts: versions.iter().map(contract_to_wire).collect() }.encode_to_vec()
}

/// The bytes of a page of payments.
pub(in crate::machine) fn payments_page(payers: &[(PayerKey, StoredPayments)]) -> Vec<u8> {
    let record = |((root, payer), stored): &(PayerKey, StoredPayments)| {
        let payments = postcard::to_allocvec(stored).expect("a vector takes any number of bytes");
        wire_pages::PayerRecord { root: *root, payer: payer.to_string(), payments }
    };
    wire_pages::HistoryPage { payers: payers.iter().map(record).collect(), ..Default::default() }.encode_to_vec()
}

/// Moves the oldest cycle in memory of some hierarchies into one page, as many as fit.
pub(in crate::machine) fn store_records(
    live: &mut LiveSlot,
    cycle: CycleId,
    roots: Vec<u32>,
    effects: &mut Vec<Effect>,
) {
    let (mut records, mut bytes, mut late) = (Vec::new(), 0, live.data.series_with_late_usage(cycle));
    let (slot, bounds) = (live.data.slot, roots.iter().min().zip(roots.iter().max()));
    let customers =
        bounds.filter(|_| live.data.roots.cohorts.is_none()).map_or(ANY_CUSTOMERS, |(min, max)| *min..max + 1);
    for number in roots {
        let root = live.data.roots[number].name().clone();

        // All late usage of the cycle is billed by now, so it leaves too.
        let late = late.remove(&number).map(|series| live.data.take_late_usage(series, cycle));
        let late = late.map(|series| emit(slot, cycle, archive(&root, cycle, series).encode_to_vec(), effects));
        let amendments = amendments_to_wire(&live.row_mut(number).take_amendments_of(cycle));
        Arc::make_mut(&mut live.row_mut(number).cycles).store_oldest(|mut record| {
            record.cut[0].late_archives.extend(late);
            let mut record = cycles_to_wire(&record).encode_to_vec();
            record.extend(amendments);
            let hash = *blake3::hash(&record).as_bytes();
            bytes += record.len();
            records.push(wire_pages::HistoryRecord { root: root.to_string(), record });
            hash
        });
        if bytes >= PAGE_BYTES {
            break;
        }
    }
    live.data.add_page((cycle, customers), &wire_pages::HistoryPage { records, ..Default::default() }, effects);
}

impl State {
    /// Brings a hierarchy's newest stored cycle back into memory. What only its page held becomes contents like any
    /// other, since the state names them from now on.
    pub(in crate::machine) fn recall_cycle(
        &mut self,
        root: &AccountId,
        cycle: CycleId,
        stored: &StoredCycle,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        let (live, number) = self.root_mut(root)?;
        let row = live.row_mut(number);
        if !row.cycles.is_stored(cycle) {
            return Ok(Done::Unchanged);
        }
        recall(row, &stored.record)?;
        let cycle = row.cycles.oldest_in_memory();
        stored.contents.iter().for_each(|bytes| _ = emit(live.data.slot, cycle, bytes.clone(), effects));
        Ok(Done::Changed)
    }
}

/// Takes no record but the one that the cycles name.
fn recall(row: &mut RootRow, bytes: &[u8]) -> Result<(), Refusal> {
    let conflict = || {
        Refusal::new(Reason::VersionConflict, "another cycle was archived while this cycle was being loaded; try again")
    };
    let carried = row.cycles.carried.as_ref().ok_or_else(conflict)?;
    let record = read_record(bytes);
    // A row with a correction is named by that bill, since the machine never had the record.
    let correction = record.as_ref().ok().and_then(|own| Some(own.off_cycle.last()?.bills.last()?.hash));
    if ![CLOSING_RECORD, *blake3::hash(bytes).as_bytes()].contains(&carried.latest)
        && correction != Some(carried.latest)
    {
        return Err(conflict());
    }
    let record = record?;
    let is_newest =
        matches!(&record.cut[..], [cut] if cut.cycle.next() == carried.until && cut.phase != Phase::Closing);
    if !is_newest || record.open != carried.until {
        return Err(conflict());
    }
    row.restore_amendments(read_amendments(bytes)?);
    Arc::make_mut(&mut row.cycles).recall(record);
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

    pub(in crate::machine) fn take_late_usage(
        &mut self,
        series: Vec<u32>,
        cycle: CycleId,
    ) -> Vec<wire_state::ArchivedSeries> {
        let packed = self.late_of(series.clone(), cycle);
        for number in series {
            self.counters.late.forget(number, cycle.ordinal());
            self.counters.late_observations.forget(number, cycle.ordinal());
        }
        packed
    }
}

impl StoredCycle {
    pub fn contents_by_hash(&self) -> BTreeMap<Hash, Vec<u8>> {
        self.contents.iter().map(|bytes| (*blake3::hash(bytes).as_bytes(), bytes.clone())).collect()
    }
}

impl View {
    /// The pages that may hold a customer's cycle.
    pub fn search_pages(&self, root: &AccountId, cycle: CycleId) -> Result<PageSearch, Refusal> {
        Ok(self.slot_of_root(root)?.search_pages(cycle, Some(&[root])))
    }

    /// Brings a hierarchy's newest stored cycle back for this reader alone. A view does that for one hierarchy.
    pub fn recall(&mut self, root: &AccountId, stored: &StoredCycle) -> Result<(), Refusal> {
        let mut row = self.root_row(root)?.into_owned();
        recall(&mut row, &stored.record)?;
        self.recalled = Some(Customer::decoded(row, false));
        self.recalled_contents.extend(stored.contents_by_hash());
        Ok(())
    }
}

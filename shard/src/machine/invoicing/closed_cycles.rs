//! Moves closed cycles out of their customers' records, in the entry that issues their bills.
//!
//! A cycle stays while a correction or a shortfall bill is due that needs it, and leaves with the next close. The last
//! cycle of a customer that has ended stays, because its late usage is checked against it.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::time::CycleId;
use reckoner_rating::invoicing::cycle::Phase;
use reckoner_rating::invoicing::history::CLOSING_RECORD;

use super::contents::emit;
use super::history::{PAGE_BYTES, amendments_to_wire, store_records};
use crate::machine::command::{BilledRoot, Effect};
use crate::machine::encoding::wire_pages::HistoryPage;
use crate::machine::pages::row_writer::{NewRow, RowWriter};
use crate::machine::receivables::bookkeeping::{Bookkeeper, NewBills, NewPlainBill};
use crate::machine::state::{LiveSlot, RootRow};

/// One customer's close, which has just been recorded in its row.
pub(super) struct Close<'a> {
    pub number: u32,
    pub billed: &'a BilledRoot,
    /// Not booked yet.
    pub bills: NewBills,
}

impl RootRow {
    /// The oldest cycle in memory, if it may leave.
    fn archivable(&self) -> Option<CycleId> {
        let oldest = self.cycles.oldest_in_memory();
        let awaits_recall = self.cycles.late.range(..oldest).any(|(_, late)| late.due);
        let kept = usize::from(self.owes_shortfall() || self.cycles.has_ended());
        self.cycles.storable_keeping(kept).filter(|_| !awaits_recall)
    }
}

impl LiveSlot {
    /// Books the bills of some closes, and archives their cycles. Their counters must still be in memory.
    pub(super) fn archive_closes(
        &mut self,
        mut closes: Vec<Close<'_>>,
        keeper: Bookkeeper<'_>,
        effects: &mut Vec<Effect>,
    ) {
        closes.sort_by_key(|close| (close.billed.cycle, close.number));
        let Some(newest) = closes.last().map(|close| close.billed.cycle) else { return };
        self.archive_records(closes.iter().map(|close| (close.number, close.billed.cycle)), effects);

        let mut beside = Vec::new();
        let mut page = PageInProgress::new(closes[0].billed.cycle, &keeper);
        for Close { number, billed, bills } in closes {
            if billed.cycle != page.cycle || page.rows.len() >= PAGE_BYTES {
                std::mem::replace(&mut page, PageInProgress::new(billed.cycle, &keeper)).end(self, keeper, effects);
            }
            self.data.count_closing_bills(billed.cycle, billed.bills.len(), bills.inputs.is_shadow);
            if billed.archive.is_none() && self.data.roots.row(number).archivable() == Some(billed.cycle) {
                page.add(self, Close { number, billed, bills }, keeper);
                continue;
            }
            keeper.book(&mut self.data, bills);
            if billed.archive.is_none() {
                self.store_contents(number, billed, effects);
            }
            beside.push((number, billed.cycle.next()));
        }
        page.end(self, keeper, effects);
        self.archive_records(beside.into_iter(), effects);
        self.data.index_pages(newest.previous(), effects);
    }

    /// Archives each customer's cycles before a given one, whose bills and counters are stored by themselves.
    fn archive_records(&mut self, customers: impl Iterator<Item = (u32, CycleId)>, effects: &mut Vec<Effect>) {
        let mut waiting = Vec::from_iter(customers);
        loop {
            let mut by_cycle = BTreeMap::<CycleId, Vec<u32>>::new();
            waiting.retain(|(number, until)| {
                let row = self.data.roots.row(*number);
                let cycle = (row.cycles.oldest_in_memory() < *until).then(|| row.archivable()).flatten();
                cycle.map(|cycle| by_cycle.entry(cycle).or_default().push(*number)).is_some()
            });
            let Some((cycle, numbers)) = by_cycle.pop_first() else { return };
            store_records(self, cycle, numbers, effects);
        }
    }

    /// Stores the bodies and the counters of a cycle that stays in memory.
    fn store_contents(&mut self, number: u32, billed: &BilledRoot, effects: &mut Vec<Effect>) {
        let (slot, cycle) = (self.data.slot, billed.cycle);
        billed.bodies.iter().for_each(|body| _ = emit(slot, cycle, body.clone(), effects));
        let hash = emit(slot, cycle, self.data.archive_of(self.data.roots.row(number), cycle), effects);
        let cut = Arc::make_mut(&mut self.row_mut(number).cycles).cut.last_mut();
        if let Some(Phase::Issued { archive, .. }) = cut.map(|cut| &mut cut.phase) {
            *archive = hash;
        }
    }
}

struct PageInProgress {
    cycle: CycleId,
    rows: RowWriter,
    /// The bills that are booked with the page.
    bills: Vec<NewPlainBill>,
}

impl PageInProgress {
    fn new(cycle: CycleId, keeper: &Bookkeeper<'_>) -> PageInProgress {
        PageInProgress { cycle, rows: RowWriter::new(keeper.now), bills: Vec::new() }
    }

    fn add(&mut self, live: &mut LiveSlot, Close { number, billed, bills }: Close<'_>, keeper: Bookkeeper<'_>) {
        let announced = keeper.bookable_with_page(&live.data, &bills);
        let is_announced = announced.is_some();
        match announced {
            Some(bill) => self.bills.push(bill),
            None => keeper.book(&mut live.data, bills),
        }

        let (row, mut record) = (live.row_mut(number), None);
        let amendments = &amendments_to_wire(&row.take_amendments_of(self.cycle));
        Arc::make_mut(&mut row.cycles).store_oldest(|stored| {
            record = Some(stored);
            CLOSING_RECORD
        });
        let (record, BilledRoot { bodies, payables, .. }) = (record.expect("storing makes a record"), billed);
        self.rows.add(&live.data, NewRow { number, record, amendments, bodies, payables, is_announced });
    }

    fn end(self, live: &mut LiveSlot, keeper: Bookkeeper<'_>, effects: &mut Vec<Effect>) {
        if let Some((closed, customers)) = self.rows.finish() {
            let page = HistoryPage { closed: Some(closed), ..Default::default() };
            let hash = live.data.add_page((self.cycle, customers), &page, effects);
            keeper.book_plain(&mut live.data, (self.cycle, hash), &self.bills);
        }
    }
}

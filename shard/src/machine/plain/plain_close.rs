//! The close of plain customers, a slot at a time: one entry cuts them, every replica folds them, and one entry issues
//! their bills and moves the cycle into pages of history. The fold is in [`super::plain_fold`]. A customer whose
//! bill is not plain, or who becomes an exception meanwhile, is billed by itself as in
//! [`crate::machine::invoicing::cycles`].

use std::collections::BTreeMap;
use std::sync::Arc;

use super::plain_page::RowWriter;
use super::plain_root::{PlainCut, PlainRoot};
use crate::account::document::{Close, Grace};
use crate::base::hash::Hash;
use crate::base::id::{Currency, Slot};
use crate::base::refusal::{Reason, Refusal};
use crate::base::time::{CycleId, Timestamp};
use crate::billing::invoicing::cycle::{CutRequest, Cycles, IssuedBill, bill_hash};
use crate::books::storage::slot_books::PlainItems;
use crate::machine::command::{Done, Effect, PlainBill};
use crate::machine::customers::catalogues::check_not_pending;
use crate::machine::customers::roots::Cohort;
use crate::machine::encoding::wire_pages::HistoryPage;
use crate::machine::invoicing::cycles::forget_counters;
use crate::machine::invoicing::history::{PAGE_BYTES, add_page};
use crate::machine::metering::compact::compact_if_idle;
use crate::machine::receivables::bookkeeping::{Bookkeeper, NewPlainBill};
use crate::machine::state::{SlotData, State, governing};
use crate::pricing::catalogue::Catalogue;
use crate::usage::counter::lane_of;

/// Customers of one cut: their bills are one entry of 350 kB, which is applied in some 15 milliseconds.
pub const PLAIN_CUT_MAX: usize = 8_192;

/// The next step for the plain customers of a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlainDue {
    pub slot: Slot,
    pub cycle: CycleId,
    /// The entry that has cut the cycle, whose bills are due; `None`: the cut is due.
    pub cut: Option<u64>,
    pub customers: u32,
}

/// Where a cycle stands for the plain customers of a slot who had begun by then.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PlainStanding {
    /// It is their oldest open cycle.
    pub open: u32,
    /// It is cut, or one before it is.
    pub cut: u32,
    /// An older cycle is still open.
    pub behind: u32,
    pub issued: u32,
    /// Bills of the cycle, also of those who have become exceptions since.
    pub bills: u64,
}

impl State {
    /// Cuts a cycle for the plain customers of a slot whose oldest open one it is, [`PLAIN_CUT_MAX`] at most.
    pub(in crate::machine) fn cut_plain(
        &mut self,
        slot: Slot,
        cycle: CycleId,
        manual: bool,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        self.check_owned(slot)?;
        let (index, at, machine) = (self.index, self.stamp, self.machine);
        let Some(live) = self.slots[usize::from(slot.0)].as_mut() else { return Ok(Done::Unchanged) };
        if let Some((before, _)) = live.data.roots.plain_cut() {
            let detail = format!(
                "the bills of cycle {before} are being computed in slot {slot}; try again after they are issued"
            );
            return Err(Refusal::new(Reason::CloseOldestFirst, detail));
        }
        let by_hand = CutRequest { index, stamp: at, manual: true, close: Close::Manual, grace: Grace::default() };
        Cycles::new(cycle).check_cut(cycle, &by_hand)?;
        live.data.catalogues.iter().try_for_each(|name| check_not_pending(&self.pending, name, cycle, at))?;

        let is_due =
            |cohort: &Cohort| cohort.until == cycle && (manual || cohort.due_at().is_some_and(|due| due <= at));
        let cohorts: Vec<Cohort> = live.data.roots.cohorts().map(|(own, _)| *own).filter(is_due).collect();
        if cohorts.is_empty() {
            return Ok(Done::Unchanged);
        }
        let due = live.data.roots.plain().filter(|(_, plain)| cohorts.binary_search(&Cohort::of(plain)).is_ok());
        let due: Vec<u32> = due.take(PLAIN_CUT_MAX).map(|(number, _)| number).collect();

        // Customers on the same catalogue version share what the cut fixes.
        live.thaw();
        let mut cuts: BTreeMap<Hash, Arc<PlainCut>> = BTreeMap::new();
        for number in due {
            live.data.roots.change_plain(number, |plain| {
                let versions = self.catalogues.get(&plain.profile.catalogue).expect("a customer's catalogue is in use");
                let version = governing(versions, &plain.name, cycle).unwrap_or(&versions[0]);
                let (catalogue_version, catalogue_hash) = (version.version, version.hash);
                let new = || Arc::new(PlainCut { index, at, machine, catalogue_version, catalogue_hash });
                plain.cut = Some(cuts.entry(catalogue_hash).or_insert_with(new).clone());
                live.opens[number as usize] = plain.open().ordinal();
            });
        }
        effects.push(Effect::PlainCut { slot });
        Ok(Done::Changed)
    }

    /// Issues the bills that a majority agrees on. Customers of the cut that have none among them become exceptions.
    pub(in crate::machine) fn billed_plain(
        &mut self,
        slot: Slot,
        (cycle, cut): (CycleId, u64),
        bills: &[PlainBill],
        generation: u32,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        self.check_owned(slot)?;
        let live = self.slots[usize::from(slot.0)].as_mut();
        let Some(live) = live.filter(|live| live.data.roots.plain_cut() == Some((cycle, cut))) else {
            return Ok(Done::Unchanged);
        };
        if !bills.is_sorted_by(|one, next| one.number < next.number) {
            let detail = format!("the bills of slot {slot} for cycle {cycle} are not sorted by customer");
            return Err(Refusal::new(Reason::InvalidDocument, detail));
        }

        live.thaw();
        live.data.deduplication.forget_before(&mut live.deduplication_index, cycle.ordinal());
        forget_taken_bills(&mut live.data);
        live.data.touch_plain(cycle);
        let of_cut = live.data.roots.plain().filter(|(_, plain)| plain.cut.is_some()).map(|(number, _)| number);
        let (mut bills, mut sums) = (bills.iter().peekable(), Vec::new());
        let (mut page, mut new_bills, mut issued) = (RowWriter::new(self.stamp), Vec::new(), 0);
        let keeper = Bookkeeper { catalogues: &self.catalogues, blobs: &self.compiled, now: self.stamp, cluster: 0 };
        for number in of_cut.collect::<Vec<u32>>() {
            // A bill without an archive is kept as its counters, so these must fit a row.
            while bills.next_if(|bill| bill.number < number).is_some() {}
            let plain = live.data.roots[number].plain().expect("it was plain just before");
            let fits = |bill: &&PlainBill| bill.archive.is_some() || live.data.month_sums(plain, &mut sums);
            let Some(bill) = bills.next_if(|bill| bill.number == number).filter(fits) else {
                let root = live.row_mut(number).hierarchy.root.clone();
                effects.push(Effect::CycleCut { slot, root, cycle });
                continue;
            };
            let catalogue = plain.cut.as_ref().and_then(|cut| self.compiled.get(&cut.catalogue_hash));
            let Catalogue { currency, payment_days, .. } = **catalogue.expect("every version in use was loaded");
            if bill.body.is_some() {
                let contract = plain.profile.contract.as_ref().filter(|own| own.until.is_none_or(|end| cycle < end));
                let payment_days = contract.and_then(|own| own.payment_days).unwrap_or(payment_days);
                let (root, number, payable) = (number, plain.bills + 1, bill.payable);
                new_bills.push(NewPlainBill { root, number, payable, currency, payment_days });
            }
            page.add(&live.data, plain, (bill, currency), if bill.archive.is_none() { &sums } else { &[] });

            // The cycle leaves memory.
            live.data.roots.change_plain(number, |plain| issue(plain, bill, currency, self.stamp));
            issued += u64::from(bill.body.is_some());
            let lane = &mut live.data.counters.lanes[lane_of(cycle.ordinal())];
            match bill.archive {
                None => sums.iter().for_each(|sum| lane.forget(sum.series)),
                Some(_) => forget_counters(live, number, cycle),
            }

            // A table that was compacted numbers its metrics anew.
            if compact_if_idle(live, number, generation) || page.len() >= PAGE_BYTES {
                let full = (std::mem::replace(&mut page, RowWriter::new(self.stamp)), std::mem::take(&mut new_bills));
                write_page(full, &mut live.data, (cycle, &keeper), effects);
            }
        }
        write_page((page, new_bills), &mut live.data, (cycle, &keeper), effects);
        *Arc::make_mut(&mut live.data.plain_bills).entry(cycle).or_default() += issued;
        effects.push(Effect::PlainBilled { slot });
        Ok(Done::Changed)
    }

    /// What is due for plain customers at a time, one step a slot. Slots that leave are left to their next owner.
    pub fn plain_due(&self, now: Timestamp) -> Vec<PlainDue> {
        let slots = self.slots.iter().flatten().map(|live| &live.data);
        let slots =
            slots.filter(|data| data.roots.is_plain_due(now) && !self.migrations.leaving.contains_key(&data.slot.0));
        let step = |data: &SlotData| {
            let cut = data.roots.plain_cut().map(|(_, index)| index);
            let is_due = |cohort: &Cohort| cohort.cut == cut && cohort.due_at().is_none_or(|at| at <= now);
            let due = data.roots.cohorts().filter(|(own, _)| is_due(own) && (cut.is_some() || own.due_at().is_some()));
            let due: Vec<(&Cohort, u32)> = due.collect();
            let cycle = due.first()?.0.until;
            let customers = due.iter().filter(|(own, _)| own.until == cycle).map(|(_, size)| size).sum();
            Some(PlainDue { slot: data.slot, cycle, cut, customers })
        };
        slots.filter_map(step).collect()
    }
}

/// Ends the cut cycle of a customer, and makes its bill the last of its chain.
fn issue(plain: &mut PlainRoot, bill: &PlainBill, currency: Currency, issued_at: Timestamp) {
    (plain.until, plain.cut) = (plain.until.next(), None);
    let Some(body_hash) = bill.body else { return };
    plain.bills += 1;
    let (payer, number, previous) = (plain.name.clone(), plain.bills.into(), plain.last_bill);
    plain.last_bill = bill_hash(&IssuedBill { payer, currency, body_hash, number, issued_at, previous, hash: [0; 32] });
}

/// Ends a page, and books its bills.
fn write_page(
    (rows, bills): (RowWriter, Vec<NewPlainBill>),
    data: &mut SlotData,
    (cycle, keeper): (CycleId, &Bookkeeper<'_>),
    effects: &mut Vec<Effect>,
) {
    if let Some(plain) = rows.finish() {
        let page = add_page(data, cycle, HistoryPage { plain: Some(plain), ..HistoryPage::default() }, effects);
        keeper.book_plain(data, (cycle, page), &bills);
    }
}

/// Forgets the open bills of earlier months that their customers have taken into books of their own since.
fn forget_taken_bills(data: &mut SlotData) {
    if data.books.plain.is_empty() || data.books.payers(None).next().is_none() {
        return;
    }
    let is_open = |bill: &&(u32, u32, i64)| data.books.payer(&(bill.0, data.roots[bill.0].name().clone())).is_none();
    let open = |own: &PlainItems| PlainItems {
        bills: Arc::new(own.bills.iter().filter(is_open).copied().collect()),
        ..own.clone()
    };
    let plain = data.books.plain.iter().map(open).filter(|own| !own.bills.is_empty()).collect();
    data.books_mut().plain = Arc::new(plain);
}

impl SlotData {
    /// Whether the customer of that number is plain and waits for its bill.
    pub fn is_plain_cut(&self, number: u32) -> bool {
        self.roots.get(number).and_then(|root| root.plain()).is_some_and(|plain| plain.cut.is_some())
    }

    /// It costs the same however many customers there are.
    pub fn plain_standing(&self, cycle: CycleId) -> PlainStanding {
        let bills = self.plain_bills.get(&cycle).copied().unwrap_or(0);
        let mut standing = PlainStanding { bills, ..PlainStanding::default() };
        for (cohort, size) in self.roots.cohorts().filter(|(cohort, _)| cohort.first <= cycle) {
            *match (cohort.until.cmp(&cycle), cohort.cut) {
                (std::cmp::Ordering::Greater, _) => &mut standing.issued,
                (_, Some(_)) => &mut standing.cut,
                (std::cmp::Ordering::Equal, None) => &mut standing.open,
                (std::cmp::Ordering::Less, None) => &mut standing.behind,
            } += size;
        }
        standing
    }
}

//! The close of plain customers, a slot at a time: one entry cuts them, every replica folds them, and one entry issues
//! their bills and moves the cycle into pages of history. The fold is in [`super::plain_fold`]. A customer that
//! the fold leaves out, or who becomes an exception meanwhile, is billed by itself as in
//! [`crate::machine::invoicing::cycles`].

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::account::document::{Close, Grace};
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::Slot;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_ledger::storage::slot_books::PlainItems;
use reckoner_rating::invoicing::cycle::{CutRequest, Cycles};

use super::cohort_state::Cohort;
use super::plain_issue::Issuer;
use super::plain_numbers::PlainNumbers;
use super::plain_root::PlainCut;
use crate::machine::command::{Done, Effect, PlainBill};
use crate::machine::customers::catalogues::check_not_pending;
use crate::machine::invoicing::close_progress::StageCounts;
use crate::machine::numbering::selection::NumberRules;
use crate::machine::receivables::bookkeeping::Bookkeeper;
use crate::machine::record::customer::Customer;
use crate::machine::record::standings::CloseStage;
use crate::machine::state::{SlotData, State, governing};

/// Customers of one cut under machine version 1: their bills are one entry of 350 kB.
pub const PLAIN_CUT_MAX: usize = 8_192;

/// The same from version 2 on. With the most postings that each may have, their bills still fit one entry.
pub const GENERAL_CUT_MAX: usize = 2_048;

/// The next step for the plain customers of a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlainDue {
    pub slot: Slot,
    pub cycle: CycleId,
    /// The entry that has cut the cycle, whose bills are due; `None`: the cut is due.
    pub cut: Option<u64>,
    pub customers: u32,
}

impl State {
    /// Cuts a cycle for the plain customers of a slot whose oldest open one it is, [`GENERAL_CUT_MAX`] at most.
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
        let cohorts: Vec<Cohort> = live.data.roots.cohort_sizes().map(|(own, _)| *own).filter(is_due).collect();
        if cohorts.is_empty() {
            return Ok(Done::Unchanged);
        }
        let due = live.data.roots.plain_customers(|customer| cohorts.binary_search(&Cohort::of(customer)).is_ok());
        let most = if supports(machine, Feature::GeneralClose) { GENERAL_CUT_MAX } else { PLAIN_CUT_MAX };
        let due = Vec::from_iter(due.take(most));

        // Customers on the same catalogue version share what the cut fixes.
        live.thaw();
        let mut cuts: BTreeMap<(Hash, bool), Arc<PlainCut>> = BTreeMap::new();
        for (number, mut plain) in due {
            let versions = self.catalogues.get(&plain.profile.catalogue).expect("a customer's catalogue is in use");
            let version = governing(versions, &plain.name, cycle).unwrap_or(&versions[0]);
            let (catalogue_version, catalogue_hash) = (version.version, version.hash);
            let is_shadow = plain.starts_in_shadow(|| self.compiled.get(&catalogue_hash).cloned());
            let new = || Arc::new(PlainCut { index, at, machine, catalogue_version, catalogue_hash, is_shadow });
            plain.set_cut(cuts.entry((catalogue_hash, is_shadow)).or_insert_with(new).clone());
            live.data.roots.put_plain(number, &plain);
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

        let rules = NumberRules { catalogues: &self.catalogues, compiled: &self.compiled };
        let numbered = rules.number_plain(&live.data, cycle, bills)?;

        live.thaw();
        let of_cut = Vec::from_iter(live.data.roots.plain_customers(is_cut));
        let first_cut = of_cut.first().and_then(|(_, plain)| plain.cut.as_ref());
        let is_general = first_cut.is_some_and(|cut| supports(cut.machine, Feature::GeneralClose));
        let (bills, numbers) = match numbered {
            None => (bills, Vec::new()),
            // A row of machine version 1 cannot store an invoice number, so these customers are billed one by one.
            Some(_) if !is_general => (&[][..], Vec::new()),
            Some((numbers, register)) => {
                live.data.numbers = Arc::new(register);
                (bills, numbers)
            }
        };
        live.data.deduplication.forget_before(&mut live.deduplication_index, cycle.ordinal());
        forget_taken_bills(&mut live.data);

        let (mut numbers, no_numbers) = (bills.iter().zip(&numbers), PlainNumbers::default());

        // Under machine version 1, a bill without an archive is kept as sums, so its counters must be nothing else.
        let (mut bills, mut sums) = (bills.iter().peekable(), Vec::new());
        let of_cut = of_cut.iter().filter_map(|&(number, ref plain)| {
            let is_general = supports(plain.cut.as_ref()?.machine, Feature::GeneralClose);
            while bills.next_if(|bill| bill.number < number).is_some() {}
            let fits = |own: &&PlainBill| is_general || own.archive.is_some() || live.data.month_sums(plain, &mut sums);
            Some((number, plain, bills.next_if(|bill| bill.number == number).filter(fits)))
        });
        let of_cut = Vec::from_iter(of_cut);
        live.data.count_closing_bills(cycle, 0, false);
        for (_, plain, _) in of_cut.iter().filter(|(.., bill)| bill.is_some_and(|bill| bill.body.is_some())) {
            let is_shadow = plain.cut.as_ref().is_some_and(|cut| cut.is_shadow);
            live.data.count_closing_bills(cycle, 1, is_shadow && supports(self.machine, Feature::ShadowBillCount));
        }

        let keeper = Bookkeeper {
            catalogues: &self.catalogues,
            blobs: &self.compiled,
            now: self.stamp,
            cluster: 0,
            machine: self.machine,
        };
        let mut issuer = Issuer::new((live, keeper), cycle, (self.index, generation), effects);
        for (number, plain, bill) in of_cut {
            match bill {
                Some(bill) => {
                    let own = numbers.find(|(own, _)| own.number == number);
                    issuer.issue(plain, bill, own.map_or(&no_numbers, |(_, numbers)| numbers));
                }
                None => issuer.leave_out(number),
            }
        }
        issuer.end_page();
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
            let due =
                data.roots.cohort_sizes().filter(|(own, _)| is_due(own) && (cut.is_some() || own.due_at().is_some()));
            let due: Vec<(&Cohort, u32)> = due.collect();
            let cycle = due.first()?.0.until;
            let customers = due.iter().filter(|(own, _)| own.until == cycle).map(|(_, size)| size).sum();
            Some(PlainDue { slot: data.slot, cycle, cut, customers })
        };
        slots.filter_map(step).collect()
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
        self.roots.is_in_cohort(number) && is_cut(&self.roots[number])
    }

    /// Where a cycle stands for the plain customers who had begun by then.
    pub fn plain_stage_counts(&self, cycle: CycleId) -> StageCounts {
        let mut counts = StageCounts::default();
        for (cohort, size) in self.roots.cohort_sizes().filter(|(cohort, _)| cohort.first <= cycle) {
            counts[match (cohort.until.cmp(&cycle), cohort.cut) {
                (std::cmp::Ordering::Greater, _) => CloseStage::Issued,
                (_, Some(_)) => CloseStage::Cut,
                (std::cmp::Ordering::Equal, None) => CloseStage::Open,
                (std::cmp::Ordering::Less, None) => CloseStage::Behind,
            }] += size;
        }
        counts
    }
}

pub(super) fn is_cut(customer: &Customer) -> bool {
    customer.closing().is_some()
}

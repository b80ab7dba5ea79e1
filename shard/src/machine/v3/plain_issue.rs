//! Issues the agreed bills of a cut, one plain customer after another: numbers them, carries balances forward, fills
//! pages of history and books the bills. `plain_close.rs` decides whose bills are issued.

use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::Currency;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_rating::annual::year_terms::is_climbed;
use reckoner_rating::invoicing::cycle::{BillHash, IssuedBill, LadderPostings, Late, Posting};
use reckoner_rating::invoicing::history::CLOSING_RECORD;
use reckoner_rating::invoicing::kind::Kind;

use super::plain_corrections::numbered;
use super::plain_extras::pack_carried;
use super::plain_numbers::PlainNumbers;
use super::plain_page::RowWriter;
use super::plain_root::PlainRoot;
use crate::machine::command::{Effect, PlainBill, PlainCorrection};
use crate::machine::encoding::wire_pages::{CorrectionRow, HistoryPage};
use crate::machine::invoicing::cycles::{forget_counters, given_back};
use crate::machine::invoicing::history::PAGE_BYTES;
use crate::machine::metering::compact::compact_if_idle;
use crate::machine::numbering::assignment::InvoiceNumber;
use crate::machine::pages::page_entry::ANY_CUSTOMERS;
use crate::machine::receivables::bookkeeping::{Bookkeeper, NewBills, NewPlainBill, payment_days_in};
use crate::machine::state::LiveSlot;

/// One entry's bills of one slot.
pub(super) struct Issuer<'a> {
    live: &'a mut LiveSlot,
    keeper: Bookkeeper<'a>,
    effects: &'a mut Vec<Effect>,
    cycle: CycleId,
    /// Of the entry.
    index: u64,
    generation: u32,
    /// The page that is being filled, with its bills and their corrections.
    page: RowWriter,
    bills: Vec<NewPlainBill>,
    corrections: Vec<CorrectionRow>,
    correction_bills: Vec<NewBills>,
    /// The page's customers that have series without a charge, and how many.
    unpriced: Vec<(u32, u32)>,
    /// The catalogue version of the customer before, with its currency and its days to pay.
    terms: Option<(Hash, Currency, u32)>,
    /// Packed balances that a bill without postings has left as they were. Many customers have the same.
    unchanged: Box<[u8]>,
}

impl<'a> Issuer<'a> {
    pub fn new(
        (live, keeper): (&'a mut LiveSlot, Bookkeeper<'a>),
        cycle: CycleId,
        (index, generation): (u64, u32),
        effects: &'a mut Vec<Effect>,
    ) -> Issuer<'a> {
        let (page, (bills, corrections, correction_bills)) = (RowWriter::new(keeper.now), Default::default());
        Issuer {
            live,
            keeper,
            effects,
            cycle,
            index,
            generation,
            page,
            bills,
            corrections,
            correction_bills,
            unpriced: Vec::new(),
            terms: None,
            unchanged: Box::default(),
        }
    }

    /// Makes a customer without an agreed bill an exception, which is billed by itself.
    pub fn leave_out(&mut self, number: u32) {
        let root = self.live.row_mut(number).hierarchy.root.clone();
        self.effects.push(Effect::CycleCut { slot: self.live.data.slot, root, cycle: self.cycle });
    }

    /// Issues a customer's bill and its correction. The cycle leaves memory.
    pub fn issue(&mut self, before: &PlainRoot, bill: &PlainBill, numbers: &PlainNumbers) {
        let (number, now) = (bill.number, self.keeper.now);
        let (listed, payment_days) = self.terms_of(before);
        let currency = bill.currency().unwrap_or(listed);
        let (name, profile, extras) = (before.name.clone(), before.profile.clone(), before.extras.clone());
        let mut after = PlainRoot { name, profile, extras, until: before.until.next(), cut: None, ..*before };
        if let Some(body) = bill.body {
            add_to_chain(&mut after, (body, currency), now);
        }
        if bill.body.is_some() && before.cut.as_ref().is_some_and(|cut| !cut.is_shadow) {
            let (root, payable, reverses) =
                (number, bill.payable, given_back(self.cycle, bill.postings(), &after.name));
            let payment_days = before.payment_days().unwrap_or(payment_days);
            let (number, sales) = (after.bills, bill.sales().to_vec());
            self.bills.push(NewPlainBill { root, number, payable, currency, payment_days, reverses, sales });
        }

        let correction = bill.correction().filter(|_| before.late_due() > 0);
        let corrected = correction.and_then(|own| self.correct((number, &mut after), own, numbers.correction.as_ref()));
        let posts_nothing = bill.postings().is_empty() && before.late_due() == 0;
        if !posts_nothing || before.extras.is_some() && *before.packed_carried() != *self.unchanged {
            let corrected = corrected.as_ref().zip(correction).map(|(issued, own)| (issued.hash, &own.postings[..]));
            carry_forward((before, &mut after), bill.postings(), corrected, now);
            if posts_nothing && before.packed_carried() == after.packed_carried() {
                self.unchanged = before.packed_carried().into();
            }
        }
        self.page.add((&self.live.data, before), (bill, listed), numbers.close.as_ref(), corrected.as_ref());
        self.live.data.roots.put_plain(number, &after);
        forget_counters(self.live, number, self.cycle);
        self.unpriced.extend(bill.details.as_ref().filter(|own| own.unpriced > 0).map(|own| (number, own.unpriced)));

        // Late usage that got no correction here gets a billing run.
        if before.late_due() > 0 && correction.is_none() {
            let late = Late { records: before.late_due(), due: true };
            Arc::make_mut(&mut self.live.row_mut(number).cycles).late.insert(self.cycle.previous(), late);
        }

        // A table that was compacted numbers its metrics anew.
        if compact_if_idle(self.live, number, self.generation) || self.page.len() >= PAGE_BYTES {
            self.end_page();
        }
    }

    /// Ends the page and books its bills. The corrections follow them, as their numbers do.
    pub fn end_page(&mut self) {
        let (data, full) = (&mut self.live.data, std::mem::replace(&mut self.page, RowWriter::new(self.keeper.now)));
        if let Some(plain) = full.finish() {
            let page = data.add_page(
                (self.cycle, ANY_CUSTOMERS),
                &HistoryPage { plain: Some(plain), ..Default::default() },
                self.effects,
            );
            self.keeper.book_plain(data, (self.cycle, page), &std::mem::take(&mut self.bills));
        }
        self.unpriced
            .drain(..)
            .for_each(|(root, series)| _ = data.set_unpriced((root, self.cycle), series, self.keeper.now));
        if !self.corrections.is_empty() {
            let page = HistoryPage { corrections: std::mem::take(&mut self.corrections), ..Default::default() };
            data.add_page((self.cycle.previous(), ANY_CUSTOMERS), &page, self.effects);
        }
        self.correction_bills.drain(..).for_each(|new| self.keeper.book(data, new));
    }

    /// The currency and the days to pay of a customer's catalogue version.
    fn terms_of(&mut self, plain: &PlainRoot) -> (Currency, u32) {
        let hash = plain.cut.as_ref().expect("only customers that are cut are issued").catalogue_hash;
        let (_, currency, days) = self.terms.filter(|terms| terms.0 == hash).unwrap_or_else(|| {
            let catalogue = self.keeper.blobs.catalogue(&hash).expect("every version in use was loaded");
            *self.terms.insert((hash, catalogue.currency, catalogue.payment_days))
        });
        (currency, days)
    }

    /// Answers the correction's bill, unless the late usage has changed nothing.
    fn correct(
        &mut self,
        (root, plain): (u32, &mut PlainRoot),
        correction: &PlainCorrection,
        number: Option<&InvoiceNumber>,
    ) -> Option<IssuedBill> {
        let (cycle, now) = (self.cycle.previous(), self.keeper.now);
        let issued_at = now.max(correction.not_before);
        let bill = correction.body.map(|body| add_to_chain(plain, (body, correction.currency), issued_at));
        let bill = bill.map(|bill| IssuedBill { invoice_number: number.map(InvoiceNumber::text), ..bill });
        self.corrections.push(self.live.data.correction_row(
            (plain, cycle),
            (correction, bill.as_ref()),
            (self.index, now),
        ));
        let bills = vec![(
            bill.clone()?,
            Kind::Correction,
            correction.payable,
            given_back(cycle, &correction.postings, &plain.name),
        )];
        let (inputs, sales) =
            (correction.inputs.clone(), correction.sales.iter().map(|own| (0, own.clone())).collect());
        self.correction_bills.push(NewBills { root, cycle, inputs, bills, sales });
        bill
    }
}

impl PlainRoot {
    /// The days to pay according to the contract of its cut cycle.
    fn payment_days(&self) -> Option<u32> {
        match self.own_contract_at(self.until) {
            Some(own) if own.lasts(self.until, self.cut_rules()) => payment_days_in(own, &self.name),
            Some(_) => None,
            None => self.lasting_standard(self.cut_rules())?.payment_days,
        }
    }
}

fn add_to_chain(plain: &mut PlainRoot, (body_hash, currency): (Hash, Currency), at: Timestamp) -> IssuedBill {
    plain.bills += 1;
    let content = BillHash { payer: plain.name.clone(), currency, body_hash };
    let bill = numbered(content, (plain.bills.into(), plain.last_bill), at);
    plain.last_bill = bill.hash;
    bill
}

/// Adds the postings of a close and its correction to the customer's balances. The correction comes with its hash.
fn carry_forward(
    (before, after): (&PlainRoot, &mut PlainRoot),
    close: &[Posting],
    correction: Option<(Hash, &[Posting])>,
    now: Timestamp,
) {
    let mut carried = before.carried();
    if let Some((hash, postings)) = correction {
        carried.add_correction(hash, postings, now);
    }
    let (cycle, at) = (before.until, before.cut.as_ref().map_or(now, |cut| cut.at));
    let climbed: Vec<_> = close.iter().filter(|own| is_climbed(own)).cloned().collect();
    let ladders = (!climbed.is_empty()).then(|| {
        let inputs = before.cycles().cut[0].inputs.clone();
        LadderPostings { cycle, inputs, postings: climbed }
    });
    carried.add_cycle(ladders, close.iter().map(|own| (at, own)), CLOSING_RECORD);
    after.change_extras(|extras| (extras.carried, extras.late_due) = (pack_carried(&carried), 0));
}

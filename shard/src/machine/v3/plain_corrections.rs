//! Corrects plain customers for usage that came late for the month before, together with their close. The result is the
//! same as that of a billing run, but the corrected cycle never returns to memory: the fold reads its row, and the
//! correction becomes a row in a further page of that cycle.
//!
//! Every other correction makes the customer an exception and takes a billing run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use prost::Message as _;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::Money;
use reckoner_core::base::packed::Pack as _;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::content::ContentId;
use reckoner_rating::annual::year_terms::is_climbed;
use reckoner_rating::body::bill::{BillBody, postings};
use reckoner_rating::body::codec::body_hash;
use reckoner_rating::invoicing::cycle::{
    BillHash, BillingRun, CycleBills, Inputs, IssuedBill, OffCycleBills, Phase, Posting, bill_hash,
};
use reckoner_rating::invoicing::history::CLOSING_RECORD;
use reckoner_rating::invoicing::kind::Cause;
use reckoner_rating::sales::{Sale, sales_of};

use super::fold_result::{POSTING_BYTES_MAX, posting_bytes, sale_bytes};
use super::plain_page::ClosedRow;
use super::plain_rating::CorrectionBasis;
use super::plain_root::PlainRoot;
use super::plain_writers::PlainWriters;
use crate::machine::command::{PlainCorrection, StoredCycle};
use crate::machine::customers::contract_version::STANDARD_VERSION;
use crate::machine::encoding::snapshot_cycles::cycles_to_wire;
use crate::machine::encoding::wire_pages::{CorrectionRow, HistoryPage};
use crate::machine::encoding::wire_values::{hash, posting_from_wire, posting_to_wire};
use crate::machine::invoicing::archive::{archive, read_series, with_late};
use crate::machine::invoicing::contents::{PageReader, unreadable};
use crate::machine::invoicing::fold_source::NoSource;
use crate::machine::invoicing::history::read_record;
use crate::machine::state::{Blobs, RootRow, SlotData};

impl PlainRoot {
    /// Whether the cycle before its cut one has late usage, and is nothing but a row.
    pub(super) fn can_be_corrected_in_bulk(&self) -> bool {
        let is_general = || self.cut.as_ref().is_some_and(|cut| supports(cut.machine, Feature::GeneralClose));
        self.late_due() > 0 && is_general() && !self.has_own_terms() && self.carried().latest == CLOSING_RECORD
    }
}

/// The body is missing where the late usage has changed nothing.
type CorrectionWithBody = (PlainCorrection, Option<Vec<u8>>);

/// The rows of the cycle to be corrected, by customer.
pub(super) struct ClosedRows(BTreeMap<AccountId, ClosedRow>);

impl ClosedRows {
    /// Leaves out what cannot be read, and bills that cannot be folded again.
    pub fn read<'a>(
        data: &SlotData,
        cycle: CycleId,
        customers: impl Iterator<Item = &'a PlainRoot>,
        pages: PageReader<'_>,
    ) -> ClosedRows {
        let mut wanted: BTreeMap<&str, &PlainRoot> = customers.map(|own| (own.name.as_str(), own)).collect();
        let mut rows = BTreeMap::new();
        for hash in Vec::from_iter(data.search_pages(cycle, None)).into_iter().rev() {
            if wanted.is_empty() {
                break;
            }
            let bytes = pages(&ContentId { cycle, slot: data.slot, hash });
            let Some(page) = bytes.and_then(|bytes| HistoryPage::decode(&bytes[..]).ok()?.plain) else { continue };
            for (name, row) in page.named_rows() {
                let closed = wanted.remove(name).and_then(|plain| page.closed_row(row, Some(&plain.profile)).ok());
                rows.extend(closed.filter(ClosedRow::is_folded_again).map(|own| (own.plain.name.clone(), own)));
            }
        }
        ClosedRows(rows)
    }

    pub fn of(&self, plain: &PlainRoot) -> Option<&ClosedRow> {
        self.0.get(&plain.name)
    }
}

impl ClosedRow {
    /// The correction of this row that follows the customer's next close, with its body. `close` are the postings of
    /// that close. `None` where the correction has to be made by a billing run.
    pub fn correct(
        &self,
        (data, blobs): (&SlotData, &dyn Blobs),
        (plain, close, close_sales): (&PlainRoot, &[Posting], &[Sale]),
        writers: &mut PlainWriters,
    ) -> Result<Option<CorrectionWithBody>, NoSource> {
        let (cycle, cut) = (self.plain.until, self.cut());
        let catalogue = blobs.catalogue(&cut.catalogue_hash).ok_or(NoSource::BlobMissing(cut.catalogue_hash))?;
        let late = data.late_of(data.series_with_late_cells(plain, cycle), cycle);
        let on_time = read_series(self.series.iter(), &catalogue).map_err(unreadable)?;
        let counters = read_series(self.series.iter().chain(&late), &catalogue).map_err(unreadable)?;
        let earlier = writers.rater.bills((&self.plain, &catalogue), &on_time, None, blobs)?;

        // The difference is only right if it is taken from the bill that was issued.
        if earlier.len() > 1 || earlier.first().map(|body| body_hash(writers.rater.0.encoder.encode(body))) != self.body
        {
            return Ok(None);
        }

        // Only a bill run reports unpriced usage, and uses prices that were added since the close.
        let agreements = self.plain.agreements(cycle);
        let lacks_price = counters
            .iter()
            .any(|own| catalogue.lacks_price(own.meter, &own.series) || !agreements.allow(&catalogue, own.meter));
        if lacks_price || earlier.iter().any(|body| !body.unpriced.is_empty()) {
            return Ok(None);
        }

        let history = self.history((plain, close), &earlier)?;
        let (cycles, drawn_later) = match &history {
            Some(row) => (Some(&*row.cycles), row.drawn_later(&row.cycles, cycle)),
            None => (None, BTreeMap::new()),
        };
        let inputs = match cycles {
            Some(cycles) => Inputs::clone(&cycles.cut[0].inputs),
            None => {
                let contract = earlier[0].contract.as_ref().and_then(|own| Some((STANDARD_VERSION, own.own_hash()?)));
                cut.inputs(contract, &self.plain)
            }
        };

        let basis = CorrectionBasis { earlier: earlier.first().zip(self.body), cycles, drawn_later };
        let bodies = writers.rater.bills((&self.plain, &catalogue), &counters, Some(basis), blobs)?;
        let (body, postings) = (bodies.first(), postings(&bodies));
        let changes_later_cycles =
            postings.iter().any(is_climbed) || cycles.is_some_and(|own| !own.dependents(cycle, &postings).is_empty());
        let sales = body.map(|body| sales_of(body, &catalogue, None, || agreements)).unwrap_or_default();
        let fits = posting_bytes(&postings) + sale_bytes(&sales) + posting_bytes(close) + sale_bytes(close_sales)
            <= POSTING_BYTES_MAX;
        if changes_later_cycles || !fits || bodies.len() > 1 {
            return Ok(None);
        }
        let bytes = body.map(|body| writers.rater.0.encoder.encode(body).to_vec());
        let correction = PlainCorrection {
            body: bytes.as_deref().map(body_hash),
            payable: body.map_or(Money::ZERO, |body| body.payable),
            currency: body.map_or(catalogue.currency, |body| body.currency),
            postings,
            sales,
            inputs,
            not_before: self.body.map_or(Timestamp::FIRST, |_| Timestamp(self.issued_at.0.saturating_add(1))),
        };
        Ok(Some((correction, bytes)))
    }

    /// The customer as a billing run would find it, with this cycle and the next in memory. `None` if those would say
    /// nothing but what its `earlier` bill does, since it has no balances.
    fn history(
        &self,
        (plain, close): (&PlainRoot, &[Posting]),
        earlier: &[BillBody],
    ) -> Result<Option<RootRow>, Refusal> {
        let carried = [plain, &self.plain].map(PlainRoot::packed_carried);
        let has_none =
            |bill: &BillBody| bill.balances.is_empty() && close.is_empty() && carried.iter().all(|own| own.is_empty());
        if earlier.first().is_some_and(has_none) {
            return Ok(None);
        }
        let mut row = plain.row();
        let cycles = Arc::make_mut(&mut row.cycles);
        let later = CycleBills { cycle: plain.until, bills: &[], postings: close, archive: CLOSING_RECORD };
        cycles.billed(&later, self.cut().at)?;
        cycles.recall(self.record(&postings(earlier), CLOSING_RECORD)?);
        Ok(Some(row))
    }
}

impl SlotData {
    /// A customer's series with late usage of a cycle, in order. A late change of a carried level is not among them: it
    /// belongs to all cycles since.
    fn series_with_late_cells(&self, plain: &PlainRoot, cycle: CycleId) -> Vec<u32> {
        let is_late = |number: &u32| self.counters.late.of(*number, cycle.ordinal()).next().is_some();
        let series = self.series_of_plain(plain).filter(|own| is_late(own) && !self.meter_of(*own).is_carried());
        series.collect::<BTreeSet<u32>>().into_iter().collect()
    }

    /// Takes a customer's late usage out of memory, into the row of its correction. `bill` has been numbered.
    pub(super) fn correction_row(
        &mut self,
        (plain, cycle): (&PlainRoot, CycleId),
        (correction, bill): (&PlainCorrection, Option<&IssuedBill>),
        (index, at): (u64, Timestamp),
    ) -> CorrectionRow {
        let late = self.take_late_usage(self.series_with_late_cells(plain, cycle), cycle);
        let mut row = CorrectionRow { root: plain.name.to_string(), index, at: at.0, late, ..Default::default() };
        if let Some(bill) = bill {
            (row.body, row.previous) = (bill.body_hash.to_vec(), bill.previous.to_vec());
            (row.number, row.issued_at, row.currency) = (bill.number, bill.issued_at.0, bill.currency.to_string());
            row.invoice_number = bill.invoice_number.as_deref().map(Into::into);
            row.payable.signed(correction.payable.0);
            row.postings = correction.postings.iter().map(posting_to_wire).collect();
        }
        row
    }
}

impl CorrectionRow {
    /// Makes the cycle what an exception would have stored after the same correction.
    pub(in crate::machine) fn add_to(&self, stored: &mut StoredCycle, blobs: &dyn Blobs) -> Result<(), NoSource> {
        let mut record = read_record(&stored.record)?;
        let [cut] = &mut record.cut[..] else { return Err(unreadable("a record has no cycle").into()) };
        let Phase::Issued { archive: of_close, .. } = cut.phase else {
            return Err(unreadable("a corrected cycle has no bills").into());
        };
        let (cycle, inputs) = (cut.cycle, Inputs::clone(&cut.inputs));
        let root = AccountId::new(&self.root).map_err(unreadable)?;
        let mut keep = |bytes: Vec<u8>| *blake3::hash(stored.contents.push_mut(bytes)).as_bytes();
        cut.late_archives.push(keep(archive(&root, cycle, self.late.clone()).encode_to_vec()));

        if !self.body.is_empty() {
            let catalogue =
                blobs.catalogue(&inputs.catalogue_hash).ok_or(NoSource::BlobMissing(inputs.catalogue_hash))?;
            let on_time = stored.contents.iter().find(|bytes| *blake3::hash(bytes).as_bytes() == of_close);
            let on_time = on_time.ok_or_else(|| unreadable("a corrected cycle has no counters"))?;
            let whole = with_late(on_time, &self.late, &catalogue).map_err(unreadable)?.encode_to_vec();
            let archive = Some(*blake3::hash(stored.contents.push_mut(whole)).as_bytes());
            let (index, at) = (self.index, Timestamp(self.at));
            let run = BillingRun { cycle, index, at, interim: false, cause: Cause::Late, inputs, credit_rules: None };
            let postings = self.postings.iter().map(posting_from_wire).collect::<Result<_, _>>().map_err(unreadable)?;
            record.off_cycle.push(OffCycleBills { run, bills: vec![self.bill(root)?], postings, archive });
        }
        stored.record = cycles_to_wire(&record).encode_to_vec();
        Ok(())
    }

    pub(super) fn bill(&self, payer: AccountId) -> Result<IssuedBill, Refusal> {
        let content = BillHash {
            payer,
            currency: Currency::new(&self.currency).map_err(unreadable)?,
            body_hash: hash(&self.body).map_err(unreadable)?,
        };
        let previous = hash(&self.previous).map_err(unreadable)?;
        let invoice_number = self.invoice_number.as_deref().map(Into::into);
        Ok(IssuedBill { invoice_number, ..numbered(content, (self.number, previous), Timestamp(self.issued_at)) })
    }
}

/// A bill with its envelope. `previous` is the hash of the payer's bill before.
pub(super) fn numbered(content: BillHash, (number, previous): (u64, Hash), issued_at: Timestamp) -> IssuedBill {
    let BillHash { payer, currency, body_hash } = content;
    let mut bill =
        IssuedBill { payer, currency, body_hash, number, issued_at, previous, hash: [0; 32], invoice_number: None };
    bill.hash = bill_hash(&bill);
    bill
}

//! The issued bills of one cycle for all customers of a slot, for reports and exports. The cycle's pages are read once,
//! and a row's amount payable is taken as it is stored.
//!
//! Every reader here answers `None` where something is missing on this node or damaged. The caller then reads that
//! customer by itself, which fetches what is missing or says what is wrong.

use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use prost::Message as _;

use super::plain_page::ClosedRow;
use super::plain_writers::{PlainWriters, unless_failed};
use crate::base::hash::Hash;
use crate::base::id::{AccountId, Currency, Slot};
use crate::base::money::Money;
use crate::base::packed::Unpacker;
use crate::base::time::{CycleId, Timestamp};
use crate::billing::body::bill::BillBody;
use crate::billing::body::codec::{body_hash, decode};
use crate::billing::body::overview::Overview;
use crate::billing::invoicing::cycle::{Cycles, IssuedBill};
use crate::billing::invoicing::kind::Kind;
use crate::billing::prepared::CounterOrder;
use crate::machine::customers::roots::Root;
use crate::machine::encoding::wire_pages::{CorrectionRow, HistoryPage, PlainPage};
use crate::machine::invoicing::archive::read_series;
use crate::machine::invoicing::contents::{ContentId, PageReader};
use crate::machine::invoicing::fold_source::FoldCounter;
use crate::machine::invoicing::history::{read_amendments, read_record};
use crate::machine::state::{Blobs, ContractVersion, SlotData};
use crate::pricing::catalogue::Catalogue;

/// Profiles that a reader keeps compiled.
const RECENT_PROFILES_MAX: usize = 256;

/// The pages of one cycle of a slot.
pub struct MonthPages<'a> {
    slot: Slot,
    cycle: CycleId,
    /// Oldest first. Empty if any is missing, since a newer page may replace what an older one says.
    pages: Vec<HistoryPage>,
    contents: PageReader<'a>,
}

/// The same pages, by customer. The table is only looked up.
pub struct IssuedMonth<'a> {
    pages: &'a MonthPages<'a>,
    customers: HashMap<&'a str, StoredMonth<'a>, FixedState>,
}

/// The stored cycle of one customer.
#[derive(Clone, Copy)]
enum StoredMonth<'a> {
    Record(&'a [u8]),
    Row(RowPlace<'a>, Option<&'a CorrectionRow>),
}

type RowPlace<'a> = (&'a PlainPage, Unpacker<'a>);

/// An issued bill without its body.
pub struct ListedBill<'a> {
    pub payer: AccountId,
    pub number: u64,
    pub invoice_number: Option<Arc<str>>,
    pub kind: Kind,
    pub currency: Currency,
    pub issued_at: Timestamp,
    pub body_hash: Hash,
    pub is_shadow: bool,
    /// Where a page has it.
    payable: Option<Money>,
    /// Where the body is not stored.
    row: Option<RowPlace<'a>>,
}

impl<'a> MonthPages<'a> {
    pub fn read(data: &SlotData, cycle: CycleId, contents: PageReader<'a>) -> MonthPages<'a> {
        let page = |hash| HistoryPage::decode(&contents(&ContentId { cycle, slot: data.slot, hash })?[..]).ok();
        let pages = data.pages_of(cycle).map(page).collect::<Option<_>>().unwrap_or_default();
        MonthPages { slot: data.slot, cycle, pages, contents }
    }

    pub fn by_customer(&self) -> IssuedMonth<'_> {
        let mut customers = HashMap::default();
        for HistoryPage { plain, records, corrections, .. } in &self.pages {
            if let Some(page) = plain {
                customers.extend(page.named_rows().map(|(name, row)| (name, StoredMonth::Row((page, row), None))));
            }
            customers.extend(records.iter().map(|own| (own.root.as_str(), StoredMonth::Record(&own.record))));
            for own in corrections {
                if let Some(StoredMonth::Row(_, correction)) = customers.get_mut(own.root.as_str()) {
                    *correction = Some(own);
                }
            }
        }
        IssuedMonth { pages: self, customers }
    }
}

impl<'a> IssuedMonth<'a> {
    pub fn cycle(&self) -> CycleId {
        self.pages.cycle
    }

    /// A customer's bills: those before the close first, then the close, corrections and refunds.
    pub fn bills(&self, root: &Root) -> Option<Vec<ListedBill<'a>>> {
        let cycle = self.cycle();
        match root {
            _ if cycle < root.first() => return Some(Vec::new()),
            Root::Plain(plain) if cycle >= plain.until => return Some(Vec::new()),
            _ if cycle >= root.oldest_in_memory() => return Some(listed(&root.peek().cycles, cycle)),
            _ => (),
        }
        let (place, correction) = match *self.customers.get(root.name().as_str())? {
            StoredMonth::Record(record) => return Some(listed(&read_record(record).ok()?, cycle)),
            StoredMonth::Row(place, correction) => (place, correction),
        };

        let (page, row) = (place.0, place.0.row(place.1).ok()?);
        let (mut bills, is_shadow) = (Vec::new(), page.is_shadow(&row));
        if let Some(body_hash) = row.body {
            bills.push(ListedBill {
                payer: root.name().clone(),
                number: u64::from(row.root.bills) + 1,
                invoice_number: page.invoice_number_of(&row),
                kind: Kind::Anniversary,
                currency: page.currency_of(&row).ok()?,
                issued_at: Timestamp(page.issued_at),
                body_hash,
                is_shadow,
                payable: Some(row.payable),
                row: row.archive.is_none().then_some(place),
            });
        }
        if let Some(own) = correction.filter(|own| !own.body.is_empty()) {
            let (bill, payable) = (own.bill(root.name().clone()).ok()?, Unpacker(&own.payable).signed().ok()?);
            bills.push(ListedBill {
                payable: Some(Money(payable)),
                ..ListedBill::of(&bill, Kind::Correction, is_shadow)
            });
        }
        Some(bills)
    }

    /// A customer's contract versions, including those that were archived with this cycle.
    #[doc(hidden)]
    pub fn contracts(&self, root: &Root) -> Option<Vec<ContractVersion>> {
        let mut contracts = root.row().contracts.to_vec();
        if let Some(StoredMonth::Record(record)) = self.customers.get(root.name().as_str()) {
            contracts.splice(..0, read_amendments(record).ok()?);
        }
        Some(contracts)
    }

    /// No bill is computed for it.
    pub fn payable(&self, bill: &ListedBill<'_>) -> Option<Money> {
        bill.payable.or_else(|| Some(Overview::read(&self.stored_body(bill)?).ok()?.payable))
    }

    /// The canonical body, which has the bill's hash.
    pub fn bytes(&self, bill: &ListedBill<'_>, blobs: &dyn Blobs, writers: &mut PlainWriters) -> Option<Vec<u8>> {
        let Some(place) = bill.row else { return self.stored_body(bill) };
        let row = writers.closed_row(place)?;
        if !row.is_folded_again() {
            return row.stored(blobs).ok()?.contents.pop();
        }
        let body = row.fold(blobs, writers)?;
        Some(writers.encoder.encode(&body).to_vec()).filter(|bytes| body_hash(bytes) == bill.body_hash)
    }

    /// The body, for sums. A row's is checked by its amount payable, which saves encoding it.
    pub fn body(&self, bill: &ListedBill<'_>, blobs: &dyn Blobs, writers: &mut PlainWriters) -> Option<BillBody> {
        match bill.row.and_then(|place| writers.closed_row(place)).filter(ClosedRow::is_folded_again) {
            Some(row) => row.fold(blobs, writers).filter(|body| body.payable == row.payable),
            None => decode(&self.bytes(bill, blobs, writers)?).ok(),
        }
    }

    /// The counters of a plain customer that have left memory: those of its close, and those of its correction.
    pub fn archived_counters(
        &self,
        root: &Root,
        blobs: &dyn Blobs,
        writers: &mut PlainWriters,
    ) -> Option<(Arc<Catalogue>, [Vec<FoldCounter>; 2])> {
        let stored = root.plain().and_then(|plain| self.customers.get(plain.name.as_str()))?;
        let StoredMonth::Row(place, correction) = *stored else { return None };
        let row = writers.closed_row(place).filter(ClosedRow::has_counters)?;
        let catalogue = blobs.catalogue(&row.cut().catalogue_hash)?;
        let on_time = read_series(row.series.iter(), &catalogue).ok()?;
        let late = read_series(correction.iter().flat_map(|own| &own.late), &catalogue).ok()?;
        Some((catalogue, [on_time, late]))
    }

    /// A customer's row, if it has no correction and the general fold makes its bill from the row alone.
    pub(super) fn row_of(&self, name: &AccountId, writers: &mut PlainWriters) -> Option<ClosedRow> {
        let StoredMonth::Row(place, None) = *self.customers.get(name.as_str())? else { return None };
        writers.closed_row(place).filter(ClosedRow::is_folded_again)
    }

    fn stored_body(&self, bill: &ListedBill<'_>) -> Option<Vec<u8>> {
        let MonthPages { slot, cycle, contents, .. } = *self.pages;
        contents(&ContentId { cycle, slot, hash: bill.body_hash })
    }
}

impl<'a> ListedBill<'a> {
    fn of(bill: &IssuedBill, kind: Kind, is_shadow: bool) -> ListedBill<'a> {
        let IssuedBill { number, currency, issued_at, body_hash, .. } = *bill;
        let (payer, invoice_number) = (bill.payer.clone(), bill.invoice_number.clone());
        ListedBill {
            payer,
            number,
            invoice_number,
            kind,
            currency,
            issued_at,
            body_hash,
            is_shadow,
            payable: None,
            row: None,
        }
    }
}

fn listed<'a>(cycles: &Cycles, cycle: CycleId) -> Vec<ListedBill<'a>> {
    let bills = cycles.bills_of(cycle).chain(cycles.refunds_of(cycle));
    let is_shadow = cycles.is_shadow(cycle) == Some(true);
    bills.map(|(run, bill)| ListedBill::of(bill, bill.kind(run), is_shadow)).collect()
}

impl PlainWriters {
    fn closed_row(&mut self, (page, row): RowPlace<'_>) -> Option<ClosedRow> {
        let profile = page.terms.profile(page.row(row).ok()?.root.profile, &mut self.profiles).ok()?;
        if Arc::strong_count(&profile) <= 2 {
            self.recent.drain(..usize::from(self.recent.len() >= RECENT_PROFILES_MAX));
            self.recent.push(profile.clone());
        }
        page.closed_row(row, Some(&profile)).ok()
    }
}

impl ClosedRow {
    fn fold(&self, blobs: &dyn Blobs, writers: &mut PlainWriters) -> Option<BillBody> {
        let catalogue = blobs.catalogue(&self.cut().catalogue_hash)?;
        let counters = read_series(self.series.iter(), &catalogue).ok()?;
        unless_failed(|| writers.rater.bills((&self.plain, &catalogue), (&counters, CounterOrder::Sorted), None, blobs))
            .ok()??
            .pop()
    }
}

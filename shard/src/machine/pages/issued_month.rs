//! The issued bills of one cycle for all customers of a slot, for reports and exports. The cycle's pages are read once,
//! and a row's amount payable is taken as it is stored.
//!
//! Every reader here answers `None` where something is missing on this node or damaged. The caller then reads that
//! customer by itself, which fetches what is missing or says what is wrong.

use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use prost::Message as _;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, Currency, Slot};
use reckoner_core::base::money::Money;
use reckoner_core::base::packed::Unpacker;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::content::ContentId;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::body::codec::decode;
use reckoner_rating::body::overview::Overview;
use reckoner_rating::invoicing::cycle::{Cycles, IssuedBill};
use reckoner_rating::invoicing::kind::Kind;

use super::closed_rows::{BodyParts, ClosedRows};
use crate::machine::command::StoredCycle;
use crate::machine::encoding::wire_pages::HistoryPage;
use crate::machine::invoicing::archive::read_series;
use crate::machine::invoicing::contents::PageReader;
use crate::machine::invoicing::fold_source::FoldCounter;
use crate::machine::invoicing::history::{read_amendments, read_record};
use crate::machine::record::customer::Customer;
use crate::machine::state::{Blobs, ContractVersion, SlotData};
use crate::machine::v3::old_pages::{OldClose, OldRow, PlainWriters};

/// Serves slot after slot. Only the bills of releases up to 0.3.0 need it, since those are rated again.
#[derive(Default)]
pub struct ReaderMemory(PlainWriters);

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
    rows: Vec<ClosedRows<'a>>,
    customers: HashMap<&'a str, StoredMonth<'a>, FixedState>,
}

/// The stored cycle of one customer.
#[derive(Clone, Copy)]
enum StoredMonth<'a> {
    /// With the position of its page in `IssuedMonth::rows`.
    Row(usize, Unpacker<'a>),
    Record(&'a [u8]),
    OldRow(OldRow<'a>),
}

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
    body: BodyPlace<'a>,
}

enum BodyPlace<'a> {
    Row(BodyParts<'a>),
    BesidePage,
    OldRow(OldRow<'a>),
}

impl<'a> MonthPages<'a> {
    pub fn read(data: &SlotData, cycle: CycleId, contents: PageReader<'a>) -> MonthPages<'a> {
        MonthPages::read_for(data, cycle, None, contents)
    }

    /// Reads only the pages that may hold some `customers`. No other customer may then be looked up.
    pub fn read_for(
        data: &SlotData,
        cycle: CycleId,
        customers: Option<&[&AccountId]>,
        contents: PageReader<'a>,
    ) -> MonthPages<'a> {
        let mut search = data.search_pages(cycle, customers);
        let newest_first = std::iter::from_fn(|| {
            let bytes = contents(&ContentId { cycle, slot: data.slot, hash: search.next()? });
            Some(bytes.and_then(|bytes| HistoryPage::decode(&bytes[..]).ok()).inspect(|page| search.expand(page)))
        });
        let mut pages: Vec<HistoryPage> = newest_first.collect::<Option<_>>().unwrap_or_default();
        pages.reverse();
        MonthPages { slot: data.slot, cycle, pages, contents }
    }

    pub fn by_customer(&self) -> IssuedMonth<'_> {
        let (mut customers, mut rows) = (HashMap::default(), Vec::new());
        for HistoryPage { closed, plain, records, corrections, .. } in &self.pages {
            if let Some(page) = closed.as_ref().and_then(|page| ClosedRows::of(page).ok()) {
                customers.extend(page.by_name().map(|(name, row)| (name, StoredMonth::Row(rows.len(), row))));
                rows.push(page);
            }
            customers.extend(records.iter().map(|stored| (stored.root.as_str(), StoredMonth::Record(&stored.record))));
            let old_rows = plain.iter().flat_map(|page| page.rows_by_name());
            customers.extend(old_rows.map(|(name, row)| (name, StoredMonth::OldRow(row))));
            for correction in corrections {
                if let Some(StoredMonth::OldRow(row)) = customers.get_mut(correction.root.as_str()) {
                    row.correction = Some(correction);
                }
            }
        }
        IssuedMonth { pages: self, rows, customers }
    }
}

impl IssuedMonth<'_> {
    pub fn cycle(&self) -> CycleId {
        self.pages.cycle
    }

    /// A customer's bills: those before the close first, then the close, corrections and refunds.
    pub fn bills(&self, customer: &Customer) -> Option<Vec<ListedBill<'_>>> {
        let cycle = self.cycle();
        if cycle < customer.first() || cycle > customer.newest_billed() {
            return Some(Vec::new());
        }
        if cycle >= customer.oldest_in_memory() {
            return Some(listed(&customer.cycles(), cycle));
        }
        match *self.customers.get(customer.name().as_str())? {
            StoredMonth::Record(record) => Some(listed(&read_record(record).ok()?, cycle)),
            StoredMonth::Row(page, row) => {
                let row = self.rows[page].row(row).ok()?;
                let mut bills = listed(&row.record(Hash::default()).ok()?, cycle);
                let closing = bills.iter_mut().filter(|bill| bill.kind == Kind::Anniversary);
                for (bill, stored) in closing.zip(&row.bills) {
                    (bill.payable, bill.body) = (Some(stored.payable), BodyPlace::Row(stored.body));
                }
                Some(bills)
            }
            StoredMonth::OldRow(row) => {
                let OldClose { bill, is_shadow, is_stored } = row.close().ok()?;
                let place = if is_stored { BodyPlace::BesidePage } else { BodyPlace::OldRow(row) };
                let close = bill.map(|bill| (bill, Kind::Anniversary, place));
                let correction =
                    row.corrected(customer.name()).ok()?.map(|bill| (bill, Kind::Correction, BodyPlace::BesidePage));
                let list = |((bill, payable), kind, body)| ListedBill {
                    payable: Some(payable),
                    body,
                    ..ListedBill::of(&bill, kind, is_shadow)
                };
                Some(close.into_iter().chain(correction).map(list).collect())
            }
        }
    }

    /// A customer's contract versions, including those that were archived with this cycle.
    pub fn contracts(&self, customer: &Customer) -> Option<Vec<ContractVersion>> {
        let amendments = match self.customers.get(customer.name().as_str()) {
            Some(StoredMonth::Record(record)) => record,
            Some(StoredMonth::Row(page, row)) => self.rows[*page].row(*row).ok()?.amendments,
            Some(StoredMonth::OldRow(_)) | None => &[],
        };
        Some([&read_amendments(amendments).ok()?[..], &customer.row().contracts].concat())
    }

    /// No bill is decoded for it.
    pub fn payable(&self, bill: &ListedBill<'_>) -> Option<Money> {
        bill.payable.or_else(|| Some(Overview::read(&self.stored_body(bill)?).ok()?.payable))
    }

    /// The canonical body, which has the bill's hash.
    pub fn bytes(&self, bill: &ListedBill<'_>, blobs: &dyn Blobs, memory: &mut ReaderMemory) -> Option<Vec<u8>> {
        match bill.body {
            BodyPlace::Row(parts) => parts.join(&bill.body_hash).ok(),
            BodyPlace::BesidePage => self.stored_body(bill),
            BodyPlace::OldRow(row) => row.body(blobs, &mut memory.0),
        }
    }

    pub fn body(&self, bill: &ListedBill<'_>, blobs: &dyn Blobs, memory: &mut ReaderMemory) -> Option<BillBody> {
        decode(&self.bytes(bill, blobs, memory)?).ok()
    }

    /// The counters that a customer's row holds: those of its close, and those of a correction.
    pub fn archived_counters(
        &self,
        name: &AccountId,
        blobs: &dyn Blobs,
    ) -> Option<(Arc<Catalogue>, [Vec<FoldCounter>; 2])> {
        let (catalogue, on_time, late) = match self.customers.get(name.as_str())? {
            StoredMonth::Row(page, row) => {
                let row = self.rows[*page].row(*row).ok()?;
                (row.record(Hash::default()).ok()?.cut[0].inputs.catalogue_hash, row.series().ok()?, &[][..])
            }
            StoredMonth::OldRow(row) => row.counters()?,
            StoredMonth::Record(_) => return None,
        };
        let catalogue = blobs.catalogue(&catalogue)?;
        let counters = [read_series(on_time.iter(), &catalogue).ok()?, read_series(late.iter(), &catalogue).ok()?];
        Some((catalogue, counters))
    }

    /// A customer's record with its counters and bodies, if a row holds all of them.
    pub(in crate::machine) fn stored(&self, name: &AccountId, blobs: &dyn Blobs) -> Option<StoredCycle> {
        match self.customers.get(name.as_str())? {
            StoredMonth::Row(page, row) => self.rows[*page].row(*row).ok()?.stored().ok(),
            StoredMonth::OldRow(row) => row.stored(blobs),
            StoredMonth::Record(_) => None,
        }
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
            body: BodyPlace::BesidePage,
        }
    }
}

fn listed<'a>(cycles: &Cycles, cycle: CycleId) -> Vec<ListedBill<'a>> {
    let bills = cycles.bills_of(cycle).chain(cycles.refunds_of(cycle));
    let is_shadow = cycles.is_shadow(cycle) == Some(true);
    bills.map(|(run, bill)| ListedBill::of(bill, bill.kind(run), is_shadow)).collect()
}

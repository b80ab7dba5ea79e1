//! The rows of plain customers in a page of history. A row is the customer as its cycle was cut, the hash and the
//! payable of its bill, and its counters. So the page is record, bill and archive at once, in some 130 bytes instead of
//! 3,000: a reader writes them again from the row, and checks the body against its hash.
//!
//! A bill of the general fold is stored beside the page like any other, and its row names its archive instead.

use std::collections::BTreeMap;
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use prost::Message;

use super::plain_fold::{CutWriter, MonthSum};
use super::plain_root::{PlainRoot, Profiles};
use crate::base::hash::{Hash, hex};
use crate::base::id::Currency;
use crate::base::money::Money;
use crate::base::packed::{Pack, Unpacker, hash_bytes};
use crate::base::refusal::{Reason, Refusal};
use crate::base::time::{CycleId, Timestamp};
use crate::billing::body::codec::body_hash;
use crate::billing::invoicing::cycle::{BillHash, CycleBills};
use crate::billing::plain::plain_bill::PlainBytes;
use crate::machine::command::{PlainBill, StoredCycle};
use crate::machine::encoding::snapshot_cycles::cycles_to_wire;
use crate::machine::encoding::snapshot_rows::{dimensions_from_wire, dimensions_to_wire};
use crate::machine::encoding::wire_pages::PlainPage;
use crate::machine::encoding::wire_plain::{PackedRoot, RootPacker};
use crate::machine::encoding::wire_state::Metric;
use crate::machine::invoicing::archive::{archive, month_series};
use crate::machine::invoicing::fold_source::NoSource;
use crate::machine::state::{Blobs, SlotData};
use crate::usage::series::{Dimensions, SeriesKey};

/// The rows of a page that is being filled.
pub(super) struct RowWriter {
    page: PlainPage,
    roots: RootPacker,
    /// The page's number of each metric, by that of the slot. Looked up, never iterated.
    metrics: HashMap<u32, u32, FixedState>,
    row: Vec<u8>,
    /// Of the metrics' names.
    bytes: usize,
}

impl RowWriter {
    pub fn new(issued_at: Timestamp) -> RowWriter {
        let page = PlainPage { issued_at: issued_at.0, ..PlainPage::default() };
        RowWriter { page, roots: RootPacker::default(), metrics: HashMap::default(), row: Vec::new(), bytes: 0 }
    }

    /// Adds a customer whose cycle is cut. `sums` are its counters, where its bill has no archive.
    pub fn add(&mut self, data: &SlotData, plain: &PlainRoot, bill: (&PlainBill, Currency), sums: &[MonthSum]) {
        let ((bill, currency), row, page) = (bill, &mut self.row, &mut self.page);
        row.clear();
        self.roots.pack(&mut page.terms, plain, row);
        if page.currencies.len() < page.terms.cuts.len() {
            page.currencies.push(currency.to_string());
        }
        row.bytes(hash_bytes(&bill.body));
        row.signed(bill.payable.0);
        row.bytes(hash_bytes(&bill.archive));

        for MonthSum { metric, counted: (value, records), .. } in sums {
            row.number(*self.metrics.entry(*metric).or_insert_with(|| {
                let (meter, dimensions) = data.metric(*metric);
                let own = Metric { meter: meter.to_owned(), dimensions: dimensions_to_wire(dimensions) };
                self.bytes += own.encoded_len();
                page.metrics.push(own);
                page.metrics.len() as u32 - 1
            }));
            row.signed(*value);
            row.number(*records);
        }
        page.rows.bytes(row);
    }

    /// About how many bytes it has.
    pub fn len(&self) -> usize {
        self.page.rows.len() + self.bytes + self.roots.contract_bytes
    }

    /// `None` where it has no row.
    pub fn finish(self) -> Option<PlainPage> {
        Some(self.page).filter(|page| !page.rows.is_empty())
    }
}

/// One row, read.
pub(in crate::machine) struct PlainRow<'a> {
    pub root: PackedRoot<'a>,
    pub body: Option<Hash>,
    pub payable: Money,
    pub archive: Option<Hash>,
    counters: Unpacker<'a>,
}

impl<'a> PlainRow<'a> {
    fn read(mut row: Unpacker<'a>) -> Result<PlainRow<'a>, &'static str> {
        let (root, body, payable) = (PackedRoot::read(&mut row)?, row.hash()?, Money(row.signed()?));
        Ok(PlainRow { root, body, payable, archive: row.hash()?, counters: row })
    }

    fn sums(&self, metrics: usize) -> Result<Vec<MonthSum>, &'static str> {
        let (mut sums, mut counters) = (Vec::new(), self.counters);
        while !counters.is_empty() {
            let metric = Some(counters.number()?)
                .filter(|own| (*own as usize) < metrics)
                .ok_or("a usage counter refers to a missing meter")?;
            sums.push(MonthSum { series: 0, metric, counted: (counters.signed()?, counters.number()?) });
        }
        Ok(sums)
    }
}

impl PlainPage {
    fn packed_rows(&self) -> impl Iterator<Item = Result<Unpacker<'_>, &'static str>> {
        let mut rows = Unpacker(&self.rows);
        std::iter::from_fn(move || (!rows.is_empty()).then(|| rows.bytes().map(Unpacker)))
    }

    pub(in crate::machine) fn all_rows(&self) -> Result<Vec<PlainRow<'_>>, Refusal> {
        self.packed_rows().map(|row| PlainRow::read(row?)).collect::<Result<_, _>>().map_err(unreadable)
    }

    /// The cycle of a customer, if it has a row here.
    pub(in crate::machine) fn cycle_of(&self, root: &str, blobs: &dyn Blobs) -> Result<Option<StoredCycle>, NoSource> {
        // A row begins with its name.
        let is_other = |row: &Result<Unpacker<'_>, _>| row.is_ok_and(|mut row| row.bytes() != Ok(root.as_bytes()));
        let Some(row) = self.packed_rows().find(|row| !is_other(row)) else { return Ok(None) };
        let row = row.and_then(PlainRow::read).map_err(unreadable)?;
        let profile = self.terms.profile(row.root.profile, &mut Profiles::default()).map_err(unreadable)?;
        let at = row.root.cut.ok_or_else(|| unreadable("a customer's row has no cycle cutoff"))?;
        let plain = row.root.unpack(profile, Some(self.terms.cut(at).map_err(unreadable)?)).map_err(unreadable)?;
        let currency = Currency::new(self.currencies.get(at).map_or("", String::as_str)).map_err(unreadable)?;
        let contents = if row.archive.is_some() { Vec::new() } else { self.contents_of(&plain, &row, blobs)? };

        // The record is what an exception would have stored.
        let archive = row.archive.unwrap_or_else(|| *blake3::hash(&contents[0]).as_bytes());
        let body = row.body.map(|body_hash| BillHash { payer: plain.name.clone(), currency, body_hash });
        let (mut cycles, mut record) = (plain.cycles(), Vec::new());
        let billed = CycleBills { cycle: plain.until, bills: body.as_slice(), postings: &[], archive };
        cycles.billed(&billed, Timestamp(self.issued_at))?;
        cycles.store_oldest(|own| {
            record = cycles_to_wire(&own).encode_to_vec();
            Hash::default()
        });
        Ok(Some(StoredCycle { record, contents }))
    }

    /// The archive of a row, then its body if it has one.
    fn contents_of(&self, plain: &PlainRoot, row: &PlainRow<'_>, blobs: &dyn Blobs) -> Result<Vec<Vec<u8>>, NoSource> {
        let (cycle, cut) = (plain.until, plain.cut.as_ref().expect("a row has its cut"));
        let mut sums = row.sums(self.metrics.len()).map_err(unreadable)?;
        let of_sum = |sum: &MonthSum| (sum.metric, dimensions_from_wire(&self.metrics[sum.metric as usize].dimensions));
        let dimensions: BTreeMap<u32, Arc<Dimensions>> =
            sums.iter().map(of_sum).map(|(number, own)| (number, Arc::new(own))).collect();
        let metric = |number: u32| (self.metrics[number as usize].meter.as_str(), &dimensions[&number]);

        sums.sort_by_key(|sum| metric(sum.metric).1);
        let series = sums.iter().map(|sum| {
            let (meter, dimensions) = metric(sum.metric);
            month_series(&SeriesKey { account: plain.name.clone(), dimensions: dimensions.clone() }, meter, sum.counted)
        });
        let mut contents = vec![archive(&plain.name, cycle, series.collect()).encode_to_vec()];
        let Some(hash) = row.body else { return Ok(contents) };

        let catalogue = blobs.catalogue(&cut.catalogue_hash).ok_or(NoSource::BlobMissing(cut.catalogue_hash))?;
        let mut writer = CutWriter::new(catalogue, cycle, cut.machine);
        let body = writer.write(plain, &sums, metric).and_then(|body| body.bytes).map(PlainBytes::to_vec);
        let body = body.filter(|own| body_hash(own) == hash);
        contents.push(body.ok_or_else(|| differs(plain, cycle, row.payable, &hash))?);
        Ok(contents)
    }
}

fn differs(plain: &PlainRoot, cycle: CycleId, payable: Money, hash: &Hash) -> Refusal {
    let detail = format!(
        "this version of Reckoner cannot reproduce the issued bill of customer '{}' for cycle {cycle} (amount payable \
         {payable}, hash {}); read the bill with the version that issued it",
        plain.name,
        hex(hash)
    );
    Refusal::new(Reason::InvalidDocument, detail)
}

pub(in crate::machine) fn unreadable(why: impl std::fmt::Display) -> Refusal {
    Refusal::new(Reason::InvalidDocument, format!("an archived cycle cannot be read: {why}"))
}

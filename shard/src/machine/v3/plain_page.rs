//! The rows of plain customers in a page of history. A row is the customer as its cycle was cut, the hash and the
//! payable of its bill, and its counters. So the page is record, bill and archive at once, in some 130 bytes instead of
//! 3,000: a reader folds the row again, and checks the body against its hash.
//!
//! Some bills are stored beside the page like any other, and their rows name an archive instead of counters.

use std::collections::BTreeMap;
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use prost::Message;
use reckoner_core::base::hash::{Hash, hex};
use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::base::packed::{Pack, Unpacker, hash_bytes};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::Timestamp;
use reckoner_core::parties::location::Location;
use reckoner_core::parties::numbering::NumberPattern;
use reckoner_core::usage::counter::SideCell;
use reckoner_core::usage::observation::ObservationKey;
use reckoner_rating::body::bill::postings;
use reckoner_rating::body::codec::{body_hash, encode};
use reckoner_rating::invoicing::cycle::{BillHash, CycleBills, Cycles, Inputs, IssuedBill, Phase, Posting};

use super::plain_extras::unpack_carried;
use super::plain_rating::Rater;
use super::plain_root::{PlainCut, PlainRoot, Profile};
use super::v1;
use super::wire::{PackedRoot, RootPacker};
use crate::machine::command::{PlainBill, StoredCycle};
use crate::machine::encoding::snapshot_cycles::cycles_to_wire;
use crate::machine::encoding::snapshot_rows::{cell_to_wire, dimensions_to_wire, observation_to_wire};
use crate::machine::encoding::wire;
use crate::machine::encoding::wire_pages::{PlainPage, RowDetails};
use crate::machine::encoding::wire_state::{ArchivedSeries, Metric, Observation};
use crate::machine::encoding::wire_values::{hash, posting_from_wire, posting_to_wire};
use crate::machine::invoicing::archive::{archive, read_series, sort_series};
use crate::machine::invoicing::contents::unreadable;
use crate::machine::invoicing::fold_source::NoSource;
use crate::machine::numbering::assignment::InvoiceNumber;
use crate::machine::state::{Blobs, SlotData};

/// The rows of a page that is being filled.
pub(super) struct RowWriter {
    page: PlainPage,
    roots: RootPacker,
    /// The page's number of each metric, by that of the slot. Looked up, never iterated.
    metrics: HashMap<u32, u32, FixedState>,
    row: Vec<u8>,
    cells: Vec<(Option<u16>, SideCell)>,
    /// Of the metrics' names.
    bytes: usize,
}

impl RowWriter {
    pub fn new(issued_at: Timestamp) -> RowWriter {
        let page = PlainPage { issued_at: issued_at.0, ..PlainPage::default() };
        let (roots, metrics, row, cells) = Default::default();
        RowWriter { page, roots, metrics, row, cells, bytes: 0 }
    }

    /// Adds a customer whose cycle is cut. `currency` is its catalogue's, and `corrected` the correction of the cycle
    /// before that was issued with the bill.
    pub fn add(
        &mut self,
        (data, plain): (&SlotData, &PlainRoot),
        (bill, currency): (&PlainBill, Currency),
        number: Option<&InvoiceNumber>,
        corrected: Option<&IssuedBill>,
    ) {
        let (row, page) = (&mut self.row, &mut self.page);
        row.clear();
        self.roots.pack(&mut page.terms, plain, row);
        if page.currencies.len() < page.terms.cuts.len() {
            page.currencies.push(currency.to_string());
        }
        row.bytes(hash_bytes(&bill.body));
        row.signed(bill.payable.0);
        row.bytes(hash_bytes(&bill.archive));

        let is_general = plain.cut.as_ref().is_some_and(|cut| supports(cut.machine, Feature::GeneralClose));
        let has_details = is_general && (plain.extras.is_some() || bill.details.is_some());
        if has_details || number.is_some() {
            let mut details = if has_details { details_of(plain, bill, corrected) } else { RowDetails::default() };
            if let Some(number) = number {
                (details.pattern, details.counter) = (page.add_pattern(number.pattern()), number.counter);
            }
            details.encode_length_delimited(row).expect("a vector takes any number of bytes");
        } else {
            row.extend(is_general.then_some(0));
        }
        if bill.archive.is_none() {
            data.series_of_plain(plain).for_each(|series| self.add_series(data, series, plain, is_general));
        }
        self.page.rows.bytes(&self.row);
    }

    /// A series is its metric and then a month's sum. From machine version 2 on, the lowest bit of the metric says that
    /// cells and observations follow instead.
    fn add_series(&mut self, data: &SlotData, series: u32, plain: &PlainRoot, is_general: bool) {
        let (row, ordinal) = (&mut self.row, plain.until.ordinal());
        self.cells.clear();
        data.cells(series, ordinal).for_each(|cell| self.cells.push(cell));
        let observations = data.meter_of(series).join().map(|_| data.observations_of(series, ordinal));
        let observations = observations.filter(|all| !all.is_empty());
        if self.cells.is_empty() && observations.is_none() {
            return;
        }

        let metric = data.series.rows[series as usize].metric;
        let metric = *self.metrics.entry(metric).or_insert_with(|| {
            let (meter, dimensions) = data.metric(metric);
            let own = Metric { meter: meter.to_owned(), dimensions: dimensions_to_wire(dimensions) };
            self.bytes += own.encoded_len();
            self.page.metrics.push(own);
            self.page.metrics.len() as u32 - 1
        });
        if let ([(None, sum)], None) = (&self.cells[..], &observations) {
            row.number(metric << u32::from(is_general));
            row.signed(sum.value);
            return row.number(sum.records);
        }
        row.number(metric << 1 | 1);
        row.number(self.cells.len() as u64);
        for (bucket, cell) in &self.cells {
            row.number(bucket.map_or(0, |bucket| u32::from(bucket) + 1));
            row.signed(cell.value);
            row.number(cell.records);
        }
        row.number(observations.as_ref().map_or(0, BTreeMap::len) as u64);
        for (at, own) in observations.iter().flatten() {
            row.bytes(&observation_to_wire(&ObservationKey { number: 0, cycle: 0, at: *at }, own).encode_to_vec());
        }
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

fn details_of(plain: &PlainRoot, bill: &PlainBill, corrected: Option<&IssuedBill>) -> RowDetails {
    let wire = |postings: &[Posting]| postings.iter().map(posting_to_wire).collect();
    let contract =
        plain.own_contract_at(plain.until).map(|own| Some(own).filter(|own| own.lasts(plain.until, plain.cut_rules())));
    RowDetails {
        currency: bill.currency().map(|own| own.to_string()).unwrap_or_default(),
        carried: plain.packed_carried().to_vec(),
        postings: if bill.archive.is_some() { wire(bill.postings()) } else { Vec::new() },
        contract_version: contract.map(|own| own.map_or(0, |own| own.version)),
        contract_hash: contract.flatten().map(|own| own.hash.to_vec()).unwrap_or_default(),
        correction: corrected.map(|bill| bill.hash.to_vec()).unwrap_or_default(),
        correction_postings: bill
            .correction()
            .filter(|_| corrected.is_some())
            .map_or(Vec::new(), |own| wire(&own.postings)),
        location: plain.location().code().to_owned(),
        ..RowDetails::default()
    }
}

/// One row, of which only the beginning is read.
pub(super) struct PlainRow<'a> {
    pub root: PackedRoot<'a>,
    pub body: Option<Hash>,
    pub payable: Money,
    pub archive: Option<Hash>,
    is_general: bool,
    details: RowDetails,
    counters: Unpacker<'a>,
}

/// One row, with all that is needed to fold it again.
pub(super) struct ClosedRow {
    /// The customer as its cycle was cut.
    pub plain: PlainRoot,
    pub body: Option<Hash>,
    pub issued_at: Timestamp,
    /// In the order of an archive.
    pub series: Vec<ArchivedSeries>,
    pub payable: Money,
    invoice_number: Option<Arc<str>>,
    currency: Currency,
    archive: Option<Hash>,
    details: RowDetails,
}

impl PlainPage {
    /// The position of a pattern, which is added if it is new.
    fn add_pattern(&mut self, pattern: &str) -> u32 {
        let known = self.patterns.iter().position(|own| own == pattern);
        known.unwrap_or_else(|| {
            self.patterns.push(pattern.to_owned());
            self.patterns.len() - 1
        }) as u32
    }

    /// The invoice number of a row's bill.
    pub(super) fn invoice_number_of(&self, row: &PlainRow<'_>) -> Option<Arc<str>> {
        let pattern = self.patterns.get(row.details.pattern as usize).filter(|_| row.details.counter > 0)?;
        Some(NumberPattern::of(pattern).number(row.details.counter).into())
    }

    fn packed_rows(&self) -> impl Iterator<Item = Result<Unpacker<'_>, &'static str>> {
        let mut rows = Unpacker(&self.rows);
        std::iter::from_fn(move || (!rows.is_empty()).then(|| rows.bytes().map(Unpacker)))
    }

    /// The rows with their customers, up to the first that is damaged. A row begins with its name.
    pub(super) fn named_rows(&self) -> impl Iterator<Item = (&str, Unpacker<'_>)> {
        self.packed_rows().map_while(|row| row.and_then(|row| Ok(({ row }.text()?, row))).ok())
    }

    pub(super) fn all_rows(&self) -> Result<Vec<PlainRow<'_>>, Refusal> {
        self.packed_rows().map(|row| self.row(row?)).collect::<Result<_, _>>().map_err(unreadable)
    }

    pub(super) fn row<'a>(&self, mut row: Unpacker<'a>) -> Result<PlainRow<'a>, &'static str> {
        let (root, body, payable) = (PackedRoot::read(&mut row)?, row.hash()?, Money(row.signed()?));
        let cut = root.cut.and_then(|at| self.terms.cuts.get(at)).ok_or("a customer's row has no cycle cutoff")?;
        let (archive, is_general) = (row.hash()?, supports(cut.machine, Feature::GeneralClose));
        let details = RowDetails::decode(if is_general { row.bytes()? } else { &[] });
        let details = details.map_err(|_| "the details of a customer's row are damaged")?;
        Ok(PlainRow { root, body, payable, archive, is_general, details, counters: row })
    }

    pub(super) fn is_shadow(&self, row: &PlainRow<'_>) -> bool {
        row.root.cut.and_then(|at| self.terms.cuts.get(at)).is_some_and(|cut| cut.is_shadow)
    }

    /// The currency of a row's bill.
    pub(super) fn currency_of(&self, row: &PlainRow<'_>) -> Result<Currency, Refusal> {
        let of_cut = row.root.cut.and_then(|at| self.currencies.get(at)).map_or("", String::as_str);
        let own = row.details.currency.as_str();
        Currency::new(if own.is_empty() { of_cut } else { own }).map_err(unreadable)
    }

    /// Reads a row. A caller who knows the customer's `profile` saves compiling it.
    pub(super) fn closed_row(&self, row: Unpacker<'_>, profile: Option<&Arc<Profile>>) -> Result<ClosedRow, Refusal> {
        let row = self.row(row).map_err(unreadable)?;
        let read = || self.terms.profile(row.root.profile);
        let profile = profile.cloned().map_or_else(read, Ok).map_err(unreadable)?;
        let cut = row.root.cut.map(|at| self.terms.cut(at)).transpose().map_err(unreadable)?;
        let mut plain = row.root.unpack(profile, cut).map_err(unreadable)?;
        plain.set_location(Location::from_code(&row.details.location));
        if !row.details.carried.is_empty() {
            unpack_carried(&row.details.carried, plain.until).map_err(unreadable)?;
            plain.change_extras(|extras| extras.carried = row.details.carried.as_slice().into());
        }
        let (series, currency) = (self.series_of(&row).map_err(unreadable)?, self.currency_of(&row)?);
        let (invoice_number, issued_at) = (self.invoice_number_of(&row), Timestamp(self.issued_at));
        let PlainRow { body, payable, archive, details, .. } = row;
        Ok(ClosedRow { plain, body, issued_at, series, payable, invoice_number, currency, archive, details })
    }

    fn series_of(&self, row: &PlainRow<'_>) -> Result<Vec<ArchivedSeries>, &'static str> {
        let (mut all, mut packed) = (Vec::new(), row.counters);
        let cell = |bucket: u32, packed: &mut Unpacker<'_>| -> Result<_, &'static str> {
            let bucket = bucket.checked_sub(1).map(u16::try_from).transpose().map_err(|_| "a bucket is too large")?;
            Ok(cell_to_wire(bucket, &SideCell { value: packed.signed()?, records: packed.number()? }))
        };
        while !packed.is_empty() {
            let head: usize = packed.number()?;
            let (metric, is_sum) = if row.is_general { (head >> 1, head & 1 == 0) } else { (head, true) };
            let metric = self.metrics.get(metric).ok_or("a usage counter refers to a missing meter")?;
            let (account, dimensions) = (row.root.name.to_owned(), Some(metric.dimensions.clone()));
            let series =
                all.push_mut(ArchivedSeries { account, dimensions, meter: metric.meter.clone(), ..Default::default() });
            if is_sum {
                series.cells.push(cell(0, &mut packed)?);
                continue;
            }
            for _ in 0..packed.number::<u32>()? {
                series.cells.push(cell(packed.number()?, &mut packed)?);
            }
            for _ in 0..packed.number::<u32>()? {
                series
                    .observations
                    .push(Observation::decode(packed.bytes()?).map_err(|_| "an observation is damaged")?);
            }
        }
        sort_series(&mut all);
        Ok(all)
    }

    /// The cycle of a customer, if it has a row here.
    pub(in crate::machine) fn cycle_of(&self, root: &str, blobs: &dyn Blobs) -> Result<Option<StoredCycle>, NoSource> {
        let is_other = |row: &Result<Unpacker<'_>, _>| row.is_ok_and(|mut row| row.bytes() != Ok(root.as_bytes()));
        let Some(row) = self.packed_rows().find(|row| !is_other(row)) else { return Ok(None) };
        self.closed_row(row.map_err(unreadable)?, None)?.stored(blobs).map(Some)
    }
}

impl ClosedRow {
    pub fn cut(&self) -> &PlainCut {
        self.plain.cut.as_ref().expect("a row has its cut")
    }

    /// Whether its counters are in the row, and not in an archive beside the page.
    pub fn has_counters(&self) -> bool {
        self.archive.is_none()
    }

    /// Whether the general fold makes its bill from the row alone.
    pub fn is_folded_again(&self) -> bool {
        self.has_counters() && supports(self.cut().machine, Feature::GeneralClose)
    }

    /// The record that an exception would have stored.
    pub fn record(&self, postings: &[Posting], archive: Hash) -> Result<Cycles, Refusal> {
        let (mut cycles, details, mut record) = (self.plain.cycles(), &self.details, None);
        if let Some(version) = details.contract_version {
            let contract = (version > 0).then(|| hash(&details.contract_hash)).transpose().map_err(unreadable)?;
            let inputs = &mut cycles.cut[0].inputs;
            *inputs = Arc::new(Inputs { contract: contract.map(|hash| (version, hash)), ..Inputs::clone(inputs) });
        }
        if let Some(carried) = cycles.carried.as_mut().filter(|_| !details.correction.is_empty()) {
            let (latest, postings) =
                (hash(&details.correction).map_err(unreadable)?, read(&details.correction_postings)?);
            Arc::make_mut(carried).add_correction(latest, &postings, self.issued_at);
        }
        let (payer, currency) = (self.plain.name.clone(), self.currency);
        let bill = self.body.map(|body_hash| BillHash { payer, currency, body_hash });
        cycles.billed(
            &CycleBills { cycle: self.plain.until, bills: bill.as_slice(), postings, archive },
            self.issued_at,
        )?;
        if let Phase::Issued { bills, .. } = &mut cycles.cut[0].phase {
            bills.iter_mut().for_each(|bill| bill.invoice_number.clone_from(&self.invoice_number));
        }
        cycles.store_oldest(|own| {
            record = Some(own);
            Hash::default()
        });
        Ok(record.expect("storing makes a record"))
    }

    /// The record with the archive and the body, unless those lie beside the page.
    pub(super) fn stored(self, blobs: &dyn Blobs) -> Result<StoredCycle, NoSource> {
        let (plain, cut) = (&self.plain, self.cut());
        let (mut contents, mut posted) = (Vec::new(), read(&self.details.postings)?);
        if self.archive.is_none() {
            contents.push(archive(&plain.name, plain.until, self.series.clone()).encode_to_vec());
        }
        if let Some(hash) = self.body.filter(|_| self.archive.is_none()) {
            let catalogue = blobs.catalogue(&cut.catalogue_hash).ok_or(NoSource::BlobMissing(cut.catalogue_hash))?;
            let body = if self.is_folded_again() {
                let counters = read_series(self.series.iter(), &catalogue).map_err(unreadable)?;
                let bodies = Rater::default().bills((plain, &catalogue), &counters, None, blobs)?;
                posted = postings(&bodies);
                bodies.first().map(encode)
            } else {
                v1::body_of(plain, catalogue, &self.series)
            };
            contents.push(body.filter(|own| body_hash(own) == hash).ok_or_else(|| self.differs(&hash))?);
        }
        let archive = self.archive.unwrap_or_else(|| *blake3::hash(&contents[0]).as_bytes());
        Ok(StoredCycle { record: cycles_to_wire(&self.record(&posted, archive)?).encode_to_vec(), contents })
    }

    fn differs(&self, hash: &Hash) -> Refusal {
        let detail = format!(
            "this version of Reckoner cannot reproduce the issued bill of customer '{}' for cycle {} (amount payable \
             {}, hash {}); read the bill with the version that issued it",
            self.plain.name,
            self.plain.until,
            self.payable,
            hex(hash)
        );
        Refusal::new(Reason::InvalidDocument, detail)
    }
}

fn read(postings: &[wire::Posting]) -> Result<Vec<Posting>, Refusal> {
    postings.iter().map(posting_from_wire).collect::<Result<_, _>>().map_err(unreadable)
}

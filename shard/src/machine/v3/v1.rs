//! The bulk close of machine version 1, which is frozen. The plain writer makes most bills, and the general fold makes
//! the others and a drawn few a second time. A customer whose bill posts to a balance or has another currency is left
//! out. A cluster closes this way until it is upgraded, and the pages of that time are read this way for ever.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::counter::lane_of;
use reckoner_core::usage::series::Dimensions;
use reckoner_rating::body::bill::postings;
use reckoner_rating::body::codec::{body_hash, encode};
use reckoner_rating::v1::plain_bill::{
    ItemCounter, ItemId, PlainBody, PlainBytes, PlainCustomer, PlainTerms, PlainWriter,
};
use reckoner_terms::contract::Contract;
use reckoner_terms::standard::StartDates;

use super::fold_result::{DoubleFold, PlainFold};
use super::plain_root::{PlainCut, PlainRoot};
use crate::machine::command::PlainBill;
use crate::machine::encoding::snapshot_rows::{cell_from_wire, dimensions_from_wire};
use crate::machine::encoding::wire_state::ArchivedSeries;
use crate::machine::invoicing::fold_source::NoSource;
use crate::machine::query::View;
use crate::machine::state::{Blobs, ContractVersion, SlotData};

/// Series of the customers whose bills are written together, at most: their sums take 6 MB.
const BATCH_SERIES_MAX: u32 = 1 << 17;

/// One written bill in so many is folded the general way too.
const DRAWN_ONE_IN: u64 = 1_000;

/// Customers who are read ahead of their bills: with eight series each they fill half of the processor's first cache.
const TOUCHED_CUSTOMERS: usize = 32;

/// Items and terms that a writer takes along to the next slot: a megabyte or so.
const PREPARED_MAX: usize = 1_024;

/// What a series counted in a month.
#[derive(Clone, Copy, Debug)]
pub(super) struct MonthSum {
    /// Number of its dimensions, in the slot or in a page.
    pub metric: u32,
    /// The sum at the meter's scale, and the number of records.
    pub counted: (i128, u64),
}

impl SlotData {
    /// Puts a plain customer's counters of its cut cycle into `sums`. False where a series keeps more than that.
    pub(super) fn month_sums(&self, plain: &PlainRoot, sums: &mut Vec<MonthSum>) -> bool {
        let lane = &self.counters.lanes[lane_of(plain.until.ordinal())];
        sums.clear();
        for member in self.series.members_from(plain.newest) {
            for series in self.series.series_of(member) {
                let (metric, counted) = (self.series.rows[series as usize].metric, lane.read(series));
                if !self.meters[usize::from(self.series.metrics[metric as usize].meter)].is_month_sum() {
                    return false;
                }
                if counted.1 > 0 {
                    sums.push(MonthSum { metric, counted });
                }
            }
        }
        true
    }
}

/// Plain writers by catalogue version, cycle and version of the machine. What they have prepared serves slot after
/// slot, and no bill depends on it.
#[derive(Default)]
pub(super) struct Writers(Vec<((Hash, CycleId, u32), CutWriter)>);

impl Writers {
    /// Forgets the numbers of the slot before, and writers that have grown large.
    fn begin_slot(&mut self) {
        self.0.retain_mut(|(_, writer)| {
            writer.items.clear();
            writer.writer.as_ref().map_or(0, PlainWriter::prepared) + writer.terms.len() <= PREPARED_MAX
        });
    }

    /// The bill of each customer; `None` where it is not plain. Counters are read in the order of the slot, in which
    /// they lie in memory. Bills are written in the order of their terms, so what they share is still in the cache.
    fn write(
        &mut self,
        data: &SlotData,
        customers: &[(u32, &PlainRoot)],
        blobs: &dyn Blobs,
    ) -> Result<Vec<Option<PlainBill>>, NoSource> {
        let mut sums = Vec::with_capacity(customers.iter().map(|(_, plain)| plain.series as usize).sum());
        let (mut own, mut ranges, mut order) = (Vec::new(), Vec::new(), Vec::new());
        for (at, (_, plain)) in (0_u32..).zip(customers) {
            let ([a, b, c, ..], first) = (plain.profile.hash, sums.len());
            if catch_unwind(AssertUnwindSafe(|| data.month_sums(plain, &mut own))).unwrap_or(false) {
                sums.extend_from_slice(&own);
                order.push((u32::from_be_bytes([a, b, c, plain.day]), at));
            }
            ranges.push(first..sums.len());
        }
        order.sort_unstable_by_key(|(terms, _)| *terms);

        // The writer begins each bill anew, so a panic leaves nothing behind for the next one.
        let mut bills = vec![None; customers.len()];
        for some in order.chunks(TOUCHED_CUSTOMERS) {
            let some = some.iter().map(|(_, at)| *at as usize).map(|at| (at, customers[at], &sums[ranges[at].clone()]));
            touch(some.clone().map(|(_, (_, plain), sums)| (plain, sums)));
            for (at, (number, plain), sums) in some {
                let writer = self.of(plain, blobs)?;
                let write = || {
                    let body = writer.write(plain, sums, |metric| data.metric(metric))?;
                    Some(PlainBill {
                        number,
                        body: body.bytes.map(|own| own.hash()),
                        payable: body.payable,
                        archive: None,
                        details: None,
                    })
                };
                bills[at] = catch_unwind(AssertUnwindSafe(write)).unwrap_or_default();
            }
        }
        Ok(bills)
    }

    fn of(&mut self, plain: &PlainRoot, blobs: &dyn Blobs) -> Result<&mut CutWriter, NoSource> {
        let (cut, cycle) = (plain.cut.as_ref().expect("a fold takes customers that are cut"), plain.until);
        let is_it = |(hash, of, machine): &(Hash, CycleId, u32)| {
            *hash == cut.catalogue_hash && (*of, *machine) == (cycle, cut.machine)
        };
        match self.0.iter().position(|(key, _)| is_it(key)) {
            Some(at) => Ok(&mut self.0[at].1),
            None => self.add(cut, cycle, blobs),
        }
    }

    #[cold]
    fn add(&mut self, cut: &PlainCut, cycle: CycleId, blobs: &dyn Blobs) -> Result<&mut CutWriter, NoSource> {
        let catalogue = blobs.catalogue(&cut.catalogue_hash).ok_or(NoSource::BlobMissing(cut.catalogue_hash))?;
        let writer = CutWriter::new(catalogue, cycle, cut.machine);
        Ok(&mut self.0.push_mut(((cut.catalogue_hash, cycle, cut.machine), writer)).1)
    }
}

/// Reads a bit of some customers and of their sums, so that their memory is on its way all at once.
fn touch<'a>(customers: impl Iterator<Item = (&'a PlainRoot, &'a [MonthSum])>) {
    let mut seen = 0;
    for (plain, sums) in customers {
        seen ^= u32::from(plain.day) ^ u32::from(plain.cut.is_some()) ^ plain.name.as_str().len() as u32;
        seen ^= sums.iter().fold(0, |seen, sum| seen ^ sum.metric);
    }
    std::hint::black_box(seen);
}

/// The plain writer of one cut, with what it has prepared so far.
struct CutWriter {
    catalogue: Arc<Catalogue>,
    /// `None`: no bill of the catalogue is plain.
    writer: Option<PlainWriter>,
    /// By profile and first cycle, by the number of dimensions, by day. Looked up, never iterated.
    terms: HashMap<(Hash, CycleId), Option<PlainTerms>, FixedState>,
    items: HashMap<u32, Option<ItemId>, FixedState>,
    dates: HashMap<Timestamp, StartDates, FixedState>,
    /// Of the current customer; kept for their memory.
    counters: Vec<ItemCounter>,
    contract: Vec<u8>,
}

impl CutWriter {
    pub fn new(catalogue: Arc<Catalogue>, cycle: CycleId, machine: u32) -> CutWriter {
        let writer = PlainWriter::new(catalogue.clone(), cycle, machine);
        let (terms, items, dates, counters, contract) = Default::default();
        CutWriter { catalogue, writer, terms, items, dates, counters, contract }
    }

    /// The body of a customer; `None` where it is not plain. `metric` answers the meter and dimensions of a number.
    pub fn write<'m>(
        &mut self,
        plain: &PlainRoot,
        sums: &[MonthSum],
        metric: impl Fn(u32) -> (&'m str, &'m Arc<Dimensions>),
    ) -> Option<PlainBody<'_>> {
        let writer = self.writer.as_mut()?;
        let terms = self.terms.entry((plain.profile.hash, plain.first)).or_insert_with(|| {
            let contract = plain.contract().map(|own| own.compile()).transpose().ok()?;
            writer.terms(contract).filter(|_| plain.profile.contract().is_none_or(|own| !own.names_payer))
        });
        let terms = terms.as_mut()?;

        self.counters.clear();
        for sum in sums {
            let item = self.items.entry(sum.metric).or_insert_with(|| {
                let (meter, dimensions) = metric(sum.metric);
                writer.item(meter, dimensions)
            });
            self.counters.push(((*item)?, sum.counted));
        }

        let (name, since) = (&plain.name, plain.since());
        let contract_hash = plain.profile.contract().map_or([0; 32], |standard| {
            standard.fill(name, self.dates.entry(since).or_insert_with(|| StartDates::of(since)), &mut self.contract);
            *blake3::hash(&self.contract).as_bytes()
        });
        #[cfg(test)]
        let contract_hash = injected_bug::meet(contract_hash);
        writer.write(terms, &PlainCustomer { name, since, contract_hash, counters: &self.counters })
    }
}

/// A bill of the general fold.
struct GeneralBill {
    body: Option<Vec<u8>>,
    payable: Money,
    archive: Vec<u8>,
}

/// The general fold of plain customers. Those of one profile and day share a compiled contract.
struct GeneralFold<'a> {
    view: &'a View,
    data: &'a SlotData,
    contracts: BTreeMap<(Hash, CycleId, u8), Option<Contract>>,
}

impl GeneralFold<'_> {
    /// `None` where the bill is not plain. Whatever goes wrong is told when the customer is billed by itself.
    fn bill(&mut self, customer: &PlainRoot, catalogue: &Arc<Catalogue>) -> Option<GeneralBill> {
        let can_be_shared = customer.profile.contract().is_some_and(|own| !own.names_payer);
        let contract = self.contracts.entry((customer.profile.hash, customer.first, customer.day));
        let contract = contract.or_insert_with(|| can_be_shared.then(|| customer.contract()?.compile().ok())?).as_ref();
        let ready = ReadyBlobs { catalogue, contract, customer };

        let (row, cycle) = (customer.row(), customer.until);
        let fold = || self.view.fold_source_of(self.data, &row, cycle, &ready).ok()?.bills(&[]).ok();
        let bodies = catch_unwind(AssertUnwindSafe(fold)).ok()??;
        let is_plain = bodies.len() <= 1
            && postings(&bodies).is_empty()
            && bodies.iter().all(|body| body.currency == catalogue.currency && body.payer == customer.name);
        let payable = bodies.first().map_or(Money::ZERO, |body| body.payable);
        let archive = self.data.archive_of(&row, cycle);
        is_plain.then(|| GeneralBill { body: bodies.first().map(encode), payable, archive })
    }
}

/// A catalogue and a contract that are at hand.
struct ReadyBlobs<'a> {
    catalogue: &'a Arc<Catalogue>,
    /// As another customer of the same profile and day has it.
    contract: Option<&'a Contract>,
    customer: &'a PlainRoot,
}

impl Blobs for ReadyBlobs<'_> {
    fn catalogue(&self, _: &Hash) -> Option<Arc<Catalogue>> {
        Some(self.catalogue.clone())
    }

    fn contract(&self, version: &ContractVersion) -> Result<Arc<Contract>, Refusal> {
        let shared = self.contract.map(|own| own.of_customer(&self.customer.name, version.hash));
        shared.map_or_else(|| version.compile(), Ok).map(Arc::new)
    }
}

/// Folds the customers of a cut.
pub(super) fn fold(
    view: &View,
    data: &SlotData,
    customers: &[(u32, &PlainRoot)],
    (blobs, double): (&dyn Blobs, DoubleFold),
    writers: &mut Writers,
) -> Result<PlainFold, NoSource> {
    let mut general = GeneralFold { view, data, contracts: BTreeMap::new() };
    let mut result = PlainFold::default();
    writers.begin_slot();

    result.bills.reserve_exact(customers.len());
    let most_series = customers.iter().map(|(_, plain)| plain.series).fold(1, u32::max);
    for batch in customers.chunks((BATCH_SERIES_MAX / most_series) as usize) {
        for (&(number, plain), written) in batch.iter().zip(writers.write(data, batch, blobs)?) {
            if written.is_some() && double == DoubleFold::Drawn && !is_drawn(plain) {
                result.bills.extend(written);
                continue;
            }
            result.add(&plain.name, number, written, general.bill(plain, &writers.of(plain, blobs)?.catalogue));
            if double == DoubleFold::Drawn && !result.differences.is_empty() {
                return fold(view, data, customers, (blobs, DoubleFold::All), writers);
            }
        }
    }
    Ok(result)
}

/// Writes the body of a row again. Each of its series is one sum.
pub(super) fn body_of(plain: &PlainRoot, catalogue: Arc<Catalogue>, series: &[ArchivedSeries]) -> Option<Vec<u8>> {
    let (mut sums, mut dimensions) = (Vec::new(), Vec::new());
    for (metric, own) in (0..).zip(series) {
        let (_, cell) = cell_from_wire(own.cells.first()?).ok()?;
        sums.push(MonthSum { metric, counted: (cell.value, cell.records) });
        dimensions.push(Arc::new(dimensions_from_wire(own.dimensions.as_ref()?)));
    }
    let mut writer = CutWriter::new(catalogue, plain.until, plain.cut.as_ref()?.machine);
    let metric = |at: u32| (series[at as usize].meter.as_str(), &dimensions[at as usize]);
    writer.write(plain, &sums, metric)?.bytes.map(PlainBytes::to_vec)
}

impl PlainFold {
    /// Takes the written bill where the general fold agrees with it, and else that of the general fold.
    fn add(&mut self, name: &AccountId, number: u32, written: Option<PlainBill>, general: Option<GeneralBill>) {
        let hashed = general.map(|own| (own.body.as_deref().map(body_hash), own));
        if let Some(written) = written {
            self.compared += 1;
            if hashed.as_ref().is_some_and(|(body, own)| (*body, own.payable) == (written.body, written.payable)) {
                return self.bills.push(written);
            }
            self.differences.push(name.clone());
        }
        let Some((body, own)) = hashed else { return };
        let archive = *blake3::hash(&own.archive).as_bytes();
        self.bills.push(PlainBill { number, body, payable: own.payable, archive: Some(archive), details: None });
        self.contents.extend(body.zip(own.body).into_iter().chain([(archive, own.archive)]));
    }
}

fn is_drawn(plain: &PlainRoot) -> bool {
    let draw = xxhash_rust::xxh3::xxh3_64_with_seed(plain.name.as_str().as_bytes(), plain.until.ordinal().into());
    draw.is_multiple_of(DRAWN_ONE_IN)
}

/// A bug that a test injects: the writer names another contract.
#[cfg(test)]
pub mod injected_bug {
    use std::cell::Cell;

    thread_local!(pub static IS_ON: Cell<bool> = const { Cell::new(false) });

    pub(super) fn meet(hash: [u8; 32]) -> [u8; 32] {
        hash.map(|byte| byte ^ u8::from(IS_ON.get()))
    }
}

//! The close of plain customers, a slot at a time: one entry cuts them, every replica folds them, and one entry issues
//! their bills and moves the cycle into pages of history. The bills are those of the general fold. A customer whose
//! bill is not plain, or who becomes an exception meanwhile, is billed by itself as in [`super::cycles`].

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use super::catalogues::check_not_pending;
use super::command::{Done, Effect, PlainBill};
use super::compact::compact_if_idle;
use super::cycles::forget_counters;
use super::fold_source::NoSource;
use super::history::PageWriter;
use super::plain_root::{PlainCut, PlainRoot};
use super::query::View;
use super::roots::Cohort;
use super::state::{Blobs, ContractVersion, SlotData, State, governing};
use crate::account::document::{Close, Grace};
use crate::base::hash::Hash;
use crate::base::id::{Currency, Slot};
use crate::base::refusal::{Reason, Refusal};
use crate::base::time::{CycleId, Timestamp};
use crate::billing::bill::postings;
use crate::billing::codec::{body_hash, encode};
use crate::billing::cycle::{BillHash, CutRequest, CycleBills, Cycles};
use crate::contract::terms::Contract;
use crate::pricing::catalogue::Catalogue;

/// Customers of one cut: their bills are one entry of 600 kB, which is applied in some 40 milliseconds.
pub const PLAIN_CUT_MAX: usize = 8_192;

/// A customer with more series becomes an exception at its close, so that it holds up nobody else.
const PLAIN_SERIES_MAX: u32 = 1_024;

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
    pub(super) fn cut_plain(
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
            let detail = format!("bills of cycle {before} are being made in slot {slot}; try again after them");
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
        let due: Vec<(u32, PlainRoot)> = due.take(PLAIN_CUT_MAX).map(|(number, own)| (number, own.clone())).collect();

        // Customers on the same catalogue version share what the cut fixes.
        live.thaw();
        let mut cuts: BTreeMap<Hash, Arc<PlainCut>> = BTreeMap::new();
        for (number, mut plain) in due {
            let versions = self.catalogues.get(&plain.profile.catalogue).expect("a customer's catalogue is in use");
            let version = governing(versions, &plain.name, cycle).unwrap_or(&versions[0]);
            let (catalogue_version, catalogue_hash) = (version.version, version.hash);
            let new = || Arc::new(PlainCut { index, at, machine, catalogue_version, catalogue_hash });
            plain.cut = Some(cuts.entry(catalogue_hash).or_insert_with(new).clone());
            live.opens[number as usize] = plain.open().ordinal();
            live.data.roots.put_plain(number, plain);
        }
        effects.push(Effect::PlainCut { slot });
        Ok(Done::Changed)
    }

    /// Issues the bills that a majority agrees on. Customers of the cut that have none among them become exceptions.
    pub(super) fn billed_plain(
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
            let detail = format!("the bills of slot {slot} for {cycle} are not in the order of their customers");
            return Err(Refusal::new(Reason::InvalidDocument, detail));
        }

        live.thaw();
        live.data.deduplication.forget_before(&mut live.deduplication_index, cycle.ordinal());
        let of_cut = live.data.roots.plain().filter(|(_, plain)| plain.cut.is_some());
        let of_cut: Vec<(u32, PlainRoot)> = of_cut.map(|(number, plain)| (number, plain.clone())).collect();
        let (mut page, mut issued) = (PageWriter::new(cycle), 0);
        for (number, plain) in of_cut {
            let Ok(at) = bills.binary_search_by_key(&number, |bill| bill.number) else {
                let root = live.row_mut(number).hierarchy.root.clone();
                effects.push(Effect::CycleCut { slot, root, cycle });
                continue;
            };
            let catalogue = plain.cut.as_ref().and_then(|cut| self.compiled.get(&cut.catalogue_hash));
            let currency = catalogue.expect("every version in use was loaded").currency;
            live.data.roots.put_plain(number, issue(plain, &bills[at], currency, self.stamp, &mut page));
            issued += u64::from(bills[at].body.is_some());
            forget_counters(live, number, cycle);
            compact_if_idle(live, number, generation);
            if page.is_full() {
                page.write(&mut live.data, effects);
            }
        }
        page.write(&mut live.data, effects);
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

/// The customer after its cut cycle has got its bill and has gone into the page.
fn issue(plain: PlainRoot, bill: &PlainBill, currency: Currency, stamp: Timestamp, page: &mut PageWriter) -> PlainRoot {
    let mut cycles = plain.cycles();
    let body = bill.body.map(|body_hash| BillHash { payer: plain.name.clone(), currency, body_hash });
    let billed = CycleBills { cycle: plain.until, bills: body.as_slice(), postings: &[], archive: bill.archive };
    cycles.billed(&billed, stamp).expect("a cut cycle takes one bill");
    cycles.store_oldest(|record| page.add(&plain.name, &record));

    let chain = cycles.chains.remove(&plain.name).unwrap_or_default();
    let last_record = cycles.carried.expect("a cycle was just stored").latest;
    PlainRoot { until: cycles.open, cut: None, bills: chain.count as u32, last_bill: chain.last, last_record, ..plain }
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

impl View {
    /// Folds the plain customers of a slot whose cycle is cut, in order, and hands their bodies and archives to `keep`.
    /// Customers whose bills are not plain are left out: those that post to a balance, are in another currency, or
    /// cannot be made.
    ///
    /// # Errors
    /// A catalogue is not here.
    pub fn fold_plain(
        &self,
        slot: Slot,
        blobs: &dyn Blobs,
        keep: &mut dyn FnMut(Hash, Vec<u8>),
    ) -> Result<Vec<PlainBill>, NoSource> {
        let Some(data) = self.slot(slot) else { return Ok(Vec::new()) };
        let (mut bills, mut contracts) = (Vec::new(), BTreeMap::new());
        for (number, plain) in data.roots.plain().filter(|(_, plain)| plain.series <= PLAIN_SERIES_MAX) {
            let Some(cut) = &plain.cut else { continue };
            let catalogue = &blobs.catalogue(&cut.catalogue_hash).ok_or(NoSource::BlobMissing(cut.catalogue_hash))?;
            let contract = contracts.entry((plain.profile.hash, plain.first, plain.day));
            let can_be_shared = plain.profile.contract.as_ref().is_some_and(|own| !own.names_payer);
            let contract =
                contract.or_insert_with(|| can_be_shared.then(|| plain.contract()?.compile().ok())?).as_ref();
            let ready = ReadyBlobs { catalogue, contract, customer: plain };

            // Whatever goes wrong is told by the general way.
            let Ok(Some((body, archive))) = catch_unwind(AssertUnwindSafe(|| self.fold_one(data, &ready))) else {
                continue;
            };
            let mut store = |hash: Hash, bytes| {
                keep(hash, bytes);
                hash
            };
            let body = body.map(|bytes| store(body_hash(&bytes), bytes));
            bills.push(PlainBill { number, body, archive: store(*blake3::hash(&archive).as_bytes(), archive) });
        }
        Ok(bills)
    }

    /// The body, if anything is billed, and the archive; `None` where the bill is not plain.
    fn fold_one(&self, data: &SlotData, ready: &ReadyBlobs<'_>) -> Option<(Option<Vec<u8>>, Vec<u8>)> {
        let (row, cycle) = (ready.customer.row(), ready.customer.until);
        let bodies = self.fold_source_of(data, &row, cycle, ready).ok()?.bills(&[]).ok()?;
        let is_plain = bodies.len() <= 1
            && postings(&bodies).is_empty()
            && bodies.iter().all(|body| body.currency == ready.catalogue.currency && body.payer == ready.customer.name);
        is_plain.then(|| (bodies.first().map(encode), data.archive_of(&row, cycle)))
    }
}

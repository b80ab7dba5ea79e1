//! The life of a hierarchy's cycles: open -> grace -> closing -> issued; which cycle a usage time belongs to, and the
//! chain of each payer's bills. What a bill says is computed elsewhere.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::account::document::{Close, Grace};
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::usage::counter::CYCLES_AHEAD_MAX;
use reckoner_terms::balance::BalanceKey;

use super::envelope::Envelope;
use super::finished_balances::drop_finished;
use super::kind::{Cause, Kind};
use super::schedule::ScheduleProgress;

/// Bills of one cycle of one hierarchy: one a payer and currency.
pub const BILLS_PER_CYCLE_MAX: usize = 100_000;
/// Lasting balances that the clauses of one hierarchy may have; those of a catalogue's pools and fees are not among
/// them.
pub const BALANCES_MAX: usize = 10_000;

/// The content of one bill.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BillHash {
    pub payer: AccountId,
    pub currency: Currency,
    /// blake3 of the encoded body.
    pub body_hash: Hash,
}

/// A change of a lasting balance, which counts what was used so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Posting {
    pub balance: BalanceKey,
    pub amount: Money,
}

/// A bill's envelope.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IssuedBill {
    pub payer: AccountId,
    pub currency: Currency,
    pub body_hash: Hash,
    /// Counts the payer's bills from 1.
    pub number: u64,
    pub issued_at: Timestamp,
    /// Hash of the payer's bill before; zeros for the first.
    pub previous: Hash,
    /// Hash of this bill: envelope and body.
    pub hash: Hash,
    /// From the issuer's series. `hash` does not cover it.
    pub invoice_number: Option<Arc<str>>,
}

/// Where a cycle stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Status {
    /// Before the hierarchy's first cycle, or after its last.
    Never,
    /// Later than the two that count.
    Ahead,
    /// Runs by the log's stamps, or will be next.
    Open,
    /// Has ended; usage still counts.
    Grace,
    /// Cut: usage is late; bills are being computed.
    Closing,
    /// Its bills have numbers, and its counters have left memory.
    Issued,
}

/// The versions that a cut cycle is billed with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inputs {
    pub catalogue_version: u64,
    pub catalogue_hash: Hash,
    /// Version and hash of the contract, where there is one.
    pub contract: Option<(u32, Hash)>,
    pub residence: reckoner_core::parties::residence::Residence,
    pub location: reckoner_core::parties::location::Location,
    /// As in [`reckoner_terms::shared::basis::TermsBasis`].
    pub bill_to: Vec<reckoner_core::parties::party::BillToDocument>,
    /// Version of the machine.
    pub machine: u32,
    /// The cycle's bills charge nobody: they get no invoice number, are not booked and raise no event.
    pub is_shadow: bool,
}

/// What became of a cut cycle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    Closing,
    Issued {
        bills: Vec<IssuedBill>,
        /// Of the counters, which are kept beside the bills.
        archive: Hash,
    },
}

/// What the fold of a cut cycle came to, as a majority agrees on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CycleBills<'a> {
    pub cycle: CycleId,
    /// Sorted by (payer, currency).
    pub bills: &'a [BillHash],
    pub postings: &'a [Posting],
    /// Of the cycle's counters.
    pub archive: Hash,
}

/// A cycle after its cut.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CutCycle {
    pub cycle: CycleId,
    /// The entry of the cut.
    pub index: u64,
    pub at: Timestamp,
    /// The cut came before the stated grace was over.
    pub ended_grace: bool,
    /// Shared with the cycle before where nothing changed.
    pub inputs: Arc<Inputs>,
    pub postings: Vec<Posting>,
    pub phase: Phase,
    /// Archives of late usage that was billed and has left memory, oldest first.
    pub late_archives: Vec<Hash>,
}

/// What later cycles need of the stored ones, which have left memory ([`super::history`]).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CarryForward {
    /// The oldest cycle in memory.
    pub until: CycleId,
    /// blake3 of the record of the newest stored cycle. That record holds the carry-forward before it.
    pub latest: Hash,
    /// The sum of all stored postings, without balances that are over by `until`.
    pub balances: BTreeMap<BalanceKey, Money>,
    /// Of the stored cycles that may share a contract year with `until`, oldest first.
    pub ladder_postings: Vec<LadderPostings>,
    /// When the last stored bill was made that posted anything.
    pub posted_at: Option<Timestamp>,
}

/// What one cycle brought to ladders of contract years, and the versions that priced it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LadderPostings {
    pub cycle: CycleId,
    pub inputs: Arc<Inputs>,
    pub postings: Vec<Posting>,
}

/// What is being billed outside a close.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BillingRun {
    pub cycle: CycleId,
    /// The entry that fixed what is known; it names the billing run.
    pub index: u64,
    pub at: Timestamp,
    /// The cycle still counts.
    pub interim: bool,
    pub cause: Cause,
    pub inputs: Inputs,
    /// The machine version that applies the cycle's credit notes, if it is newer than that of the inputs.
    pub credit_rules: Option<u32>,
}

impl BillingRun {
    /// What its bills are.
    pub fn kind(&self) -> Kind {
        self.cause.kind(self.interim)
    }
}

/// The bills of a billing run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffCycleBills {
    pub run: BillingRun,
    pub bills: Vec<IssuedBill>,
    pub postings: Vec<Posting>,
    /// Of the counters of the whole cycle as the billing run found them; a refund has none.
    pub archive: Option<Hash>,
}

/// Usage of an archived cycle that no bill has yet, and documents that reach into it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Late {
    pub records: u64,
    /// A later cycle was closed since, so that its correction is due.
    pub due: bool,
}

/// Bytes of a reason that are kept.
pub const REASON_BYTES_MAX: usize = 500;

/// Why a cycle has no bills.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unbillable {
    pub reason: String,
    /// Before this time the same is not tried again.
    pub retry_at: Timestamp,
}

/// A payer's bills so far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Chain {
    pub count: u64,
    /// Hash of the latest bill; zeros before the first.
    pub last: Hash,
}

/// The cycles of one hierarchy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cycles {
    /// Its hierarchy's, which stores it.
    pub calendar: Calendar,
    /// The customer's end date, which the hierarchy stores too.
    pub ends_on: Option<Timestamp>,
    pub first: CycleId,
    /// The oldest cycle that is not cut. It and the next count.
    pub open: CycleId,
    /// `None` while all cycles are in memory.
    pub carried: Option<Arc<CarryForward>>,
    /// Stored cycles came back for a correction or a refund. They stay until the next cut.
    pub is_recalled: bool,
    /// Cut cycles, from [`Cycles::oldest_in_memory`] on, without gaps.
    pub cut: Vec<CutCycle>,
    pub chains: BTreeMap<AccountId, Chain>,
    /// What was used so far of every balance that open cycles may look at. Those of years that are over are only in the
    /// postings.
    pub balances: BTreeMap<BalanceKey, Money>,
    /// What is being billed outside a close: one thing at a time.
    pub run: Option<BillingRun>,
    /// Of the cycles in memory; those of one cycle oldest first.
    pub off_cycle: Vec<OffCycleBills>,
    pub late: BTreeMap<CycleId, Late>,
    pub schedule: ScheduleProgress,
    /// Cycles whose bills could not be made, until they are.
    pub unbillable: BTreeMap<CycleId, Unbillable>,
}

/// Who asks for a cut, and when.
#[derive(Clone, Copy, Debug)]
pub struct CutRequest {
    pub index: u64,
    pub stamp: Timestamp,
    pub manual: bool,
    pub close: Close,
    pub grace: Grace,
}

/// A step's answer: what there is now, and whether this step made it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step<T> {
    pub now: T,
    pub changed: bool,
}

impl Cycles {
    pub fn new(first: CycleId) -> Cycles {
        Cycles {
            calendar: Calendar::default(),
            ends_on: None,
            first,
            open: first,
            carried: None,
            is_recalled: false,
            cut: Vec::new(),
            chains: BTreeMap::new(),
            balances: BTreeMap::new(),
            run: None,
            off_cycle: Vec::new(),
            late: BTreeMap::new(),
            schedule: ScheduleProgress::default(),
            unbillable: BTreeMap::new(),
        }
    }

    /// The oldest cycle that is not stored.
    pub fn oldest_in_memory(&self) -> CycleId {
        self.carried.as_ref().map_or(self.first, |carried| carried.until)
    }

    /// Whether a cycle has left memory. Its bills and postings are unknown here until it is recalled.
    pub fn is_stored(&self, cycle: CycleId) -> bool {
        (self.first..self.oldest_in_memory()).contains(&cycle)
    }

    /// Refuses work on a cycle that has left memory.
    pub fn check_in_memory(&self, cycle: CycleId) -> Result<(), Refusal> {
        if self.is_stored(cycle) {
            let detail = format!("cycle {cycle} is archived and must be loaded from disk first; try again");
            return Err(Refusal::new(Reason::ResourceExhausted, detail));
        }
        Ok(())
    }

    /// What stored cycles have posted to the balances that cycles in memory look at.
    pub(super) fn carried_balances(&self) -> BTreeMap<BalanceKey, Money> {
        self.carried.as_ref().map(|carried| carried.balances.clone()).unwrap_or_default()
    }

    /// What was used of each balance before a cycle: what is recorded, less what the cycle itself and later ones
    /// posted. Of a cycle that was cut, what those before it posted, for its year may be over.
    pub fn balances_before(&self, cycle: CycleId) -> BTreeMap<BalanceKey, Money> {
        let mut balances;
        if cycle >= self.open {
            balances = self.balances.clone();
            self.postings_from(cycle).for_each(|own| post(&mut balances, &own.balance, -own.amount));
        } else {
            balances = self.carried_balances();
            let cut = self.cut.iter().take_while(|cut| cut.cycle < cycle).flat_map(|cut| &cut.postings);
            let off_cycle = self.off_cycle.iter().filter(|own_run| own_run.run.cycle < cycle);
            cut.chain(off_cycle.flat_map(|own_run| &own_run.postings))
                .for_each(|own| post(&mut balances, &own.balance, own.amount));
            // The answer must not depend on how many cycles are stored.
            drop_finished(&mut balances, cycle);
        }
        balances
    }

    /// The first instant after a cycle.
    pub fn end(&self, cycle: CycleId) -> Timestamp {
        self.calendar.instant(self.calendar.period(cycle).until)
    }

    /// Where a cycle stands at a stamp.
    pub fn status(&self, cycle: CycleId, stamp: Timestamp) -> Status {
        if cycle < self.first || self.is_after_end(cycle) {
            return Status::Never;
        }
        match self.find(cycle).map(|cut| &cut.phase) {
            Some(Phase::Closing) => Status::Closing,
            Some(Phase::Issued { .. }) => Status::Issued,
            None if self.is_stored(cycle) => Status::Issued,
            None if cycle.ordinal() > self.newest(stamp.cycle().ordinal()) => Status::Ahead,
            None if stamp < self.end(cycle) => Status::Open,
            None => Status::Grace,
        }
    }

    /// Ordinal of the newest cycle that counts while `running` does: the one after it or after the oldest open one,
    /// within what is kept in memory. So usage of today counts, however many older months wait for their close.
    pub fn newest(&self, running: u32) -> u32 {
        newest_counting(self.open, running).min(self.last().map_or(u32::MAX, CycleId::ordinal))
    }

    /// The cycles that count at a stamp, oldest first.
    pub fn counting(&self, stamp: Timestamp) -> impl Iterator<Item = CycleId> + use<> {
        let newest = self.newest(stamp.cycle().ordinal());
        std::iter::successors(Some(self.open), |cycle| Some(cycle.next()))
            .take_while(move |cycle| cycle.ordinal() <= newest)
    }

    /// A cycle after its cut, while it is in memory.
    pub fn find(&self, cycle: CycleId) -> Option<&CutCycle> {
        let index = cycle.ordinal().checked_sub(self.oldest_in_memory().ordinal())?;
        self.cut.get(index as usize)
    }

    fn find_mut(&mut self, cycle: CycleId) -> Option<&mut CutCycle> {
        let index = cycle.ordinal().checked_sub(self.oldest_in_memory().ordinal())?;
        self.cut.get_mut(index as usize)
    }

    /// The cycle whose bills are being computed: the latest that was cut, or none.
    pub fn closing(&self) -> Option<CycleId> {
        self.cut.last().filter(|last| last.phase == Phase::Closing).map(|last| last.cycle)
    }

    /// Cuts a cycle: oldest first, not before its end, and once the cycle before has its bills.
    pub fn cut(&mut self, cycle: CycleId, asked: &CutRequest, inputs: Inputs) -> Result<Step<CutCycle>, Refusal> {
        if let Some(done) = self.find(cycle) {
            return Ok(Step { now: done.clone(), changed: false });
        }
        self.check_cut(cycle, asked)?;
        let due_at = Timestamp(self.end(cycle).0.saturating_add(asked.grace.nanoseconds()));
        let done = CutCycle {
            cycle,
            index: asked.index,
            at: asked.stamp,
            ended_grace: asked.stamp < due_at,
            inputs: Arc::new(inputs),
            postings: Vec::new(),
            phase: Phase::Closing,
            late_archives: Vec::new(),
        };
        let done = self.append(done).clone();
        self.open = cycle.next();
        self.is_recalled = false;
        self.schedule.day = 0;
        self.late.values_mut().for_each(|late| late.due = true);
        Ok(Step { now: done, changed: true })
    }

    /// Adds a cycle behind those that are cut. Every hierarchy has some, so they take no more than they have to.
    pub fn append(&mut self, mut next: CutCycle) -> &CutCycle {
        if let Some(last) = self.cut.last().filter(|last| last.inputs == next.inputs) {
            next.inputs = last.inputs.clone();
        }
        self.cut.reserve_exact(1);
        let index = self.cut.len();
        self.cut.push(next);
        &self.cut[index]
    }

    /// A payer's name, shared by all its bills.
    pub fn shared_name(&self, payer: &AccountId) -> AccountId {
        self.chains.get_key_value(payer).map_or_else(|| payer.clone(), |(known, _)| known.clone())
    }

    /// Why a cycle that is not cut cannot be.
    pub fn check_cut(&self, cycle: CycleId, asked: &CutRequest) -> Result<(), Refusal> {
        let refuse = |reason, detail: String| Err(Refusal::new(reason, detail));

        // Only a cycle of this hierarchy can be cut, and only after its end.
        if cycle < self.first {
            return refuse(
                Reason::CycleNotOpen,
                format!("cycle {cycle} is before the customer's first cycle, {}", self.first),
            );
        }
        if self.is_stored(cycle) {
            return refuse(Reason::CycleClosed, format!("cycle {cycle} is already closed; list its bills"));
        }
        self.check_not_after_end(cycle)?;
        if asked.stamp < self.earliest_cut(cycle) {
            let detail = format!(
                "cycle {cycle} runs until {}, and the current time is {}; close the cycle after it ends",
                self.end(cycle),
                asked.stamp
            );
            return refuse(Reason::CycleRunning, detail);
        }
        if cycle == CycleId::LAST {
            return refuse(Reason::LimitReached, format!("{cycle} is the last supported cycle and cannot close"));
        }

        // Cycles close oldest first, and never while other bills are being made.
        if cycle > self.open {
            return refuse(
                Reason::CloseOldestFirst,
                format!("the earlier cycle {} is still open; close that cycle first", self.open),
            );
        }
        if let Some(before) = self.closing() {
            let detail = format!("cycle {before} is still being billed; try again after its bills are issued");
            return refuse(Reason::CloseOldestFirst, detail);
        }
        if let Some(run) = &self.run {
            let detail =
                format!("the bills of cycle {} are being computed; try again after they are issued", run.cycle);
            return refuse(Reason::CloseOldestFirst, detail);
        }
        self.check_billable(cycle, asked.stamp)?;

        // Only an automatic close waits for the grace period.
        if asked.manual {
            return Ok(());
        }
        match self.due_at(asked.close, asked.grace) {
            None => refuse(Reason::CycleRunning, format!("cycle {cycle} has ended and must be closed manually")),
            Some(due_at) if asked.stamp < due_at => refuse(
                Reason::CycleRunning,
                format!("cycle {cycle} is in its grace period until {due_at}; wait, or close it manually"),
            ),
            Some(_) => Ok(()),
        }
    }

    /// Records the agreed bills of a cut cycle: posts balances, and gives each bill its number, time and predecessor.
    /// The same again changes nothing.
    pub fn billed(&mut self, billed: &CycleBills<'_>, stamp: Timestamp) -> Result<bool, Refusal> {
        let CycleBills { cycle, bills, postings, archive } = *billed;
        check_bills(cycle, bills)?;
        let Some(cut) = self.find(cycle) else {
            let detail =
                format!("cycle {cycle} cannot be billed, because its close has not started; close the cycle first");
            return Err(Refusal::new(Reason::CycleNotOpen, detail));
        };
        if let Phase::Issued { bills: issued, archive: known } = &cut.phase {
            let is_same = issued.iter().map(IssuedBill::content).eq(bills.iter().cloned());
            if is_same && cut.postings == postings && *known == archive {
                return Ok(false);
            }
            let detail = format!("cycle {cycle} is already closed with different bills; issued bills never change");
            return Err(Refusal::new(Reason::CycleClosed, detail));
        }

        // Nothing is refused from here on.
        self.unbillable.remove(&cycle);
        self.post(postings);
        let bills = self.numbered(cycle, bills, stamp);
        let cut = self.find_mut(cycle).expect("the cycle was found just before");
        cut.postings = postings.to_vec();
        cut.phase = Phase::Issued { bills, archive };
        Ok(true)
    }

    /// What bills of a cycle and of later ones posted.
    pub(super) fn postings_from(&self, cycle: CycleId) -> impl Iterator<Item = &Posting> {
        let cut = self.cut.iter().rev().take_while(move |cut: &&CutCycle| cut.cycle >= cycle);
        let off_cycle = self.off_cycle.iter().filter(move |own_run| own_run.run.cycle >= cycle);
        cut.flat_map(|cut| &cut.postings).chain(off_cycle.flat_map(|own_run| &own_run.postings))
    }

    /// Adds what bills post. Balances that count nothing leave, and so do those of years that are over: how many a
    /// contract may bring is checked when it comes, so that their number stops no close.
    pub(crate) fn post(&mut self, postings: &[Posting]) {
        postings.iter().for_each(|own| post(&mut self.balances, &own.balance, own.amount));
        self.balances.retain(|_, amount| !amount.is_zero());
        drop_finished(&mut self.balances, self.open);
    }

    /// Bills with their envelopes: each the next of its payer. They are issued strictly after the cycle's earlier
    /// bills, also where the clock stood still, since an export orders the bills of different payers by that time.
    pub(crate) fn numbered(&mut self, cycle: CycleId, bills: &[BillHash], stamp: Timestamp) -> Vec<IssuedBill> {
        let earlier = self.bills_of(cycle).chain(self.refunds_of(cycle));
        let stamp = earlier.map(|(_, bill)| Timestamp(bill.issued_at.0.saturating_add(1))).fold(stamp, Ord::max);
        let mut issued = Vec::with_capacity(bills.len());
        for bill in bills {
            let payer = self.shared_name(&bill.payer);
            let chain = self.chains.entry(payer.clone()).or_default();
            let mut next = IssuedBill {
                payer,
                currency: bill.currency,
                body_hash: bill.body_hash,
                number: chain.count + 1,
                issued_at: stamp,
                previous: chain.last,
                hash: [0; 32],
                invoice_number: None,
            };
            next.hash = bill_hash(&next);
            *chain = Chain { count: next.number, last: next.hash };
            issued.push(next);
        }
        issued
    }
}

/// [`Cycles::newest`] of a hierarchy whose oldest open cycle is `open`.
pub fn newest_counting(open: CycleId, running: u32) -> u32 {
    (running + 1).clamp(open.ordinal() + 1, open.ordinal() + CYCLES_AHEAD_MAX)
}

/// Adds to a balance. The limits of documents and usage keep all sums far below what a balance can count.
pub fn post(balances: &mut BTreeMap<BalanceKey, Money>, key: &BalanceKey, amount: Money) {
    let known = balances.get_mut(key).map(|balance| balance.0 = balance.0.saturating_add(amount.0));
    known.unwrap_or_else(|| _ = balances.insert(key.clone(), amount));
}

impl IssuedBill {
    /// What it says, without its envelope.
    pub fn content(&self) -> BillHash {
        BillHash { payer: self.payer.clone(), currency: self.currency, body_hash: self.body_hash }
    }
}

/// Bills of one cycle come sorted by (payer, currency), once each, and are not too many.
pub(super) fn check_bills(cycle: CycleId, bills: &[BillHash]) -> Result<(), Refusal> {
    if bills.len() > BILLS_PER_CYCLE_MAX {
        let detail = format!("the cycle has {} bills, but the limit is {BILLS_PER_CYCLE_MAX}", bills.len());
        return Err(Refusal::new(Reason::LimitReached, detail));
    }
    if !bills.is_sorted_by(|one, next| (&one.payer, one.currency) < (&next.payer, next.currency)) {
        let detail = format!("the bills of cycle {cycle} must be unique and sorted by payer and currency");
        return Err(Refusal::new(Reason::InvalidDocument, detail));
    }
    Ok(())
}

/// Hash of a bill, envelope and body: what the payer's next bill names. It omits `hash` and `invoice_number`.
pub fn bill_hash(bill: &IssuedBill) -> Hash {
    let IssuedBill { payer, currency, body_hash, number, issued_at, previous, .. } = bill;
    let (payer, currency) = (payer.as_str(), currency.as_str());
    Envelope { payer, currency, body_hash, number: *number, issued_at: issued_at.0, previous }.hash()
}

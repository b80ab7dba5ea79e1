//! Old cycles leave memory, so that a hierarchy costs the same after five years as after three months. They form a
//! stack: storing pushes the oldest cycle and carries forward what later folds need of it, recalling pops the newest
//! and restores everything as it was. So a fold never knows whether earlier cycles are stored.
//!
//! How stored cycles become bytes, and which commands move them, is in `machine::history`.

use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::time::{CycleId, Timestamp, YEAR};

use super::cycle::{CarryForward, Cycles, IssuedBill, LadderPostings, OffCycleBills, Phase, Posting, post};
use super::finished_balances::drop_finished;
use super::kind::Cause;

/// Closed cycles that stay in memory before machine version 4.
pub const RECENT_CYCLES: usize = 2;

/// In place of the hash of a record that was stored by its cycle's close. A cycle has one such record, so its month
/// names it.
pub const CLOSING_RECORD: Hash = [0; 32];

/// Bytes of one stored cycle. It comes back in one entry of the log, so a larger one stays in memory.
pub const RECORD_BYTES_MAX: usize = 6 << 20;

/// Upper bounds of what a record takes for a bill and a posting beside their names, and for a billing run.
const BILL_BYTES: usize = 144;
const POSTING_BYTES: usize = 128;
const RUN_BYTES: usize = 200;

impl CarryForward {
    /// For a cycle whose predecessors have posted nothing.
    pub fn nothing(until: CycleId) -> CarryForward {
        let (latest, balances, ladder_postings) = Default::default();
        CarryForward { until, latest, balances, ladder_postings, posted_at: None }
    }

    /// Takes in the next cycle: what it brought to ladders, and all its postings with the times of their bills.
    pub fn add_cycle<'p>(
        &mut self,
        ladders: Option<LadderPostings>,
        postings: impl Iterator<Item = (Timestamp, &'p Posting)>,
        latest: Hash,
    ) {
        (self.until, self.latest) = (self.until.next(), latest);
        self.ladder_postings.retain(|own| own.cycle.ordinal() + YEAR > self.until.ordinal());
        self.ladder_postings.extend(ladders);
        self.post(postings);
    }

    /// Takes in a correction of the newest stored cycle that brought nothing to ladders. The hash of its `bill` names
    /// that cycle's record from now on.
    pub fn add_correction(&mut self, bill: Hash, postings: &[Posting], at: Timestamp) {
        self.latest = bill;
        self.post(postings.iter().map(|own| (at, own)));
    }

    fn post<'p>(&mut self, postings: impl Iterator<Item = (Timestamp, &'p Posting)>) {
        for (at, own) in postings {
            post(&mut self.balances, &own.balance, own.amount);
            self.posted_at = self.posted_at.max(Some(at));
        }
        drop_finished(&mut self.balances, self.until);
    }
}

impl Cycles {
    /// The bodies and archives of a cycle that is in memory.
    pub fn contents_of(&self, cycle: CycleId) -> impl Iterator<Item = Hash> {
        let closed = self.find(cycle).and_then(|cut| match &cut.phase {
            Phase::Closing => None,
            Phase::Issued { bills, archive } => Some((bills, Some(*archive))),
        });
        let off_cycle = self.off_cycle_of(cycle);
        let made = closed.into_iter().chain(off_cycle.map(|own_run| (&own_run.bills, own_run.archive)));
        let late = self.find(cycle).into_iter().flat_map(|cut| cut.late_archives.iter().copied());
        made.flat_map(|(bills, archive)| bills.iter().map(|bill| bill.body_hash).chain(archive)).chain(late)
    }

    /// The cycle that may leave memory before machine version 4.
    pub fn storable(&self) -> Option<CycleId> {
        self.storable_keeping(RECENT_CYCLES)
    }

    /// The oldest cycle, if nothing of it waits for a bill and it is not among the `kept` newest closed ones.
    pub fn storable_keeping(&self, kept: usize) -> Option<CycleId> {
        let cycle = self.oldest_in_memory();
        let is_old = self.cut.len() - usize::from(self.closing().is_some()) > kept;
        let is_billed = !self.late.contains_key(&cycle) && self.run.as_ref().is_none_or(|run| run.cycle != cycle);
        (is_old && is_billed && !self.is_recalled && self.record_bytes(cycle) <= RECORD_BYTES_MAX).then_some(cycle)
    }

    /// The cycle that should leave memory now. That is a month after it may, so that its neighbours can go with it.
    pub fn due_for_storing(&self) -> Option<CycleId> {
        if self.cut.len() > RECENT_CYCLES + 1 { self.storable() } else { None }
    }

    /// Takes the oldest cycle out. `write` gets its record, which is cycles with that one alone, and answers the
    /// record's hash.
    ///
    /// # Panics
    /// Where no cycle is cut.
    pub fn store_oldest(&mut self, write: impl FnOnce(Cycles) -> Hash) {
        let cycle = self.oldest_in_memory();

        // Later cycles of its contract year need to know at which prices it climbed.
        let ladders = self.ladder_postings(cycle).map(|(_, postings)| LadderPostings {
            cycle,
            inputs: self.cut[0].inputs.clone(),
            postings: postings.into_iter().cloned().collect(),
        });
        let cut = self.cut.remove(0);
        let off_cycle: Vec<_> = self.off_cycle.extract_if(.., |own| own.run.cycle == cycle).collect();
        let mut carried = self.carried.as_deref().cloned().unwrap_or_else(|| CarryForward::nothing(cycle));
        let bills = off_cycle.iter().map(|own| (own.run.at, &own.postings)).chain([(cut.at, &cut.postings)]);
        carried.add_cycle(ladders, bills.flat_map(|(at, all)| all.iter().map(move |own| (at, own))), Hash::default());

        let (open, before) = (cycle.next(), self.carried.take());
        carried.latest = write(Cycles { open, carried: before, cut: vec![cut], off_cycle, ..Cycles::new(self.first) });
        self.carried = Some(Arc::new(carried));
        self.cut.shrink_to_fit();
        self.off_cycle.shrink_to_fit();
    }

    /// Puts the newest stored cycle back, from the record that [`Cycles::store_oldest`] made of it.
    pub fn recall(&mut self, record: Cycles) {
        assert_eq!(record.open, self.oldest_in_memory(), "cycles come back newest first");
        self.cut.splice(..0, record.cut);
        self.off_cycle.splice(..0, record.off_cycle);
        (self.carried, self.is_recalled) = (record.carried, true);
    }

    /// About how many bytes the record of the oldest cycle takes, rather more.
    pub fn record_bytes(&self, cycle: CycleId) -> usize {
        let of_bill = |(_, bill): (_, &IssuedBill)| BILL_BYTES + bill.payer.as_str().len();
        let bills: usize = self.bills_of(cycle).chain(self.refunds_of(cycle)).map(of_bill).sum();
        let of_run = |own: &OffCycleBills| match &own.run.cause {
            Cause::Refund(refund) => {
                (2 + refund.unspent.len()) * RUN_BYTES + refund.reason.len() + refund.reference.len()
            }
            Cause::Void(void) => 2 * RUN_BYTES + void.reason.len() + 10 * void.cancelled.len(),
            Cause::OneOff(one_off) => 2 * RUN_BYTES + one_off.reference.len(),
            _ => RUN_BYTES,
        };
        let runs: usize = self.off_cycle_of(cycle).map(of_run).sum();

        let of_ladders = self.carried.iter().flat_map(|carried| &carried.ladder_postings).flat_map(|own| &own.postings);
        let of_runs = self.off_cycle_of(cycle).flat_map(|own| &own.postings);
        let posted = self.cut[0].postings.iter().chain(of_runs).chain(of_ladders).map(|own: &Posting| &own.balance);
        let keys = posted.chain(self.carried.iter().flat_map(|carried| carried.balances.keys()));
        let names = keys.map(|key| key.of.len() + key.payer.as_ref().map_or(0, |payer| payer.as_str().len()));
        // Escaping can make three bytes of one.
        bills + runs + names.map(|bytes| POSTING_BYTES + 3 * bytes).sum::<usize>()
    }
}

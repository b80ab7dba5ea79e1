//! Bills that cannot be made: too large, or stopped by an error of the program. What they were of is taken back, so
//! that nothing else waits for them: a cut cycle counts as before, a billing run is none. The cycle is named with the
//! reason until it has its bills, and is tried again when a document changes, or an hour later.

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, HOUR, Timestamp};

use super::cycle::{Cycles, Late, Phase, REASON_BYTES_MAX, Unbillable};
use super::kind::Cause;

impl Cycles {
    /// Takes back the cut of a cycle, or the billing run at an entry, whose bills cannot be made. False where there is
    /// none.
    pub fn withdraw(&mut self, cycle: CycleId, run: Option<u64>, reason: &str, stamp: Timestamp) -> bool {
        match run {
            Some(index) => {
                let run = self.run.take_if(|run| (run.cycle, run.index) == (cycle, index));
                let Some(run) = run else { return false };
                match run.cause {
                    // What came late still has to be billed.
                    _ if run.cause.takes_late_usage() && !run.interim => {
                        self.late.entry(cycle).or_insert(Late { records: 1, due: true });
                    }
                    // The cycle's own bills do not depend on it.
                    Cause::OneOff(_) => return true,
                    Cause::TopUp => self.schedule.purchases = None,
                    Cause::Shortfall => self.schedule.shortfall = Some(cycle.previous()),
                    // The cycle's next bill has all that these would have had.
                    _ => {}
                }
            }
            None => {
                if self.closing() != Some(cycle) {
                    return false;
                }
                self.cut.pop_if(|last| last.phase == Phase::Closing);
                self.open = cycle;
            }
        }
        let reason = reason[..reason.floor_char_boundary(REASON_BYTES_MAX)].to_owned();
        let retry_at = Timestamp(stamp.0.saturating_add(HOUR));
        self.unbillable.insert(cycle, Unbillable { reason, retry_at });
        true
    }

    /// Whether bills of a cycle failed, and would fail again.
    pub fn is_unbillable(&self, cycle: CycleId, stamp: Timestamp) -> bool {
        self.unbillable.get(&cycle).is_some_and(|own| stamp < own.retry_at)
    }

    /// Refuses what would fail again, with the reason.
    pub fn check_billable(&self, cycle: CycleId, stamp: Timestamp) -> Result<(), Refusal> {
        let Some(own) = self.unbillable.get(&cycle).filter(|own| stamp < own.retry_at) else { return Ok(()) };
        let detail = format!(
            "the bills of cycle {cycle} cannot be computed: {}. Billing is retried after each change to the documents \
             or the address, and otherwise not before {}",
            own.reason, own.retry_at
        );
        Err(Refusal::new(Reason::Unbillable, detail))
    }

    /// A document changed that bills are made of: what failed may succeed now.
    pub fn retry_unbillable(&mut self) {
        self.unbillable.values_mut().for_each(|own| own.retry_at = Timestamp(i64::MIN));
    }

    /// The next time at which something that failed is tried again.
    pub fn next_retry(&self, after: Timestamp) -> Option<Timestamp> {
        self.unbillable.values().map(|own| own.retry_at).filter(|at| *at > after).min()
    }
}

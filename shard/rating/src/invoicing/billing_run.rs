//! Bills of a cycle besides those of its close (docs/pricing/rules/bills.md): interim bills while the cycle counts,
//! corrections of what came late once it is archived, purchases, shortfalls and refunds. A *billing run* fixes what is
//! known at one entry; its bills are the difference to all earlier bills of the cycle, or a choice of it, and are
//! numbered like any other. Refunds alone are no part of what a cycle's bills sum to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, DAY, Period, Timestamp};
use reckoner_core::pricing::sellers::COMMISSION;
use reckoner_terms::balance::{BalanceKey, BalanceKind};

use super::cycle::{
    BillHash, BillingRun, CutCycle, Cycles, IssuedBill, OffCycleBills, Phase, Posting, Step, check_bills, post,
};
use super::kind::Cause;

/// Billing runs with bills of one hierarchy that are in memory: a hundred a day. They leave with their cycle.
pub const OFF_CYCLE_MAX: usize = 10_000;

/// What a billing run came to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BillingRunResult<'a> {
    pub cycle: CycleId,
    pub index: u64,
    pub bills: &'a [BillHash],
    pub postings: &'a [Posting],
    /// A refund has none.
    pub archive: Option<Hash>,
}

/// A hierarchy's days and amount for interim bills, and what its contract asks for: what may be due automatically.
#[derive(Clone, Copy, Debug, Default)]
pub struct Plan<'a> {
    /// Days of the cycle, ascending.
    pub days: &'a [u8],
    /// Of a contract of the running cycle with purchases: its version.
    pub purchases: Option<u32>,
    /// A contract that governed the last cut cycle bills shortfalls by themselves.
    pub shortfalls: bool,
}

impl Cycles {
    /// Starts a billing run on what is known of a cycle now. The same again changes nothing.
    pub fn start_run(&mut self, run: BillingRun) -> Result<Step<BillingRun>, Refusal> {
        let refuse = |reason, detail: String| Err(Refusal::new(reason, detail));
        let cycle = run.cycle;
        self.check_in_memory(cycle)?;
        self.check_not_after_end(cycle)?;

        // A repeated request gets its first answer; any other waits for the run in progress.
        if let Some(running) = &self.run {
            if running.cycle == cycle && running.cause == run.cause {
                return Ok(Step { now: running.clone(), changed: false });
            }
            let detail =
                format!("the bills of cycle {} are being computed; try again after they are issued", running.cycle);
            return refuse(Reason::CloseOldestFirst, detail);
        }
        if let Some(known) = self.repeated(cycle, &run.cause)? {
            return Ok(Step { now: known, changed: false });
        }

        // What was bought in the running cycle does not wait until the one before is closed.
        let last = match run.cause {
            Cause::Purchases => self.open.next(),
            Cause::Refund(_) | Cause::Void(_) | Cause::OneOff(_) | Cause::TopUp
                if supports(run.inputs.machine, Feature::VoidsAndOneOffs) =>
            {
                CycleId::LAST
            }
            _ => self.open,
        };
        if cycle < self.first || cycle > last {
            let detail = match cycle < self.first {
                true => format!("cycle {cycle} cannot be billed, because the customer's first cycle is {}", self.first),
                false => format!(
                    "cycle {cycle} cannot be billed while cycle {} is open; close the earlier cycle first",
                    self.open
                ),
            };
            return refuse(Reason::CycleNotOpen, detail);
        }
        if let Some(last) = self.closing() {
            let detail = format!("cycle {last} is still being billed; try again after its bills are issued");
            return refuse(Reason::CloseOldestFirst, detail);
        }
        self.check_due(&run)?;
        if run.cause.rates_cycle() && !matches!(run.cause, Cause::Void(_) | Cause::Decided(_)) {
            self.check_billable(cycle, run.at)?;
        }
        if self.off_cycle.len() >= OFF_CYCLE_MAX {
            let detail = format!(
                "the customer has reached the limit of {OFF_CYCLE_MAX} off-cycle bills, such as interim bills and \
                 corrections, in its recent cycles; try again after more cycles have been closed"
            );
            return refuse(Reason::LimitReached, detail);
        }

        if matches!(run.cause, Cause::Decided(_)) {
            self.unbillable.remove(&cycle);
        }

        // Record the progress, so that the same cause does not start a second run.
        match run.cause {
            // A cycle whose cut was taken back counts again, and what came late meanwhile is billed after its close.
            _ if run.cause.takes_late_usage() && !run.interim => drop(self.late.remove(&cycle)),
            Cause::Day(day) => self.schedule.day = day,
            Cause::Purchases => {
                let contract = run.inputs.contract.as_ref().map_or(0, |(version, _)| *version);
                self.schedule.purchases = Some((contract, self.day_of(run.at)));
            }
            Cause::Shortfall => self.schedule.shortfall = Some(cycle),
            _ => {}
        }
        self.run = Some(run.clone());
        Ok(Step { now: run, changed: true })
    }

    /// The instant at which a day of a cycle begins.
    fn begin_of(&self, cycle: CycleId, day: u8) -> Timestamp {
        self.calendar.instant(Timestamp(self.calendar.start(cycle).0 + (i64::from(day) - 1) * DAY))
    }

    /// The customer's day of an instant, counted from 1970.
    pub fn day_of(&self, at: Timestamp) -> i64 {
        self.calendar.local(at).0.div_euclid(DAY)
    }

    /// Why there is nothing to bill.
    fn check_due(&self, run: &BillingRun) -> Result<(), Refusal> {
        let refuse = |reason, detail: String| Err(Refusal::new(reason, detail));
        let cycle = run.cycle;
        let counts = |what: &str| match run.interim {
            true => Ok(()),
            false => {
                refuse(Reason::CycleClosed, format!("cycle {cycle} is closed, so no more {what} can be issued for it"))
            }
        };
        match &run.cause {
            Cause::Asked | Cause::Decided(_) | Cause::Late if run.interim => Ok(()),
            // Prices were added to the cycle's catalogue version.
            Cause::Asked | Cause::Decided(_) if self.find(cycle).is_some_and(|cut| *cut.inputs != run.inputs) => Ok(()),
            Cause::Asked | Cause::Decided(_) | Cause::Late => {
                let late = self.late.get(&cycle).copied().unwrap_or_default();
                if late.records == 0 || run.cause == Cause::Late && !self.is_correction_due(cycle, run.at) {
                    let detail = format!(
                        "cycle {cycle} is closed and has no late usage due for billing; there is nothing to bill"
                    );
                    return refuse(Reason::CycleClosed, detail);
                }
                Ok(())
            }
            Cause::Day(day) => {
                counts("interim bills")?;
                if *day <= self.schedule.day || run.at < self.begin_of(cycle, *day) {
                    let detail = format!(
                        "the interim bill for day {day} of cycle {cycle} was already issued, or that day has not \
                         started"
                    );
                    return refuse(Reason::CycleRunning, detail);
                }
                Ok(())
            }
            Cause::Spend(_) => counts("interim bills"),
            Cause::Purchases | Cause::TopUp => counts("purchase bills"),
            Cause::Shortfall => {
                if run.interim || self.schedule.shortfall >= Some(cycle) {
                    let detail =
                        format!("cycle {cycle} was already checked for commitment shortfalls, or is not closed yet");
                    return refuse(Reason::CycleClosed, detail);
                }
                Ok(())
            }
            Cause::Refund(refund) => self.check_refund(cycle, refund),
            Cause::Void(_) => Ok(()),
            Cause::OneOff(one_off) => counts("one-off invoices").and_then(|()| one_off.check()),
        }
    }

    /// What all bills and refunds so far have posted to the balances that any cycle in memory looks at.
    pub fn posted(&self) -> BTreeMap<BalanceKey, Money> {
        let mut posted = self.carried_balances();
        self.postings_from(self.first).for_each(|own| post(&mut posted, &own.balance, own.amount));
        posted
    }

    /// What is to be billed automatically at a stamp, the most urgent alone.
    pub fn run_due(&self, plan: Plan<'_>, stamp: Timestamp) -> Option<(CycleId, Cause)> {
        if self.off_cycle.len() >= OFF_CYCLE_MAX {
            return None;
        }
        let can_be_billed = |cycle: &CycleId| !self.is_unbillable(*cycle, stamp);
        let last = self.cut.last().map(|cut| cut.cycle).filter(can_be_billed);
        if let Some(last) = last.filter(|last| plan.shortfalls && self.schedule.shortfall < Some(*last)) {
            return Some((last, Cause::Shortfall));
        }
        let is_due =
            |cycle: &&CycleId| self.is_correction_due(**cycle, stamp) && **cycle < self.open && can_be_billed(cycle);
        if let Some(cycle) = self.late.keys().find(is_due) {
            return Some((*cycle, Cause::Late));
        }
        // From the end date on, the remaining closes bill everything.
        let is_ending = self.ends_on.is_some_and(|day| day <= self.calendar.local(stamp));
        if !can_be_billed(&self.open) || is_ending || self.has_ended() {
            return None;
        }
        let is_over = stamp >= self.end(self.open);
        let begun = |day: &&u8| **day > self.schedule.day && self.begin_of(self.open, **day) <= stamp;
        // Days that passed unseen are one bill, the last; once the cycle is over its close bills everything.
        if let Some(day) = plan.days.iter().rev().find(begun).filter(|_| !is_over) {
            return Some((self.open, Cause::Day(*day)));
        }
        let running = if is_over { self.open.next() } else { self.open };
        let is_new = |version: &u32| self.schedule.purchases != Some((*version, self.day_of(stamp)));
        if plan.purchases.as_ref().is_some_and(is_new) && self.calendar.instants(running).contains(stamp) {
            return Some((running, Cause::Purchases));
        }
        None
    }

    /// Numbers the agreed bills of the billing run under way and posts balances; those of an earlier one change
    /// nothing.
    pub fn finish_run(&mut self, result: &BillingRunResult<'_>, stamp: Timestamp) -> Result<bool, Refusal> {
        let is_it = |run: &BillingRun| (run.cycle, run.index) == (result.cycle, result.index);
        let Some(mut run) = self.run.clone().filter(is_it) else {
            let known = self.off_cycle.iter().find(|own_run| is_it(&own_run.run));
            let same = known.map_or(result.bills.is_empty(), |own_run| {
                let bills = own_run.bills.iter().map(IssuedBill::content);
                bills.eq(result.bills.iter().cloned()) && own_run.postings == result.postings
            });
            if same {
                return Ok(false);
            }
            let detail = format!(
                "cycle {} has no billing run in progress that started at log entry {}",
                result.cycle, result.index
            );
            return Err(Refusal::new(Reason::CycleClosed, detail));
        };
        // A void has its cancellations before the bills, and its reissued credit notes behind them.
        let mut rated = result.bills;
        if let Cause::Void(void) = &run.cause {
            rated = rated.get(void.cancelled.len()..).unwrap_or_default();
            rated = &rated[..rated.len() - rated.iter().filter(|bill| bill.payer == void.payer).skip(1).count()];
        }
        check_bills(result.cycle, rated)?;

        // Later corrections are differences to these bills, so they must be rated with the same documents.
        let changes_inputs = run.cause.takes_late_usage() && !result.bills.is_empty();
        if let Some(cut) =
            self.cut.iter_mut().find(|cut| changes_inputs && cut.cycle == run.cycle && *cut.inputs != run.inputs)
        {
            cut.inputs = Arc::new(run.inputs.clone());
        }
        if let Cause::OneOff(one_off) = &mut run.cause {
            one_off.lines = Vec::new();
        }
        let bills = self.numbered(result.cycle, result.bills, stamp);
        self.post(result.postings);
        for cycle in self.dependents_of(&run, result.postings) {
            self.require_correction(cycle);
        }
        (self.run, _) = (None, self.unbillable.remove(&result.cycle));
        // What posts without a bill is remembered too: other cycles look at it.
        if !bills.is_empty() || !result.postings.is_empty() {
            let (postings, archive) = (result.postings.to_vec(), result.archive);
            self.off_cycle.push(OffCycleBills { run, bills, postings, archive });
        }
        Ok(true)
    }

    /// The closed cycles that a run's `postings` affect. A void can also change the tax or the exchange rate of a
    /// charge whose amount stays, so it affects every cycle that built on any charge of its own.
    pub fn dependents_of(&self, run: &BillingRun, postings: &[Posting]) -> Vec<CycleId> {
        let mut changed = postings.to_vec();
        if matches!(run.cause, Cause::Void(_)) && !postings.is_empty() {
            let of_close = self.find(run.cycle).into_iter().flat_map(|cut| &cut.postings);
            changed.extend(of_close.chain(self.off_cycle_of(run.cycle).flat_map(|own| &own.postings)).cloned());
        }
        self.dependents(run.cycle, &changed)
    }

    /// The closed cycles that built on what a correction of an earlier one changes, oldest first. Each has a correction
    /// too: it gave back a part of a fee whose payment changes, it stands on a ladder of the same contract year, it
    /// used what was carried over, or it settled a commitment with a carry or a prepayment.
    pub fn dependents(&self, corrected: CycleId, postings: &[Posting]) -> Vec<CycleId> {
        // All ways in which one fee was paid are one matter, and so is all that a price's year counts.
        let matter = |key: &BalanceKey| match (key.ahead(), key.pool_year()) {
            (Some((of, _)), _) => Some(BalanceKey { kind: BalanceKind::PaidAhead, of: of.into(), ..key.clone() }),
            (_, Some((price, until))) => {
                let period = Some(Period { from: until, until });
                Some(BalanceKey { period, ..BalanceKey::new(BalanceKind::PoolUnits, &price) })
            }
            // Any allowance may have stepped in where another was used up.
            _ if key.kind == BalanceKind::Allowance => Some(BalanceKey::new(key.kind, "")),
            // A reversal of sales may move to a lot that it has not used yet.
            _ if key.is_memo(COMMISSION) => Some(BalanceKey::new(key.kind, COMMISSION)),
            _ => matches!(key.kind, BalanceKind::Spend | BalanceKind::Units | BalanceKind::CarriedOver)
                .then(|| key.clone()),
        };
        let changed: BTreeSet<BalanceKey> = postings.iter().filter_map(|own| matter(&own.balance)).collect();
        let changes_commitments = postings.iter().any(|posting| {
            use BalanceKind::{CarriedOver, Marketplace, Prepayment, Retired, Shortfall};
            matches!(posting.balance.kind, Retired | Marketplace | Shortfall | CarriedOver | Prepayment)
        });

        let depends = |cut: &&CutCycle| {
            let off_cycle = self.off_cycle_of(cut.cycle).flat_map(|own_run| &own_run.postings);
            let mut keys = cut.postings.iter().chain(off_cycle).map(|posting| &posting.balance);
            keys.any(|key| {
                changes_commitments && key.is_follower() || matter(key).is_some_and(|key| changed.contains(&key))
            })
        };
        let later = self.cut.iter().filter(|cut| cut.cycle > corrected && (changes_commitments || !changed.is_empty()));
        later.filter(depends).map(|cut| cut.cycle).collect()
    }

    /// Notes a record that came after its cycle's cut.
    pub fn note_late(&mut self, cycle: CycleId) {
        let late = self.late.entry(cycle).or_default();
        late.records = late.records.saturating_add(1);
    }

    /// Makes a correction of a closed cycle due at once.
    pub fn require_correction(&mut self, cycle: CycleId) {
        self.note_late(cycle);
        self.late.entry(cycle).or_default().due = true;
    }

    /// Notes a document that changed who was a member in closed cycles, from an instant on: each counts it as a late
    /// record.
    pub fn note_late_from(&mut self, at: Timestamp) {
        let first = self.calendar.cycle_at(at).max(self.first);
        let closed = std::iter::successors(Some(first), |cycle| Some(cycle.next()));
        let open = self.open;
        closed.take_while(|cycle| *cycle < open).for_each(|cycle| self.note_late(cycle));
    }

    /// The archive with the latest counters that bills of a cycle were made of.
    pub fn archive_of(&self, cycle: CycleId) -> Option<Hash> {
        let own_run = |interim| {
            let off_cycle = self.off_cycle_of(cycle).filter(|own_run| own_run.run.interim == interim);
            off_cycle.filter_map(|own_run| own_run.archive).last()
        };
        let closed = match self.find(cycle).map(|cut| &cut.phase) {
            Some(Phase::Issued { archive, .. }) => Some(*archive),
            Some(Phase::Closing) | None => None,
        };
        own_run(false).or(closed).or_else(|| own_run(true))
    }

    /// The cycles as they were when the latest bills of one were made: what follows from balances is computed again
    /// with those of then, whatever was corrected since.
    pub fn as_billed(&self, cycle: CycleId) -> Cycles {
        let off_cycle = self.off_cycle_of(cycle).filter(|own_run| own_run.run.cause.rates_cycle());
        let result = off_cycle.map(|own_run| (own_run.run.at, own_run.run.index));
        let closed = self.find(cycle).map(|cut| (cut.at, cut.index));
        // A close may have had nothing to add.
        let has_bills =
            self.find(cycle).is_some_and(|cut| matches!(&cut.phase, Phase::Issued { bills, .. } if !bills.is_empty()));
        match result.chain(closed.filter(|_| has_bills)).max().or(closed) {
            Some(latest) => self.as_of(latest),
            None => self.clone(),
        }
    }

    /// What all bills and refunds had posted when a refund was made.
    pub fn posted_before(&self, refund: &BillingRun) -> BTreeMap<BalanceKey, Money> {
        self.as_of((refund.at, refund.index.saturating_sub(1))).posted()
    }

    /// The cycles as the bills of one entry left them, and all before it.
    fn as_of(&self, latest: (Timestamp, u64)) -> Cycles {
        let mut then = self.clone();
        let (kept, later): (Vec<_>, Vec<_>) =
            then.off_cycle.into_iter().partition(|own_run| (own_run.run.at, own_run.run.index) <= latest);
        then.off_cycle = kept;
        let mut gone: Vec<Posting> = later.into_iter().flat_map(|own_run| own_run.postings).collect();
        for cut in then.cut.iter_mut().filter(|cut| (cut.at, cut.index) > latest) {
            gone.append(&mut cut.postings);
        }
        // Balances of years that are over are only in the postings.
        for own in gone.iter().filter(|own| !own.balance.is_over(self.open)) {
            post(&mut then.balances, &own.balance, -own.amount);
        }
        then.balances.retain(|_, amount| !amount.is_zero());
        then
    }

    /// What bills of later cycles drew of each balance.
    pub fn drawn_later(&self, cycle: CycleId) -> BTreeMap<BalanceKey, Money> {
        let mut drawn = BTreeMap::new();
        self.postings_from(cycle.next()).for_each(|own| post(&mut drawn, &own.balance, own.amount));

        // A part of a commitment's year is settled by what was retired until its end. What a later contract version
        // retires in the same year is no matter to it.
        let year_of = |key: &BalanceKey| (key.of.clone(), key.period.map(|period| period.from));
        let keys = self.postings_from(cycle).map(|own| &own.balance);
        let mut settled: Vec<&BalanceKey> = keys.filter(|key| key.kind == BalanceKind::Committed).collect();
        settled.sort();
        settled.dedup_by_key(|key| year_of(key));
        for part in settled {
            let Some(end) = part.period.map(|period| period.until.cycle()) else { continue };
            let is_retired = |key: &BalanceKey| matches!(key.kind, BalanceKind::Retired | BalanceKind::Marketplace);
            let after = self.postings_from(end).filter(|own| is_retired(&own.balance));
            let of_year = after.filter(|own| year_of(&own.balance) == year_of(part));
            of_year.for_each(|own| post(&mut drawn, &own.balance, -own.amount));
        }
        drawn
    }
}

#[cfg(test)]
mod tests {
    use reckoner_core::account::document::{Close, Grace};
    use reckoner_core::base::id::{AccountId, Currency};

    use super::*;
    use crate::invoicing::cycle::{Chain, CutRequest, CycleBills, Inputs};

    fn cycle(name: &str) -> CycleId {
        name.parse().unwrap()
    }

    fn start_run(of: &str, index: u64, interim: bool) -> BillingRun {
        of_cause(of, index, interim, Cause::Asked)
    }

    fn of_cause(of: &str, index: u64, interim: bool, cause: Cause) -> BillingRun {
        let inputs = Inputs {
            catalogue_version: 1,
            catalogue_hash: [1; 32],
            contract: None,
            residence: Default::default(),
            location: Default::default(),
            bill_to: Vec::new(),
            machine: 1,
            is_shadow: false,
        };
        BillingRun { cycle: cycle(of), index, at: Timestamp(index as i64), interim, cause, inputs, credit_rules: None }
    }

    fn changed(result: Result<Step<BillingRun>, Refusal>) -> Result<bool, Reason> {
        result.map(|step| step.changed).map_err(|refusal| refusal.reason)
    }

    /// The correction that is due.
    fn due(cycles: &Cycles) -> Option<CycleId> {
        cycles.run_due(Plan::default(), cycles.open.start()).map(|(cycle, cause)| {
            assert_eq!(cause, Cause::Late);
            cycle
        })
    }

    fn bill(payer: &str, body: u8) -> BillHash {
        let (payer, currency) = (AccountId::new(payer).unwrap(), Currency::new("USD").unwrap());
        BillHash { payer, currency, body_hash: [body; 32] }
    }

    fn posting(amount: &str) -> Vec<Posting> {
        vec![Posting { balance: "credit/promo".parse().unwrap(), amount: amount.parse().unwrap() }]
    }

    fn billed(cycles: &mut Cycles, of: &str, index: u64, body: u8, postings: &[Posting]) -> Result<bool, Reason> {
        let bills = [bill("a", body)];
        let result = BillingRunResult { cycle: cycle(of), index, bills: &bills, postings, archive: Some([body; 32]) };
        cycles.finish_run(&result, Timestamp(1_000)).map_err(|refusal| refusal.reason)
    }

    fn close(cycles: &mut Cycles, of: &str, body: u8, postings: &[Posting]) {
        let (of, stamp) = (cycle(of), cycle(of).end());
        let asked = CutRequest { index: 9, stamp, manual: true, close: Close::Manual, grace: Grace { hours: 1 } };
        cycles.cut(of, &asked, start_run("2024-09", 0, false).inputs).unwrap();
        let bills = [bill("a", body)];
        cycles.billed(&CycleBills { cycle: of, bills: &bills, postings, archive: [body; 32] }, stamp).unwrap();
    }

    #[test]
    fn bills_before_and_after_the_close_are_numbered_with_it() {
        let mut cycles = Cycles::new(cycle("2024-09"));
        assert_eq!(changed(cycles.start_run(start_run("2024-09", 5, true))), Ok(true));
        assert_eq!(changed(cycles.start_run(start_run("2024-09", 6, true))), Ok(false));
        assert_eq!(cycles.run.as_ref().unwrap().index, 5);
        assert_eq!(billed(&mut cycles, "2024-09", 4, 1, &[]), Err(Reason::CycleClosed));
        assert_eq!(billed(&mut cycles, "2024-09", 5, 1, &posting("5")), Ok(true));
        assert_eq!(billed(&mut cycles, "2024-09", 5, 1, &posting("5")), Ok(false));
        assert_eq!(billed(&mut cycles, "2024-09", 5, 2, &posting("5")), Err(Reason::CycleClosed));
        assert_eq!(cycles.archive_of(cycle("2024-09")), Some([1; 32]));
        close(&mut cycles, "2024-09", 2, &posting("7"));
        assert_eq!(changed(cycles.start_run(start_run("2024-09", 11, false))), Err(Reason::CycleClosed));
        cycles.note_late(cycle("2024-09"));
        // Not due before a later cycle is closed, unless it is asked for.
        assert_eq!(due(&cycles), None);
        assert_eq!(changed(cycles.start_run(of_cause("2024-09", 12, false, Cause::Late))), Err(Reason::CycleClosed));
        close(&mut cycles, "2024-10", 3, &posting("11"));
        assert_eq!(due(&cycles), Some(cycle("2024-09")));
        assert_eq!(changed(cycles.start_run(of_cause("2024-09", 13, false, Cause::Late))), Ok(true));
        assert_eq!(due(&cycles), None);
        assert_eq!(changed(cycles.start_run(start_run("2024-10", 14, false))), Err(Reason::CloseOldestFirst));
        assert_eq!(billed(&mut cycles, "2024-09", 13, 4, &posting("1")), Ok(true));
        let of = |name: &str| -> Vec<_> {
            let bills = cycles.bills_of(cycle(name));
            bills.map(|(run, bill)| (run.map(|run| run.interim), bill.number, bill.body_hash[0])).collect()
        };
        assert_eq!(of("2024-09"), [(Some(true), 1, 1), (None, 2, 2), (Some(false), 4, 4)]);
        assert_eq!(of("2024-10"), [(None, 3, 3)]);
        assert_eq!(cycles.archive_of(cycle("2024-09")), Some([4; 32]));
        let last: Vec<&Chain> = cycles.chains.values().collect();
        assert_eq!((last.len(), last[0].count, last[0].last), (1, 4, cycles.off_cycle[1].bills[0].hash));
        // September's own bills drew 5 + 7 + 1 of 24.
        let promo = "credit/promo".parse().unwrap();
        assert_eq!(cycles.balances[&promo].to_string(), "24");
        assert_eq!(cycles.balances_before(cycle("2024-09")).len(), 0);
        assert_eq!(cycles.balances_before(cycle("2024-10"))[&promo].to_string(), "13");
        assert_eq!(cycles.drawn_later(cycle("2024-09"))[&promo].to_string(), "11");
    }

    #[test]
    fn bills_of_a_cycle_are_issued_one_after_the_other_while_the_clock_stands() {
        let mut cycles = Cycles::new(cycle("2024-09"));
        for index in 1..=3 {
            cycles.start_run(start_run("2024-09", index, true)).unwrap();
            billed(&mut cycles, "2024-09", index, index as u8, &[]).unwrap();
        }
        let times: Vec<i64> = cycles.bills_of(cycle("2024-09")).map(|(_, bill)| bill.issued_at.0).collect();
        assert_eq!(times, [1_000, 1_001, 1_002]);
    }

    #[test]
    fn a_claim_waits_for_others_and_others_for_it() {
        let mut cycles = Cycles::new(cycle("2024-09"));
        assert_eq!(changed(cycles.start_run(start_run("2024-08", 1, false))), Err(Reason::CycleNotOpen));
        assert_eq!(changed(cycles.start_run(start_run("2024-10", 1, true))), Err(Reason::CycleNotOpen));
        cycles.start_run(start_run("2024-09", 2, true)).unwrap();
        let asked = CutRequest {
            index: 9,
            stamp: cycle("2024-09").end(),
            manual: true,
            close: Close::Manual,
            grace: Grace { hours: 1 },
        };
        let inputs = || start_run("2024-09", 0, false).inputs;
        let cut = cycles.cut(cycle("2024-09"), &asked, inputs());
        assert_eq!(cut.unwrap_err().reason, Reason::CloseOldestFirst);
        // A billing run without anything new leaves no trace.
        let nothing = BillingRunResult { cycle: cycle("2024-09"), index: 2, bills: &[], postings: &[], archive: None };
        assert_eq!(cycles.finish_run(&nothing, Timestamp(1)), Ok(true));
        assert_eq!(cycles.finish_run(&nothing, Timestamp(1)), Ok(false));
        assert_eq!((cycles.off_cycle.len(), cycles.run.is_none()), (0, true));
        cycles.cut(cycle("2024-09"), &asked, inputs()).unwrap();
        assert_eq!(changed(cycles.start_run(start_run("2024-10", 3, true))), Err(Reason::CloseOldestFirst));
    }
}

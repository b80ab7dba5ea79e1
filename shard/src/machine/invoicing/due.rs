//! What is due for the hierarchies of a shard: cycles to cut and to bill, billing runs to start. A slot remembers when
//! each of its hierarchies has to be looked at again, so that a look costs what is due and not what exists. None of
//! this is part of the state proper: after a restart all are looked at once.

use std::collections::BTreeMap;
use std::sync::Arc;

use xxhash_rust::xxh3::Xxh3;

#[cfg(test)]
use super::timetable::Timetable;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, CatalogueName, Slot};
use reckoner_core::base::money::Money;
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, DAY, HOUR, MINUTE, Timestamp};
use reckoner_core::placement::{SLOTS, slot_of};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_rating::invoicing::billing_run::Plan;
use reckoner_rating::invoicing::cycle::newest_counting;
use reckoner_rating::invoicing::kind::Cause;

use super::timetable::{FOLDING, NEVER, NOW};
use crate::machine::record::standings::CycleStanding;
use crate::machine::state::{CatalogueVersion, LiveSlot, RootRow, SlotData, State, governing};

/// What can be done for a cycle now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DueStep {
    /// Its grace is over and nobody has to be asked.
    Cut,
    /// Before machine version 4: the same, of an imported customer that becomes plain again and is cut with its slot.
    Compact,
    /// Cut, or in a billing run since an entry: fold and agree.
    Bill { run: Option<u64> },
    /// Bills are made outside the close: start a billing run.
    BillingRun(Cause),
    /// Before machine version 4: it is old, so move it out of memory.
    Store,
    /// It is stored and has to be corrected: bring it back first.
    Recall,
    /// A subscription of the customer has started, renewed, changed or ended: raise its events.
    SubscriptionEvents,
    /// A credit or a prepayment has expired, or is about to: raise its event.
    Expiries,
}

/// One thing to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Due {
    pub slot: Slot,
    pub root: AccountId,
    pub cycle: CycleId,
    pub step: DueStep,
}

/// A hierarchy that has interim bills as soon as so much of a payer is not billed yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Threshold {
    pub slot: Slot,
    pub root: AccountId,
    /// The cycle that may have one now.
    pub cycle: CycleId,
    pub spend: Money,
}

/// The customers whose spend has to be estimated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SpendChecks {
    pub thresholds: Vec<Threshold>,
    /// Customers with automatic top-ups, each with its current cycle.
    pub top_ups: Vec<(AccountId, CycleId)>,
}

/// What one look lists.
#[derive(Clone, Copy)]
struct Look {
    now: Timestamp,
    max: usize,
    /// Bills that an earlier look has listed, too.
    with_folding: bool,
    machine: u32,
}

/// A shard's catalogue versions, and their compiled forms.
#[derive(Clone, Copy)]
struct Catalogues<'a>(&'a BTreeMap<CatalogueName, Vec<CatalogueVersion>>, &'a BTreeMap<Hash, Arc<Catalogue>>);

impl Catalogues<'_> {
    fn of(self, row: &RootRow, cycle: CycleId) -> Option<Arc<Catalogue>> {
        self.1.get(&governing(self.0.get(&row.hierarchy.catalogue)?, &row.hierarchy.root, cycle)?.hash).cloned()
    }

    fn plan_of<'r>(self, row: &'r RootRow, now: Timestamp) -> (Plan<'r>, Timestamp) {
        row.plan_with(now, &|cycle| self.of(row, cycle))
    }
}

impl RootRow {
    /// The next step for it at a time. One thing is done at a time, the most urgent.
    fn due(&self, plan: Plan<'_>, now: Timestamp) -> Option<(CycleId, DueStep)> {
        if self.halted.is_some() {
            return None;
        }
        let cycles = &self.cycles;
        if let Some(cycle) = cycles.closing() {
            return Some((cycle, DueStep::Bill { run: None }));
        }
        if let Some(run) = &cycles.run {
            return Some((run.cycle, DueStep::Bill { run: Some(run.index) }));
        }
        let is_over = cycles.due_at(self.hierarchy.close, self.hierarchy.grace).is_some_and(|at| at <= now);
        let may_cut = is_over && !cycles.is_unbillable(cycles.open, now);

        // A cut waits for what is billed before it, but not for a stored cycle: that one's page may be lost.
        let run = cycles.run_due(plan, now).filter(|(cycle, _)| !(may_cut && cycles.is_stored(*cycle)));
        if let Some((cycle, cause)) = run {
            return Some((cycle, if cycles.is_stored(cycle) { DueStep::Recall } else { DueStep::BillingRun(cause) }));
        }
        if may_cut {
            return Some((cycles.open, DueStep::Cut));
        }
        cycles.due_for_storing().map(|cycle| (cycle, DueStep::Store))
    }

    /// Before this time nothing becomes due for it, where nothing is now and it does not change: the end of its grace,
    /// or the next day where bills go by days.
    fn next_due(&self, now: Timestamp) -> Timestamp {
        if self.halted.is_some() {
            return NEVER;
        }
        let cut = self.cycles.due_at(self.hierarchy.close, self.hierarchy.grace).filter(|at| *at > now);
        let cut = cut.unwrap_or(NEVER).min(self.cycles.next_retry(now).unwrap_or(NEVER));
        if self.cycles.has_ended() {
            let corrections = self.cycles.late.keys().filter_map(|cycle| self.cycles.correction_due_at(*cycle));
            return corrections.filter(|at| *at > now).fold(cut, Ord::min);
        }
        if self.hierarchy.interim.days.is_empty() {
            return cut;
        }
        let calendar = &self.hierarchy.calendar;
        let tomorrow =
            calendar.instant(Timestamp(calendar.local(now).0.div_euclid(DAY).saturating_add(1).saturating_mul(DAY)));
        cut.min(tomorrow)
    }

    /// Its name and current cycle, if a prepayment may top itself up now.
    fn top_up_check(&self, now: Timestamp) -> Option<(AccountId, CycleId)> {
        let cycle = self.cycles.calendar.cycle_at(now);
        let is_open = self.halted.is_none() && cycle >= self.cycles.open && self.hierarchy.end_reached(now).is_none();
        (is_open && self.contract_at(cycle)?.automatic.top_ups).then(|| (self.hierarchy.root.clone(), cycle))
    }

    /// The threshold that its open cycle may have come to.
    fn threshold(&self, slot: Slot, catalogues: Catalogues<'_>, now: Timestamp) -> Option<Threshold> {
        let (spend, cycles) = (self.hierarchy.interim.spend?, &self.cycles);
        let is_free = !cycles.is_unbillable(cycles.open, now)
            && self.due(catalogues.plan_of(self, now).0, now).is_none()
            && self.halted.is_none()
            && cycles.calendar.instants(cycles.open).contains(now);
        is_free.then(|| Threshold { slot, root: self.hierarchy.root.clone(), cycle: cycles.open, spend })
    }
}

impl SlotData {
    /// A hash that changes with a customer's usage and payments, and every hour. It spares an idle wallet the rating
    /// when a neighbour in its slot is written to.
    fn activity(&self, root: u32, now: Timestamp) -> u64 {
        let (row, mut hash) = (&self.roots[root], Xxh3::new());
        let counting = row.open().ordinal()..=newest_counting(row.open(), now.cycle().ordinal());
        hash.update(&(now.0 / HOUR).to_le_bytes());
        for series in self.series.members_from(row.newest()).flat_map(|member| self.series.series_of(member)) {
            for (_, cell) in counting.clone().flat_map(|cycle| self.cells(series, cycle)) {
                hash.update(&cell.value.to_le_bytes());
                hash.update(&cell.records.to_le_bytes());
            }
        }
        hash.update(&row.late_records().to_le_bytes());
        self.books.payers_of(root).for_each(|(_, payer)| hash.update(payer.bytes));
        hash.digest()
    }
}

impl LiveSlot {
    /// Adds what is due of the hierarchies from number `from` up to `until`, `max` at most; the number behind the last
    /// that was looked at.
    fn due(
        &mut self,
        (from, until): (u32, u32),
        (look, catalogues): (Look, Catalogues<'_>),
        (due, budget): (&mut Vec<Due>, &mut Option<usize>),
    ) -> u32 {
        let Look { now, max, with_folding, machine } = look;
        let is_listed = |time: Timestamp| time <= now || with_folding && time == FOLDING;
        let (data, known) = (&self.data, &mut self.due);
        for (&root, time) in known.times.range_mut(from..until).filter(|(_, time)| is_listed(**time)) {
            if due.len() >= max {
                return root;
            }
            // A customer that has just changed must not wait behind a large close.
            let customer = &data.roots[root];
            match budget.as_mut().filter(|_| *time != NOW && !customer.is_busy()) {
                Some(0) => continue,
                Some(left) => *left -= 1,
                None => {}
            }
            let row = &*customer.row();
            let has_threshold =
                row.hierarchy.interim.spend.is_some() || row.contracts.iter().any(|own| own.automatic.top_ups);
            match has_threshold && !row.cycles.has_ended() {
                true => known.with_threshold.insert(root, 0),
                false => known.with_threshold.remove(&root),
            };
            let is_billing = row.cycles.closing().is_some() || row.cycles.run.is_some();
            let (plan, next_purchase) = if is_billing { (row.plan(now), NEVER) } else { catalogues.plan_of(row, now) };
            let is_taken = |step: &DueStep| *step != DueStep::Store || !supports(machine, Feature::OneClose);
            let billing = row.due(plan, now).filter(|(_, step)| is_taken(step));
            let next_event = (billing.is_none() && supports(machine, Feature::CustomerChanges))
                .then(|| row.subscription_events_due(now, &|cycle| catalogues.of(row, cycle)))
                .flatten()
                .unwrap_or(NEVER);
            let events = (next_event <= now).then_some((row.cycles.open, DueStep::SubscriptionEvents));

            // An expiry comes before the cutoff, because the close deletes the balances of a lot.
            let is_free = matches!(billing, None | Some((_, DueStep::Cut))) && supports(machine, Feature::Wallets);
            let next_expiry = is_free.then(|| row.next_expiry_event()).flatten().unwrap_or(NEVER);
            let expiries = (next_expiry <= now).then_some((row.cycles.open, DueStep::Expiries));
            let Some((cycle, step)) = expiries.or(billing).or(events) else {
                let next_purchase = if row.cycles.has_ended() { NEVER } else { next_purchase };
                *time = row.next_due(now).min(next_event).min(next_expiry).min(next_purchase);
                continue;
            };
            let step =
                if step == DueStep::Cut && data.can_compact(root, cycle, machine) { DueStep::Compact } else { step };
            if matches!(step, DueStep::Bill { .. }) {
                (*time, known.has_folds) = (FOLDING, true);
            }
            due.push(Due { slot: data.slot, root: row.hierarchy.root.clone(), cycle, step });
        }
        known.earliest = known.times.values().copied().min().unwrap_or(NEVER);
        known.has_folds = known.has_folds && known.times.values().any(|time| *time == FOLDING);
        until
    }
}

impl State {
    /// What is due at a time, `max` steps at most. The next look goes on behind the last of them, so that what takes
    /// long holds up nothing else. Slots that leave are left to their next owner.
    pub fn due(&mut self, now: Timestamp, max: usize) -> Vec<Due> {
        self.list_due(Look { now, max, with_folding: true, machine: self.machine })
    }

    /// The same without the bills that were listed before, unless their hierarchy has changed since or was given to
    /// [`State::look_again`]. So a look costs nothing for the folds that still run.
    pub fn newly_due(&mut self, now: Timestamp, max: usize) -> Vec<Due> {
        self.list_due(Look { now, max, with_folding: false, machine: self.machine })
    }

    /// Has the next look list what is due for a hierarchy. One that is not here is passed over.
    pub fn look_again(&mut self, root: &AccountId) {
        if let Some(live) = &mut self.slots[usize::from(slot_of(root.as_str()).0)]
            && let Some(number) = live.data.roots.number_of(root)
        {
            live.due.update(&live.data.roots, number);
        }
    }

    /// Has the next check look at all customers again, because a new catalogue version can move their purchases.
    pub(in crate::machine) fn reschedule(&mut self) {
        self.slots.iter_unedited().for_each(|live| live.due.all_changed());
    }

    fn list_due(&mut self, look: Look) -> Vec<Due> {
        let mut due = Vec::new();
        let (first, begin) = self.due_from;
        // Once around: the slot in which the last look ended comes first with its end, and last with its beginning.
        let rest = (first + 1..SLOTS).chain(0..first).map(|slot| (slot, (0, u32::MAX)));
        let parts = [(first, (begin, u32::MAX))].into_iter().chain(rest).chain([(first, (0, begin))]);
        for (slot, part) in parts {
            let has_any = |live: &LiveSlot| live.due.earliest <= look.now || look.with_folding && live.due.has_folds;
            if !self.slots[usize::from(slot)].as_deref().is_some_and(has_any)
                || self.migrations.leaving.contains_key(&slot)
            {
                continue;
            }
            let live = self.slots[usize::from(slot)].as_mut().expect("it has due work");
            let end =
                live.due(part, (look, Catalogues(&self.catalogues, &self.compiled)), (&mut due, &mut self.due_budget));
            if due.len() >= look.max {
                self.due_from = (slot, end);
                break;
            }
        }
        self.list_quiet_cuts(look, &mut due);
        due
    }

    /// Adds the cutoffs of quiet customers. The next look begins with the following slot, so that cutoffs which are
    /// rejected hold up no others.
    fn list_quiet_cuts(&mut self, Look { now, max, .. }: Look, due: &mut Vec<Due>) {
        let listed = due.len();
        let end = max.min(self.due_budget.map_or(max, |budget| listed + budget));
        for slot in (self.cuts_from..SLOTS).chain(0..self.cuts_from) {
            let Some(SlotData { slot, roots, .. }) = self.slots[usize::from(slot)].as_ref().map(|live| &live.data)
            else {
                continue;
            };
            if due.len() >= end {
                break;
            }
            if roots.cohorts.is_none() && roots.standings().has_due_cut(now) && self.check_owned(*slot).is_ok() {
                let quiet = roots.iter().filter(|customer| customer.is_quiet());
                let ripe =
                    quiet.filter(|customer| CycleStanding::of(customer).quiet_until <= now).take(end - due.len());
                let step = DueStep::Cut;
                due.extend(ripe.map(|next| Due {
                    slot: *slot,
                    root: next.name().clone(),
                    cycle: next.open(),
                    step: step.clone(),
                }));
                self.cuts_from = (slot.0 + 1) % SLOTS;
            }
        }
        self.due_budget.iter_mut().for_each(|budget| *budget -= due.len() - listed);
    }

    /// Lets the next checks for due work take up only `max` idle customers. Returns the rest of the previous limit.
    pub fn limit_due_work(&mut self, max: Option<usize>) -> Option<usize> {
        std::mem::replace(&mut self.due_budget, max)
    }

    /// The number of customers whose close is in progress.
    pub fn closing_customers(&self) -> usize {
        self.slots.iter().flatten().map(|live| live.data.roots.standings().closing as usize).sum()
    }

    /// The hierarchies whose open cycle may have come to a threshold since they were last handed out: once a minute at
    /// most, and only where something changed. They are known once [`State::due`] came by.
    pub fn thresholds(&mut self, now: Timestamp) -> Vec<Threshold> {
        self.spend_checks(now).thresholds
    }

    /// The same, together with the customers whose prepayments may be low.
    pub fn spend_checks(&mut self, now: Timestamp) -> SpendChecks {
        let mut checks = SpendChecks::default();
        // A limited check takes the slots that have waited longest.
        let mut slots = Vec::from_iter(self.slots.iter_unedited().filter(|live| !live.due.with_threshold.is_empty()));
        slots.sort_by_key(|live| live.due.thresholds_at);
        for live in slots {
            let (data, known) = (&live.data, &mut live.due);
            // A clock that was set back must not put the next look off for long.
            let is_soon = (known.thresholds_at.0..known.thresholds_at.0.saturating_add(MINUTE)).contains(&now.0);
            let has_room = self.due_budget.is_none_or(|max| checks.top_ups.len() + checks.thresholds.len() < max);
            let is_due = known.is_written && !is_soon && has_room;
            if !is_due || self.migrations.leaving.contains_key(&data.slot.0) {
                continue;
            }
            (known.thresholds_at, known.is_written) = (now, false);
            for (root, checked) in &mut known.with_threshold {
                let (customer, activity) = (&data.roots[*root], data.activity(*root, now));
                if customer.settings().interim.spend.is_some() {
                    let catalogues = Catalogues(&self.catalogues, &self.compiled);
                    checks.thresholds.extend(customer.row().threshold(data.slot, catalogues, now));
                }
                if std::mem::replace(checked, activity) != activity {
                    checks.top_ups.extend(customer.row().top_up_check(now));
                }
            }
        }
        checks
    }

    /// Makes the next spend check of its slot list a customer, even if nothing has changed for it.
    pub fn repeat_spend_check(&mut self, root: &AccountId) {
        let Some(live) = self.slots[usize::from(slot_of(root.as_str()).0)].as_deref_mut() else { return };
        if let Some(checked) = live.data.roots.number_of(root).and_then(|root| live.due.with_threshold.get_mut(&root)) {
            (*checked, live.due.is_written) = (0, true);
        }
    }

    /// Forgets when anything is due, as a restart does.
    #[cfg(test)]
    pub(in crate::machine) fn forget_due_times(&mut self) {
        self.due_from = (0, 0);
        for live in self.slots.iter_mut().flatten() {
            live.due = Timetable::new(&live.data.roots);
        }
    }
}

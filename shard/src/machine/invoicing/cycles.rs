//! The steps of a close, as commands: cut, then billed. The rules are those of `invoicing::cycle` in rating.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::document::LevelRecords;
use reckoner_ledger::ledger::Reversal;
use reckoner_rating::invoicing::billing_run::BillingRunResult;
use reckoner_rating::invoicing::cycle::{
    CutRequest, CycleBills, Cycles, Inputs, IssuedBill, OffCycleBills, Phase, Posting,
};
use reckoner_terms::balance::BalanceKey;

use super::closed_cycles::Close;
use crate::machine::command::{BilledRoot, Done, Effect};
use crate::machine::customers::catalogues::check_not_pending;
use crate::machine::metering::compact::compact_if_idle;
use crate::machine::numbering::selection::NumberRules;
use crate::machine::receivables::bookkeeping::{Bookkeeper, NewBills};
use crate::machine::state::{LiveSlot, SlotData, State, unknown_root};

impl State {
    /// A rejection or an internal error concerns only its own customer.
    pub(in crate::machine) fn cut_due(
        &mut self,
        cuts: &[(AccountId, CycleId)],
        manual: bool,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        let mut cut = |(root, cycle): &(AccountId, CycleId)| {
            self.part(|_| vec![root.clone()], |state| state.cut(root, *cycle, manual, effects))
        };
        match cuts {
            [only] => cut(only),
            _ => Ok(Done::Cuts((0..).zip(cuts).filter_map(|(at, next)| Some((at, cut(next).err()?))).collect())),
        }
    }

    /// Cuts a cycle and fixes its inputs.
    pub(in crate::machine) fn cut(
        &mut self,
        root: &AccountId,
        cycle: CycleId,
        manual: bool,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        let (index, stamp, pending) = (self.index, self.stamp, self.pending.clone());
        let (live, number) = self.root_mut(root)?;
        let slot = usize::from(live.data.slot.0);
        let live = self.slots[slot].as_mut().expect("the customer was found in it");
        let row = live.row_mut(number);
        let inputs = row.inputs_at(cycle, (&self.catalogues, &|hash| self.compiled.get(hash).cloned()), self.machine);
        if row.cycles.is_stored(cycle) {
            return Ok(Done::Unchanged);
        }
        row.check_settled(cycle)?;
        check_not_pending(&pending, &row.hierarchy.catalogue, cycle, stamp)?;
        let (close, grace) = (row.hierarchy.close, row.hierarchy.grace);
        let step =
            Arc::make_mut(&mut row.cycles).cut(cycle, &CutRequest { index, stamp, manual, close, grace }, inputs)?;
        if step.changed {
            effects.push(Effect::CycleCut { slot: live.data.slot, root: root.clone(), cycle });
        }
        Ok(Done::Cut { index: step.now.index, at: step.now.at, ended_grace: step.now.ended_grace })
    }

    /// Records what a majority agrees on: all of it, or nothing. The cycles that are closed with it leave memory.
    pub(in crate::machine) fn billed(
        &mut self,
        slot: Slot,
        roots: &[BilledRoot],
        generation: u32,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        self.check_owned(slot)?;
        let (position, stamp) = (usize::from(slot.0), self.stamp);
        let Some(live) = self.slots[position].as_mut() else {
            return Err(roots.first().map_or_else(
                || Refusal::new(Reason::NotFound, format!("slot {slot} has no customers")),
                |first| unknown_root(&first.root),
            ));
        };
        let rules = NumberRules { catalogues: &self.catalogues, compiled: &self.compiled };
        let mut numbers = live.data.numbers.clone();
        let (mut next, mut closes, archives) = (BTreeMap::new(), Vec::new(), supports(self.machine, Feature::OneClose));
        let (mut changed, mut closed, mut new_bills, mut unpriced) = (false, Vec::new(), Vec::new(), Vec::new());
        for billed in roots {
            let number = live.data.root_number(&billed.root)?;
            if live.data.roots.is_in_cohort(number) {
                return Err(not_cut_alone(billed));
            }
            live.data.roots[number].check_not_halted()?;
            // A root may be here with several cycles: each step builds on the one before.
            let mut cycles = next.get(&number).cloned().unwrap_or_else(|| live.data.roots[number].cycles());
            let is_in_page = archives && billed.run.is_none() && billed.archive.is_none();
            if archives && is_repeated(&cycles, billed, is_in_page) {
                continue;
            }
            let BilledRoot { cycle, bills, postings, archive, .. } = billed;
            let now = Arc::make_mut(&mut cycles);
            if let Some(reason) = &billed.failure {
                if now.withdraw(*cycle, billed.run, reason, stamp) {
                    let (root, reason) = (billed.root.clone(), reason.clone());
                    effects.push(Effect::CycleUnbillable { root, cycle: *cycle, reason });
                    changed = true;
                }
                next.insert(number, cycles);
                continue;
            }
            if billed.payables.len() != bills.len() || is_in_page && billed.bodies.len() != bills.len() {
                let detail = format!(
                    "the bills for cycle {cycle} of customer '{}' were submitted without their amounts or bodies",
                    billed.root
                );
                return Err(Refusal::new(Reason::InvalidDocument, detail));
            }
            let is_new = match billed.run {
                Some(index) => {
                    let result = BillingRunResult { cycle: *cycle, index, bills, postings, archive: *archive };
                    now.finish_run(&result, stamp)?
                }
                None => {
                    let archive = archive.or(is_in_page.then(Hash::default)).ok_or_else(|| without_archive(billed))?;
                    now.billed(&CycleBills { cycle: *cycle, bills, postings, archive }, stamp)?
                }
            };
            if is_new {
                rules.number_root((&live.data, number), billed, now, &mut numbers)?;
                effects.push(Effect::CycleBilled { root: billed.root.clone(), cycle: *cycle });
                match newest_bills(now, number, billed) {
                    Some(bills) if archives && billed.run.is_none() => closes.push(Close { number, billed, bills }),
                    bills => new_bills.extend(bills),
                }
                unpriced.extend(billed.unpriced.map(|series| ((number, *cycle), series)));
                closed.extend(billed.run.is_none().then_some((number, *cycle)));
            }
            changed |= is_new;
            next.insert(number, cycles);
        }

        live.thaw();
        live.data.numbers = numbers;
        for (number, cycles) in next {
            if cycles.run.is_none() && live.data.frozen.contains_key(&number) {
                Arc::make_mut(&mut live.data.frozen).remove(&number);
            }
            live.row_mut(number).cycles = cycles;
        }
        let keeper = Bookkeeper {
            catalogues: &self.catalogues,
            blobs: &self.compiled,
            now: stamp,
            cluster: 0,
            machine: self.machine,
        };
        new_bills.into_iter().for_each(|new| keeper.book(&mut live.data, new));
        live.archive_closes(closes, keeper, effects);
        unpriced.into_iter().for_each(|(key, series)| _ = live.data.set_unpriced(key, series, stamp));
        for (number, cycle) in closed {
            // A month later, so that others of the slot have closed the same month by then. That does not hold for a
            // customer's last cycle if it closes early.
            if live.data.roots.row(number).cycles.end(cycle) <= stamp {
                live.data.deduplication.forget_before(&mut live.deduplication_index, cycle.ordinal());
            }
            forget_counters(live, number, cycle);
            compact_if_idle(live, number, generation);
        }
        Ok(if changed { Done::Changed } else { Done::Unchanged })
    }
}

/// A result that is proposed again cannot be compared with a cycle that has left memory, or that has its own archive.
fn is_repeated(cycles: &Cycles, billed: &BilledRoot, is_in_page: bool) -> bool {
    let is_issued = cycles.find(billed.cycle).is_some_and(|cut| cut.phase != Phase::Closing);
    cycles.is_stored(billed.cycle) || is_in_page && is_issued
}

/// The bills that were just recorded, with their envelopes; `None` where there are none.
fn newest_bills(cycles: &Cycles, root: u32, billed: &BilledRoot) -> Option<NewBills> {
    let (bills, run, inputs) = match billed.run {
        Some(index) => {
            let OffCycleBills { run, bills, .. } = cycles.off_cycle.last().filter(|own| own.run.index == index)?;
            (bills, Some(run), run.inputs.clone())
        }
        None => {
            let cut = cycles.find(billed.cycle)?;
            let Phase::Issued { bills, .. } = &cut.phase else { return None };
            (bills, None, Inputs::clone(&cut.inputs))
        }
    };
    let new = |(bill, payable): (&IssuedBill, &Money)| {
        let reverses =
            bill.reverses(run).map(Reversal::Bill).or_else(|| given_back(billed.cycle, &billed.postings, &bill.payer));
        (bill.clone(), bill.kind(run), *payable, reverses)
    };
    let bills = bills.iter().zip(&billed.payables).map(new).collect();
    Some(NewBills { root, cycle: billed.cycle, inputs, bills, sales: billed.sales.clone() })
}

/// The other cycles of whose charges a payer's new bill gives something back.
pub(in crate::machine) fn given_back(billed: CycleId, postings: &[Posting], payer: &AccountId) -> Option<Reversal> {
    let lowered = postings.iter().filter(|own| own.amount < Money::ZERO).map(|own| &own.balance);
    let of_payer = lowered.filter(|key| key.payer.as_ref().is_none_or(|own| own == payer));
    let cycles: BTreeSet<CycleId> =
        of_payer.filter_map(BalanceKey::charged_in).filter(|cycle| *cycle != billed).collect();
    (!cycles.is_empty()).then(|| Reversal::Cycles(cycles.into_iter().collect()))
}

fn not_cut_alone(billed: &BilledRoot) -> Refusal {
    Refusal::new(
        Reason::CycleNotOpen,
        format!(
            "customer '{}' cannot be billed separately, because it is a plain customer (a single account on shared \
             terms); all plain customers of a slot are billed together",
            billed.root
        ),
    )
}

fn without_archive(billed: &BilledRoot) -> Refusal {
    let detail = format!(
        "the bills for cycle {} of customer '{}' were submitted without their usage archive",
        billed.cycle, billed.root
    );
    Refusal::new(Reason::InvalidDocument, detail)
}

/// Lets the counters of a closed cycle leave memory; levels are carried on.
pub(in crate::machine) fn forget_counters(live: &mut LiveSlot, root: u32, cycle: CycleId) {
    let SlotData { series, meters, roots, counters, .. } = &mut live.data;
    for member in series.members_from(roots[root].newest()) {
        for number in series.series_of(member) {
            let meter = &meters[usize::from(series.metrics[series.rows[number as usize].metric as usize].meter)];
            if meter.is_carried() {
                let account = &series.members[member as usize].account;
                let entry = roots[root].account(account);
                let calendar = roots[root].calendar();
                let since =
                    entry.map_or(Timestamp(i64::MIN), |entry| entry.latest_since(calendar.instants(cycle).until));
                let changes = meter.level.records == LevelRecords::Change;
                counters.carry(number, cycle.ordinal(), (calendar.local(since), calendar.period(cycle).until), changes);
            }
            counters.forget(number, cycle.ordinal());
        }
    }
}

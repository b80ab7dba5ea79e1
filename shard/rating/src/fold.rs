//! Counters x catalogue x contract -> bills: one pure function for estimate, close, simulation and verification. It
//! reads no clock and no state; the order in which counters come does not matter.

use std::collections::BTreeMap;

use reckoner_core::base::money::Quantity;
use reckoner_core::base::work_counts::RATINGS;
use reckoner_core::pricing::order::{Order, Stage, StageSet};
use reckoner_terms::clauses::succession::Successions;
use reckoner_terms::contract::{Clause, Contract};

use crate::adjustments::commission::{has_commission, note_commission, return_commission};
use crate::adjustments::expiry::post_expiries;
use crate::adjustments::paid_terms::return_taxes;
use crate::adjustments::payments::PaymentNotes;
use crate::adjustments::return_stage::{Returns, give_back};
use crate::adjustments::tallies::{ReturnedTally, Tallies};
use crate::adjustments::year_returns::{self, YearReturns, year_returns};
use crate::annual::annual_tiers::year_pools;
use crate::annual::year_ladders::{YearLadders, year_of_fold};
use crate::bill_builder::BillBuilder;
use crate::body::bill::{BillBody, CounterValue, Line, UnpricedUsage};
use crate::clauses::deficit::charge_deficit;
use crate::clauses::subjects::narrowest;
use crate::draft::{Draft, Terms};
use crate::fold_memory::FoldMemory;
use crate::input::{FoldError, FoldInput};
use crate::plans::fees::{self, Fees};
use crate::plans::grants::Grant;
use crate::plans::plan_terms::{PlanTerms, expand};
use crate::reservations::report::ReservationReport;
use crate::reservations::sweep::ReservedUsage;
use crate::usage::days::{change_days, divide_by_days, without_corrections};
use crate::usage::rating_input::{RatingInput, gather, sized_series, with_sizes};
use crate::usage::usage_stage::{ChargeContext, PricedSeries, UsageCharges, charge_in};
use crate::usage_lines::begin_drafts;
use crate::v3;

/// The bills of a hierarchy's cycle, one for each payer with usage, by payer.
pub fn fold(input: &FoldInput<'_>) -> Result<Vec<BillBody>, FoldError> {
    fold_with_grants(input).map(|(bodies, _)| bodies)
}

/// The grants that can be used in a cycle, each with the units that its usage so far leaves.
pub type GrantsLeft = Vec<(Grant, Quantity)>;

/// The same, and what is left of allowances.
pub fn fold_with_grants(input: &FoldInput<'_>) -> Result<(Vec<BillBody>, GrantsLeft), FoldError> {
    let terms = ExpandedTerms::of(input);
    let (bodies, details) = terms.fold(input, &mut FoldMemory::default())?;
    Ok((bodies, terms.plans.grants.into_iter().zip(details.grants_left).collect()))
}

/// The reservations of a cycle, up to the time of an interim input.
pub fn reservation_report(input: &FoldInput<'_>) -> Result<ReservationReport, FoldError> {
    let (_, details) = ExpandedTerms::of(input).fold(input, &mut FoldMemory::default())?;
    Ok(ReservationReport::new(input, &details.reserved))
}

/// The results of a fold that its bills do not show.
pub struct FoldDetails {
    /// The units that are left of each grant.
    pub grants_left: Vec<Quantity>,
    pub(crate) reserved: Vec<ReservedUsage>,
}

/// A contract with its plans expanded, for several folds of one cycle.
pub struct ExpandedTerms<'a> {
    in_force: Option<&'a Contract>,
    /// `None` for a contract without plans.
    pub expanded: Option<Contract>,
    pub plans: PlanTerms,
}

impl<'a> ExpandedTerms<'a> {
    pub fn of(input: &FoldInput<'a>) -> Self {
        let FoldInput { catalogue, hierarchy, cycle, .. } = *input;
        let in_force = input.contract.filter(|contract| contract.is_in_force(cycle));
        let expanded = in_force.and_then(|contract| expand(contract, catalogue, hierarchy, (cycle, input.rules)));
        let (expanded, plans) = expanded.unzip();
        ExpandedTerms { in_force, expanded, plans: plans.unwrap_or_default() }
    }

    pub fn fold(
        &self,
        input: &FoldInput<'_>,
        memory: &mut FoldMemory,
    ) -> Result<(Vec<BillBody>, FoldDetails), FoldError> {
        fold_under(input, (self.expanded.as_ref().or(self.in_force), &self.plans), memory)
    }
}

/// Folds under a contract that is in force and has its plans expanded.
pub(crate) fn fold_under<'a>(
    input: &FoldInput<'a>,
    (contract, plans): (Option<&'a Contract>, &'a PlanTerms),
    memory: &mut FoldMemory,
) -> Result<(Vec<BillBody>, FoldDetails), FoldError> {
    let FoldInput { hierarchy, cycle, catalogue, .. } = *input;
    RATINGS.add();
    let (recorded, changes) = (without_corrections(input), change_days(input, contract, plans));
    let sized = sized_series(catalogue, &recorded);
    let mut counters = with_sizes((catalogue, &recorded), &sized, memory.counters.take(recorded.len()));
    divide_by_days(input, (plans, changes), &mut counters);
    // The counters of a series mostly come together, in order of time.
    let series = recorded.chunk_by(|one, next| one.bucket < next.bucket).count();
    let gathered = gather(input, (contract, plans, changes), &mut counters, memory.used.take(series))?;
    let subscriber = contract.filter(|contract| !contract.subscriptions.is_empty());
    let mut idle_series = gathered.homes(input);
    if let Some(contract) = subscriber {
        idle_series.extend(fees::idle_series(input, contract));
    }
    if catalogue.yearly_prices().next().is_some() {
        idle_series.extend(year_pools(input).into_iter().chain(year_returns::idle_series(input)));
    }
    let RatingInput { used, unused_parts, selectors, unpriced } = gathered.with_idle(&idle_series, input);
    let spans = subscriber.map_or_else(BTreeMap::new, |contract| fees::spans(input, contract, &used));
    let context = ChargeContext {
        root: &hierarchy.root,
        cycle,
        calendar: &hierarchy.calendar,
        plans,
        rules: input.rules,
        balances: &input.balances,
        interim: input.interim,
        spans: &spans,
        unused_parts: &unused_parts,
        year: year_of_fold(input),
        ladders: YearLadders::new(input),
    };
    let mut charged = charge_in(&mut memory.rating, (catalogue, &context), (&used, &selectors, &counters))?;
    let (settled, tallies) = match subscriber.is_some() || !charged.taken_back.is_empty() {
        true => add_fees_and_returns(input, subscriber, &used, &mut charged)?,
        false => Default::default(),
    };
    let (has_commission, commission_overflow) =
        (has_commission(input, &used), || FoldError::Overflow { what: "a seller's commission".to_owned() });
    if has_commission {
        return_commission(input, contract, &used, &mut charged).ok_or_else(commission_overflow)?;
    }
    let stages = &stages_with(input, contract, plans)[..];
    let mut unpriced = unpriced;
    for (index, reason) in &charged.dropped {
        let used = &used[*index];
        let meter = catalogue.meter(used.measured.meter);
        let counted = CounterValue { value: used.measured.shown, scale: meter.scale, records: used.records };
        let (series, meter, reason) = (used.series.clone(), meter.id.clone(), *reason);
        unpriced.entry(used.payer).or_default().push(UnpricedUsage { series, meter, counted, reason });
    }
    let mut drafts = begin_drafts(&used, &mut charged, unpriced.keys().copied(), memory)?;
    take_back(input, tallies, &mut drafts).ok_or_else(credit_overflow)?;
    let paid_overflow = || FoldError::Overflow { what: "the amount paid for creditable charges".to_owned() };
    let notes = |terms| PaymentNotes { input, used: &used, year: context.year, terms };
    let mut reserved = Vec::new();
    if let Some(contract) = contract {
        let terms = Terms {
            hierarchy,
            catalogue,
            contract,
            cycle,
            stages,
            used: &used,
            narrowest: narrowest(contract, cycle, catalogue, &used),
            successions: match input.rules.shares_progress {
                true => Successions::of(contract, &hierarchy.calendar),
                false => Successions::default(),
            },
            reservations: &plans.reservations,
            counters: &counters,
            quantities: &charged.quantities,
            balances: &input.balances,
            drawn_later: &input.drawn_later,
            drawn: &input.drawn,
            input,
            interim: input.interim,
            own_shortfalls: input.own_shortfalls,
        };
        let of_clauses = contract.clauses.iter().flat_map(Clause::stages).copied();
        let active = StageSet::from_iter(of_clauses.chain(plans.reservations.first().map(|_| Stage::Reservations)));
        let repricing = [Stage::PrivateRates, Stage::Reservations, Stage::UsageCommitment, Stage::UsageWaiver];
        if input.rules.reprices_after_maximums && repricing.iter().any(|stage| active.contains(*stage)) {
            drafts.iter_mut().for_each(Draft::spread_maximums);
        }
        let active = StageSet::from_iter(stages.iter().copied().filter(|stage| active.contains(*stage)));
        match input.rules.settles_floors_together {
            true => terms.apply_stages(active, &mut drafts, &mut memory.charge_names)?,
            false => v3::floors::apply_stages(&terms, active, &mut drafts, &mut memory.charge_names)?,
        }
        terms.refill_funders(None, &mut drafts)?;
        for draft in drafts.iter_mut().filter(|draft| draft.reserved.is_some()) {
            let overflow = || FoldError::Overflow { what: "the cost of a reservation".to_owned() };
            terms.amortise(draft).ok_or_else(overflow)?;
            reserved.extend(draft.reserved.take().map(|usage| *usage));
        }
        notes(Some(&terms)).add(&mut drafts).ok_or_else(paid_overflow)?;
    } else {
        notes(None).add(&mut drafts).ok_or_else(paid_overflow)?;
    }
    for draft in drafts.iter_mut().filter(|_| has_commission) {
        note_commission(input, (&used, &charged.quantities), draft).ok_or_else(commission_overflow)?;
    }
    for (series, line) in settled {
        let draft = drafts.binary_search_by(|draft| draft.payer.cmp(used[series].payer)).ok();
        let found = draft.and_then(|draft| Some((draft, drafts[draft].items.binary_search(&series).ok()?)));
        found.map_or(Ok(()), |(draft, item)| drafts[draft].add(item, line))?;
    }
    drafts.iter_mut().try_for_each(|draft| return_taxes(draft, input))?;
    charge_deficit(input, &mut drafts)?;
    post_expiries(input, &mut drafts)
        .ok_or_else(|| FoldError::Overflow { what: "an expired prepayment".to_owned() })?;
    drafts.retain(|draft| !draft.is_empty());
    let usage = (&used[..], &charged.quantities[..], &mut charged.pools[..]);
    let (count, mut bodies) = (drafts.len(), memory.bodies.take(drafts.len()));
    let mut builder = BillBuilder::new(input, (contract, stages), usage, memory);
    for draft in &mut drafts {
        let is_last = bodies.len() + 1 == count;
        bodies.push(builder.body(unpriced.remove(draft.payer).unwrap_or_default(), draft, is_last)?);
    }
    drop(builder);

    memory.recycle_drafts(drafts);
    let UsageCharges { pools, quantities, grants_left, .. } = { charged };
    memory.rating.pools.put(pools);
    memory.rating.quantities.put(quantities);
    memory.used.put(used);
    memory.counters.put(counters);
    Ok((bodies, FoldDetails { grants_left, reserved }))
}

/// The order of the stages. Reservations follow private rates, and come before every discount if there are none.
fn stages_with(input: &FoldInput<'_>, contract: Option<&Contract>, plans: &PlanTerms) -> Order {
    let mut stages = input.stages(contract);
    if let Some(contract) = contract.filter(|_| !plans.reservations.is_empty()) {
        let has_rates = !contract.clauses_of(Stage::PrivateRates, input.cycle).is_empty();
        let rates = stages.iter().position(|stage| *stage == Stage::PrivateRates).filter(|at| has_rates || *at == 1);
        stages.insert(rates.unwrap_or(0) + 1, Stage::Reservations);
    }
    stages
}

/// Lines that say to whom a return goes, by their series, and the tallies that come back.
type Settlement<'a> = (Vec<(usize, Line)>, Vec<ReturnedTally<'a>>);

/// Adds the fees of subscriptions to the charges. Earlier charges that come back are added as they were paid.
fn add_fees_and_returns<'a: 'c, 'c>(
    input: &FoldInput<'a>,
    contract: Option<&'a Contract>,
    used: &[PricedSeries<'_>],
    charged: &mut UsageCharges<'c>,
) -> Result<Settlement<'a>, FoldError> {
    let mut tallies = Tallies::of(input);
    let Fees { charges, mut returned, returned_seats } =
        contract.map_or(Ok(Fees::default()), |contract| fees::fees(input, contract, used, &mut tallies))?;
    charged.add(charges);
    if returned.is_empty() && charged.taken_back.is_empty() {
        return Ok((Vec::new(), tallies.returned));
    }

    let taken_back = std::mem::take(&mut charged.taken_back);
    let YearReturns { charges, parts, draws } =
        year_returns(input, used, taken_back, &mut tallies).ok_or_else(credit_overflow)?;
    returned.extend(parts);
    charged.draws.extend(draws);
    let returns = give_back(input, used, returned, charges).ok_or_else(credit_overflow)?;
    let Returns { mut charges, draws, in_money, settled } = returns;
    for charge in &mut charges {
        charge.quantity = returned_seats.get(&(charge.item, charge.source.clone())).copied();
    }
    charged.add(charges);
    charged.draws.extend(draws);
    charged.returned = in_money;
    Ok((settled, tallies.returned))
}

fn credit_overflow() -> FoldError {
    FoldError::Overflow { what: "the credit for earlier charges".to_owned() }
}

/// Hands each payer's draft the tallies that come back to it, and posts that they did. `None` on overflow.
fn take_back<'a>(input: &FoldInput<'_>, tallies: Vec<ReturnedTally<'a>>, drafts: &mut Vec<Draft<'a>>) -> Option<()> {
    for own in tallies {
        let index = Draft::index_of(own.payer, drafts);
        let draft = &mut drafts[index];
        draft.draw(&own.balance, input.balances.get(&own.balance).copied().unwrap_or_default(), -own.amount)?;
        draft.returned_tallies.push(own);
    }
    Some(())
}

#[cfg(test)]
#[path = "fold_test.rs"]
mod tests;

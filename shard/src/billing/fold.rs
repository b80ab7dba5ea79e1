//! Counters x catalogue x contract -> bills: one pure function for estimate, close, simulation and verification. It
//! reads no clock and no state; the order in which counters come does not matter.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::adjustments::paid_terms::{exchange_of, return_taxes};
use super::adjustments::payments::PaymentNotes;
use super::adjustments::return_stage::{Returns, give_back};
use super::adjustments::tallies::{ReturnedTally, Tallies};
use super::adjustments::year_returns::{self, YearReturns, year_returns};
use super::annual::annual_tiers::year_pools;
use super::annual::year_ladders::{YearLadders, year_of_fold};
use super::body::bill::{
    BillBody, CatalogueVersion, ContractVersion, CounterValue, Item, Line, SharedPool, Source, UnpricedUsage,
};
use super::clauses::deficit::charge_deficit;
use super::draft::{Charge, Draft, Terms, narrowest};
use super::input::{FoldError, FoldInput};
use super::plans::fees::{self, Fees};
use super::plans::grants::Grant;
use super::plans::plan_terms::{PlanTerms, expand};
use super::rating::rating_input::{RatingInput, gather, sized_series, with_sizes};
use super::rating::usage_stage::{ChargeContext, Draw, PricedSeries, UsageCharges, charge};
use crate::base::id::{AccountId, SkuId};
use crate::base::money::{Money, Quantity, checked_sum};
use crate::contract::balance::BalanceKind;
use crate::contract::terms::Contract;
use crate::pricing::order::Stage;
use crate::pricing::rounding::RoundingRule;

/// The bills of a hierarchy's cycle, one for each payer with usage, by payer.
pub fn fold(input: &FoldInput<'_>) -> Result<Vec<BillBody>, FoldError> {
    fold_with_grants(input).map(|(bodies, _)| bodies)
}

/// The grants that can be used in a cycle, each with the units that its usage so far leaves.
pub type GrantsLeft = Vec<(Grant, Quantity)>;

/// The same, and what is left of allowances.
pub fn fold_with_grants(input: &FoldInput<'_>) -> Result<(Vec<BillBody>, GrantsLeft), FoldError> {
    let contract = input.contract.filter(|contract| contract.is_in_force(input.cycle));
    let (expanded, plans) = contract.and_then(|own| expand(own, input.catalogue, input.hierarchy, input.cycle)).unzip();
    let plans = plans.unwrap_or_default();
    let (bodies, left) = fold_under(input, expanded.as_ref().or(contract), &plans)?;
    Ok((bodies, plans.grants.into_iter().zip(left).collect()))
}

/// Folds under a contract that is in force and has its plans expanded.
pub(super) fn fold_under<'a>(
    input: &FoldInput<'a>,
    contract: Option<&'a Contract>,
    plans: &'a PlanTerms,
) -> Result<(Vec<BillBody>, Vec<Quantity>), FoldError> {
    let FoldInput { hierarchy, cycle, catalogue, .. } = *input;
    let sized = sized_series(input);
    let mut counters = with_sizes(input, &sized);
    let gathered = gather(input, (contract, plans), &mut counters)?;
    let mut idle_series = gathered.homes(input);
    idle_series.extend(contract.map_or_else(Vec::new, |contract| fees::idle_series(input, contract)));
    idle_series.extend(year_pools(input));
    idle_series.extend(year_returns::idle_series(input));
    let RatingInput { used, selectors, unpriced } = gathered.with_idle(&idle_series, input);
    let spans = contract.map_or_else(BTreeMap::new, |contract| fees::spans(input, contract, &used));
    let context = ChargeContext {
        root: &hierarchy.root,
        cycle,
        calendar: &hierarchy.calendar,
        plans,
        balances: &input.balances,
        interim: input.interim,
        spans: &spans,
        year: year_of_fold(input),
        ladders: YearLadders::new(input),
    };
    let mut charged = charge(catalogue, &context, &used, &selectors, &counters)?;
    let mut tallies = Tallies::of(input);
    let Fees { charges, mut returned } =
        contract.map_or(Ok(Fees::default()), |contract| fees::fees(input, contract, &used, &mut tallies))?;
    charged.add(charges);

    // What earlier bills charged comes back as it was paid.
    let overflow = || FoldError::Overflow { what: "the credit for earlier charges".to_owned() };
    let taken_back = std::mem::take(&mut charged.taken_back);
    let YearReturns { charges, parts, draws } =
        year_returns(input, &used, taken_back, &mut tallies).ok_or_else(overflow)?;
    returned.extend(parts);
    charged.draws.extend(draws);
    let returns = give_back(input, &used, returned, charges).ok_or_else(overflow)?;
    let Returns { charges, draws, in_money, settled } = returns;
    charged.add(charges);
    charged.draws.extend(draws);
    charged.returned = in_money;
    let stages = contract.and_then(|contract| contract.stages.as_ref()).unwrap_or(&catalogue.stages);
    let mut unpriced = unpriced;
    for (index, reason) in &charged.dropped {
        let used = &used[*index];
        let meter = catalogue.meter(used.measured.meter);
        let counted = CounterValue { value: used.measured.shown, scale: meter.scale, records: used.records };
        let (series, meter, reason) = (used.series.clone(), meter.id.clone(), *reason);
        unpriced.entry(used.payer).or_default().push(UnpricedUsage { series, meter, counted, reason });
    }
    let mut drafts = drafts(&used, &mut charged, unpriced.keys().copied())?;
    take_back(input, tallies.returned, &mut drafts).ok_or_else(overflow)?;
    let paid_overflow = || FoldError::Overflow { what: "the amount paid for creditable charges".to_owned() };
    let notes = |terms| PaymentNotes { input, used: &used, year: context.year, terms };
    if let Some(contract) = contract {
        let terms = Terms {
            hierarchy,
            catalogue,
            contract,
            cycle,
            stages,
            used: &used,
            narrowest: narrowest(contract, cycle, catalogue, &used),
            counters: &counters,
            quantities: &charged.quantities,
            balances: &input.balances,
            drawn_later: &input.drawn_later,
            drawn: &input.drawn,
            input,
            interim: input.interim,
            own_shortfalls: input.own_shortfalls,
        };
        for stage in stages.iter().filter(|stage| !matches!(stage, Stage::Usage | Stage::Rounding)) {
            terms.apply(*stage, &mut drafts)?;
        }
        notes(Some(&terms)).add(&mut drafts).ok_or_else(paid_overflow)?;
    } else {
        notes(None).add(&mut drafts).ok_or_else(paid_overflow)?;
    }
    for (series, line) in settled {
        let draft = drafts.binary_search_by(|draft| draft.payer.cmp(used[series].payer)).ok();
        let found = draft.and_then(|draft| Some((draft, drafts[draft].items.binary_search(&series).ok()?)));
        found.map_or(Ok(()), |(draft, item)| drafts[draft].add(item, line))?;
    }
    drafts.iter_mut().try_for_each(|draft| return_taxes(draft, &catalogue.rounding))?;
    charge_deficit(input, &mut drafts)?;
    drafts.retain(|draft| !draft.is_empty());
    let pools = charged.pools.into_iter().map(|pool| (Some(pool), None)).collect();
    let mut builder = BillBuilder { input, contract, stages, used: &used, quantities: &charged.quantities, pools };
    let mut bodies = Vec::with_capacity(drafts.len());
    while let Some(draft) = drafts.pop() {
        bodies.push(builder.body(unpriced.remove(draft.payer).unwrap_or_default(), draft, drafts.is_empty())?);
    }
    bodies.reverse();
    Ok((bodies, charged.grants_left))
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

/// A draft for each payer, with its usage lines, which the charges become.
fn drafts<'a>(
    used: &[PricedSeries<'a>],
    charged: &mut UsageCharges<'a>,
    with_unpriced: impl Iterator<Item = &'a AccountId>,
) -> Result<Vec<Draft<'a>>, FoldError> {
    // Series of one payer mostly follow each other. Count them first, so that one allocation holds their lines.
    let mut drafts: Vec<Draft<'a>> = Vec::with_capacity(1);
    let (mut sizes, mut rest, mut until) = (Vec::new(), &charged.charges[..], 0);
    for run in used.chunk_by(|one, next| std::ptr::eq(one.payer, next.payer)) {
        until += run.len();
        let lines = rest.partition_point(|charge| charge.item < until);
        rest = &rest[lines..];
        sizes.push((run[0].payer, run.len(), lines));
    }
    sizes.sort_unstable();
    for runs in sizes.chunk_by(|one, next| one.0 == next.0) {
        let (series, lines) = runs.iter().fold((0, 0), |sum, run| (sum.0 + run.1, sum.1 + run.2));
        drafts.push_mut(Draft::new(runs[0].0)).reserve(series, lines);
    }

    // Charges come in the order of their series, so one pass turns them into lines.
    let mut charges = std::mem::take(&mut charged.charges).into_iter();
    let mut at = 0;
    for (index, used) in used.iter().enumerate() {
        let count = charges.as_slice().iter().take_while(|charge| charge.item == index).count();
        if count == 0 && (!used.measured.is_used() || charged.dropped.contains_key(&index)) {
            continue;
        }
        if !std::ptr::eq(drafts[at].payer, used.payer) {
            at = Draft::index_of(used.payer, &mut drafts);
        }
        let draft = &mut drafts[at];
        let item = draft.begin(index);
        for charge in charges.by_ref().take(count) {
            let line = Line {
                id: 0,
                stage: Stage::Usage,
                item: None,
                source: charge.source,
                quantity: charge.quantity.map(Quantity),
                rate: charge.rate,
                amount: Money(charge.amount),
                pool: charge.pool,
                slice: None,
            };
            draft.add(item, line)?;
        }
    }
    drafts.retain(|draft| !draft.items.is_empty());

    // A payer without usage may still need a bill.
    for own in std::mem::take(&mut charged.returned) {
        draft_of(own.payer, &mut drafts).returned.push(own);
    }
    for payer in with_unpriced {
        draft_of(payer, &mut drafts).has_unpriced = true;
    }

    // That a year is settled is noted also where its last cycle charges nothing: on any bill that there is.
    let is_note = |draw: &&Draw<'_>| draw.balance.kind == BalanceKind::PoolMinimum;
    let (notes, others): (Vec<_>, Vec<_>) = charged.draws.iter().partition(is_note);
    for draw in &others {
        draft_of(draw.payer, &mut drafts);
    }
    let any = drafts.first().map(|draft| draft.payer).or_else(|| notes.iter().map(|draw| draw.payer).min());
    for draw in others.into_iter().chain(notes) {
        let has_draft = drafts.binary_search_by(|draft| draft.payer.cmp(draw.payer)).is_ok();
        let draft = draft_of(if has_draft { draw.payer } else { any.unwrap_or(draw.payer) }, &mut drafts);
        let overflow = || FoldError::Overflow { what: format!("balance {}", draw.balance) };
        draft.draw(&draw.balance, draw.before, draw.amount).ok_or_else(overflow)?;
    }
    Ok(drafts)
}

fn draft_of<'a, 'd>(payer: &'a AccountId, drafts: &'d mut Vec<Draft<'a>>) -> &'d mut Draft<'a> {
    let at = Draft::index_of(payer, drafts);
    &mut drafts[at]
}

/// What all bodies of a hierarchy share.
struct BillBuilder<'a> {
    input: &'a FoldInput<'a>,
    contract: Option<&'a Contract>,
    stages: &'a [Stage],
    used: &'a [PricedSeries<'a>],
    quantities: &'a [i128],
    /// Each with its number on the bill that is being built, if that has it.
    pools: Vec<(Option<SharedPool>, Option<u32>)>,
}

impl BillBuilder<'_> {
    fn body(&mut self, unpriced: Vec<UnpricedUsage>, draft: Draft<'_>, is_last: bool) -> Result<BillBody, FoldError> {
        let FoldInput { hierarchy, cycle, catalogue, .. } = *self.input;
        let Draft { payer, items, charges, mut lines, net, balances, .. } = draft;
        let overflow = || FoldError::Overflow { what: format!("the bill of payer {payer}") };

        // The exact total becomes the payable by conversion or by rounding.
        let total = checked_sum(lines.iter().map(|line| line.amount)).ok_or_else(overflow)?;
        let by_item = checked_sum(net).ok_or_else(overflow)?;
        assert!(total == by_item, "lines and items sum to the same total");
        let exchange = exchange_of(self.input, payer);
        let payable = match &exchange {
            Some(exchange) => exchange.payable(total, catalogue.rounding.mode).ok_or_else(overflow)?,
            None => round(total, &catalogue.rounding, &mut lines).ok_or_else(overflow)?,
        };
        let whole = checked_sum(lines.iter().map(|line| line.amount)).ok_or_else(overflow)?;
        let due = if exchange.is_some() { total } else { payable };
        assert!(whole == due, "all lines sum to the payable, or to what is converted");

        let pools = self.pools_of(&mut lines, is_last);
        Ok(BillBody {
            root: hierarchy.root.clone(),
            payer: payer.clone(),
            pro_forma: None,
            currency: exchange.as_ref().map_or(catalogue.currency, |exchange| exchange.to),
            exchange,
            cycle,
            until: self.input.interim.then_some(self.input.until),
            catalogue: CatalogueVersion {
                name: catalogue.name.clone(),
                effective: catalogue.effective,
                hash: catalogue.hash,
            },
            contract: self
                .contract
                .map(|contract| ContractVersion { effective: contract.effective, hash: contract.hash }),
            machine: self.input.machine,
            stages: self.stages.to_vec(),
            difference: None,
            refund: None,
            items: items.into_iter().map(|index| self.item(index)).chain(charges.into_iter().map(item_of)).collect(),
            pools,
            lines,
            unpriced,
            balances: balances.into_values().collect(),
            total,
            already_refunded: Money::ZERO,
            payable,
        })
    }

    /// The pools of a bill's own lines, numbered in order of first use. The last bill takes them without a copy.
    fn pools_of(&mut self, lines: &mut [Line], is_last: bool) -> Vec<SharedPool> {
        let (mut pools, mut listed) = (Vec::new(), Vec::new());
        for index in lines.iter_mut().filter_map(|line| line.pool.as_mut()) {
            let (pool, number) = &mut self.pools[*index as usize];
            if number.is_none() {
                *number = Some(pools.len() as u32);
                pools.extend(if is_last { pool.take() } else { pool.clone() });
                listed.extend((!is_last).then_some(*index as usize));
            }
            *index = number.unwrap_or_default();
        }
        listed.into_iter().for_each(|index| self.pools[index].1 = None);
        pools
    }

    fn item(&self, index: usize) -> Item {
        let used = &self.used[index];
        let (meter, sku) = (self.input.catalogue.meter(used.measured.meter), self.input.catalogue.sku(used.sku));
        Item {
            series: used.series.clone(),
            meter: Some(meter.id.clone()),
            sku: sku.id.clone(),
            unit: sku.unit.clone(),
            counted: CounterValue { value: used.measured.shown, scale: meter.scale, records: used.records },
            quantity: Quantity(self.quantities[index]),
        }
    }
}

/// What a clause charges, as an item.
pub(super) fn item_of(charge: Charge) -> Item {
    Item {
        series: charge.series,
        meter: None,
        sku: SkuId::new(charge.clause.as_str()).expect("a clause's name is a good name"),
        unit: Arc::default(),
        counted: CounterValue::default(),
        quantity: Quantity::ZERO,
    }
}

/// The last stage: from the exact total to the payable, by a line of its own where they differ.
pub(super) fn round(total: Money, rule: &RoundingRule, lines: &mut Vec<Line>) -> Option<Money> {
    let payable = rule.round(total)?;
    let amount = payable.checked_sub(total)?;
    if !amount.is_zero() {
        lines.push(Line {
            id: lines.len() as u32 + 1,
            stage: Stage::Rounding,
            item: None,
            source: Source::Rounding,
            quantity: None,
            rate: None,
            amount,
            pool: None,
            slice: None,
        });
    }
    Some(payable)
}

#[cfg(test)]
#[path = "fold_test.rs"]
mod tests;

//! Counters x catalogue x contract -> bills: one pure function for estimate, close, simulation and verification. It
//! reads no clock and no state; the order in which counters come does not matter.

use std::collections::BTreeMap;
use std::sync::Arc;

use smallvec::{SmallVec, smallvec};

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
use super::charge_names::ChargeNames;
use super::clauses::deficit::charge_deficit;
use super::draft::{Charge, Draft, Terms, narrowest};
use super::input::{FoldError, FoldInput};
use super::plans::fees::{self, Fees};
use super::plans::grants::Grant;
use super::plans::plan_terms::{PlanTerms, expand};
use super::rating::rating_input::{RatingInput, gather, sized_series, with_sizes};
use super::rating::usage_stage::{ChargeContext, PricedSeries, UsageCharges, charge};
use super::usage_lines::begin_drafts;
use crate::base::money::{Money, Quantity, checked_sum};
use crate::contract::terms::{Clause, Contract};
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
    let (bodies, left) = fold_under(input, (expanded.as_ref().or(contract), &plans), &ChargeNames::default())?;
    Ok((bodies, plans.grants.into_iter().zip(left).collect()))
}

/// Folds under a contract that is in force and has its plans expanded.
pub(super) fn fold_under<'a>(
    input: &FoldInput<'a>,
    (contract, plans): (Option<&'a Contract>, &'a PlanTerms),
    charge_names: &ChargeNames,
) -> Result<(Vec<BillBody>, Vec<Quantity>), FoldError> {
    let FoldInput { hierarchy, cycle, catalogue, .. } = *input;
    let sized = sized_series(input);
    let mut counters = with_sizes(input, &sized);
    let gathered = gather(input, (contract, plans), &mut counters)?;
    let subscriber = contract.filter(|contract| !contract.subscriptions.is_empty());
    let mut idle_series = gathered.homes(input);
    if let Some(contract) = subscriber {
        idle_series.extend(fees::idle_series(input, contract));
    }
    if catalogue.yearly_prices().next().is_some() {
        idle_series.extend(year_pools(input).into_iter().chain(year_returns::idle_series(input)));
    }
    let RatingInput { used, selectors, unpriced } = gathered.with_idle(&idle_series, input);
    let spans = subscriber.map_or_else(BTreeMap::new, |contract| fees::spans(input, contract, &used));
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
    let (settled, tallies) = match subscriber.is_some() || !charged.taken_back.is_empty() {
        true => add_fees_and_returns(input, subscriber, &used, &mut charged)?,
        false => Default::default(),
    };
    let stages = contract.and_then(|contract| contract.stages.as_ref()).unwrap_or(&catalogue.stages);
    let mut unpriced = unpriced;
    for (index, reason) in &charged.dropped {
        let used = &used[*index];
        let meter = catalogue.meter(used.measured.meter);
        let counted = CounterValue { value: used.measured.shown, scale: meter.scale, records: used.records };
        let (series, meter, reason) = (used.series.clone(), meter.id.clone(), *reason);
        unpriced.entry(used.payer).or_default().push(UnpricedUsage { series, meter, counted, reason });
    }
    let mut drafts = begin_drafts(&used, &mut charged, unpriced.keys().copied())?;
    take_back(input, tallies, &mut drafts).ok_or_else(credit_overflow)?;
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
            charge_names,
        };
        let bit = |stage: &Stage| 1u32 << *stage as u32;
        let with_clauses = contract.clauses.iter().flat_map(Clause::stages).fold(0, |all, stage| all | bit(stage));
        for stage in stages.iter().filter(|stage| with_clauses & bit(stage) != 0 && **stage != Stage::Rounding) {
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
    let (numbers, pools) = (smallvec![None; charged.pools.len()], &mut charged.pools);
    let quantities = &charged.quantities;
    let mut builder = BillBuilder { input, contract, stages, used: &used, quantities, pools, numbers };
    let (count, mut bodies) = (drafts.len(), Vec::with_capacity(drafts.len()));
    for draft in &mut drafts {
        let is_last = bodies.len() + 1 == count;
        bodies.push(builder.body(unpriced.remove(draft.payer).unwrap_or_default(), draft, is_last)?);
    }
    Ok((bodies, charged.grants_left))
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
    let Fees { charges, mut returned } =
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
    let Returns { charges, draws, in_money, settled } = returns;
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

/// What all bodies of a hierarchy share.
struct BillBuilder<'a> {
    input: &'a FoldInput<'a>,
    contract: Option<&'a Contract>,
    stages: &'a [Stage],
    used: &'a [PricedSeries<'a>],
    quantities: &'a [i128],
    pools: &'a mut [SharedPool],
    /// The number of each pool on the bill that is being built, if that has it.
    numbers: SmallVec<[Option<u32>; 8]>,
}

impl BillBuilder<'_> {
    fn body(
        &mut self,
        unpriced: Vec<UnpricedUsage>,
        draft: &mut Draft<'_>,
        is_last: bool,
    ) -> Result<BillBody, FoldError> {
        let FoldInput { hierarchy, cycle, catalogue, .. } = *self.input;
        let (payer, mut lines) = (draft.payer, std::mem::take(&mut draft.lines));
        let overflow = || FoldError::Overflow { what: format!("the bill of payer {payer}") };

        // The exact total becomes the payable by conversion or by rounding.
        let total = checked_sum(lines.iter().map(|line| line.amount)).ok_or_else(overflow)?;
        let by_item = checked_sum(draft.net.iter().copied()).ok_or_else(overflow)?;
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
        let mut items = Vec::with_capacity(draft.net.len());
        items.extend(draft.items.iter().map(|index| self.item(*index)));
        items.extend(draft.charges.drain(..).map(item_of));
        let balances = match draft.balances.is_empty() {
            true => Vec::new(),
            false => std::mem::take(&mut draft.balances).into_values().collect(),
        };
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
            items,
            pools,
            lines,
            unpriced,
            balances,
            total,
            already_refunded: Money::ZERO,
            payable,
        })
    }

    /// The pools of a bill's own lines, numbered in order of first use. The last bill takes them without a copy.
    fn pools_of(&mut self, lines: &mut [Line], is_last: bool) -> Vec<SharedPool> {
        if self.pools.is_empty() {
            return Vec::new();
        }
        let mut listed = SmallVec::<[usize; 8]>::new();
        for index in lines.iter_mut().filter_map(|line| line.pool.as_mut()) {
            let at = *index as usize;
            *index = *self.numbers[at].get_or_insert_with(|| {
                listed.push(at);
                listed.len() as u32 - 1
            });
        }
        let own = |at: &usize| {
            self.numbers[*at] = None;
            let pool = &mut self.pools[*at];
            if !is_last {
                return pool.clone();
            }
            let (keys, slices) = (std::mem::take(&mut pool.keys), std::mem::take(&mut pool.slices));
            SharedPool { id: pool.id.clone(), keys, quantity: pool.quantity, slices }
        };
        listed.iter().map(own).collect()
    }

    #[inline]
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
        sku: charge.clause.into(),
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

//! Prices a subscription change with the fold that will bill it.

use super::advance_terms::advance_terms;
use super::plan_terms::PlanTerms;
use crate::base::id::{AccountId, Currency};
use crate::base::money::{Money, checked_sum};
use crate::base::time::Timestamp;
use crate::billing::body::bill::{BillBody, Line, LineKind};
use crate::billing::fold::{ExpandedTerms, fold_under};
use crate::billing::fold_memory::FoldMemory;
use crate::billing::input::{FoldError, FoldInput};
use crate::billing::invoicing::difference::further;
use crate::contract::subscription::Subscription;
use crate::contract::terms::Contract;

/// The price of a change, in the currency of its payer's bill.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Quote {
    pub due: Money,
    /// The increase of the charges for usage that is already counted.
    pub usage_due: Option<Money>,
    /// The sum of the cycle's bills before and after the change, without its credit notes.
    pub estimates: [Money; 2],
    pub currency: Currency,
    pub payer: Option<AccountId>,
}

/// A cycle under the contract before or after the change.
struct Scenario<'a> {
    input: FoldInput<'a>,
    terms: ExpandedTerms<'a>,
}

/// Prices the change of subscription `id` on a local `day`. `earlier` are the cycle's documents.
pub fn quote(
    (input, earlier): (&FoldInput<'_>, &[BillBody]),
    contracts: [Option<&Contract>; 2],
    (id, day): (&str, Timestamp),
) -> Result<Quote, FoldError> {
    let FoldInput { hierarchy, cycle, .. } = *input;
    let subscription = contracts[1].and_then(|terms| terms.plans().find(|(known, _)| known.id.as_str() == id));
    let payer = subscription.and_then(|(subscription, _)| hierarchy.payer_of(subscription.who.account(), cycle));
    let exchange = contracts[1].zip(payer).and_then(|(terms, payer)| terms.exchange(payer, cycle, &hierarchy.calendar));
    let exchange = payer.and_then(|payer| input.settled.get(payer)).cloned().unwrap_or(exchange);
    let sum = |bills: &[BillBody], amount: fn(&BillBody) -> i128| {
        bills.iter().filter(|bill| Some(&bill.payer) == payer).map(amount).sum::<i128>()
    };

    let memory = &mut FoldMemory::default();
    let [mut before, mut after] = contracts.map(|contract| Scenario::new(input, contract));
    let mut totals = |scenario: &Scenario<'_>| {
        let bills = scenario.fold(memory)?;
        let (estimate, listed) = (sum(&bills, |bill| bill.payable.0), sum(&bills, usage_at_list_prices));
        // An amount that a credit note has returned does not come back a second time.
        let withheld = sum(&further(&scenario.input, bills, earlier)?, |bill| bill.already_refunded.0);
        Ok::<_, FoldError>([estimate + withheld + sum(earlier, |bill| bill.already_refunded.0), listed, withheld])
    };
    let (old, new) = (totals(&before)?, totals(&after)?);
    let [estimate, listed, withheld] = std::array::from_fn(|at| new[at] - old[at]);

    let mut without_usage = |scenario: &mut Scenario<'_>| {
        scenario.input.counters.clear();
        scenario.fold(memory).map(|bills| sum(&bills, |bill| bill.payable.0))
    };
    let usage_due = match listed > 0 {
        true => Some(Money((estimate - withheld - without_usage(&mut after)? + without_usage(&mut before)?).max(0))),
        false => None,
    };

    // An end credits the add-ons too, if the same payer has paid for them.
    let plans = contracts[1].into_iter().flat_map(Contract::plans).map(|(plan, _)| plan);
    let affected = plans.filter(|plan| plan.ends_with(id) && hierarchy.payer_of(plan.who.account(), cycle) == payer);
    let ids = Vec::from_iter(affected.map(|plan| plan.id.as_str()));
    let advance = advance_increase(before.input, [before.terms.expanded, after.terms.expanded], (&ids, day), memory)?;
    Ok(Quote {
        due: Money(advance + withheld),
        usage_due,
        estimates: [old[0], new[0]].map(Money),
        currency: exchange.map_or(input.catalogue.currency, |exchange| exchange.to),
        payer: payer.cloned(),
    })
}

/// The advance fees of a subscription to a plan in a cycle, up to and including a local day, as its payer pays them.
pub fn charged_ahead(input: &FoldInput<'_>, subscription: &str, day: Timestamp) -> Result<Money, FoldError> {
    let Scenario { input, terms } = Scenario::new(input, input.contract);
    advance_increase(input, [None, terms.expanded], (&[subscription], day), &mut FoldMemory::default()).map(Money)
}

impl<'a> Scenario<'a> {
    fn new(input: &FoldInput<'a>, contract: Option<&'a Contract>) -> Self {
        let input = FoldInput { contract, ..input.clone() };
        Scenario { terms: ExpandedTerms::of(&input), input }
    }

    fn fold(&self, memory: &mut FoldMemory) -> Result<Vec<BillBody>, FoldError> {
        Ok(self.terms.fold(&self.input, memory)?.0)
    }
}

/// The increase of some subscriptions' advance fees from the first expanded contract to the second.
fn advance_increase(
    input: FoldInput<'_>,
    contracts: [Option<Contract>; 2],
    (ids, day): (&[&str], Timestamp),
    memory: &mut FoldMemory,
) -> Result<i128, FoldError> {
    let input =
        FoldInput { counters: Vec::new(), interim: true, until: input.hierarchy.calendar.instant(day), ..input };
    let mut payable = |contract: &Option<Contract>| {
        let contract @ Some(_) = contract.as_ref() else { return Ok(0) };
        let (input, plans) = (FoldInput { contract, ..input.clone() }, PlanTerms::default());
        let (bills, _) = fold_under(&input, (contract, &plans), memory)?;
        let overflow = || FoldError::Overflow { what: format!("the charge for subscription {}", ids.join(" and ")) };
        checked_sum(bills.iter().map(|bill| bill.payable)).map(|total| total.0).ok_or_else(overflow)
    };
    let is_its_fee = |fee: &Subscription| fee.id.as_str().rsplit_once('/').is_some_and(|(plan, _)| ids.contains(&plan));
    let mut bought = contracts.map(|whole| Some(advance_terms(&input, whole?, |fee| fee.at_once || is_its_fee(fee))));
    let increase = payable(&bought[1])? - payable(&bought[0])?;

    // Other purchases share credits and rounding with it, so it costs what it adds to them.
    for others in bought.iter_mut().flatten() {
        others.subscriptions.retain(|fee| !is_its_fee(fee));
        others.hash = Default::default();
    }
    let [old, new] = &bought;
    Ok(if old == new { increase } else { increase - payable(new)? + payable(old)? })
}

fn usage_at_list_prices(bill: &BillBody) -> i128 {
    let is_counted = |line: &&Line| line.kind() == LineKind::Usage && line.quantity.is_some();
    bill.lines.iter().filter(is_counted).map(|line| line.amount.0).sum()
}

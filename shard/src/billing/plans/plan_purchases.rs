//! What plans charge ahead, billed on its day with its discounts, credits and taxes (BILLING.md decision 26). The same
//! fold tells what a change of a subscription costs before it is made.

use super::plan_terms::expand;
use crate::base::id::ClauseId;
use crate::base::money::{Money, checked_sum};
use crate::base::time::Timestamp;
use crate::billing::body::bill::{BillBody, FIRST_MACHINE, Line, Source};
use crate::billing::fold::fold;
use crate::billing::input::{FoldError, FoldInput};
use crate::billing::invoicing::difference::further;
use crate::contract::fee::Custom;
use crate::contract::subscription::Subscription;
use crate::contract::terms::{Contract, Mechanism};
use crate::pricing::document_fee::{FeeDue, FeePeriod};
use crate::pricing::order::Stage;

/// The purchase bills of a contract that bills a plan or a fee at once; `None` of any other. Machine version 1 billed a
/// fee outside a plan without its discounts and taxes. `earlier` are the cycle's bills.
pub fn plan_purchases(input: &FoldInput<'_>, earlier: &[BillBody]) -> Option<Result<Vec<BillBody>, FoldError>> {
    purchases_with(input, earlier, &|bodies| further(input, bodies, earlier))
}

/// The same with another function to `subtract` the earlier bills.
pub(in crate::billing) fn purchases_with(
    input: &FoldInput<'_>,
    earlier: &[BillBody],
    subtract: &dyn Fn(Vec<BillBody>) -> Result<Vec<BillBody>, FoldError>,
) -> Option<Result<Vec<BillBody>, FoldError>> {
    let contract = input.contract.filter(|own| own.is_in_force(input.cycle))?;
    let expanded = || expand(contract, input.catalogue, input.hierarchy, input.cycle).map(|(whole, _)| whole);
    let whole = match input.machine {
        FIRST_MACHINE => contract.plans().any(|(own, _)| own.at_once).then(expanded)??,
        _ => contract
            .subscriptions
            .iter()
            .any(|own| own.at_once)
            .then(|| expanded().unwrap_or_else(|| contract.clone()))?,
    };
    let bought = only(input, &whole, |own| own.at_once);
    let is_beside = |line: &Line| match &line.source {
        Source::Fee { subscription, .. } => subscribes(&whole, subscription) && !subscribes(&bought, subscription),
        Source::Clause { clause, .. } => has_clause(&whole, clause) && !has_clause(&bought, clause),
        Source::Rounding | Source::Refund { .. } => false,
        Source::FreeUnits { .. } | Source::FreePool { .. } | Source::Price { .. } | Source::PricePart { .. } => true,
    };

    // What an interim bill has charged must not come back, so after one the purchase brings the usage since along.
    let all = match earlier.iter().flat_map(|body| &body.lines).any(is_beside) {
        true => fold(input),
        false => fold(&FoldInput { contract: Some(&bought), counters: Vec::new(), ..input.clone() }),
    };
    let is_bought = |line: &Line| match &line.source {
        Source::Fee { .. } => !is_beside(line),
        Source::Clause { clause, .. } => line.stage == Stage::Fees && is_prepayment(&bought, clause),
        _ => false,
    };
    let bills = all.and_then(subtract);
    Some(bills.map(|bills| bills.into_iter().filter(|body| body.lines.iter().any(is_bought)).collect()))
}

/// What a subscription to a plan is charged ahead in a cycle, up to and with a local day, as its payer pays it.
pub fn charged_ahead(input: &FoldInput<'_>, subscription: &str, day: Timestamp) -> Result<Money, FoldError> {
    let contract = input.contract.filter(|own| own.is_in_force(input.cycle));
    let expanded = contract.and_then(|own| expand(own, input.catalogue, input.hierarchy, input.cycle));
    let Some((whole, _)) = expanded else { return Ok(Money::ZERO) };
    let is_its = |own: &Subscription| own.id.as_str().rsplit_once('/').is_some_and(|(id, _)| id == subscription);
    let mut bought = only(input, &whole, |own| own.at_once || is_its(own));
    let until = input.hierarchy.calendar.instant(day);
    let payable = |contract: &Contract| {
        let bills =
            fold(&FoldInput { contract: Some(contract), counters: Vec::new(), interim: true, until, ..input.clone() })?;
        let what = || FoldError::Overflow { what: format!("the charge for subscription {subscription}") };
        checked_sum(bills.iter().map(|body| body.payable)).ok_or_else(what)
    };

    // Other purchases share credits and rounding with it, so it costs what it adds to them.
    let with = payable(&bought)?;
    bought.subscriptions.retain(|own| !is_its(own));
    Ok(Money(with.0 - payable(&bought)?.0))
}

/// A contract with only some of the fees that are due ahead, and without what its clauses charge by the cycle.
fn only(input: &FoldInput<'_>, whole: &Contract, is_wanted: impl Fn(&Subscription) -> bool) -> Contract {
    let mut own = whole.clone();
    own.subscriptions.retain(|own| {
        let fee = own.fee(input.catalogue, &input.hierarchy.calendar).map(|own| own.fee);
        is_wanted(own) && fee.is_some_and(|fee| fee.period == FeePeriod::Once || fee.due == FeeDue::Advance)
    });
    own.clauses.retain(|clause| match &clause.mechanism {
        Mechanism::Fee(_) => false,
        Mechanism::CustomLine(line) => !matches!(line.how, Custom::Flat(_)),
        _ => true,
    });
    own
}

fn subscribes(contract: &Contract, id: &ClauseId) -> bool {
    contract.subscriptions.iter().any(|own| own.id == *id)
}

fn has_clause(contract: &Contract, id: &ClauseId) -> bool {
    contract.clauses.iter().any(|own| own.id == *id)
}

fn is_prepayment(contract: &Contract, id: &ClauseId) -> bool {
    contract.clauses.iter().any(|own| own.id == *id && matches!(own.mechanism, Mechanism::Prepayment(_)))
}

//! Bills a plan's advance fees on their day, with their discounts, credits and taxes (docs/pricing/rules/bills.md).

pub use super::advance_charges::charged_ahead;
use reckoner_core::base::id::ClauseId;
use reckoner_core::pricing::order::Stage;
use reckoner_terms::contract::{Contract, Mechanism};

use super::advance_terms::advance_terms;
use super::plan_terms::expand;
use crate::body::bill::{BillBody, Line, Source};
use crate::fold::fold;
use crate::input::{FoldError, FoldInput};
use crate::invoicing::difference::further;

/// The purchase bills of a contract that bills a plan or a fee at once; `None` of any other. Machine version 1 billed a
/// fee outside a plan without its discounts and taxes. `earlier` are the cycle's bills.
pub fn plan_purchases(input: &FoldInput<'_>, earlier: &[BillBody]) -> Option<Result<Vec<BillBody>, FoldError>> {
    purchases_with(input, earlier, &|bodies| further(input, bodies, earlier))
}

/// The same with another function to `subtract` the earlier bills.
pub(crate) fn purchases_with(
    input: &FoldInput<'_>,
    earlier: &[BillBody],
    subtract: &dyn Fn(Vec<BillBody>) -> Result<Vec<BillBody>, FoldError>,
) -> Option<Result<Vec<BillBody>, FoldError>> {
    let contract = input.contract.filter(|own| own.is_in_force(input.cycle))?;
    let expanded =
        || expand(contract, input.catalogue, input.hierarchy, (input.cycle, input.rules)).map(|(whole, _)| whole);
    let whole = match input.rules.bills_catalogue_fees_at_once {
        false => contract.plans().any(|(own, _)| own.at_once).then(expanded)??,
        true => contract
            .subscriptions
            .iter()
            .any(|own| own.at_once)
            .then(|| expanded().unwrap_or_else(|| contract.clone()))?,
    };
    let bought = advance_terms(input, whole.clone(), |own| own.at_once);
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

fn subscribes(contract: &Contract, id: &ClauseId) -> bool {
    contract.subscriptions.iter().any(|own| own.id == *id)
}

fn has_clause(contract: &Contract, id: &ClauseId) -> bool {
    contract.clauses.iter().any(|own| own.id == *id)
}

fn is_prepayment(contract: &Contract, id: &ClauseId) -> bool {
    contract.clauses.iter().any(|own| own.id == *id && matches!(own.mechanism, Mechanism::Prepayment(_)))
}

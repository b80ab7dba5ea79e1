//! Computes the fees that subscriptions charge in advance, with the fold that will bill them.

use reckoner_core::base::money::{Money, checked_sum};
use reckoner_core::base::time::Timestamp;
use reckoner_terms::contract::Contract;
use reckoner_terms::subscriptions::subscription::Subscription;

use super::advance_terms::advance_terms;
use super::plan_terms::PlanTerms;
use crate::fold::{ExpandedTerms, fold_under};
use crate::fold_memory::FoldMemory;
use crate::input::{FoldError, FoldInput};

/// The advance fees of a subscription to a plan in a cycle, up to and including a local day, as its payer pays them.
pub fn charged_ahead(input: &FoldInput<'_>, subscription: &str, day: Timestamp) -> Result<Money, FoldError> {
    advance_increase(input.clone(), [None, ExpandedTerms::of(input).expanded], (&[subscription], day)).map(Money)
}

/// The increase of some subscriptions' advance fees from the first expanded contract to the second.
pub fn advance_increase(
    input: FoldInput<'_>,
    contracts: [Option<Contract>; 2],
    (ids, day): (&[&str], Timestamp),
) -> Result<i128, FoldError> {
    let memory = &mut FoldMemory::default();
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

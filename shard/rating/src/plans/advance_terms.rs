//! Selects the part of a contract that purchase bills and quotes charge.

use reckoner_core::pricing::document::fee::{FeeDue, FeePeriod};
use reckoner_terms::clauses::fee::Custom;
use reckoner_terms::contract::{Contract, Mechanism};
use reckoner_terms::subscriptions::subscription::Subscription;

use crate::input::FoldInput;

/// Keeps the wanted advance fees of an expanded contract, and drops the clauses that charge by the cycle.
pub(super) fn advance_terms(
    input: &FoldInput<'_>,
    mut contract: Contract,
    is_wanted: impl Fn(&Subscription) -> bool,
) -> Contract {
    contract.subscriptions.retain(|subscription| {
        let fee = subscription.fee(input.catalogue, &input.hierarchy.calendar).map(|scheduled| scheduled.fee);
        is_wanted(subscription) && fee.is_some_and(|fee| fee.period == FeePeriod::Once || fee.due == FeeDue::Advance)
    });
    contract.clauses.retain(|clause| match &clause.mechanism {
        Mechanism::Fee(_) => false,
        Mechanism::CustomLine(line) => !matches!(line.how, Custom::Flat(_)),
        _ => true,
    });
    contract
}

//! Selects the part of a contract that purchase bills and quotes charge.

use crate::billing::input::FoldInput;
use crate::contract::fee::Custom;
use crate::contract::subscription::Subscription;
use crate::contract::terms::{Contract, Mechanism};
use crate::pricing::document_fee::{FeeDue, FeePeriod};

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

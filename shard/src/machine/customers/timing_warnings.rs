//! Warns of plans whose months do not line up with the customer's billing cycles, and of changes
//! that a cancellation cuts short.

use crate::base::calendar::Calendar;
use crate::base::problem::{Problem, Severity};
use crate::base::time::CycleId;
use crate::contract::terms::Contract;
use crate::contract::timeline::{Phase, PhaseStatus, timeline};
use crate::pricing::catalogue::{Catalogue, DiscountSize};
use crate::pricing::document_fee::FeePeriod;

type CustomerTerms<'a> = (&'a Catalogue, &'a Calendar);

/// The first cycle from `first` on with a day on a plan that has a fee.
pub(in crate::machine) fn first_paid_cycle(
    contract: &Contract,
    (catalogue, calendar): CustomerTerms<'_>,
    first: CycleId,
) -> Option<CycleId> {
    let phases =
        contract.plans().flat_map(|(subscription, plan)| timeline(plan, &subscription.span, catalogue, calendar));
    let is_paid = |phase: &Phase<'_>| {
        phase.status == PhaseStatus::Active && phase.plan.fees.iter().any(|fee| !fee.fee.amount.is_zero())
    };
    let remaining = phases.filter(is_paid).filter(|phase| phase.span.end() > calendar.start(first));
    remaining.map(|phase| calendar.cycle_of(phase.span.from).max(first)).min()
}

/// Tiers and fixed discounts restart with each billing cycle, even if a monthly plan renews on another day.
pub(in crate::machine) fn other_months(
    before: &[Phase<'_>],
    after: &[Phase<'_>],
    (catalogue, calendar): CustomerTerms<'_>,
) -> Option<Problem> {
    let is_affected = |phase: &&Phase<'_>| {
        let renewal = phase.anchor.period(FeePeriod::Month, phase.span.from).until;
        let has_tiers =
            phase.plan.skus.values().any(|sku| catalogue.price(catalogue.sku(*sku).price).ladder.tiers.len() > 1);
        let has_amount_off =
            phase.plan.discounts.iter().any(|discount| matches!(discount.size, DiscountSize::Amount(_)));
        phase.status == PhaseStatus::Active
            && (has_tiers || has_amount_off)
            && calendar.start(calendar.cycle_of(renewal)) != renewal
    };
    let phase =
        after.iter().filter(is_affected).find(|phase| before.iter().all(|known| known.plan.name != phase.plan.name))?;
    Some(warning(
        format!(
            "the tiers and fixed discounts of plan {} restart with each billing cycle, not when the plan renews",
            phase.plan.name
        ),
        "to align them, sign customers up with `day` set to `first_charge`, or set `cycles.day` to the renewal day",
    ))
}

/// The same for the `phases` of a sign-up's plan.
#[doc(hidden)]
pub fn sign_up_warning(phases: &[Phase<'_>], catalogue: &Catalogue, calendar: &Calendar) -> Option<String> {
    other_months(&[], phases, (catalogue, calendar)).map(|problem| problem.to_string())
}

/// A new plan or number of seats does not withdraw a cancellation.
pub(in crate::machine) fn still_cancelled(contract: &Contract, id: &str, phases: &[Phase<'_>]) -> Option<Problem> {
    let (_, plan) = contract.plans().find(|(subscription, _)| subscription.id.as_str() == id)?;
    let is_cancelled = plan.changes.iter().rev().find_map(|change| change.cancels)?;
    let end = phases.last()?.span.to.filter(|_| is_cancelled)?;
    Some(warning(
        format!("subscription {id} is cancelled, and still ends on {}", end.date()),
        "to keep it running, reinstate it before that day",
    ))
}

pub(in crate::machine) fn warning(message: String, help: &str) -> Problem {
    Problem { path: Vec::new(), message, help: Some(help.to_owned()), severity: Severity::Warning }
}

//! Finds a customer's first paid cycle, and warns of changes that a cancellation cuts short.

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::problem::{Problem, Severity};
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_terms::contract::Contract;
use reckoner_terms::subscriptions::timeline::{Phase, PhaseStatus, timeline};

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

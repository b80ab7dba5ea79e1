//! Finds the fees that a new coupon does not reach, because an earlier cycle has charged them in advance.

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::problem::{Problem, Severity};
use reckoner_core::base::rules::Rules;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::fee::{FeeDue, FeePeriod};
use reckoner_terms::contract::{Clause, Contract};
use reckoner_terms::subscriptions::subscription::Subscription;

use super::plan_terms::expand;

/// Warns of a fee that is paid for the whole first cycle of a coupon.
pub fn missed_fee(
    coupon: &Clause,
    contract: &Contract,
    (catalogue, hierarchy): (&Catalogue, &Hierarchy),
) -> Option<Problem> {
    let (calendar, expanded) =
        (&hierarchy.calendar, expand(contract, catalogue, hierarchy, (coupon.effective, Rules::NEWEST)));
    let cycle = calendar.period(coupon.effective);
    let paid_period = |subscription: &Subscription| {
        let (scheduled, span) = (subscription.fee(catalogue, calendar)?, subscription.span.written(calendar));
        let fee = &scheduled.fee;
        let is_advance = fee.due == FeeDue::Advance && fee.period != FeePeriod::Once && !fee.amount.is_zero();
        let period = is_advance.then(|| scheduled.schedule.anchor.period(fee.period, cycle.from))?;
        let is_paid = span.from.max(period.from) < cycle.from && cycle.from < span.end() && cycle.until <= period.until;
        is_paid.then_some((scheduled.id, period))
    };
    let (fee, period) =
        expanded.as_ref().map_or(contract, |(whole, _)| whole).subscriptions.iter().find_map(paid_period)?;
    Some(Problem {
        path: Vec::new(),
        message: format!(
            "coupon {} takes nothing off fee {fee} before its renewal on {}, because a cycle before {} has charged \
             that fee in advance",
            coupon.id,
            period.until.date(),
            coupon.effective
        ),
        help: Some(format!(
            "to return a part of the fee, issue a credit note for its bill; to discount the renewal, the coupon must \
             apply in {}",
            calendar.cycle_of(period.until)
        )),
        severity: Severity::Warning,
    })
}

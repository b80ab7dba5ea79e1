//! The fees of a subscription to a plan as subscriptions of their own, each for as long as it stays the same
//! (docs/pricing/rules/plans.md).

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::ClauseId;
use reckoner_core::base::money::Quantity;
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::pricing::active::Span;
use reckoner_core::pricing::catalogue::{Fee, PlanFee};
use reckoner_core::pricing::document::fee::{FeeDue, FeePeriod, Prorate};
use reckoner_core::pricing::fee::{Reduction, Schedule};
use reckoner_terms::document::Settle;
use reckoner_terms::subscriptions::subscription::{ScheduledFee, SubscribedItem, Subscription};
use reckoner_terms::subscriptions::timeline::{Phase, PhaseStatus};

/// They are numbered in the order in which they begin, so what happens later renames none of them.
pub(crate) fn fees(own: &Subscription, phases: &[Phase<'_>], rules: Rules) -> Vec<Subscription> {
    let (mut all, mut paid_since) = (Runs::default(), None);
    for phase in phases {
        all.enter(phase, paid_since.filter(|_| rules.shares_progress && phase.settle != Settle::Full));
        paid_since = (phase.status == PhaseStatus::Active).then(|| paid_since.unwrap_or(phase.since));
    }
    all.fees.sort_by_key(|fee| fee.schedule.span.from);
    let subscription = |(number, fee): (u32, ScheduledFee)| Subscription {
        id: ClauseId::new(&format!("{}/{number}", own.id)).expect("the id of such a subscription leaves room"),
        span: fee.schedule.span,
        what: SubscribedItem::PlanFee(Box::new(fee)),
        who: own.who.clone(),
        at_once: own.at_once,
    };
    (1..).zip(all.fees).map(subscription).collect()
}

/// Whether a period's fees at list prices would be higher if the subscription had stayed as it was before a `change`.
/// The subscriber belongs to the customer during the `active` spans.
pub(super) fn lowers_fees(
    subscription: &Subscription,
    (phases, active): (&[Phase<'_>], &[Span]),
    (change, period): (Timestamp, &Period),
    rules: Rules,
) -> bool {
    let cost = |phases: &[Phase<'_>], active: &[Span]| {
        let mut sum = 0_i128;
        for run in fees(subscription, phases, rules) {
            let SubscribedItem::PlanFee(fee) = &run.what else { continue };
            for span in active.iter().filter_map(|span| span.and(&run.span)) {
                let parts = fee.fee.due_in(period, fee.quantity, &run.schedule(fee, span), Timestamp::END, false);
                sum = parts.iter().flatten().fold(sum, |sum, part| sum.saturating_add(part.amount.0));
            }
        }
        sum
    };
    let mut unchanged = Vec::from_iter(phases.iter().copied().filter(|phase| phase.span.from < change));
    let mut still_active = Vec::from_iter(active.iter().copied().filter(|span| span.from < change));
    unchanged
        .last_mut()
        .map(|phase| &mut phase.span)
        .into_iter()
        .chain(still_active.last_mut())
        .for_each(|span| span.to = None);
    // Each prorated part is rounded in its last decimal.
    cost(phases, active).saturating_add(2 * phases.len() as i128) < cost(&unchanged, &still_active)
}

/// The fees of the phases so far.
#[derive(Default)]
struct Runs<'c> {
    fees: Vec<ScheduledFee>,
    /// By the fee's id in its plan: the places of those that last to the end of the latest phase. There are several
    /// where seats were added in its last period.
    running: BTreeMap<&'c str, Vec<usize>>,
    charged_once: BTreeSet<&'c str>,
}

impl<'c> Runs<'c> {
    /// `paid_since` is the start of the active phases directly before this one.
    fn enter(&mut self, phase: &Phase<'c>, paid_since: Option<Timestamp>) {
        let mut ended = std::mem::take(&mut self.running);
        for own in &phase.plan.fees {
            let mut next = scheduled(own, phase);
            if own.fee.period == FeePeriod::Once {
                let is_due = phase.status != PhaseStatus::Paused && self.charged_once.insert(&own.id);
                self.fees.extend(Some(next).filter(|own| is_due && !own.quantity.is_zero()));
                continue;
            }

            // What ran before goes on where it can, and a new run takes the time that it leaves.
            let mut running = ended.remove(&*own.id).unwrap_or_default();
            match self.go_on(&mut running, &next, phase) {
                Some(end) if end == phase.span.end() => {
                    self.running.insert(&own.id, running);
                    continue;
                }
                Some(renewal) => {
                    (next.schedule.span.from, next.schedule.paid.from) = (renewal, renewal);
                    running.clear();
                }
                None => (),
            }
            if phase.status == PhaseStatus::Active && !next.quantity.is_zero() {
                next.schedule.follows = paid_since;
                self.replace_whole(&running, &mut next, phase);
                self.running.insert(&own.id, vec![self.fees.len()]);
                self.fees.push(next);
            }
            ended.insert(&own.id, running);
        }

        // What ends here is paid up to where the next phase is paid from, or under `full` for all of its period.
        for at in ended.into_values().flatten() {
            let paid = &mut self.fees[at].schedule.paid;
            if paid.to == Some(phase.span.from) {
                paid.to = (phase.settle != Settle::Full).then_some(phase.since);
            }
        }
    }

    /// Lets the fees that are `running` go on in a phase, and answers their new end; `None` where they cannot. What was
    /// paid in advance stays as it is, with its discounts, taxes and exchange rate: only the seats and the days that
    /// change are charged or come back.
    fn go_on(&mut self, running: &mut Vec<usize>, next: &ScheduledFee, phase: &Phase<'_>) -> Option<Timestamp> {
        let first = running.first().map(|at| &self.fees[*at]);
        first.filter(|first| phase.settle != Settle::Full && is_charged_alike(first, next))?;
        let renewal = phase.anchor.next(next.fee.period, phase.span.from);
        let is_prepaid = next.fee.due == FeeDue::Advance && renewal > phase.span.from;
        let more = next.quantity.0 - running.iter().map(|at| quantity_left(&self.fees[*at]).0).sum::<i128>();

        match phase.status {
            PhaseStatus::Active if more == 0 => (),
            PhaseStatus::Active if is_prepaid && more > 0 => {
                running.push(self.fees.len());
                self.fees.push(ScheduledFee { quantity: Quantity(more), ..next.clone() });
            }
            PhaseStatus::Active if is_prepaid => {
                let from = if next.fee.prorate == Prorate::None { Timestamp::FIRST } else { phase.since };
                self.reduce(running, -more, phase.span.from, Span { from, to: None });
            }
            PhaseStatus::Paused if is_prepaid && next.fee.prorate == Prorate::None => (),
            PhaseStatus::Paused if is_prepaid => {
                let span = Span { from: phase.span.from, to: Some(phase.span.end().min(renewal)) };
                self.reduce(running, i128::MAX, phase.span.from, span);
            }
            PhaseStatus::Active | PhaseStatus::Paused | PhaseStatus::Trial => return None,
        }

        // With the next period the seats are one fee again, or in a pause none.
        let is_plain = matches!(running[..], [only] if self.fees[only].schedule.reductions.is_empty());
        let lasts = (is_plain && phase.status == PhaseStatus::Active) || phase.span.end() <= renewal;
        let to = if lasts { phase.span.to } else { Some(renewal) };
        for at in running {
            (self.fees[*at].schedule.span.to, self.fees[*at].schedule.paid.to) = (to, to);
        }
        Some(to.unwrap_or(phase.span.end()))
    }

    /// Gives up at most so many of the fees that are running, those that were added last first.
    fn reduce(&mut self, running: &[usize], mut most: i128, day: Timestamp, span: Span) {
        for at in running.iter().rev() {
            let quantity = Quantity(quantity_left(&self.fees[*at]).0.min(most));
            most -= quantity.0;
            self.fees[*at].schedule.reductions.extend((quantity.0 > 0).then_some(Reduction { day, span, quantity }));
        }
    }

    /// A fee that is not prorated would be paid twice for the period, so the next one takes the place of those before.
    fn replace_whole(&mut self, before: &[usize], next: &mut ScheduledFee, phase: &Phase<'_>) {
        let first = before.first().map(|at| &self.fees[*at]);
        if let Some(first) = first.filter(|first| first.fee.prorate == Prorate::None && phase.settle != Settle::Full) {
            next.schedule.paid.from = first.schedule.paid.from;
            before.iter().for_each(|at| self.fees[*at].schedule.paid.to = Some(Timestamp::FIRST));
        }
    }
}

fn scheduled(own: &PlanFee, phase: &Phase<'_>) -> ScheduledFee {
    let mut schedule = Schedule::anchored(phase.span, Span { from: phase.since, ..phase.span }, phase.anchor);
    schedule.term_end = phase.plan.reservation.as_ref().and_then(|_| phase.term_end());
    ScheduledFee { id: own.sku.clone(), fee: own.fee.clone(), quantity: own.quantity(phase.seats), schedule }
}

/// How many of a fee were not given up for good.
fn quantity_left(own: &ScheduledFee) -> Quantity {
    let given_up = own.schedule.reductions.iter().filter(|own| own.span.to.is_none());
    Quantity(own.quantity.0 - given_up.map(|own| own.quantity.0).sum::<i128>())
}

/// Whatever the seats, and be it under another version of its plan.
fn is_charged_alike(before: &ScheduledFee, next: &ScheduledFee) -> bool {
    let same = Fee { sku: before.fee.sku, meter: before.fee.meter, ..next.fee.clone() };
    (&before.id, &before.fee, before.schedule.anchor) == (&next.id, &same, next.schedule.anchor)
}

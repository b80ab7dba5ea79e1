//! The fees of a subscription to a plan as subscriptions of their own, each for as long as it stays the same
//! (BILLING.md decision 23).

use std::collections::{BTreeMap, BTreeSet};

use crate::base::id::ClauseId;
use crate::base::money::Quantity;
use crate::base::time::Timestamp;
use crate::contract::document::Settle;
use crate::contract::subscription::{ScheduledFee, SubscribedItem, Subscription};
use crate::contract::timeline::{Phase, PhaseStatus};
use crate::pricing::active::Span;
use crate::pricing::catalogue::{Fee, PlanFee};
use crate::pricing::document_fee::{FeeDue, FeePeriod, Prorate};
use crate::pricing::fee::Schedule;

/// They are numbered in the order in which they begin, so what happens later renames none of them.
pub(super) fn fees(own: &Subscription, phases: &[Phase<'_>]) -> Vec<Subscription> {
    let mut all = Runs::default();
    phases.iter().for_each(|phase| all.enter(phase));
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
    fn enter(&mut self, phase: &Phase<'c>) {
        let mut ended = std::mem::take(&mut self.running);
        for own in &phase.plan.fees {
            if own.fee.period == FeePeriod::Once {
                let is_due = phase.status != PhaseStatus::Paused && self.charged_once.insert(&own.id);
                self.fees.extend(Some(scheduled(own, phase)).filter(|own| is_due && !own.quantity.is_zero()));
            } else if phase.status == PhaseStatus::Active {
                let (running, over) =
                    self.recur(scheduled(own, phase), phase, ended.remove(&*own.id).unwrap_or_default());
                self.running.insert(&own.id, running);
                ended.insert(&own.id, over);
            }
        }

        // What ends here is paid up to where the next phase is paid from, or under `full` for all of its period.
        for at in ended.into_values().flatten() {
            let paid = &mut self.fees[at].schedule.paid;
            if paid.to == Some(phase.span.from) {
                paid.to = (phase.settle != Settle::Full).then_some(phase.since);
            }
        }
    }

    /// Lets a fee follow those of its id that ran `before`. Answers the places of those that run on, and that end.
    fn recur(&mut self, mut next: ScheduledFee, phase: &Phase<'_>, mut before: Vec<usize>) -> (Vec<usize>, Vec<usize>) {
        let first = before.first().map(|at| &self.fees[*at]).filter(|_| phase.settle != Settle::Full);
        let more = Quantity(next.quantity.0 - before.iter().map(|at| self.fees[*at].quantity.0).sum::<i128>());
        let is_alike = first.is_some_and(|first| is_charged_alike(first, &next));

        // Seats that are added leave what was paid for the others as it is, with its discounts and exchange rate.
        let renewal = phase.anchor.next(next.fee.period, phase.span.from);
        let adds = more.0 > 0 && next.fee.due == FeeDue::Advance && renewal > phase.span.from;
        if is_alike && (more.is_zero() || adds) {
            before.extend(adds.then_some(self.fees.len()));
            self.fees.extend(adds.then(|| ScheduledFee { quantity: more, ..next.clone() }));
            let joins = before.len() > 1 && renewal < phase.span.end();
            let to = if joins { Some(renewal) } else { phase.span.to };
            for at in &before {
                (self.fees[*at].schedule.span.to, self.fees[*at].schedule.paid.to) = (to, to);
            }
            if !joins {
                return (before, Vec::new());
            }
            (next.schedule.span.from, next.schedule.paid.from, before) = (renewal, renewal, Vec::new());
        } else if next.quantity.is_zero() {
            return (Vec::new(), before);
        } else if let Some(first) = first.filter(|first| first.fee.prorate == Prorate::None) {
            // A fee that is not prorated would be paid twice for the period, so the new one takes its place.
            next.schedule.paid.from = first.schedule.paid.from;
            before.iter().for_each(|at| self.fees[*at].schedule.paid.to = Some(Timestamp::FIRST));
        }
        self.fees.push(next);
        (vec![self.fees.len() - 1], before)
    }
}

fn scheduled(own: &PlanFee, phase: &Phase<'_>) -> ScheduledFee {
    let schedule = Schedule { span: phase.span, paid: Span { from: phase.since, ..phase.span }, anchor: phase.anchor };
    ScheduledFee { id: own.sku.clone(), fee: own.fee.clone(), quantity: own.quantity(phase.seats), schedule }
}

/// Whatever the seats, and be it under another version of its plan.
fn is_charged_alike(before: &ScheduledFee, next: &ScheduledFee) -> bool {
    let same = Fee { sku: before.fee.sku, meter: before.fee.meter, ..next.fee.clone() };
    (&before.id, &before.fee, before.schedule.anchor) == (&next.id, &same, next.schedule.anchor)
}

//! One subscription to a plan with a reservation, as a cycle sees it.

use std::sync::Arc;

use reckoner_core::base::id::{ClauseId, PriceId, SkuId};
use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::base::time::Period;
use reckoner_core::pricing::active::Span;
use reckoner_core::pricing::document::fee::FeePeriod;
use reckoner_core::pricing::reservation::terms::ReservationTerms;
use reckoner_terms::subscriptions::subscription::{Subscriber, Subscription};
use reckoner_terms::subscriptions::timeline::Phase;

use crate::open_items::amounts::scaled;

/// All times are local.
#[derive(Clone, Debug)]
pub(crate) struct Reservation {
    pub id: ClauseId,
    pub plan: PriceId,
    pub terms: Arc<ReservationTerms>,
    pub owner: Subscriber,
    pub seats: Quantity,
    /// The term that was bought, whether it ends early or not.
    pub whole_term: Span,
    /// From its first hour to its actual end.
    pub term: Span,
    /// The parts of the cycle in which it has a budget.
    pub times: Vec<Period>,
    /// The one-time fees, each with its list price.
    pub upfront: Vec<(SkuId, Money)>,
}

impl Reservation {
    /// It runs during the `active` spans. `None` if the cycle lies outside the term. A term
    /// that ends with the cycle's start may have been cut short since the last close, so it still counts.
    pub fn new(subscription: &Subscription, phase: &Phase<'_>, active: &[Span], cycle: &Period) -> Option<Reservation> {
        let spans = Vec::from_iter(active.iter().filter_map(|span| span.and(&phase.span)));
        let term = Span { from: spans.first()?.from, to: spans.last()?.to };
        let upfront = phase.plan.fees.iter().filter(|charge| charge.fee.period == FeePeriod::Once).map(|charge| {
            (charge.sku.clone(), Money(scaled(charge.fee.amount.0, charge.quantity(phase.seats).0, Quantity::ONE.0)))
        });
        let terms = phase.plan.reservation.clone().filter(|_| term.from < cycle.until && cycle.from <= term.end())?;
        Some(Reservation {
            id: subscription.id.clone(),
            plan: phase.plan.name.clone(),
            terms,
            owner: subscription.who.clone(),
            seats: phase.seats,
            whole_term: Span { from: phase.span.from, to: phase.term_end() },
            term,
            times: spans.iter().filter_map(|span| span.part_of(cycle)).collect(),
            upfront: upfront.collect(),
        })
    }
}

//! Moves the effective cost of a reservation's fees to its Used and Unused rows, and describes its commitment.

use std::collections::BTreeMap;

use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::base::time::{HOUR, Period};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_core::pricing::catalogue::Plan;
use reckoner_core::pricing::document::fee::FeePeriod;
use reckoner_core::pricing::reservation::document::ReservationCategory;
use reckoner_rating::body::bill::{Line, LineKind, Source};
use reckoner_rating::reservations::memos::CycleMemo;
use reckoner_sdk::error::Error;
use reckoner_terms::changes::invoiced::plan_subscription;
use reckoner_terms::document::SubscriptionDocument;
use reckoner_terms::subscriptions::timeline::first_version;

use super::charges::{Category, Charge, Commitment, CommitmentStatus, charges};
use crate::invoice::issued::Invoice;
use crate::invoice::summary::voided_bill;

/// The [`charges`] of a bill, with the costs and the commitments of its reservations.
pub fn amortised_charges(invoice: &Invoice) -> Result<Vec<Charge<'_>>, Error> {
    if let Some(voided) = voided_bill(invoice) {
        return Ok(amortised_charges(voided)?.into_iter().map(Charge::negated).collect());
    }
    let mut all = charges(invoice)?;
    if !invoice.seller.has_reservations() {
        return Ok(all);
    }
    let subscriptions = invoice.contract.iter().flat_map(|contract| &contract.subscriptions);
    let subscriptions = subscriptions.map(|subscription| (subscription.id.as_str(), subscription)).collect();
    let reservations = Reservations { invoice, subscriptions };

    let (mut memos, mut used_rows) = (CycleMemo::of(&invoice.body), BTreeMap::new());
    for (position, charge) in all.iter_mut().enumerate() {
        if let Some(line @ Line { source: Source::Clause { clause, base, .. }, .. }) = charge.covered_by {
            let budget = line.quantity.zip(line.rate).and_then(|(units, rate)| Money::of(units, rate));
            let commitment = reservations.commitment(clause.as_str(), Some(CommitmentStatus::Used));
            charge.commitment =
                Some(Box::new(Commitment { quantity: budget.map(|budget| Quantity(budget.0)), ..commitment }));
            charge.effective = invoice.converted(*base)?;
            memos.entry(clause.to_string()).or_default().cost.0 -= charge.effective.0;
            used_rows.insert(clause.as_str(), position);
        } else if let Some(line) = charge.line.ok().filter(|line| reservations.is_price_of_fee(line)) {
            (charge.effective, charge.commitment) = (Money::ZERO, reservations.purchase(line).map(Box::new));
        }
    }

    // A bill before the close has no budget and no cost yet, so its Unused row offsets its Used rows.
    for (id, CycleMemo { budget, used, cost }) in memos {
        match used_rows.get(id.as_str()) {
            Some(position) if budget == used => all[*position].effective.0 += cost.0,
            None if budget == used && cost.is_zero() => (),
            _ => {
                let (quantity, status) = (Some(Quantity(budget.0 - used.0)), Some(CommitmentStatus::Unused));
                let commitment = Some(Box::new(Commitment { quantity, ..reservations.commitment(&id, status) }));
                let unused = Charge::new(Err("Unused reservation"), Category::Usage, Money::ZERO);
                all.push(Charge { effective: cost, commitment, ..unused });
            }
        }
    }
    Ok(all)
}

struct Reservations<'i> {
    invoice: &'i Invoice,
    subscriptions: BTreeMap<&'i str, &'i SubscriptionDocument>,
}

impl<'i> Reservations<'i> {
    /// `None` if an amendment has removed the subscription.
    fn plan(&self, id: &str) -> Option<&'i Plan> {
        let (subscription, calendar) = (self.subscriptions.get(id)?, &self.invoice.calendar);
        let versions = self.invoice.seller.catalogue_with_plans()?.plan(subscription.plan.as_ref()?);
        first_version(versions, subscription.version, calendar.written(subscription.from), calendar)
    }

    /// Without a quantity.
    fn commitment(&self, id: &str, status: Option<CommitmentStatus>) -> Commitment<'i> {
        let (body, plan) = (&self.invoice.body, self.plan(id));
        let owner = self.subscriptions.get(id).map(|known| known.account.as_ref().or(known.payer.as_ref()));
        let fee = plan.and_then(|plan| plan.fees.first()).zip(self.invoice.seller.catalogue_with_plans());
        Commitment {
            id: format!("{}/{id}", body.root),
            plan: plan.map_or(body.root.as_str(), |plan| plan.name.as_str()),
            category: plan
                .and_then(|plan| plan.reservation.as_ref())
                .map_or(ReservationCategory::Spend, |terms| terms.category),
            owner: owner.map_or(&body.payer, |account| account.unwrap_or(&body.root)),
            service: fee.map_or("", |(charge, catalogue)| &catalogue.meter(charge.fee.meter).service),
            status,
            is_upfront: false,
            quantity: None,
        }
    }

    /// Whether a line is a part of the net price of a reservation's fee, as rating counts it.
    fn is_price_of_fee(&self, line: &Line) -> bool {
        let is_fee = |sku: &str| {
            let plan = sku.split_once('/').zip(self.invoice.seller.catalogue_with_plans());
            let versions = plan.map_or(&[][..], |((name, _), catalogue)| catalogue.plan(name));
            let mut fees = versions.iter().filter(|plan| plan.reservation.is_some()).flat_map(|plan| &plan.fees);
            fees.any(|charge| charge.sku.as_str() == sku)
        };
        matches!(line.kind(), LineKind::Fee | LineKind::Discount | LineKind::Surcharge)
            && self.invoice.body.item(line).is_some_and(|item| is_fee(item.sku.as_str()))
    }

    /// The commitment of a fee's line, with the budget of the hours that it pays for.
    fn purchase(&self, line: &Line) -> Option<Commitment<'i>> {
        let Source::Fee { fee, subscription, part, .. } = &line.source else { return None };
        let (id, calendar) = (plan_subscription(subscription.as_str()), &self.invoice.calendar);
        let time = Period { from: calendar.instant(part.from), until: calendar.instant(part.until) };
        let budget = || {
            let per_hour = self.plan(id)?.reservation.as_ref()?.per_hour;
            let hourly = multiply_divide(per_hour.0, line.quantity?.0, Quantity::ONE.0, Rounding::HalfUp)?;
            multiply_divide(hourly, time.length().into(), HOUR.into(), Rounding::HalfUp).map(Quantity)
        };
        let mut fees = self.plan(id).into_iter().flat_map(|plan| &plan.fees);
        let is_upfront = fees.any(|charge| charge.sku == *fee && charge.fee.period == FeePeriod::Once);
        Some(Commitment { quantity: budget(), is_upfront, ..self.commitment(id, None) })
    }
}

//! Reads a customer together with its catalogue, and lists the changes that it can make.

use std::collections::BTreeSet;
use std::sync::Arc;

use reckoner_cluster::routing::context::Context;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::{DAY, Timestamp};
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::pricing::catalogue::{Catalogue, Plan, PlanFee, Sku};
use reckoner_core::pricing::rate::Tier;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{
    ListSubscriptionsRequest, OfferPrice, PlanChoice, PlanChoiceFee, PostalAddress, PriceTier, SelfServiceChoices,
    SellerOffer, SubscriptionSummary,
};
use reckoner_shard::machine::query::View;
use reckoner_terms::clauses::agreement::Agreements;
use serde::Serialize;

use super::permission::Permission;
use crate::access::caller::{self, Caller};
use crate::api::customers::{amendment, subscriptions, texts};
use crate::api::wire;

const OFFER_PRICES_MAX: usize = 100;

/// A customer as it is now, with the catalogue version whose `self_service` applies.
pub(super) struct Storefront {
    pub root: AccountId,
    pub view: Arc<View>,
    pub catalogue: Arc<Catalogue>,
    /// In the customer's time zone.
    pub today: Timestamp,
    pub agreements: Agreements,
}

impl Storefront {
    pub async fn read(context: &Arc<Context>, customer: &str) -> Result<Storefront, ApiError> {
        let root = wire::account_in(customer)?;
        let (view, now) = (wire::read_of(context, &root, None).await?.1.view, caller::now(context));
        let (hierarchy, agreements) = (view.hierarchy(&root)?, view.agreements_at(&root, now)?);
        let catalogue = amendment::newest_catalogue(context, &view, &hierarchy).await?;
        let today = Timestamp(hierarchy.calendar.local(now).0.div_euclid(DAY) * DAY);
        Ok(Storefront { root, view, catalogue, today, agreements })
    }

    /// The subscriptions that have not ended.
    pub async fn subscriptions(&self, context: &Arc<Context>) -> Result<Vec<SubscriptionSummary>, ApiError> {
        let request = ListSubscriptionsRequest { customer: self.root.to_string(), freshness: None };
        let mut all = subscriptions::list(context, request).await?.subscriptions;
        all.retain(|subscription| subscription.status != "ended");
        Ok(all)
    }

    pub fn is_listed(&self, plan: &str) -> bool {
        self.catalogue.self_service.plans.iter().any(|name| name == plan)
    }

    /// Today's version of a plan, if the customer can choose it.
    pub fn offered_plan(&self, name: &str) -> Option<&Plan> {
        let plan = self.catalogue.plan(name).iter().rfind(|version| version.effective <= self.today)?;
        let is_agreed = plan.services.iter().all(|service| self.agreements.offer(service).is_some());
        (self.is_listed(name) && is_agreed).then_some(plan)
    }

    /// The subscriptions that `plan` would compete with: those to the operator's plans, or to the same service.
    pub fn alternatives<'s>(&self, plan: &Plan, all: &'s [SubscriptionSummary]) -> Vec<&'s SubscriptionSummary> {
        let service_of = |name: &str| self.catalogue.plan(name).last().and_then(|other| other.services.first());
        all.iter().filter(|subscription| service_of(&subscription.plan) == plan.services.first()).collect()
    }

    pub async fn choices(&self, context: &Arc<Context>, caller: &Caller) -> Result<SelfServiceChoices, ApiError> {
        let (offered, currency) = (&self.catalogue.self_service, self.catalogue.currency);
        let may = |permission: Permission| permission.is_held_by(caller);
        let mut choices = SelfServiceChoices { currency: currency.to_string(), ..Default::default() };
        if may(Permission::Credits) {
            choices.credits = offered.credits.iter().map(|amount| amount.digits(currency)).collect();
        }

        let has_plans = !offered.plans.is_empty() && (may(Permission::Plans) || may(Permission::Cancel));
        let current = if has_plans { self.subscriptions(context).await? } else { Vec::new() };
        if may(Permission::Plans) {
            choices.plans = offered.plans.iter().filter_map(|name| self.plan_choice(name, &current)).collect();
            choices.max_seats = offered.max_seats;
        }
        if may(Permission::Cancel) && offered.cancel {
            choices.cancellable = current
                .iter()
                .filter(|subscription| self.is_listed(&subscription.plan))
                .map(|subscription| subscription.id.clone())
                .collect();
        }

        if may(Permission::Offers) {
            choices.offers = offered.offers.iter().map(|(service, name)| self.seller_offer(service, name)).collect();
        }
        if may(Permission::Address) && offered.address {
            choices.address = Some(self.address(context).await?);
        }
        Ok(choices)
    }

    fn plan_choice(&self, name: &str, current: &[SubscriptionSummary]) -> Option<PlanChoice> {
        let plan = self.offered_plan(name)?;
        let (alternatives, mut choice) = (self.alternatives(plan, current), PlanChoice::default());
        if !alternatives.is_empty() {
            choice.subscription =
                alternatives.iter().find(|subscription| self.is_listed(&subscription.plan))?.id.clone();
        }
        choice.plan = name.to_owned();
        choice.service = plan.services.first().map(ToString::to_string).unwrap_or_default();
        choice.fees = plan.fees.chunk_by(|one, next| one.sku == next.sku).map(|tiers| self.fee_out(tiers)).collect();
        Some(choice)
    }

    /// A fee without seat tiers has one entry in `tiers`.
    fn fee_out(&self, tiers: &[PlanFee]) -> PlanChoiceFee {
        let (fee, mut out) = (&tiers[0], PlanChoiceFee::default());
        out.name = self.catalogue.sku(fee.fee.sku).name.as_deref().unwrap_or(&fee.id).to_owned();
        out.amount = if tiers.len() == 1 { fee.fee.amount.to_string() } else { String::new() };
        out.period = name_of(fee.fee.period);
        out.per_seat = fee.free_seats.is_some();
        out
    }

    fn seller_offer(&self, service: &str, name: &str) -> SellerOffer {
        let catalogue = &self.catalogue;
        let meters = catalogue.meters().iter().filter(|meter| *meter.service == *service);
        let meters = meters.filter_map(|meter| catalogue.meter_by_id(meter.id.as_str()));
        let skus: BTreeSet<_> = meters.flat_map(|meter| catalogue.skus_of(meter)).collect();

        let mut offer = SellerOffer { service: service.to_owned(), name: name.to_owned(), ..Default::default() };
        offer.accepted = self.agreements.offer(service).is_some();
        offer.prices = skus.into_iter().take(OFFER_PRICES_MAX).map(|sku| self.price_out(catalogue.sku(*sku))).collect();
        offer
    }

    fn price_out(&self, sku: &Sku) -> OfferPrice {
        let price = self.catalogue.price(sku.price);
        let ladder = price.changes.iter().rfind(|(from, _)| *from <= self.today).map_or(&price.ladder, |(_, new)| new);
        let tier_out = |tier: &Tier| PriceTier {
            up_to: tier.end.map(|end| end.to_string()).unwrap_or_default(),
            rate: tier.rate.to_string(),
            flat: tier.flat.to_string(),
        };
        OfferPrice {
            name: sku.name.as_deref().unwrap_or(sku.id.as_str()).to_owned(),
            unit: ladder
                .package
                .map_or_else(|| sku.unit.to_string(), |package| format!("{} {}", package.size, sku.unit)),
            model: name_of(ladder.model),
            tiers: ladder.tiers.iter().map(tier_out).collect(),
        }
    }

    /// The profile's address, or else the contract's.
    pub async fn address(&self, context: &Context) -> Result<PostalAddress, ApiError> {
        let (root, profile) = (self.root.clone(), self.view.profile(&self.root)?);
        let contracts = self.view.contracts(&root)?;
        let recipient = texts::on_worker(context, move || {
            let contract = contracts.last().and_then(|version| version.document().ok());
            Ok(profile.recipient(contract.as_ref().and_then(|contract| BillToDocument::of(&contract.bill_to, &root))))
        });
        let BillToDocument { address: lines, country, tax_id, city, postal_code, state, .. } = recipient.await?;
        let [city, postal_code, state] = [city, postal_code, state].map(Option::unwrap_or_default);
        let address = PostalAddress {
            lines,
            country: country.unwrap_or_default(),
            tax_id: tax_id.unwrap_or_default(),
            city,
            postal_code,
            state,
        };
        Ok(address)
    }
}

/// The name that a document has for a variant.
fn name_of(variant: impl Serialize) -> String {
    serde_json::to_value(variant).ok().and_then(|name| name.as_str().map(str::to_owned)).unwrap_or_default()
}

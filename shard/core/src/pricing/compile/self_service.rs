//! Checks a catalogue's `sign_up` and `self_service`.

use std::collections::BTreeMap;

use super::ladder::number;
use crate::base::money::Money;
use crate::base::problem::{DocumentPath, Problems};
use crate::pricing::document::CatalogueDocument;
use crate::pricing::lifetime::Lifetime;
use crate::pricing::limits::FLAT_MAX;
use crate::pricing::self_service::SelfService;
use crate::pricing::sign_up::BillingDay;

/// Entries of each list. The customer's page shows them all.
const CHOICES_MAX: usize = 100;

const SEATS_MAX: u32 = 1_000_000;

pub(in crate::pricing) fn check_sign_up(catalogue: &CatalogueDocument, path: &DocumentPath, problems: &mut Problems) {
    if let Some(Err(why)) = catalogue.sign_up.day.as_deref().map(str::parse::<BillingDay>) {
        problems.error(&path.key("day"), why, BillingDay::HELP);
    }
    if let Some(Err(why)) = catalogue.sign_up.prepaid_expires_after.as_deref().map(str::parse::<Lifetime>) {
        problems.error(&path.key("prepaid_expires_after"), why, Lifetime::HELP);
    }
    for (index, service) in catalogue.sign_up.prepaid_services.iter().enumerate() {
        if catalogue.meters.iter().all(|meter| meter.service != *service) {
            let message = format!("no meter has the service '{service:.128}'");
            problems.error(&path.key("prepaid_services").index(index), message, "use the `service` of a meter");
        }
    }
}

pub(in crate::pricing) fn compile(catalogue: &CatalogueDocument, problems: &mut Problems) -> SelfService {
    let (document, top) = (&catalogue.self_service, DocumentPath::top().key("self_service"));
    for (field, list) in [("plans", &document.plans), ("credits", &document.credits), ("offers", &document.offers)] {
        if list.len() > CHOICES_MAX {
            let message = format!("`{field}` has {} entries, but the limit is {CHOICES_MAX}", list.len());
            problems.error(&top.key(field), message, "offer fewer choices");
            return SelfService::default();
        }
        if let Some(index) = (0..list.len()).find(|index| list[..*index].contains(&list[*index])) {
            let message = format!("'{:.128}' is listed twice", list[index]);
            problems.error(&top.key(field).index(index), message, "remove the duplicate");
        }
    }
    if let Some(seats) = document.max_seats.filter(|seats| !(1..=SEATS_MAX).contains(seats)) {
        let help = format!("use a number from 1 to {SEATS_MAX}, or remove `max_seats`");
        problems.error(&top.key("max_seats"), format!("`max_seats` cannot be {seats}"), help);
    }
    check_plans(catalogue, &top, problems);
    SelfService {
        plans: document.plans.clone(),
        max_seats: document.max_seats.unwrap_or(0),
        cancel: document.cancel,
        credits: credits(catalogue, &top.key("credits"), problems),
        offers: offers(catalogue, &top.key("offers"), problems),
        address: document.address,
    }
}

/// Plans can be applied after their catalogue, so an unknown name is only a warning.
fn check_plans(catalogue: &CatalogueDocument, top: &DocumentPath, problems: &mut Problems) {
    let document = &catalogue.self_service;
    for (index, name) in document.plans.iter().enumerate() {
        if !catalogue.plans.is_empty() && catalogue.plans.iter().all(|plan| plan.name != *name) {
            let message = format!("catalogue {} has no plan '{name:.128}', so it is not offered", catalogue.name);
            problems.warning(&top.key("plans").index(index), message, "apply the plan, or correct the name");
        }
    }
    if document.plans.is_empty() && (document.cancel || document.max_seats.is_some()) {
        let message = "`cancel` and `max_seats` apply only to the plans in `plans`, which is empty";
        problems.error(top, message, "list the plans that customers can manage");
    }
    if catalogue.terms.is_empty() && !(document.plans.is_empty() && document.credits.is_empty()) {
        let message = "customers pay for their purchases by card, but the catalogue has no collection policy";
        problems.warning(top, message, "add a policy under `terms`");
    }
}

fn credits(catalogue: &CatalogueDocument, path: &DocumentPath, problems: &mut Problems) -> Vec<Money> {
    let currency = catalogue.currency;
    let amount = |(index, text): (usize, &String)| {
        let amount: Money = number(text, "amount", FLAT_MAX, &path.index(index), problems);
        let is_payable = |amount: Money| {
            !amount.is_zero() && amount.round(currency.minor_unit() as i32, Default::default()) == Some(amount)
        };
        if text.parse().is_ok_and(|written| !is_payable(written)) {
            let help = format!("use an amount above 0 with at most {} decimals", currency.minor_unit());
            problems.error(&path.index(index), format!("a customer cannot pay {text:.40} {currency}"), help);
        }
        amount
    };
    catalogue.self_service.credits.iter().enumerate().map(amount).collect()
}

fn offers(catalogue: &CatalogueDocument, path: &DocumentPath, problems: &mut Problems) -> BTreeMap<String, String> {
    let offer = |(index, id): (usize, &String)| {
        let service = catalogue.services.iter().find(|service| service.id == *id && service.seller.is_some());
        if service.is_none() {
            let help = "set `seller` for the service in `services`, or remove it from `offers`";
            problems.error(&path.index(index), format!("service '{id:.128}' has no seller"), help);
        }
        Some((id.clone(), service?.name.clone().unwrap_or_else(|| id.clone())))
    };
    catalogue.self_service.offers.iter().enumerate().filter_map(offer).collect()
}

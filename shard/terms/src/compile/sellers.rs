//! Checks a contract against the marketplace: a buyer's agreements and clauses.

use reckoner_core::base::id::check_name;
use reckoner_core::base::problem::DocumentPath;
use reckoner_core::pricing::catalogue::Catalogue;

use super::Compiler;
use crate::clauses::agreement::{AGREEMENTS_MAX, AgreementDocument, Agreements};
use crate::contract::{Clause, Mechanism};
use crate::document::SubscriptionDocument;

impl Compiler<'_> {
    pub(crate) fn agreements(&mut self, clauses: &[Clause]) -> Agreements {
        let (entries, top) = (self.entries, DocumentPath::top());
        let agreements = Agreements::of(entries.agreements);
        if entries.agreements.len() > AGREEMENTS_MAX {
            let message = format!("the contract has more than {AGREEMENTS_MAX} agreements");
            self.problems.error(&top.key("agreements"), message, "remove those that are no longer used");
            return agreements;
        }
        for (index, own) in entries.agreements.iter().enumerate() {
            self.check_agreement(own, &entries.agreements[..index], &top.key("agreements").index(index));
        }

        let Some(catalogue) = self.catalogue.filter(|own| own.has_sellers()) else { return agreements };
        for (index, own) in entries.subscriptions.iter().enumerate() {
            let has_ended = own.to.is_some_and(|to| to <= self.document.effective.start());
            let mut services = subscribed_services(own, catalogue).filter(|_| !has_ended);
            if let Some(service) = services.find(|own| agreements.offer(own).is_none()) {
                self.problems.error(
                    &top.key("subscriptions").index(index),
                    format!(
                        "subscription {} is for a seller's service, '{service}', but there is no agreement",
                        own.id
                    ),
                    format!("add `agreements: [{{ service: {service} }}]` to the customer's contract"),
                );
            }
        }
        for (index, clause) in clauses.iter().enumerate().filter(|_| !self.work.trusts()) {
            self.warn_of_sellers(clause, catalogue, &top.key("clauses").index(index));
            self.warn_of_top_up(clause, catalogue, &top.key("clauses").index(index));
        }
        agreements
    }

    fn check_agreement(&mut self, own: &AgreementDocument, earlier: &[AgreementDocument], path: &DocumentPath) {
        let service = &own.service;
        if let Err(error) =
            check_name("service", service).and(own.offer.iter().try_for_each(|own| check_name("offer", own)))
        {
            return self.problems.refuse(path, error);
        }
        if earlier.iter().any(|other| other.service == *service) {
            self.problems.error(path, format!("service '{service}' has two agreements"), "keep one of them");
        }
        // No error, because a service may lose its seller while contracts still list it.
        if let Some(catalogue) = self.catalogue.filter(|own| own.seller_of(service).is_none()) {
            let message = format!("service '{service}' has no seller in catalogue {}", catalogue.name);
            let help = "set `seller` for the service in the catalogue's `services`, or remove the agreement";
            let help = self.spelling.help(service, catalogue.sellers_services(), help);
            self.problems.warning(&path.key("service"), message, help);
        }
    }

    /// Warns of a minimum or a commitment for one seller's service whose charge is not that seller's.
    fn warn_of_top_up(&mut self, clause: &Clause, catalogue: &Catalogue, path: &DocumentPath) {
        let (charged, field) = match &clause.mechanism {
            Mechanism::Minimum(own) => (&*own.service, "service"),
            Mechanism::Commitment(_) => (clause.id.as_str(), "id"),
            _ => return,
        };
        let named = catalogue.sellers_services().find(|own| clause.scope.names_exactly(own));
        if let Some(service) = named.filter(|own| clause.scope.services() == Some(1) && *own != charged) {
            let message = format!("a shortfall under clause {} is your income, not a sale of '{service}'", clause.id);
            self.problems.warning(
                path,
                message,
                format!("to pass it on to the seller, set the clause's `{field}` to {service}"),
            );
        }
    }

    /// Warns of a clause whose scope matches only charges of sellers that the clause does not reach.
    fn warn_of_sellers(&mut self, clause: &Clause, catalogue: &Catalogue, path: &DocumentPath) {
        let is_out_of_reach = |service: &str| catalogue.seller_of(service).is_some() && !clause.reaches_seller(service);
        let mut services = clause.scope.reach(catalogue, self.work).map(|(meter, _)| &meter.service);
        let Some(service) = services.next().filter(|own| !clause.scope.is_everything() && is_out_of_reach(own)) else {
            return;
        };
        if services.all(|own| is_out_of_reach(own)) {
            let help = match clause.mechanism {
                Mechanism::Credit(_) | Mechanism::Prepayment(_) => {
                    "credits and prepayments never pay for a seller's service; use a `fixed_discount` that names it"
                        .into()
                }
                _ => format!("add `service: {service}` to the scope, without a `*`; the seller then funds the clause"),
            };
            let message = format!("clause {} has no effect, because '{service}' is a seller's service", clause.id);
            self.problems.warning(path, message, help);
        }
    }
}

/// The sellers' services that a subscription charges for.
fn subscribed_services<'c>(own: &'c SubscriptionDocument, catalogue: &'c Catalogue) -> impl Iterator<Item = &'c str> {
    let plans = own.plan.iter().chain(own.changes.iter().flat_map(|change| &change.plan));
    let of_plans = plans.flat_map(|name| catalogue.plan(name)).flat_map(|plan| &plan.services);
    let of_fee = own.fee.iter().filter_map(|id| Some(catalogue.fee_by_id(id)?.meter));
    let of_sku = own.sku.iter().filter_map(|id| catalogue.first_meter(catalogue.sku_by_id(id)?));
    let meters = of_fee.chain(of_sku).filter(|meter| catalogue.has_seller(*meter));
    of_plans.chain(meters.map(|meter| &catalogue.meter(meter).service)).map(|service| &**service)
}

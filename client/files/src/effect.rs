//! What a cycle's bills are made of, as a node tells it, and what other documents would make of the same counters.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::base::hash::hex;
use reckoner_core::base::id::{AccountId, BadId, CatalogueName};
use reckoner_core::base::money::{BadNumber, Money};
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_rating::body::bill::{BillBody, Line, Source};
pub use reckoner_sdk::client::CatalogueTexts;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{self, DocumentsReply, EffectCause, EffectRow, PostedBefore};
use reckoner_terms::balance::BalanceKey;
use reckoner_terms::document::ContractDocument;

use crate::bundle::{Bundle, BundledBill, BundledTerms, Documents, FORMAT};
use crate::draft_dates::{moved_catalogue, moved_contract, with_new_terms};

/// The causes of a difference that are named, the largest first.
const CAUSES_MAX: usize = 5;

/// Documents that are not applied yet.
#[derive(Debug, Default)]
pub struct Proposal {
    pub catalogues: Vec<CatalogueDocument>,
    pub hierarchies: Vec<HierarchyDocument>,
    pub contracts: Vec<ContractDocument>,
}

/// The bundle of some bills of a cycle, without its counters for people.
pub fn bundle_of(
    customer: &AccountId,
    cycle: CycleId,
    documents: DocumentsReply,
    catalogues: &CatalogueTexts,
    mut bills: Vec<BundledBill>,
) -> Result<Bundle, Error> {
    let catalogue = |version: Option<proto::Version>| {
        let json = version.and_then(|own| catalogues.get(&own.hash));
        let json = json.ok_or_else(|| unreadable("catalogue", "the response does not specify a version"))?;
        CatalogueDocument::from_json(json).map_err(|error| unreadable("catalogue", error))
    };

    // Each set of terms in the contract year has its own catalogue and balances.
    let mut year_terms = Vec::new();
    for terms in documents.year_terms {
        let first = terms.first.parse().map_err(|error: BadId| unreadable("contract year", error))?;
        year_terms.push(BundledTerms {
            catalogue: catalogue(terms.catalogue)?,
            first,
            brought: balances(terms.brought)?,
        });
    }

    // A refund needs the earlier postings to be computed again.
    for PostedBefore { body_hash, posted } in documents.refunds {
        if let Some(refund) = bills.iter_mut().find(|bill| bill.body_hash == hex(&body_hash)) {
            refund.posted = balances(posted)?;
        }
    }

    let contract = documents.contracts.first().map(|contract| ContractDocument::from_json(&contract.json)).transpose();
    let basis = (!documents.basis.is_empty()).then(|| serde_json::from_slice(&documents.basis)).transpose();
    Ok(Bundle {
        format: FORMAT,
        customer: customer.clone(),
        cycle,
        payer: None,
        bills,
        hierarchy: HierarchyDocument::from_json(&documents.hierarchy)
            .map_err(|error| unreadable("hierarchy", error))?,
        catalogue: catalogue(documents.catalogue)?,
        contract: contract.map_err(|error| unreadable("contract", error))?,
        basis: basis.map_err(|error| unreadable("contract", error))?.unwrap_or_default(),
        balances: balances(documents.balances)?,
        drawn_later: balances(documents.drawn_later)?,
        year_terms,
        counters: Vec::new(),
        archive: hex(&documents.counters),
    })
}

/// A proposed contract as the cluster would store it, with the grants of the `stored` one.
pub fn with_grants(
    mut proposed: ContractDocument,
    stored: Option<&ContractDocument>,
) -> Result<ContractDocument, Error> {
    if let Some(stored) = stored {
        proposed.inherit_grants(stored).map_err(|refusal| Error::invalid(refusal.detail))?;
        proposed.inherit_subscriptions(stored, &|_| true);
    }
    Ok(proposed)
}

impl Proposal {
    /// Whether any of its documents is of a customer, or of the catalogue that it has.
    pub fn concerns(&self, customer: &str, catalogue: &str) -> bool {
        self.catalogues.iter().any(|own| own.name.as_str() == catalogue) || self.has_documents_of(customer)
    }

    /// For each payer and currency, what the counters of a bundle come to by its own documents and by these. A document
    /// that begins later is taken as if it began with the cycle: that is the question.
    pub fn effect(&self, bundle: &Bundle) -> Result<Vec<EffectRow>, Error> {
        let (customer, cycle) = (&bundle.customer, bundle.cycle);
        let catalogue =
            self.catalogue_for(customer, &bundle.catalogue.name).map(|own| as_of(own, &bundle.catalogue, cycle));
        let contract = self.contracts.iter().filter(|own| own.root == *customer).max_by_key(|own| own.effective);
        let calendar = bundle.hierarchy.cycles.calendar().unwrap_or_default();
        let contract =
            contract.map(|draft| with_grants(moved_contract(draft, cycle, &calendar), bundle.contract.as_ref()));
        let contract = contract.transpose()?;
        let hierarchy = self.hierarchies.iter().rfind(|own| own.root == *customer && !own.partial);
        let before = bundle.fold(bundle.documents())?;
        let after = bundle.fold(Documents {
            hierarchy: hierarchy.unwrap_or(&bundle.hierarchy),
            catalogue: catalogue.as_ref().unwrap_or(&bundle.catalogue),
            contract: contract.as_ref().or(bundle.contract.as_ref()),
        })?;
        Ok(effect_rows(customer, &before, &after))
    }

    /// The proposed version of a catalogue that would apply to a customer.
    pub fn catalogue_for(&self, customer: &AccountId, name: &CatalogueName) -> Option<&CatalogueDocument> {
        let is_its = |own: &&CatalogueDocument| own.name == *name && !own.not_for.contains(customer);
        self.catalogues.iter().filter(is_its).max_by_key(|own| own.effective)
    }

    /// Whether it has a hierarchy or a contract of a customer.
    pub fn has_documents_of(&self, customer: &str) -> bool {
        self.hierarchies.iter().any(|own| own.root.as_str() == customer)
            || self.contracts.iter().any(|own| own.root.as_str() == customer)
    }
}

/// A proposed catalogue as if it had replaced the `current` one by a cycle.
pub fn as_of(proposed: &CatalogueDocument, current: &CatalogueDocument, cycle: CycleId) -> CatalogueDocument {
    let plans = with_new_terms(&proposed.plans, |plan| !current.plans.contains(plan), cycle);
    CatalogueDocument { plans, ..moved_catalogue(proposed, current, cycle) }
}

/// Compares a customer's bills under two sets of documents, by payer and currency.
pub fn effect_rows(customer: &AccountId, before: &[BillBody], after: &[BillBody]) -> Vec<EffectRow> {
    let mut pairs: BTreeMap<_, [&[BillBody]; 2]> = BTreeMap::new();
    for (side, bodies) in [before, after].into_iter().enumerate() {
        for body in bodies {
            pairs.entry((&body.payer, body.currency)).or_default()[side] = std::slice::from_ref(body);
        }
    }
    let rows = pairs.into_iter().map(|((payer, currency), pair)| {
        let [before, after] = pair.map(|own| own.first().map_or(Money::ZERO, BillBody::charged));
        let [before, after, difference] = [before, after, Money(after.0 - before.0)].map(|own| own.digits(currency));
        let (customer, payer, currency) = (customer.to_string(), payer.to_string(), currency.to_string());
        EffectRow {
            customer,
            payer,
            currency,
            before,
            after,
            difference,
            because: causes(pair),
            problem: String::new(),
        }
    });
    rows.collect()
}

/// The prices and clauses that come to something else in the second bill than in the first.
fn causes(pair: [&[BillBody]; 2]) -> Vec<EffectCause> {
    let [before, after] = pair.map(by_maker);
    let of = |sums: &BTreeMap<String, Money>, what: &String| sums.get(what).map_or(0, |own| own.0);
    let names: BTreeSet<&String> = before.keys().chain(after.keys()).filter(|own| *own != "rounding").collect();
    let mut all: Vec<_> = names.into_iter().map(|what| (what, of(&after, what) - of(&before, what))).collect();
    all.sort_by_key(|(_, difference)| -difference.abs());
    let named = all.into_iter().filter(|(_, difference)| *difference != 0).take(CAUSES_MAX);
    named
        .map(|(what, difference)| EffectCause { what: what.clone(), difference: Money(difference).to_string() })
        .collect()
}

/// What bills come to by the price, pool, subscription or clause that made their lines.
pub fn by_maker(bodies: &[BillBody]) -> BTreeMap<String, Money> {
    let mut sums = BTreeMap::new();
    for line in bodies.iter().flat_map(|body| &body.lines) {
        add(&mut sums, maker(line), line.amount);
    }
    sums
}

fn maker(line: &Line) -> String {
    match &line.source {
        Source::FreeUnits { price } | Source::Price { price, .. } => format!("price {price}"),
        Source::FreePool { pool } => format!("pool {pool}"),
        Source::PricePart { price, .. } => format!("price {price}"),
        Source::Fee { subscription, .. } => format!("subscription {subscription}"),
        Source::Clause { clause, .. } => format!("clause {clause}"),
        Source::Rounding => "rounding".to_owned(),
        Source::Refund { number } => format!("refund of {number}"),
    }
}

pub fn add(sums: &mut BTreeMap<String, Money>, what: String, amount: Money) {
    // Bills were summed without overflow when they were made, so parts of them can be.
    sums.entry(what).or_default().0 += amount.0;
}

fn balances(all: Vec<proto::BalanceBefore>) -> Result<BTreeMap<BalanceKey, Money>, Error> {
    let read = |own: proto::BalanceBefore| {
        let key = own.name.parse().map_err(|error: BadId| unreadable("balances", error))?;
        Ok((key, own.used.parse().map_err(|error: BadNumber| unreadable("balances", error))?))
    };
    all.into_iter().map(read).collect()
}

fn unreadable(what: &str, why: impl std::fmt::Display) -> Error {
    Error::invalid(format!("cannot read the {what}: {why}; use a newer client"))
}

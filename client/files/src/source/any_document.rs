//! A document of any kind.

use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::base::id::CatalogueName;
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_core::pricing::document::plan::PlanDocument;
use reckoner_core::pricing::shared_terms::{SharedKind, SharedTerms};
use reckoner_sdk::proto;
use reckoner_terms::document::ContractDocument;

/// One document of any kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Document {
    Catalogue(Box<CatalogueDocument>),
    Hierarchy(Box<HierarchyDocument>),
    Contract(Box<ContractDocument>),
    /// Until `join_plans` has put it into its catalogue, without which no node takes it.
    Plan(Box<PlanDocument>),
    /// A shared contract or tax rates. These go into their catalogue like a plan.
    Shared(Box<SharedTerms>),
}

impl Document {
    /// The word in the field `kind`.
    pub fn kind(&self) -> &'static str {
        match self {
            Document::Catalogue(_) => "Catalogue",
            Document::Hierarchy(_) => "Hierarchy",
            Document::Contract(_) => "Contract",
            Document::Plan(_) => "Plan",
            Document::Shared(own) if own.kind == SharedKind::TaxRates => "TaxRates",
            Document::Shared(_) => "SharedContract",
        }
    }

    /// The catalogue and the first cycle of a document that is stored in a catalogue.
    pub fn part_of(&self) -> Option<(&CatalogueName, CycleId)> {
        match self {
            Document::Plan(own) => Some((&own.catalogue, own.effective.cycle())),
            Document::Shared(own) => Some((&own.catalogue, own.effective)),
            _ => None,
        }
    }

    /// Names such a document in a message.
    pub fn title(&self) -> String {
        match self {
            Document::Shared(own) if own.name.is_some() => own.to_string(),
            Document::Shared(_) => "the TaxRates document".to_owned(),
            _ => format!("plan {}", self.name()),
        }
    }

    /// Whether this is an entry of one of a catalogue's lists.
    pub(super) fn is_entry(&self, catalogue: &CatalogueDocument, list: &str, index: usize) -> bool {
        match (self, list) {
            (Document::Plan(own), "plans") => catalogue.plans.get(index) == Some(own),
            (Document::Shared(own), "shared") => catalogue.shared.get(index) == Some(own),
            _ => false,
        }
    }

    /// The name of the catalogue, customer, plan or shared contract.
    pub fn name(&self) -> &str {
        match self {
            Document::Catalogue(document) => document.name.as_str(),
            Document::Hierarchy(document) => document.root.as_str(),
            Document::Contract(document) => document.root.as_str(),
            Document::Plan(document) => &document.name,
            Document::Shared(document) => document.name.as_deref().unwrap_or(document.catalogue.as_str()),
        }
    }

    /// The canonical bytes that hashes are taken of.
    pub fn canonical(&self) -> Vec<u8> {
        match self {
            Document::Catalogue(document) => document.canonical(),
            Document::Hierarchy(document) => document.canonical(),
            Document::Contract(document) => document.canonical(),
            Document::Plan(document) => document.canonical(),
            Document::Shared(document) => document.canonical(),
        }
    }

    /// When a version takes effect. A hierarchy has no versions.
    pub fn effective(&self) -> Option<CycleId> {
        match self {
            Document::Catalogue(catalogue) => Some(catalogue.effective),
            Document::Contract(contract) => Some(contract.effective),
            other => other.part_of().map(|(_, cycle)| cycle),
        }
    }

    /// As the API carries it. The document is complete, so it keeps nothing from an earlier version.
    pub fn wire(&self, source: &str) -> proto::Document {
        let (kind, json, source) = (self.kind().to_owned(), self.canonical().into(), source.to_owned());
        proto::Document { kind, json, source, stated_keys: Vec::new() }
    }
}

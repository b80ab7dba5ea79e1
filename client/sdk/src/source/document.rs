//! A document of any kind, with the file and position that it was read from.

use std::ops::Range;
use std::sync::Arc;

use reckoner_shard::account::document::HierarchyDocument;
use reckoner_shard::base::id::CatalogueName;
use reckoner_shard::base::problem::{PathPart, Problem};
use reckoner_shard::base::time::CycleId;
use reckoner_shard::contract::document::ContractDocument;
use reckoner_shard::pricing::document::CatalogueDocument;
use reckoner_shard::pricing::document_plan::PlanDocument;
use reckoner_shard::pricing::shared_terms::{SharedKind, SharedTerms};

use super::finding::{Finding, Source};
use super::node::{Kind, Node};
use crate::proto;

/// One document of any kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Document {
    Catalogue(Box<CatalogueDocument>),
    Hierarchy(Box<HierarchyDocument>),
    Contract(Box<ContractDocument>),
    /// Until [`join_plans`] has put it into its catalogue, without which no node takes it.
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
    #[doc(hidden)]
    pub fn part_of(&self) -> Option<(&CatalogueName, CycleId)> {
        match self {
            Document::Plan(own) => Some((&own.catalogue, own.effective.cycle())),
            Document::Shared(own) => Some((&own.catalogue, own.effective)),
            _ => None,
        }
    }

    /// Names such a document in a message.
    #[doc(hidden)]
    pub fn title(&self) -> String {
        match self {
            Document::Shared(own) if own.name.is_some() => own.to_string(),
            Document::Shared(_) => "the TaxRates document".to_owned(),
            _ => format!("plan {}", self.name()),
        }
    }

    /// Whether this is an entry of one of a catalogue's lists.
    fn is_entry(&self, catalogue: &CatalogueDocument, list: &str, index: usize) -> bool {
        match (self, list) {
            (Document::Plan(own), "plans") => catalogue.plans.get(index) == Some(own),
            (Document::Shared(own), "shared") => catalogue.shared.get(index) == Some(own),
            _ => false,
        }
    }

    /// What it is about: the catalogue's name, the hierarchy's or contract's root.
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

    /// As the contract carries it.
    pub fn wire(&self, source: &str) -> proto::Document {
        proto::Document { kind: self.kind().to_owned(), json: self.canonical().into(), source: source.to_owned() }
    }
}

/// A document with the place it was read from.
#[derive(Clone, Debug)]
pub struct SourceDocument {
    pub document: Document,
    pub source: Arc<Source>,
    node: Node,
    /// Of a catalogue: the plans and shared terms that were read from documents of their own.
    pub plans: Vec<SourceDocument>,
}

impl SourceDocument {
    /// For the file readers. `node` is the tree that `document` was read from.
    #[doc(hidden)]
    pub fn new(document: Document, source: Arc<Source>, node: Node) -> SourceDocument {
        SourceDocument { document, source, node, plans: Vec::new() }
    }

    /// The bytes of the source at which the document begins.
    #[doc(hidden)]
    pub fn start(&self) -> Range<usize> {
        self.node.start()
    }

    /// A problem of the domain at its place in the file.
    pub fn finding(&self, problem: &Problem) -> Finding {
        if let (Document::Catalogue(own), [PathPart::Key(key), PathPart::Index(index), rest @ ..]) =
            (&self.document, &problem.path[..])
            && let Some(placed) = self.plans.iter().rfind(|placed| placed.document.is_entry(own, key, *index))
        {
            return Finding::of_problem(&placed.source, Some(placed.node.span_of(rest)), problem);
        }
        Finding::of_problem(&self.source, Some(self.node.span_of(&problem.path)), problem)
    }

    /// Another document, whose problems are told at the beginning of this one.
    pub(crate) fn in_place_of(&self, document: Document) -> SourceDocument {
        let node = Node { span: self.node.start(), kind: Kind::Null };
        SourceDocument { document, source: self.source.clone(), node, plans: Vec::new() }
    }
}

/// Puts each plan, shared contract and list of tax rates into the versions of its catalogue from the one of its month
/// on. A document without any stays.
pub fn join_plans(documents: &mut Vec<SourceDocument>) {
    let (plans, mut others): (Vec<_>, Vec<_>) =
        std::mem::take(documents).into_iter().partition(|placed| placed.document.part_of().is_some());
    for placed in plans {
        let Some((name, cycle)) = placed.document.part_of() else { continue };
        let effective = |other: &SourceDocument| match &other.document {
            Document::Catalogue(own) if own.name == *name => Some(own.effective),
            _ => None,
        };
        let first = others.iter().filter_map(effective).filter(|own| *own <= cycle).max();
        let mut is_alone = true;
        for other in others.iter_mut().filter(|other| effective(other).is_some() && effective(other) >= first) {
            let Document::Catalogue(catalogue) = &mut other.document else { continue };
            if let Document::Plan(plan) = &placed.document {
                let at =
                    catalogue.plans.partition_point(|own| (&own.name, own.effective) <= (&plan.name, plan.effective));
                catalogue.plans.insert(at, PlanDocument::clone(plan));
            } else if let Document::Shared(terms) = &placed.document {
                let at = catalogue.shared.partition_point(|own| own.key() <= terms.key());
                catalogue.shared.insert(at, SharedTerms::clone(terms));
            }
            other.plans.push(placed.clone());
            is_alone = false;
        }
        others.extend(is_alone.then_some(placed));
    }
    *documents = others;
}

//! A document with the file and position that it was read from.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use reckoner_core::base::problem::{PathPart, Problem};
use reckoner_core::pricing::document::plan::PlanDocument;
use reckoner_core::pricing::shared_terms::SharedTerms;

pub use super::any_document::Document;
use reckoner_sdk::proto;

use super::finding::{Finding, Source};
use super::node::{Kind, Node};
use super::omitted::catalogue::{complete_catalogue, complete_plans, complete_shared};
use super::omitted::customer::CustomerVersions;
use super::omitted::notes::Notes;
use super::stated_keys::StatedKeys;

/// A document with the place it was read from.
#[derive(Clone, Debug)]
pub struct SourceDocument {
    pub document: Document,
    pub source: Arc<Source>,
    node: Node,
    keys: StatedKeys,
    /// Of a catalogue: the plans and shared terms that were read from documents of their own.
    pub plans: Vec<SourceDocument>,
}

impl SourceDocument {
    /// For the file readers. `node` is the tree that `document` was read from.
    pub fn new(mut document: Document, source: Arc<Source>, node: Node) -> SourceDocument {
        let keys = StatedKeys::of(&document, &node);
        complete_alone(&mut document, &keys);
        SourceDocument { document, source, node, keys, plans: Vec::new() }
    }

    /// The keys that the text states, with those of the plans and shared terms that were joined to it.
    pub fn stated_keys(&self) -> StatedKeys {
        StatedKeys(std::iter::once(self).chain(&self.plans).flat_map(|placed| placed.keys.0.iter().cloned()).collect())
    }

    /// As the API carries it. The cluster takes the keys that the text omits from the previous version.
    pub fn wire(&self) -> proto::Document {
        let stated_keys = self.stated_keys().0.into_iter().collect();
        proto::Document { stated_keys, ..self.document.wire(&self.source.name) }
    }

    /// The bytes of the source at which the document begins.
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
        SourceDocument { document, source: self.source.clone(), node, keys: StatedKeys::default(), plans: Vec::new() }
    }
}

/// Puts each plan, shared contract and list of tax rates into the versions of its catalogue from the one of its month
/// on. A document without any stays. Each document first gets the keys that it omits from its earlier versions.
pub fn join_plans(documents: &mut Vec<SourceDocument>) {
    complete_from_each_other(documents);
    join_parts(documents);
}

pub(crate) fn join_parts(documents: &mut Vec<SourceDocument>) {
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

/// Gives a document that has no earlier version its defaults.
fn complete_alone(document: &mut Document, keys: &StatedKeys) {
    let mut notes = Notes::default();
    match document {
        Document::Catalogue(catalogue) => {
            complete_catalogue(catalogue, keys, None, &mut notes);
            complete_plans(&mut catalogue.plans, keys, &[], &mut notes);
        }
        Document::Plan(plan) => complete_plans([&mut **plan], keys, &[], &mut notes),
        other => drop(CustomerVersions::default().complete(other, keys, &mut notes)),
    }
}

/// Completes each document from its earlier versions among the same documents.
fn complete_from_each_other(documents: &mut [SourceDocument]) {
    let mut by_subject = BTreeMap::<_, Vec<&mut SourceDocument>>::new();
    for placed in documents {
        let subject = match &placed.document {
            Document::Hierarchy(_) | Document::Contract(_) => (false, placed.document.name()),
            document => (true, document.part_of().map_or(document.name(), |(catalogue, _)| catalogue.as_str())),
        };
        by_subject.entry((subject.0, subject.1.to_owned())).or_default().push(placed);
    }

    let notes = &mut Notes::default();
    for mut versions in by_subject.into_values().filter(|versions| versions.len() > 1) {
        versions.sort_by_key(|placed| placed.document.effective());
        let (mut customer, mut previous) = (CustomerVersions::default(), None);
        let (mut plans, mut shared, mut part_keys) = (Vec::new(), Vec::new(), StatedKeys::default());
        for SourceDocument { document, keys, .. } in versions {
            if document.part_of().is_some() {
                part_keys.0.extend(keys.0.iter().cloned());
            }
            match document {
                Document::Catalogue(catalogue) => {
                    complete_catalogue(catalogue, keys, previous, notes);
                    previous = Some(&**catalogue);
                }
                Document::Plan(plan) => plans.push(&mut **plan),
                Document::Shared(terms) => shared.push(&mut **terms),
                other => drop(customer.complete(other, keys, notes)),
            }
        }
        complete_plans(plans, &part_keys, &[], notes);
        complete_shared(shared, &part_keys, &[], notes);
    }
}

//! The keys that a document's text states. Canonical JSON cannot tell an omitted key from one with its default value.

use std::collections::BTreeSet;

use reckoner_core::pricing::document::plan::PlanDocument;
use reckoner_core::pricing::shared_terms::SharedTerms;

use super::any_document::Document;
use super::node::{Kind, Node};

/// The keys of list entries that a later version keeps, with their list.
const ENTRY_KEYS: [(&str, &str); 15] = [
    ("meters", "level/carry"),
    ("prices", "prorate_limits"),
    ("prices", "changes"),
    ("allowances", "period"),
    ("subscriptions", "at_once"),
    ("subscriptions", "by_plan_month"),
    ("clauses", "id"),
    ("clauses", "effective"),
    ("clauses", "starts"),
    ("clauses", "prorate"),
    ("clauses", "per"),
    ("clauses", "only_if_used"),
    ("clauses", "counts_fees"),
    ("clauses", "discount_true_up"),
    ("clauses", "on_end"),
];

/// Paths such as `kind`, `cycles/close` and `meters/disk/level/carry`. A document without any is complete.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StatedKeys(pub BTreeSet<String>);

/// The stated keys of one document. Those of plans and shared terms have a prefix, since they travel in a catalogue.
pub(super) struct Keys<'k> {
    stated: &'k BTreeSet<String>,
    prefix: String,
}

impl StatedKeys {
    pub(super) fn of(document: &Document, node: &Node) -> StatedKeys {
        let mut keys = StatedKeys::default();
        match document {
            Document::Plan(plan) => keys.add(&plan_prefix(plan), node),
            Document::Shared(terms) => keys.add(&shared_prefix(terms), node),
            Document::Contract(_) => keys.add("", node),
            Document::Hierarchy(_) => {
                keys.add("", node);
                node.get("cycles").into_iter().for_each(|cycles| keys.add("cycles/", cycles));
            }
            Document::Catalogue(catalogue) => {
                keys.add("", node);
                // A catalogue that lists its plans has each version in full.
                for (plan, node) in catalogue.plans.iter().zip(items(node, "plans")) {
                    keys.add(&plan_prefix(plan), node);
                    keys.0.insert(plan_prefix(plan) + "*");
                }
            }
        }
        keys
    }

    fn add(&mut self, prefix: &str, node: &Node) {
        let Kind::Map(entries) = &node.kind else { return };
        self.0.extend(entries.iter().filter_map(|(key, _)| Some(format!("{prefix}{}", key.text()?))));
        for (list, path) in ENTRY_KEYS {
            let has_key = |entry: &&Node| path.split('/').try_fold(*entry, Node::get).is_some();
            let ids = items(node, list).iter().filter(has_key).filter_map(|entry| entry.get("id")?.text());
            self.0.extend(ids.map(|id| format!("{prefix}{list}/{id}/{path}")));
        }
    }

    /// `None` if the document is complete.
    pub(super) fn of_document(&self) -> Option<Keys<'_>> {
        self.below(String::new())
    }

    pub(super) fn of_plan(&self, plan: &PlanDocument) -> Option<Keys<'_>> {
        self.below(plan_prefix(plan))
    }

    pub(super) fn of_shared(&self, terms: &SharedTerms) -> Option<Keys<'_>> {
        self.below(shared_prefix(terms))
    }

    fn below(&self, prefix: String) -> Option<Keys<'_>> {
        Some(Keys { stated: &self.0, prefix }).filter(|keys| keys.states("effective") || keys.states("customer"))
    }
}

impl Keys<'_> {
    pub fn omits(&self, key: &str) -> bool {
        !self.states(key) && !self.states("*")
    }

    pub fn entry_omits(&self, list: &str, id: &str, key: &str) -> bool {
        !self.omits(list) && !self.states(&format!("{list}/{id}/{key}"))
    }

    fn states(&self, path: &str) -> bool {
        self.stated.contains(&format!("{}{path}", self.prefix))
    }
}

fn items<'n>(node: &'n Node, list: &str) -> &'n [Node] {
    match node.get(list).map(|list| &list.kind) {
        Some(Kind::List(items)) => items,
        _ => &[],
    }
}

fn plan_prefix(plan: &PlanDocument) -> String {
    format!("plans/{}/{}/", plan.name, plan.effective.date())
}

fn shared_prefix(terms: &SharedTerms) -> String {
    format!("shared/{}/{}/", terms.name.as_deref().unwrap_or_default(), terms.effective)
}

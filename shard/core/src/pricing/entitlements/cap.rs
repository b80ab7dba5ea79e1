//! Validates and compiles the features and caps of one plan or contract.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::document::{CapDocument, CapPeriod, Features};
use crate::base::id::{ClauseId, check_name};
use crate::base::money::Money;
use crate::base::problem::{DocumentPath, Problems};
use crate::base::work::Work;
use crate::pricing::compile::ladder::number;
use crate::pricing::limits::{CAP_MAX, PATTERNS_MAX};
use crate::pricing::selector::{Pattern, PatternTexts};

/// The limit on the features of one document, and on its caps.
const ENTRIES_MAX: usize = 1_000;

/// The features and caps of one plan or contract.
#[derive(Debug, PartialEq, Eq)]
pub struct Entitlements {
    pub features: Features,
    pub caps: Vec<Cap>,
}

/// A limit on the usage charges of a cycle or a day. An empty list of patterns matches everything.
#[derive(Debug, PartialEq, Eq)]
pub struct Cap {
    pub id: ClauseId,
    pub limit: Money,
    /// Only the charges that no credit or prepayment pays count.
    pub is_unfunded: bool,
    pub is_daily: bool,
    pub skus: Vec<Pattern>,
    pub accounts: Vec<Pattern>,
    pub groups: Vec<Pattern>,
    pub payers: Vec<Pattern>,
}

impl Entitlements {
    /// `None` for a document with neither. `path` is that of the document.
    pub fn compile(
        features: &Features,
        caps: &[CapDocument],
        (path, work): (&DocumentPath, &Work),
        problems: &mut Problems,
    ) -> Option<Arc<Entitlements>> {
        if features.is_empty() && caps.is_empty() {
            return None;
        }
        for (field, count) in [("features", features.len()), ("caps", caps.len())] {
            // A contract together with a later version of its shared terms can have more.
            if count > ENTRIES_MAX && !work.trusts() {
                let message = format!("there are {count} {field}, but the limit is {ENTRIES_MAX}");
                problems.error(&path.key(field), message, "remove some of them");
                return None;
            }
        }
        for error in features.keys().filter_map(|name| check_name("feature", name).err()) {
            problems.refuse(&path.key("features"), error);
        }

        let (mut ids, mut compiled) = (BTreeSet::new(), Vec::with_capacity(caps.len()));
        for (index, cap) in caps.iter().enumerate() {
            let path = path.key("caps").index(index);
            if !ids.insert(&cap.id) {
                let message = format!("cap {:.128} is declared twice", cap.id);
                problems.error(&path.key("id"), message, "give each cap a unique id");
            }
            compiled.push(Cap::compile(cap, &path, problems));
        }
        Some(Arc::new(Entitlements { features: features.clone(), caps: compiled.into_iter().collect::<Option<_>>()? }))
    }
}

impl Cap {
    fn compile(document: &CapDocument, path: &DocumentPath, problems: &mut Problems) -> Option<Cap> {
        let id = check_name("cap", &document.id).and_then(|()| ClauseId::new(&document.id));
        let id = id.map_err(|error| problems.refuse(&path.key("id"), error)).ok()?;
        let (field, amount) = match (&document.spend, &document.unfunded) {
            (Some(amount), None) => ("spend", amount),
            (None, Some(amount)) => ("unfunded", amount),
            _ => {
                let message = format!("cap {id} requires either `spend` or `unfunded`");
                problems.error(path, message, "set exactly one of the two");
                return None;
            }
        };
        let limit = number(amount, field, CAP_MAX, &path.key(field), problems);

        let mut patterns = |field: &'static str, PatternTexts(texts): &PatternTexts| {
            let path = || path.key("scope").key(field);
            if texts.len() > PATTERNS_MAX {
                let message = format!("cap {id} lists {} patterns, but the limit is {PATTERNS_MAX}", texts.len());
                problems.error(&path(), message, "use the wildcard * or a billing group");
            }
            let parsed = BTreeSet::from_iter(texts.iter().take(PATTERNS_MAX)).into_iter();
            let parsed = parsed.map(|text| Pattern::new(field, text));
            parsed.filter_map(|pattern| pattern.map_err(|error| problems.refuse(&path(), error)).ok()).collect()
        };
        Some(Cap {
            skus: patterns("sku", &document.scope.sku),
            accounts: patterns("account", &document.scope.account),
            groups: patterns("group", &document.scope.group),
            payers: patterns("payer", &document.scope.payer),
            is_unfunded: document.unfunded.is_some(),
            is_daily: document.period == CapPeriod::Day,
            id,
            limit,
        })
    }

    pub fn matches_sku(&self, sku: &str) -> bool {
        matches(&self.skus, sku)
    }

    pub fn matches_member(&self, account: &str, group: &str, payer: &str) -> bool {
        matches(&self.accounts, account) && matches(&self.groups, group) && matches(&self.payers, payer)
    }
}

fn matches(patterns: &[Pattern], name: &str) -> bool {
    patterns.is_empty() || patterns.iter().any(|pattern| pattern.matches(name))
}

//! Which lines a clause speaks of: a predicate over what was used, where and by whom.

mod reach;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::base::id::check_name;
use crate::base::problem::{DocumentPath, Problems};
use crate::base::time::Timestamp;
use crate::base::work::Work;
use crate::pricing::document::scope::ScopeDocument;
use crate::pricing::limits::PATTERNS_MAX;
use crate::pricing::selector::{Pattern, PatternTexts, can_match_together};
use crate::usage::series::Dimensions;

/// A compiled scope. A list without patterns matches everything; in each, names come before patterns with a star.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    sku: Vec<Pattern>,
    service: Vec<Pattern>,
    usage_type: Vec<Pattern>,
    operation: Vec<Pattern>,
    region: Vec<Pattern>,
    attributes: BTreeMap<Arc<str>, Vec<Pattern>>,
    account: Vec<Pattern>,
    group: Vec<Pattern>,
    payer: Vec<Pattern>,
}

/// The steps of comparing two scopes, beside their patterns.
const OVERLAP_STEPS: usize = 10;

/// How narrow a scope is; see [`Scope::granularity`].
pub type Granularity = (bool, usize, bool, usize);

/// What a scope looks at.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a> {
    pub sku: &'a str,
    pub dimensions: &'a Dimensions,
    pub account: &'a str,
    /// Empty for none.
    pub group: &'a str,
    pub payer: &'a str,
    /// The local time that stands for the line.
    pub at: Timestamp,
    /// Its service belongs to a marketplace seller.
    pub has_seller: bool,
}

impl Scope {
    /// Reads a scope; problems are reported under `path`.
    pub fn compile(document: &ScopeDocument, path: &DocumentPath, problems: &mut Problems) -> Scope {
        let mut list = |field: &'static str, texts: &PatternTexts| {
            let path = || path.key(field);
            if texts.0.len() > PATTERNS_MAX {
                let message = format!(
                    "the scope lists {} patterns for `{field}`, but the limit is {PATTERNS_MAX}",
                    texts.0.len()
                );
                problems.error(&path(), message, "use the wildcard * to match the same names with fewer patterns");
            }
            let mut patterns = Vec::with_capacity(texts.0.len());
            for (index, text) in texts.0.iter().enumerate() {
                match Pattern::new(field, text) {
                    Ok(pattern) => patterns.push(pattern),
                    Err(error) if texts.0.len() == 1 => problems.refuse(&path(), error),
                    Err(error) => problems.refuse(&path().index(index), error),
                }
            }
            // Names first, in order: they are looked up, not gone through.
            patterns.sort_by(|one, other| {
                one.exact().is_none().cmp(&other.exact().is_none()).then_with(|| one.as_str().cmp(other.as_str()))
            });
            patterns
        };

        let mut scope = Scope {
            sku: list("sku", &document.sku),
            service: list("service", &document.service),
            usage_type: list("usage_type", &document.usage_type),
            operation: list("operation", &document.operation),
            region: list("region", &document.region),
            attributes: BTreeMap::new(),
            account: list("account", &document.account),
            group: list("group", &document.group),
            payer: list("payer", &document.payer),
        };

        // The author chooses the names of attributes, so these need a check too.
        for (name, texts) in &document.attributes {
            let patterns = list("attributes", texts);
            scope.attributes.insert(name.as_str().into(), patterns);
        }
        for name in document.attributes.keys() {
            if let Err(error) = check_name("attribute", name) {
                problems.refuse(&path.key("attributes"), error);
            }
        }
        scope
    }

    #[inline]
    pub fn matches(&self, subject: &Subject<'_>) -> bool {
        self.is_everything() || self.matches_patterns(subject)
    }

    #[inline]
    pub fn is_everything(&self) -> bool {
        !(self.names_service() || self.names_attribute() || self.names_members())
    }

    #[inline(never)]
    fn matches_patterns(&self, subject: &Subject<'_>) -> bool {
        let used = subject.dimensions;
        one_of(&self.service, &used.service)
            && one_of(&self.sku, subject.sku)
            && one_of(&self.usage_type, &used.usage_type)
            && one_of(&self.region, &used.region)
            && one_of(&self.operation, &used.operation)
            && self.matches_member(subject.account, subject.group, subject.payer)
            && self.attributes.iter().all(|(name, patterns)| {
                used.attributes.iter().any(|(own, value)| **own == **name && one_of(patterns, value))
            })
    }

    /// Whether it says whose usage it is.
    pub fn names_members(&self) -> bool {
        [&self.account, &self.group, &self.payer].into_iter().any(|list| !list.is_empty())
    }

    /// Whether it says in several ways whose usage it is.
    pub fn joins_members(&self) -> bool {
        [&self.account, &self.group, &self.payer].into_iter().filter(|list| !list.is_empty()).count() > 1
    }

    /// Whether usage of an account can be in it.
    pub fn matches_member(&self, account: &str, group: &str, payer: &str) -> bool {
        one_of(&self.payer, payer) && one_of(&self.group, group) && one_of(&self.account, account)
    }

    /// Whether the scope can match charges of a payer.
    pub fn matches_payer(&self, payer: &str) -> bool {
        one_of(&self.payer, payer)
    }

    pub fn accounts(&self) -> &[Pattern] {
        &self.account
    }

    /// True where it names a service.
    pub fn names_service(&self) -> bool {
        !self.service.is_empty()
    }

    /// Whether it lists a service without a `*`.
    pub fn names_exactly(&self, service: &str) -> bool {
        self.service.iter().any(|pattern| pattern.exact().is_some_and(|name| **name == *service))
    }

    /// True where it names anything but services and whose usage it is.
    pub fn names_attribute(&self) -> bool {
        let lists = [&self.sku, &self.usage_type, &self.operation, &self.region];
        lists.iter().any(|list| !list.is_empty()) || !self.attributes.is_empty()
    }

    /// Whether it selects anything but whose usage it is.
    pub fn names_product(&self) -> bool {
        self.names_service() || self.names_attribute()
    }

    /// Whether it matches either all charges of a SKU or none.
    pub fn selects_whole_skus(&self) -> bool {
        self.operation.is_empty() && self.region.is_empty() && self.attributes.is_empty() && !self.names_members()
    }

    /// How narrow it is, the greater the narrower: names a sku; names how many of usage type, operation, region and
    /// attributes; names a service; names how many of account, group and payer.
    pub fn granularity(&self) -> Granularity {
        let count = |lists: &[&Vec<Pattern>]| lists.iter().filter(|list| !list.is_empty()).count();
        let used = count(&[&self.usage_type, &self.operation, &self.region]) + self.attributes.len();
        let who = count(&[&self.account, &self.group, &self.payer]);
        (!self.sku.is_empty(), used, !self.service.is_empty(), who)
    }

    /// Patterns under `service`; none stands for every service.
    pub fn services(&self) -> Option<usize> {
        Some(self.service.len()).filter(|count| *count > 0)
    }

    /// Whether one line can be in both, whatever is sold.
    pub fn can_overlap(&self, other: &Scope, work: &Work) -> bool {
        if !work.steps(OVERLAP_STEPS) {
            return false;
        }
        let together = |own: &[Pattern], others: &[Pattern]| {
            let meets = |one: &Pattern| any(others, work, |two| can_match_together(&[one, two]));
            own.is_empty() || others.is_empty() || any(own, work, meets)
        };
        let attributes = |(name, own): (&Arc<str>, &Vec<Pattern>)| {
            other.attributes.get(name).is_none_or(|others| together(own, others))
        };
        together(&self.service, &other.service)
            && together(&self.sku, &other.sku)
            && together(&self.usage_type, &other.usage_type)
            && together(&self.operation, &other.operation)
            && together(&self.region, &other.region)
            && together(&self.account, &other.account)
            && together(&self.group, &other.group)
            && together(&self.payer, &other.payer)
            && self.attributes.iter().all(attributes)
    }

    /// Whether what a clause charges under a service can be in this scope, whoever bears it.
    pub fn can_match_charge(&self, service: &str, clause: &str, work: &Work) -> bool {
        let one_of = |patterns: &[Pattern], value: &str| {
            patterns.is_empty() || any(patterns, work, |pattern| pattern.matches(value))
        };
        one_of(&self.service, service)
            && one_of(&self.sku, clause)
            && one_of(&self.usage_type, clause)
            && one_of(&self.operation, "")
            && one_of(&self.region, "")
            && self.attributes.is_empty()
    }
}

/// Whether a list of a scope matches a value: names are looked up, patterns with a star are tried.
#[inline]
fn one_of(patterns: &[Pattern], value: &str) -> bool {
    match patterns {
        [] => true,
        [only] => only.matches(value),
        _ => one_of_many(patterns, value),
    }
}

fn one_of_many(patterns: &[Pattern], value: &str) -> bool {
    let (names, globs) = patterns.split_at(patterns.partition_point(|pattern| pattern.exact().is_some()));
    names.binary_search_by(|name| name.as_str().cmp(value)).is_ok() || globs.iter().any(|glob| glob.matches(value))
}

/// Whether one of the patterns is what is looked for, as far as `work` goes.
fn any(patterns: &[Pattern], work: &Work, is_wanted: impl Fn(&Pattern) -> bool) -> bool {
    patterns.iter().take_while(|pattern| work.steps(pattern.steps())).any(is_wanted)
}

//! Versions of shared contracts and tax rates, as a catalogue stores them. They are part of the catalogue so that they
//! take effect for all of its customers at once. `reckoner_terms::shared` interprets them.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::postal::document::PostalRatesDocument;
use crate::base::id::CatalogueName;
use crate::base::time::CycleId;

/// The document type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum SharedKind {
    /// A contract that many customers share.
    SharedContract,
    /// The default tax rates of a catalogue.
    TaxRates,
}

/// A `SharedContract` or `TaxRates` document, with the other fields of that kind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SharedTerms {
    /// The document type.
    pub kind: SharedKind,
    /// The name of a shared contract.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The name of this catalogue.
    pub catalogue: CatalogueName,
    /// The first cycle that this version applies to.
    pub effective: CycleId,
    /// The tax rates by postal code of a `TaxRates` document.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub postal_rates: Option<Arc<PostalRatesDocument>>,
    #[serde(flatten)]
    pub fields: Map<String, Value>,
}

impl SharedTerms {
    /// Identifies a version. A catalogue lists its versions in this order.
    pub fn key(&self) -> (Option<&str>, CycleId) {
        (self.name.as_deref(), self.effective)
    }

    pub fn canonical(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a document of strings serializes")
    }
}

impl fmt::Display for SharedTerms {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(f, "shared contract '{name:.128}'"),
            None => f.write_str("the tax rates"),
        }
    }
}

/// The version of a shared contract that applies to a cycle.
pub fn contract_at<'a>(all: &'a [SharedTerms], name: &str, cycle: CycleId) -> Option<&'a SharedTerms> {
    all.iter().rfind(|own| own.effective <= cycle && own.name.as_deref() == Some(name))
}

/// The version of the tax rates that applies to a cycle.
pub fn tax_rates_at(all: &[SharedTerms], cycle: CycleId) -> Option<&SharedTerms> {
    all.iter().take_while(|own| own.name.is_none() && own.effective <= cycle).last()
}

/// The postal rates that apply to a cycle, followed by the earlier ones that they build on.
pub fn postal_rates_at(all: &[SharedTerms], cycle: CycleId) -> impl Iterator<Item = &PostalRatesDocument> {
    let count = all.iter().take_while(|terms| terms.name.is_none() && terms.effective <= cycle).count();
    let mut is_needed = true;
    all[..count].iter().rev().map_while(move |terms| {
        let rates = terms.postal_rates.as_deref().filter(|_| is_needed)?;
        is_needed = rates.changes_only;
        Some(rates)
    })
}

/// Why the terms of a catalogue version that starts in `effective` cannot follow those `before` it.
pub fn conflict(before: &[SharedTerms], next: &[SharedTerms], effective: CycleId) -> Option<String> {
    let is_covered = |old: &SharedTerms| next.iter().any(|new| new.name == old.name && new.effective <= old.effective);
    let is_lost = |old: &&SharedTerms| !is_covered(old) || old.effective < effective && !next.contains(old);
    if let Some(new) = next.iter().find(|new| new.effective < effective && !before.contains(new)) {
        return Some(format!(
            "{new} cannot change as of {}, because the newest catalogue version starts in {effective}; keep earlier \
             versions as they are, and add one with `effective: {effective}` or later",
            new.effective
        ));
    }
    let lost = before.iter().find(is_lost)?;
    Some(format!("this catalogue version omits {lost} of {}; keep that version in `shared`", lost.effective))
}

//! The facts about a customer that decide which shared terms it gets.

use reckoner_core::parties::location::Location;
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::parties::residence::Residence;
use serde::{Deserialize, Serialize};

use crate::document::clause::is_default;

/// A bill records the facts that it used. With the contract and the catalogue, they give the bill's terms again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TermsBasis {
    #[serde(default, skip_serializing_if = "is_default")]
    pub residence: Residence,
    /// A bill has it only if its tax rates depend on states, postal codes or cities.
    #[serde(default, skip_serializing_if = "Location::is_empty")]
    pub location: Location,
    /// Set if the contract was imported as a copy of a standard contract, so that it follows the shared contract of
    /// the same name. Holds the ids of the clauses that were added, changed or removed since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overrides: Option<Vec<String>>,
    /// The addresses that an earlier invoice of the cycle has fixed, where the contract's `bill_to` has changed since.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bill_to: Vec<BillToDocument>,
}

impl TermsBasis {
    pub fn is_empty(&self) -> bool {
        is_default(self)
    }
}

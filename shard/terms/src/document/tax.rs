//! The tax rates of a contract as people write them.

use reckoner_core::pricing::document::scope::ScopeDocument;
use serde::{Deserialize, Serialize};

/// One tax rate and the charges that it applies to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TaxRateDocument {
    /// Name of the tax on the bill, such as `VAT 19%`.
    pub name: String,
    /// The tax jurisdiction, shown in parentheses after `name` on the bill.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jurisdiction: Option<String>,
    /// The countries of the customers that this rate applies to, as ISO 3166 codes. Allowed only in a `TaxRates`
    /// document. Default: all customers, including those without a country.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub countries: Vec<String>,
    /// The states or provinces of the customers that this rate applies to, such as `CA`. Allowed only in a `TaxRates`
    /// document. Default: all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub states: Vec<String>,
    /// The postal codes of the customers that this rate applies to. An entry is a code, a range such as `80202..80212`
    /// or a prefix such as `802*`. Allowed only in a `TaxRates` document. Default: all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub postal_codes: Vec<String>,
    /// The cities of the customers that this rate applies to. Case, spaces and punctuation do not matter. Allowed only
    /// in a `TaxRates` document. Default: all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cities: Vec<String>,
    /// Limits the rate to customers with a tax id (`true`) or without one (`false`). Allowed only in a `TaxRates`
    /// document. Default: both.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub has_tax_id: Option<bool>,
    /// The bill lines that are taxed at this rate. Default: all lines.
    #[serde(default)]
    pub scope: ScopeDocument,
    /// The tax rate, from 0 to 100. A rate of 0 has a row on the invoice like any other.
    pub percent: String,
    /// Why no tax is charged. Only a rate of 0 can have this. Default: `zero_rated`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub treatment: Option<TaxTreatment>,
    /// The legal reason why no tax is charged, which the invoice prints. Only a rate of 0 can have this. Default: a
    /// short sentence for the `treatment`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// If true, this tax is charged on top of the nearest rate above it that is not `additional`, as a city tax is on
    /// top of a state tax. It applies only to charges that get that rate. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub additional: bool,
}

/// The reason why a charge has no tax.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum TaxTreatment {
    /// The charge is taxable at a rate of 0.
    ZeroRated,
    /// The charge is exempt from the tax.
    Exempt,
    /// The customer accounts for the tax.
    ReverseCharge,
    /// The charge is outside the scope of the tax.
    OutOfScope,
}

impl TaxRateDocument {
    /// A rate for every customer and every charge.
    pub fn new(name: &str, percent: String) -> TaxRateDocument {
        TaxRateDocument {
            name: name.to_owned(),
            jurisdiction: None,
            countries: Vec::new(),
            states: Vec::new(),
            postal_codes: Vec::new(),
            cities: Vec::new(),
            has_tax_id: None,
            scope: ScopeDocument::default(),
            percent,
            treatment: None,
            reason: None,
            additional: false,
        }
    }

    /// Whether the rate is only for some customers.
    pub(crate) fn has_conditions(&self) -> bool {
        !self.countries.is_empty() || self.has_tax_id.is_some() || self.has_location()
    }

    /// Whether the rate is only for a part of a country.
    pub(crate) fn has_location(&self) -> bool {
        !(self.states.is_empty() && self.postal_codes.is_empty() && self.cities.is_empty())
    }

    pub(crate) fn without_conditions(mut self) -> TaxRateDocument {
        (self.countries, self.states, self.postal_codes, self.cities, self.has_tax_id) = Default::default();
        self
    }

    /// The name of the rate on a bill, with its jurisdiction.
    pub fn text(&self) -> String {
        match &self.jurisdiction {
            Some(jurisdiction) => format!("{} ({jurisdiction})", self.name),
            None => self.name.clone(),
        }
    }
}

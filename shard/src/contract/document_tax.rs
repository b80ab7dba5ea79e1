//! The tax rates of a contract as people write them.

use serde::{Deserialize, Serialize};

use super::document_scope::ScopeDocument;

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
    /// Whether the rate is only for some customers.
    pub(super) fn has_conditions(&self) -> bool {
        !self.countries.is_empty() || self.has_tax_id.is_some()
    }

    pub(super) fn is_for(&self, country: Option<&str>, has_tax_id: bool) -> bool {
        (self.countries.is_empty() || self.countries.iter().any(|own| Some(own.as_str()) == country))
            && self.has_tax_id.is_none_or(|wanted| wanted == has_tax_id)
    }

    /// The name of the rate on a bill, with its jurisdiction.
    pub fn text(&self) -> String {
        match &self.jurisdiction {
            Some(jurisdiction) => format!("{} ({jurisdiction})", self.name),
            None => self.name.clone(),
        }
    }
}

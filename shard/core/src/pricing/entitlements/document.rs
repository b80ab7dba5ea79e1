//! Features and caps as people write them.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, de};

use crate::pricing::document::fee::is_default;
use crate::pricing::selector::PatternTexts;

/// The largest whole number that JavaScript reads exactly.
const FEATURE_NUMBER_MAX: u64 = (1 << 53) - 1;

/// Features by name.
pub type Features = BTreeMap<String, FeatureValue>;

/// The value of a feature: `true`, `false` or a whole number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum FeatureValue {
    /// Whether the customer has the feature.
    Flag(bool),
    /// A number for your application to enforce. 0 means that the customer lacks the feature.
    Number(u64),
}

/// A limit on the usage charges of each billing cycle or day, after discounts and without fees or tax. An authorization
/// that would exceed it is denied. Set exactly one of `spend` and `unfunded`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CapDocument {
    /// The id of the cap, which denials report.
    pub id: String,
    /// The limit on all usage charges, in the catalogue's currency.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spend: Option<String>,
    /// The limit on the usage charges that no credit or prepayment pays. Use `"0"` for a prepaid service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unfunded: Option<String>,
    /// The usage that counts towards the cap. Default: all usage of the customer, or of the plan's subscriber.
    #[serde(default, skip_serializing_if = "is_default")]
    pub scope: CapScopeDocument,
    /// The time after which the limit starts again. Default: `cycle`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub period: CapPeriod,
}

/// The time that a cap limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum CapPeriod {
    /// A billing cycle.
    #[default]
    Cycle,
    /// A day in the customer's time zone.
    Day,
}

/// Selects the usage of a cap. Usage must match every field that is set. Each field takes a pattern or a list of up to
/// 1,000 patterns, in which `*` matches any sequence of characters. All matching usage shares one limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CapScopeDocument {
    /// Matches usage by SKU id.
    #[serde(default, skip_serializing_if = "PatternTexts::is_empty")]
    pub sku: PatternTexts,
    /// Matches usage by account.
    #[serde(default, skip_serializing_if = "PatternTexts::is_empty")]
    pub account: PatternTexts,
    /// Matches usage by the billing group of its account.
    #[serde(default, skip_serializing_if = "PatternTexts::is_empty")]
    pub group: PatternTexts,
    /// Matches usage by the payer of its account.
    #[serde(default, skip_serializing_if = "PatternTexts::is_empty")]
    pub payer: PatternTexts,
}

impl FeatureValue {
    /// Orders the values of several plans. `true` is higher than any number.
    pub fn rank(self) -> u64 {
        match self {
            FeatureValue::Flag(is_on) => u64::MAX * u64::from(is_on),
            FeatureValue::Number(number) => number,
        }
    }
}

impl<'de> Deserialize<'de> for FeatureValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(FeatureVisitor)
    }
}

struct FeatureVisitor;

impl de::Visitor<'_> for FeatureVisitor {
    type Value = FeatureValue;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "true, false or a whole number from 0 to {FEATURE_NUMBER_MAX}")
    }

    fn visit_bool<E: de::Error>(self, is_on: bool) -> Result<FeatureValue, E> {
        Ok(FeatureValue::Flag(is_on))
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<FeatureValue, E> {
        let too_large = || E::invalid_value(de::Unexpected::Unsigned(number), &self);
        (number <= FEATURE_NUMBER_MAX).then_some(FeatureValue::Number(number)).ok_or_else(too_large)
    }

    // The document reader passes every scalar as text.
    fn visit_str<E: de::Error>(self, text: &str) -> Result<FeatureValue, E> {
        match (text.parse(), text.parse()) {
            (Ok(is_on), _) => self.visit_bool(is_on),
            (_, Ok(number)) => self.visit_u64(number),
            _ => Err(E::custom(format!("'{text:.40}' is not a feature value; write true, false or a whole number"))),
        }
    }
}

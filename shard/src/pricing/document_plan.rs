//! A plan as people write it. Whoever reads its file adds it to its catalogue, whose versions carry all plans.

use serde::{Deserialize, Serialize};

use super::document_fee::{FeeDocument, FeePeriod, Prorate, is_default};
use super::document_price::PriceDocument;
use crate::base::id::CatalogueName;
use crate::base::time::Timestamp;

/// The word `Plan` in the field `kind`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum PlanKind {
    #[default]
    Plan,
}

/// One version of what any number of customers subscribe to. Bills name its parts as `<plan>/<id>`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PlanDocument {
    pub kind: PlanKind,
    /// What subscriptions call it.
    pub name: String,
    /// The catalogue that has its SKUs and its currency.
    pub catalogue: CatalogueName,
    /// The first day of this version: `2026-09-01`.
    pub effective: Timestamp,
    /// Who gets this version, where there is an earlier one.
    #[serde(rename = "for", default, skip_serializing_if = "is_default")]
    pub audience: Audience,
    /// Where the periods of its fees and allowances are counted from.
    #[serde(default, skip_serializing_if = "is_default")]
    pub anchor: PlanAnchor,
    /// A subscription that begins with this plan owes no recurring fee for so many days, 0 to 3,660.
    #[serde(default, skip_serializing_if = "is_default")]
    pub trial_days: u32,
    /// A cancellation takes effect no sooner than so many days later, 0 to 3,660.
    #[serde(default, skip_serializing_if = "is_default")]
    pub notice_days: u32,
    /// A subscription ends by itself after so many months on this plan, its trial aside; 1 to 120.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub months: Option<u32>,
    /// A fee that is due once is charged once a subscription, however many of its plans have a fee of that id.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fees: Vec<FeeDocument>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allowances: Vec<AllowanceDocument>,
    /// In place of the catalogue's. The `id` of each is that of the SKU which it prices.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub prices: Vec<PriceDocument>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub discounts: Vec<DiscountDocument>,
}

/// Who gets a version of a plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Audience {
    /// Who comes to the plan from its first day on. The others keep their version.
    #[default]
    New,
    /// The others too, each with its first period that begins on that day or later.
    Renewal,
    /// The others too, on that day. Their fees are settled by time.
    All,
}

/// Where a plan's periods are counted from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum PlanAnchor {
    /// Months are the customer's cycles, and years begin with January's. A first period is prorated.
    #[default]
    Calendar,
    /// From the subscription's first paid day. Where a month lacks that day, its last day stands in.
    Start,
}

/// Units that come with a subscription and cost nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AllowanceDocument {
    /// What is left of it can still be used after a switch to a plan with an allowance of the same id.
    pub id: String,
    /// For each period, in the unit of its SKUs.
    pub units: String,
    /// Ids of SKUs; `*` stands for any run of characters. Default: the SKU with the allowance's id.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skus: Vec<String>,
    /// How often the units are granted; default `month`. What is granted `once` lasts as long as the subscription.
    #[serde(default = "month", skip_serializing_if = "is_month")]
    pub period: FeePeriod,
    /// Each seat brings so many units, and all seats use them together.
    #[serde(default, skip_serializing_if = "is_default")]
    pub per_seat: bool,
    /// `days` (default): a part of a period brings its share; `none`: it brings all.
    #[serde(default, skip_serializing_if = "is_default")]
    pub prorate: Prorate,
    /// Unused units last so many further periods, 0 to 120. Those that lapse first are used first.
    #[serde(default, skip_serializing_if = "is_default")]
    pub carry_over: u32,
    /// Other accounts of the customer may use what the subscriber leaves.
    #[serde(default, skip_serializing_if = "is_default")]
    pub shared: bool,
}

/// A percentage, or an amount each cycle, off what the subscriber is charged under the plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DiscountDocument {
    pub id: String,
    /// 0 to 100,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<String>,
    /// or an amount for each cycle, of which the rest lapses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<String>,
    /// What it is taken off.
    #[serde(default, skip_serializing_if = "is_default")]
    pub of: DiscountBase,
    /// It ends so many months after the first paid day on this plan, 1 to 120; default: never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub months: Option<u32>,
}

/// What a plan's discount is taken off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DiscountBase {
    /// The plan's fees and the subscriber's usage.
    #[default]
    All,
    Fees,
    Usage,
}

impl PlanDocument {
    /// Compact JSON, as its catalogue holds it.
    pub fn canonical(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a document of strings serializes")
    }
}

fn month() -> FeePeriod {
    FeePeriod::Month
}

fn is_month(period: &FeePeriod) -> bool {
    *period == FeePeriod::Month
}

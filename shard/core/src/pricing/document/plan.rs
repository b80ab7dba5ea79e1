//! A plan as people write it. Whoever reads its file adds it to its catalogue, whose versions carry all plans.

use serde::{Deserialize, Serialize};

use super::fee::{FeeDocument, FeePeriod, Prorate, is_default};
use super::price::PriceDocument;
use crate::base::id::CatalogueName;
use crate::base::time::Timestamp;
use crate::pricing::entitlements::document::{CapDocument, Features};
use crate::pricing::reservation::document::ReservationDocument;

/// The document type. Always `Plan`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum PlanKind {
    #[default]
    Plan,
}

/// One version of a plan. A plan is a set of fees, allowances, prices and discounts that any number of customers can
/// subscribe to. Bills identify each part of a plan as `<plan>/<id>`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PlanDocument {
    /// The document type.
    pub kind: PlanKind,
    /// The name of the plan, which subscriptions refer to. The name cannot contain `/` or `*`.
    pub name: String,
    /// The name of the catalogue that defines the plan's SKUs and currency.
    pub catalogue: CatalogueName,
    /// The day on which this version takes effect, as a date such as `2026-09-01`.
    pub effective: Timestamp,
    /// Which subscribers get this version of the plan: only new subscribers (`new`), also existing subscribers at their
    /// next renewal (`renewal`), or all subscribers at once (`all`). Applies only if the plan has an earlier version.
    /// Default: `new`.
    #[serde(rename = "for", default, skip_serializing_if = "is_default")]
    pub audience: Audience,
    /// The day from which the periods of the plan's fees and allowances are counted. Use `calendar` to follow the
    /// customer's billing cycles, or `start` to count from the subscription's first paid day. Default: `calendar`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub anchor: PlanAnchor,
    /// The length of the free trial in days, from 0 to 3,660. A subscription that starts on this plan pays no recurring
    /// fees during the trial. Default: 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub trial_days: u32,
    /// The usage that is free during the trial. By default, the plan's normal prices and allowances apply to a trial.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trial: Option<TrialDocument>,
    /// The notice period in days, from 0 to 3,660. A cancellation cannot take effect before the notice period is over.
    /// Default: 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub notice_days: u32,
    /// The fixed term in months, from 1 to 120. A subscription ends automatically after this many months on the plan,
    /// not counting its trial. Default: no fixed term.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub months: Option<u32>,
    /// The plan's recurring and one-time fees. A one-time fee is charged once per subscription. If a subscription
    /// switches between two plans that both have a one-time fee with the same id, that fee is not charged again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fees: Vec<FeeDocument>,
    /// The free units that are included in the plan.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allowances: Vec<AllowanceDocument>,
    /// Prices that replace the catalogue's prices for subscribers. The `id` of each price must be the id of the SKU
    /// that it applies to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub prices: Vec<PriceDocument>,
    /// The discounts that subscribers get on the plan's fees or on their usage.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub discounts: Vec<DiscountDocument>,
    /// The features that subscribers have, by name. If an account has several plans, the highest value applies.
    #[serde(default, skip_serializing_if = "Features::is_empty")]
    pub features: Features,
    /// The limits that authorizations enforce on each subscriber's usage charges.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub caps: Vec<CapDocument>,
    /// Makes the plan reserved capacity or a savings plan. Such a plan can have only `months` and per-seat `fees` with
    /// `period: once` or `period: day`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reservation: Option<ReservationDocument>,
}

/// The terms for usage during a plan's trial. For the SKUs that they cover, they replace the plan's allowances.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TrialDocument {
    /// The ids of the SKUs that cost nothing during the trial. `*` matches any sequence of characters, so `["*"]` makes
    /// all usage free, except for the SKUs in the trial's `allowances`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub free_skus: Vec<String>,
    /// Free units for the whole trial. Further usage is charged at the plan's prices.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allowances: Vec<TrialAllowanceDocument>,
}

/// Free units that are granted once and expire when the trial ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TrialAllowanceDocument {
    /// The id of the allowance, unique within the trial. Bills identify it as `<plan>/trial-<id>`.
    pub id: String,
    /// The number of free units, in the priced unit of the allowance's SKUs.
    pub units: String,
    /// The ids of the SKUs that the allowance covers. `*` matches any sequence of characters. Default: the SKU that has
    /// the same id as the allowance.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skus: Vec<String>,
    /// If true, `units` is granted for each seat, and all seats share the total. Default: false.
    #[serde(default, skip_serializing_if = "is_default")]
    pub per_seat: bool,
}

/// The subscribers that get a new version of a plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Audience {
    /// This version applies only to subscriptions that join the plan on or after the `effective` date. Existing
    /// subscribers keep their version.
    #[default]
    New,
    /// This plan version applies to new subscribers, and to existing subscribers when they renew. An existing
    /// subscriber moves to this version at its first renewal (the start of a new period) on or after the `effective`
    /// date.
    Renewal,
    /// This plan version applies to both new and existing subscribers. Existing subscribers move to this version on the
    /// `effective` day, and their fees are prorated by time.
    All,
}

/// The day from which the periods of a plan are counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum PlanAnchor {
    /// The periods of the plan's fees and allowances are aligned with the customer's billing calendar. A monthly period
    /// is one billing cycle, and a yearly period starts with the January cycle. A partial first period is prorated.
    #[default]
    Calendar,
    /// The periods of the plan's fees and allowances are counted from the subscription's first paid day, which is the
    /// first day after any trial. If a month is too short to have that day, such as the 31st, the period starts on the
    /// month's last day.
    Start,
}

/// An allowance is a number of free units that a subscription includes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AllowanceDocument {
    /// The id of the allowance, unique within the plan. If a subscriber switches plans, unused units move to the new
    /// plan's allowance with the same id.
    pub id: String,
    /// The number of free units for each period, in the priced unit of the allowance's SKUs.
    pub units: String,
    /// The ids of the SKUs that the allowance covers. `*` matches any sequence of characters. Default: the SKU that has
    /// the same id as the allowance.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skus: Vec<String>,
    /// How often the units are granted. Units that are granted `once` last as long as the subscription. Default:
    /// `month`. Required if the plan has only one-time fees.
    #[serde(default = "month", skip_serializing_if = "is_month")]
    pub period: FeePeriod,
    /// If true, `units` is granted for each seat, and all seats share the total. Default: false.
    #[serde(default, skip_serializing_if = "is_default")]
    pub per_seat: bool,
    /// Whether the allowance is prorated when the subscription covers only part of a period. Both `days` and `time`
    /// prorate by whole days. With `none`, the full allowance is granted. Default: `days`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub prorate: Prorate,
    /// Has no effect on new bills, on which included usage always stays included. Bills of 0.3.0 need it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub keep_included: bool,
    /// The number of further periods in which an allowance's unused units remain available, from 0 to 120. For example,
    /// with `1` on a monthly allowance, September's unused units can still be used in October. The units that expire
    /// first are used first. Default: 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub carry_over: u32,
    /// If true, the customer's other accounts can use the units that the subscriber does not use. Default: false.
    #[serde(default, skip_serializing_if = "is_default")]
    pub shared: bool,
}

/// A discount on the subscriber's charges under the plan. The discount is either a percentage or a fixed amount for
/// each billing cycle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DiscountDocument {
    /// The id of the discount, unique within the plan.
    pub id: String,
    /// The percentage to deduct, from 0 to 100. Set either `percent` or `amount`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<String>,
    /// The fixed discount for each billing cycle. If the charges are lower than this amount, the rest does not carry
    /// over to the next cycle. Set either `percent` or `amount`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<String>,
    /// The charges that the discount applies to. Default: `all`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub of: DiscountBase,
    /// The duration of the discount in months, from 1 to 120, counted from the first paid day on this plan. By default,
    /// the discount does not end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub months: Option<u32>,
}

/// The charges that a plan's discount applies to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DiscountBase {
    /// The plan's fees and the subscriber's usage charges.
    #[default]
    All,
    /// Only the plan's fees.
    Fees,
    /// Only the subscriber's usage charges.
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

//! Fees of a catalogue as people write them. What of a fee is due lives in `fee.rs`.

use serde::{Deserialize, Serialize};

/// A recurring or one-time charge that does not depend on usage. A customer pays the fee if its contract subscribes to
/// the fee, or to the plan that contains the fee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct FeeDocument {
    /// The unique id of the fee. Bills show the id in the SKU column, so it must differ from every SKU id.
    pub id: String,
    /// A display name for the fee.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The service that the fee belongs to. Bills subtotal by service, and contract clauses can select charges by
    /// service. Default: `fees`.
    #[serde(default = "fees", skip_serializing_if = "is_fees")]
    pub service: String,
    /// The name of the unit that a subscription's quantity counts, such as `seat`. Default: `fee`, or `seat` if
    /// `per_seat` is true.
    #[serde(default = "one_fee", skip_serializing_if = "is_one_fee")]
    pub unit: String,
    /// The price of one unit for one whole period, as a decimal in the catalogue's currency. Required unless the fee
    /// has `tiers`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub amount: String,
    /// How often the fee is charged. Periods are aligned with the customer's billing calendar. In a plan with `anchor:
    /// start`, they are counted from the subscription's first paid day instead.
    pub period: FeePeriod,
    /// Whether the fee is charged at the end or at the start of its period. Default: `arrears`.
    #[serde(rename = "in", default, skip_serializing_if = "is_default")]
    pub due: FeeDue,
    /// How the fee is prorated if the subscription covers only part of a period. Default: `days`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub prorate: Prorate,
    /// A fixed period length for proration, from 1 to 366 days. For example, `30` charges 1/30 of the fee for each day
    /// of a partial period. Requires `prorate: days`. Default: the actual number of days in the period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub days: Option<u32>,
    /// If true, the fee is charged for each seat of the subscription. Only a fee in a plan can set this field. Default:
    /// false.
    #[serde(default, skip_serializing_if = "is_default")]
    pub per_seat: bool,
    /// How the seats are priced by `tiers`. Required with `tiers`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model: Option<SeatModel>,
    /// Up to 20 seat prices that depend on the number of seats, in place of `amount`. Requires `per_seat: true`, and
    /// cannot be combined with `free_seats` or `prorate: none`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tiers: Vec<SeatTierDocument>,
    /// The number of seats that are not charged. Requires `per_seat: true`. Default: 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub free_seats: Option<String>,
}

/// How the tiers of a per-seat fee apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum SeatModel {
    /// Each seat costs the amount of the tier that it falls in.
    Graduated,
    /// All seats cost the amount of the tier that the total number of seats falls in.
    Volume,
}

/// One tier of a per-seat fee. The tier starts where the previous tier ends, or at zero if it is the first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SeatTierDocument {
    /// The last seat of the tier. Omit it on the last tier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub up_to: Option<String>,
    /// The price of one seat for one whole period.
    pub amount: String,
}

/// How often a fee is charged or an allowance is granted. Periods are aligned with the customer's billing calendar,
/// unless the plan has `anchor: start`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FeePeriod {
    /// Once, in the billing cycle that contains the subscription's first day. Never prorated.
    Once,
    /// Every day. A daily fee is charged in arrears, as one line for all its days in the billing cycle.
    Day,
    /// Every week. Calendar weeks run from Monday to Sunday.
    Week,
    /// Every month. Calendar months are the customer's billing cycles.
    Month,
    /// Every three months. Calendar quarters start in January, April, July and October.
    Quarter,
    /// Every year. Calendar years start in January.
    Year,
}

/// The billing cycle in which the fee for a period is charged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FeeDue {
    /// The fee is charged in the billing cycle in which its period ends. If the subscription ends earlier, the fee is
    /// charged in the subscription's last cycle.
    #[default]
    Arrears,
    /// The fee is charged in the billing cycle in which its period starts. A subscription that starts mid-period is
    /// charged in its first cycle for the rest of the period. A subscription that ends mid-period gets a proration
    /// credit for the unused time in its last cycle.
    Advance,
}

/// How a fee, an allowance, a minimum or a maximum is prorated for a partial period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Prorate {
    /// No proration. The full value applies, and unused time is not credited.
    None,
    /// Prorates by whole days: the number of active days divided by the number of days in the period. The start date
    /// counts as active, and the end date does not.
    #[default]
    Days,
    /// Prorates by exact time: the active time divided by the length of the period.
    Time,
}

fn fees() -> String {
    "fees".to_owned()
}

fn is_fees(value: &str) -> bool {
    value == "fees"
}

/// What limits are prorated by, where nothing is said.
pub fn whole() -> Prorate {
    Prorate::None
}

pub fn is_whole(value: &Prorate) -> bool {
    *value == Prorate::None
}

fn one_fee() -> String {
    "fee".to_owned()
}

fn is_one_fee(value: &str) -> bool {
    value == "fee"
}

pub(in crate::pricing) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

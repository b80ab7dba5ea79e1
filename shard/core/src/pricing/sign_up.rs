//! A catalogue's defaults for the fields that a sign-up omits.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The defaults for new customers that sign up or are imported. Existing customers keep their settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SignUpDocument {
    /// The time zone, such as `Asia/Tokyo` or `+05:30`. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The day of the month on which billing cycles start: `"1"` to `"31"`, `start` for the day of the sign-up, or
    /// `first_charge` for the day after the trial. Default: `first_charge` for a plan with `anchor: start`, or else 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub day: Option<String>,
    /// If false, a plan's fees in advance wait for the cycle's regular bill, instead of being invoiced on the day they
    /// are due. Also applies to subscriptions that a call starts. Default: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_once: Option<bool>,
    /// The services that prepaid credit pays for, if a customer's first top-up opens its prepayment. By default, the
    /// credit pays for all usage.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub prepaid_services: Vec<String>,
    /// The time after which each new top-up expires, such as `12 months` or `90 days`, unless it sets its own. It also
    /// applies to existing customers, but not to a prepayment that a contract file defines. Default: `never`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prepaid_expires_after: Option<String>,
}

/// The day on which a new customer's cycles start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BillingDay {
    Fixed(u8),
    Start,
    FirstCharge,
}

impl BillingDay {
    pub const HELP: &str = "use a number from 1 to 31, `start` or `first_charge`";
}

impl FromStr for BillingDay {
    type Err = String;

    fn from_str(text: &str) -> Result<BillingDay, String> {
        match (text, text.parse()) {
            ("start", _) => Ok(BillingDay::Start),
            ("first_charge", _) => Ok(BillingDay::FirstCharge),
            (_, Ok(day @ 1..=31)) => Ok(BillingDay::Fixed(day)),
            _ => Err(format!("'{text:.40}' is not a valid value for `day`")),
        }
    }
}

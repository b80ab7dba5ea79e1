//! The changes that a catalogue lets customers make on their own page.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::money::Money;

/// The changes that customers can make themselves, through a link that also allows them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SelfServiceDocument {
    /// The plans that customers can subscribe to and switch between. A customer cannot change or cancel a subscription
    /// to any other plan. A seller's plan is held beside your own, and needs an agreement with the seller.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub plans: Vec<String>,
    /// The most seats that a customer can choose, up to 1,000,000. By default, customers cannot choose their seats.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_seats: Option<u32>,
    /// If true, customers can cancel a subscription to one of `plans`, and withdraw a cancellation. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cancel: bool,
    /// The amounts of prepaid credit that customers can buy, before tax and in the catalogue's currency.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub credits: Vec<String>,
    /// The ids of the sellers' services whose public offer customers can accept.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub offers: Vec<String>,
    /// If true, customers can edit their postal address. They can never edit their country or tax ID, because those
    /// decide the tax. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub address: bool,
}

/// The checked form of [`SelfServiceDocument`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SelfService {
    pub plans: Vec<String>,
    /// 0 if customers cannot choose their seats.
    pub max_seats: u32,
    pub cancel: bool,
    pub credits: Vec<Money>,
    /// The display name of each offered service, by id.
    pub offers: BTreeMap<String, String>,
    pub address: bool,
}

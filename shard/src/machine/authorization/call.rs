//! A call for authorization, as the node that received it passes it to the shard's leader.

use std::sync::Arc;

use reckoner_core::base::id::{AccountId, ClauseId, ProducerId};
use reckoner_core::base::time::{MINUTE, Timestamp};
use reckoner_core::usage::series::Dimensions;
use serde::{Deserialize, Serialize};

pub const CALL_RECORDS_MAX: usize = 20;
pub const TTL_SECONDS_DEFAULT: u32 = 60;
pub const TTL_SECONDS_MAX: u32 = 3_600;
/// How far the time of a record may be from now.
pub const TIME_TOLERANCE: i64 = 5 * MINUTE;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AuthorizationCall {
    pub customer: AccountId,
    /// The account of the first record, or the one whose feature is checked.
    pub account: AccountId,
    pub records: Vec<ExpectedRecord>,
    pub feature: Option<String>,
    /// `None` counts the records instead of holding them.
    pub ttl_seconds: Option<u32>,
    pub is_dry_run: bool,
    /// The caller may read balances.
    pub wants_balances: bool,
}

/// A record that a service expects to report.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExpectedRecord {
    pub producer: ProducerId,
    pub id: String,
    pub account: AccountId,
    pub dimensions: Arc<Dimensions>,
    /// In steps of 10^-`scale`.
    pub quantity: i128,
    pub scale: u32,
    pub start: Timestamp,
    pub end: Option<Timestamp>,
    /// At 12 decimals.
    pub amount: Option<i128>,
    /// For the usage archive, if the call counts the record. Empty if there are none.
    pub properties: String,
}

/// The reason for a denial.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Denial {
    /// With the time at which it starts again.
    Cap(ClauseId, Option<Timestamp>),
    /// The account that lacks the feature.
    Feature(AccountId),
    /// The id of the record without a price.
    Unpriced(String),
    /// The payer's dunning level.
    Dunning(String),
    /// The customer has ended.
    Ended,
}

impl AuthorizationCall {
    pub fn encode_all(calls: &[&AuthorizationCall]) -> Vec<u8> {
        postcard::to_allocvec(calls).expect("a vector takes any number of bytes")
    }

    pub fn decode_all(bytes: &[u8]) -> Result<Vec<AuthorizationCall>, String> {
        postcard::from_bytes(bytes).map_err(|error| format!("the authorization calls cannot be decoded: {error}"))
    }

    /// An account can appear more than once.
    pub fn accounts(&self) -> impl Iterator<Item = &AccountId> + Clone {
        std::iter::once(&self.account).chain(self.records.iter().skip(1).map(|record| &record.account))
    }
}

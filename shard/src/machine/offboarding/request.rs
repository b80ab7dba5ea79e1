//! The log command that ends, deletes or erases a customer, and its encoding.

use reckoner_core::base::id::AccountId;
use reckoner_ledger::day::Day;
use serde::{Deserialize, Serialize};

/// A request about a customer who leaves. From machine version 2 on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffboardingRequest {
    pub root: AccountId,
    pub action: OffboardingAction,
}

/// The log stores variants by position, so new ones are appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OffboardingAction {
    /// Sets the first day without service.
    EndOn(Day),
    /// Makes today the last day of service.
    EndNow,
    WithdrawEnd,
    /// Answers the number of payment methods that it removed, as does `Erase`.
    Delete,
    Erase,
}

impl OffboardingRequest {
    pub(in crate::machine) fn encode(&self) -> Vec<u8> {
        postcard::to_allocvec(self).expect("a vector takes any number of bytes")
    }

    pub(in crate::machine) fn decode(bytes: &[u8]) -> Result<OffboardingRequest, String> {
        postcard::from_bytes(bytes).map_err(|error| format!("an offboarding command cannot be decoded: {error}"))
    }
}

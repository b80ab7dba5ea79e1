//! Decides which accounts share the benefit of each other's reservations.

use std::collections::BTreeSet;

use reckoner_core::base::id::AccountId;
use serde::{Deserialize, Serialize};

/// How the accounts of one payer share reserved capacity and savings plans. A reservation covers its owner first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SharingRules {
    /// The accounts that a reservation covers after its owner. Default: `open`.
    #[serde(default)]
    pub mode: SharingMode,
    /// The accounts that neither give nor take a benefit. Their own reservations still cover them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub off: BTreeSet<AccountId>,
}

/// The accounts that a reservation covers after its owner.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum SharingMode {
    /// All accounts of the payer.
    #[default]
    Open,
    /// The owner's billing group, and then all accounts of the payer.
    Prioritized,
    /// Only the owner's billing group.
    Restricted,
}

/// The accounts that reservations serve in one pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pass {
    Owner,
    Group,
    Payer,
}

impl SharingMode {
    pub fn passes(self) -> &'static [Pass] {
        match self {
            SharingMode::Open => &[Pass::Owner, Pass::Payer],
            SharingMode::Prioritized => &[Pass::Owner, Pass::Group, Pass::Payer],
            SharingMode::Restricted => &[Pass::Owner, Pass::Group],
        }
    }
}

//! Private rates by tier (docs/pricing/rules/discounts.md). How tiers meet public ladders is in `steps.rs`.

use super::steps::Steps;
use super::year::Yearly;
use crate::document::scope::Per;

/// Tiers of private rates over a pool of the contract's own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TieredRate {
    /// Over units.
    pub tiers: Steps,
    pub per: Per,
    /// Where the tiers go on over a contract year.
    pub yearly: Option<Yearly>,
    /// Also where it is dearer than the public slice.
    pub may_raise: bool,
}

//! The record that a draft keeps of each true-up.

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::catalogue::SkuIndex;
use reckoner_core::usage::series::SeriesKey;
use reckoner_terms::clauses::coverage::Coverage;

/// A charge that a floor has added to a bill.
pub(crate) struct TrueUp<'a> {
    /// That floor's coverage, then those of the floors that have counted the charge.
    pub floors: Vec<Coverage<'a>>,
    /// The missing units of a quantity commitment.
    pub units: Quantity,
    /// The usage whose discounts it gets.
    pub usage: Option<MissingUsage<'a>>,
    /// Of a commitment: the shortfall of the year, and the amount of the years that an early end cuts off.
    pub shortfall: Option<(Money, Money)>,
    /// The shortfall is that of this cycle, and no change of one that another cycle has charged.
    pub is_settled_here: bool,
}

/// The usage that a true-up stands for.
#[derive(Clone)]
pub(crate) struct MissingUsage<'a> {
    pub series: SeriesKey,
    pub sku: SkuIndex,
    pub payer: &'a AccountId,
    pub at: Timestamp,
}

//! Rates usage: quantities, free allowances, tiers and unit conversion.

mod allowances;
mod apply_tiers;
pub mod attribute;
pub(super) mod charge_part;
mod convert;
pub mod measure;
mod part;
pub(super) mod precision;
pub(super) mod rating_input;
mod records;
mod time_weighted_tiers;
pub mod usage_stage;

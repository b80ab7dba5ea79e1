//! Rates usage: quantities, free allowances, tiers and unit conversion.

mod allowances;
mod apply_tiers;
pub mod attribute;
pub(crate) mod buckets;
pub(crate) mod charge_part;
mod convert;
mod day_order;
pub mod days;
pub mod measure;
pub(crate) mod part;
pub(crate) mod precision;
mod progress;
pub(crate) mod rating_input;
mod records;
mod running_measure;
mod split_pools;
mod successive_prices;
mod time_weighted_tiers;
pub mod usage_stage;

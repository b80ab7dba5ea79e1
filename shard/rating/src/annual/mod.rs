//! Tiers and commitments that accumulate over a contract year.

pub(crate) mod annual_tiers;
mod repriced_months;
mod year_cost;
pub mod year_ladders;
pub mod year_terms;
pub mod year_to_date;
mod year_to_date_funding;

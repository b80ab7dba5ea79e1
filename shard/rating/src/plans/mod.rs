//! Recurring fees, plan discounts, purchases and credit grants.

pub mod advance_charges;
mod advance_terms;
pub(crate) mod fees;
pub mod grants;
mod lineage;
pub mod missed_fees;
pub mod paid_months;
mod plan_discounts;
mod plan_fees;
pub(crate) mod plan_months;
pub mod plan_purchases;
pub mod plan_terms;
pub(crate) mod subscribed_fee;

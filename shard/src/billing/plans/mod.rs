//! Recurring fees, plan discounts, purchases and credit grants.

pub(crate) mod advance_charges;
mod advance_terms;
pub(super) mod fees;
pub mod grants;
mod lineage;
pub(crate) mod missed_fees;
pub(crate) mod paid_months;
mod plan_discounts;
mod plan_fees;
pub(super) mod plan_months;
pub mod plan_purchases;
pub mod plan_terms;
pub(super) mod subscribed_fee;

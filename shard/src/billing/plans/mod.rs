//! Recurring fees, plan discounts, purchases and credit grants.

mod advance_terms;
pub(super) mod fees;
pub mod grants;
mod lineage;
pub(crate) mod missed_fees;
pub(crate) mod paid_months;
mod plan_discounts;
mod plan_fees;
pub mod plan_purchases;
pub mod plan_terms;
pub mod quote;
pub(super) mod subscribed_fee;

//! Applies contract clauses in stages: rates, discounts, commitments, credits and tax.

mod capped_usage;
pub(crate) mod charge_names;
pub(crate) mod coupon_months;
pub mod deficit;
pub mod derived;
mod discounted_fees;
mod refunded_prepayment;
mod settled_amounts;
mod shared_cycle;
pub mod stage;
pub mod stage_amount;
pub mod stage_charge;
pub mod stage_commitment;
pub mod stage_rate;
pub(crate) mod stage_tax;
pub mod stage_waiver;
pub(crate) mod tax_lines;
mod triggers;

#[cfg(test)]
mod clause_test;
pub(crate) mod subjects;

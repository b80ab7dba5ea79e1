//! Minimums and commitments of a contract (docs/pricing/rules/commitments.md). `clauses::floor` has their arithmetic.

mod carry;
pub(crate) mod counting;
pub mod figures;
mod fixed_end;
mod minimum;
pub(crate) mod missing_units;
pub(crate) mod missing_usage;
mod prepaid;
mod shortfall;
pub(crate) mod true_up;
pub mod unposted;

//! Minimums and commitments of a contract (docs/pricing/rules/commitments.md). `contract::floor` has their arithmetic.

mod carry;
pub(super) mod counting;
pub mod figures;
mod fixed_end;
mod minimum;
pub(super) mod missing_units;
pub(super) mod missing_usage;
mod prepaid;
mod shortfall;
pub(super) mod true_up;
pub mod unposted;

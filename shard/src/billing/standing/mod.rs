//! Reads a customer's standing off the bills of an open cycle: its entitlements, the totals of its caps, and the
//! progress of its commitments.

pub mod burn_down;
pub(crate) mod cap_totals;
pub mod early_end;
pub mod entitlements;
pub(crate) mod merging;

#[cfg(test)]
mod commitments_test;

//! Reads a customer's standing off the bills of an open cycle: its entitlements, the totals of its caps, and the
//! progress of its commitments.

pub mod burn_down;
pub mod cap_totals;
pub mod early_end;
pub mod entitlements;
pub mod merging;
pub mod wallets;

#[cfg(test)]
mod commitments_test;

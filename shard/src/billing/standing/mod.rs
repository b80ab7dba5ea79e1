//! Reads a customer's standing off the bills of an open cycle: its entitlements, and the totals of its caps.

pub(crate) mod cap_totals;
pub mod entitlements;
pub(crate) mod merging;

//! The usage and proceeds of marketplace sellers.

pub(in crate::machine) mod proceeds;
pub(in crate::machine) mod seller_limits;

#[cfg(test)]
pub(super) mod seller_limits_test;

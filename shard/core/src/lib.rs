//! The types that every part of Reckoner shares: ids, exact numbers, time, accounts, usage and catalogues.

pub mod account;
pub mod base;
pub mod content;
pub mod parties;
pub mod placement;
pub mod pricing;
pub mod usage;

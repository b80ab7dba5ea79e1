//! A customer's contract: its document, clauses and subscriptions, and the changes that calls make to it.

pub mod balance;
pub mod compile;
pub mod document;
pub mod holdings;
pub mod shared;
pub mod standard;

pub mod changes;
pub mod checks;
pub mod clauses;
pub mod contract;
pub mod subscriptions;

//! The callers and operators that act on a simulated cluster while faults are injected.

pub mod account_transfers;
pub mod imported_customers;
pub(crate) mod invoice_numbers;
pub mod layouts;
pub mod marketplace;
pub mod members;
pub mod outside_caller;
pub mod producers;
pub mod row_caller;
pub mod token_holder;
pub mod usage_archive;

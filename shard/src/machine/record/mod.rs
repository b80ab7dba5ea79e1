//! The record of a customer, which is the one form in which a slot keeps it.

mod body;
pub mod customer;
pub(super) mod root_row;
pub mod roots;
mod shared_hierarchy;
pub(super) mod snapshot;
pub mod standings;
pub(super) mod template;

#[cfg(test)]
pub(super) mod customer_test;

//! Looks up a customer's records in the usage archive, and traces a bill back to them.

mod bill_rows;
#[cfg(test)]
mod bill_rows_test;
mod causes;
mod fields;
pub(in crate::api) mod links;
mod meters;
mod page;
pub(in crate::api) mod service;
mod totals;

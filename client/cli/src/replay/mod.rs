//! Rebuilds a customer's state in another cluster by billing its past cycles in shadow. No balance is imported.

pub mod files;
pub mod rebuild;
pub mod state;

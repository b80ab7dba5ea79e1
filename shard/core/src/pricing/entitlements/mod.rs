//! The features and caps of plans and contracts. They decide authorizations and never change a bill.

pub mod cap;
pub mod document;
pub(crate) mod guarantee;

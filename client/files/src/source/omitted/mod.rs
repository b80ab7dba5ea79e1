//! Fills in the keys that a text omits: from the previous version if that has the same id, and otherwise with defaults.
//!
//! The result is written into the document, so the meaning of a stored document never depends on a release's defaults.

pub mod catalogue;
mod clauses;
pub mod customer;
mod floors;
pub mod notes;

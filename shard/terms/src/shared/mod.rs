//! Shared contracts and tax rates. They are stored once, in the catalogue, and are merged with a customer's own
//! contract when a cycle is rated.

pub mod address_gaps;
pub mod basis;
pub mod check;
pub mod document;
pub mod merge;
pub mod tax_selection;

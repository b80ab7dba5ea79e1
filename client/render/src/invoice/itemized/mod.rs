//! A bill as rounded net lines with their tax rates. The PDF and both e-invoice syntaxes are written from this model.

mod charges;
mod compact;
pub mod model;
mod tax_allocation;
pub(super) mod texts;

pub(super) use charges::span;
pub(super) use tax_allocation::included_taxes;

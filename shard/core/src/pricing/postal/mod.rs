//! Tables of tax rates by postal code: their document, the index that finds a code, and revisions from imported rows.

pub mod area;
pub mod document;
pub mod index;
pub mod revision;

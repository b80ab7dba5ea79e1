//! Files that people write and machines produce: documents in YAML, usage in JSON lines and CSV, price lists; and what
//! is wrong in them, with line and caret.

pub mod bundle;
pub mod clauses;
pub mod columns;
pub mod compare;
pub mod customer_rows;
pub mod documents;
pub mod finding;
pub mod import;
pub mod input;
pub mod mapping;
pub(crate) mod old_bill;
pub(crate) mod originals;
pub(crate) mod partition;
pub mod rows;
pub mod schema;
mod shared_terms;
pub mod standard;
pub mod table;
pub mod tree;
pub mod typed;
pub(crate) mod unrated;
pub mod usage;
pub mod written;
pub mod zones;

#[cfg(test)]
mod usage_test;

//! Reads and checks Reckoner's files: YAML documents, usage tables, price lists, exported bills and backups.

#[doc(hidden)]
pub mod archive;
pub mod backup;
pub mod bundle;
pub mod clauses;
pub mod columns;
pub mod compare;
pub mod customer_rows;
pub mod db8d293;
pub mod documents;
pub mod draft_dates;
pub mod effect;
pub mod import;
pub mod input;
#[doc(hidden)]
pub mod invisible;
#[doc(hidden)]
pub mod journal_tables;
pub mod mapping;
#[doc(hidden)]
pub mod old_bill;
#[doc(hidden)]
pub mod originals;
#[doc(hidden)]
pub mod partition;
pub mod reference_rates;
pub mod replay;
pub mod rows;
pub mod schema;
mod shared_terms;
pub mod standard;
pub mod table;
#[doc(hidden)]
pub mod tax_table;
pub mod tree;
pub mod typed;
#[doc(hidden)]
pub mod unrated;
pub mod usage;
pub mod zones;

#[cfg(test)]
mod usage_test;

//! Reads and checks Reckoner's files: YAML documents, usage tables, price lists, exported bills and backups.

pub mod archive;
pub mod backup;
pub mod bundle;
pub mod columns;
pub mod compare;
pub mod customer_rows;
pub mod db8d293;
pub mod documents;
pub mod draft_dates;
pub mod effect;
pub mod import;
pub mod input;
pub mod journal_tables;
pub mod mapping;
pub mod old_bill;
pub mod originals;
pub mod reference_rates;
pub mod replay;
pub mod rows;
pub mod source;
pub mod table;
pub mod tax_table;
pub mod usage;
pub mod yaml;

#[cfg(test)]
mod usage_test;

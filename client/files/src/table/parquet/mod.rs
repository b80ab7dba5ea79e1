//! Reads Parquet files, and folders of them.

mod columns;
pub(crate) mod convert;
mod folder;
mod pages;
mod properties;
mod repeated_texts;
mod writer_schema;

#[cfg(test)]
mod files_test;
#[cfg(test)]
mod types_test;

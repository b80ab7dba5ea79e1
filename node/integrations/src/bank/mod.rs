//! Bank files of ISO 20022: orders go out as `pain`, statements come in as `camt`.
//!
//! These modules translate text and tell which entries are new. Files, banking days and the matching of entries to
//! payments live elsewhere. Amounts are steps of 10^-12 of their currency.

pub mod camt;
#[cfg(test)]
mod camt_test;
pub mod day_layout;
mod free_text;
pub mod order_text;
pub mod pain;
pub mod repeats;
pub mod span;
mod values;
mod xml;

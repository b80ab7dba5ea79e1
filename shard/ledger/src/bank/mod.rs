//! Bank transfers, statement entries and SEPA identifiers.

pub mod bank_entry;
pub mod sepa;
mod transfers;

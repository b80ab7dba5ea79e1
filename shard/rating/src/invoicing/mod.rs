//! Bill runs and cycles: which bills are issued, and how a correction differs from the original.

mod bill_lists;
pub mod billing_run;
pub mod choose;
pub mod credited_usage;
mod cutoff;
pub mod cycle;
pub mod difference;
pub mod envelope;
mod finished_balances;
pub mod history;
pub mod kind;
pub mod one_off;
mod pending;
pub(crate) mod purchase_rounding;
mod requests;
pub mod run_documents;
pub mod schedule;
pub mod stated_order;
pub mod unbillable;
pub mod undecided_tax;
pub mod void;

#[cfg(test)]
mod cycle_test;
pub mod top_up;

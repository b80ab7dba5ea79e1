//! Bill runs and cycles: which bills are issued, and how a correction differs from the original.

mod bill_lists;
pub mod billing_run;
pub mod choose;
pub(crate) mod credited_usage;
mod cutoff;
pub mod cycle;
pub mod difference;
pub(crate) mod envelope;
mod finished_balances;
pub mod history;
pub mod kind;
pub mod one_off;
pub(super) mod purchase_rounding;
mod requests;
pub(crate) mod run_documents;
pub mod schedule;
pub(crate) mod stated_order;
pub mod unbillable;
pub(crate) mod undecided_tax;
pub mod void;

#[cfg(test)]
mod cycle_test;
pub(crate) mod top_up;

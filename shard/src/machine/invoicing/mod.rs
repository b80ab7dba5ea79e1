//! Billing cycles and bill runs: when a bill is due, its inputs, and the archive of issued bills.

mod amended_cycles;
pub mod archive;
pub mod batch_rater;
pub mod billing_runs;
pub mod close_progress;
mod closed_cycles;
mod commitments;
pub mod contents;
pub mod cycle_terms;
pub mod cycles;
pub mod due;
pub mod fold_source;
pub mod forecast;
pub mod history;
mod later_draws;
mod purchase_days;
pub(super) mod run_inputs;
mod shared_terms_cache;
mod source_query;
pub(super) mod timetable;

#[cfg(test)]
mod billing_runs_test;
#[cfg(test)]
mod history_test;

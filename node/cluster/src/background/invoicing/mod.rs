//! Loops that close cycles and issue threshold bills.

mod agreement;
pub mod batching;
pub mod cycle_clock;
mod expiries;
mod numbering;
mod recalls;
mod restore_wait;
pub(crate) mod thresholds;
mod top_ups;

//! Commands that close cycles, and show, verify, export and simulate bills.

pub mod against;
mod analysis;
mod bill_row;
pub mod bill_table;
pub mod bills;
pub mod close;
pub(super) mod commitments;
pub mod cycle_report;
pub mod export;
mod invoice;
pub mod numbers;
mod on_demand;
mod payer;
pub mod printed;
pub(super) mod reservations;
pub mod simulate;
pub(super) mod summary;
mod total_effect;
mod unpriced;
pub mod verify;

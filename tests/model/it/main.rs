//! Compares the engine with the reference model and with its own exports, without a cluster.

mod bursts;
mod contract_years;
mod costs;
mod folds;
mod histories;
mod holdings;
mod papers;
mod plain_writer;
mod plan_years;
mod reservations;
mod reversals;
mod totals;

//! The harness for clusters: nodes in one process, as real processes, and under faults in virtual time. The tests that
//! use it are in `it/`.

pub mod account_transfers;
mod business;
pub mod cli;
pub mod cluster;
pub mod cluster_bugs;
pub mod corrupting_store;
pub mod crash;
pub mod environment;
pub mod failure_cause;
pub mod faults;
pub mod final_checks;
pub mod groups;
pub mod history;
pub mod imported_customers;
mod invoice_numbers;
pub mod layouts;
pub mod marketplace;
pub mod members;
pub mod mix;
pub mod network_namespaces;
pub mod oracle;
pub mod outside_caller;
pub mod processes;
pub mod producers;
pub mod push;
pub mod recorded_seeds;
pub mod replicas;
pub mod report;
pub mod roots;
pub mod row_caller;
pub mod serve;
pub mod shop;
pub mod simulation;
#[path = "../support/skip.rs"]
pub mod skip;
pub mod snapshot_mutations;
pub mod soak;
pub mod soak_command;
pub mod soak_log;
pub mod soak_properties;
pub mod token_holder;
pub mod virtual_time;
pub mod world;
pub mod wrong_machine;
pub mod years;

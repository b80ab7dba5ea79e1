//! The harness: a reference model of the product, random documents and usage, whole nodes under faults in virtual time.
//! The stories that use it are in `it/`.

pub mod account_transfers;
pub mod balance_checks;
pub mod billing_run;
pub mod cli;
pub mod cluster;
pub mod cluster_bugs;
pub mod compare;
pub mod corrupting_store;
pub mod crash;
pub mod customer;
pub mod differential;
pub mod draw;
pub mod environment;
pub mod faults;
pub mod final_checks;
pub mod fold;
pub mod groups;
pub mod history;
pub mod imported_customers;
mod invoice_numbers;
pub mod journal;
pub mod layouts;
pub mod machine;
pub mod marketplace;
pub mod members;
pub mod mix;
pub mod model;
pub mod network_namespaces;
pub mod off_cycle_bills;
pub mod oracle;
pub mod outside_caller;
pub mod processes;
pub mod producers;
pub mod push;
pub mod replicas;
pub mod report;
pub mod roots;
pub mod row_caller;
pub mod serve;
pub mod shop;
pub mod simulation;
pub mod snapshot_mutations;
pub mod soak;
pub mod soak_command;
pub mod soak_log;
pub mod table;
pub mod token_holder;
pub mod virtual_time;
pub mod world;
pub mod wrong_machine;
pub mod year_checks;
pub mod years;

/// The reference model spends much of its time allocating.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

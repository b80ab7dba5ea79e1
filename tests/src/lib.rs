//! The harness for clusters: nodes in one process, as real processes, and under faults in virtual time. The tests that
//! use it are in `it/`.

mod business;
pub mod cli;
pub mod cluster;
pub mod environment;
pub mod failure_cause;
pub mod faults;
pub mod final_checks;
pub mod groups;
pub mod history;
pub mod oracle;
pub mod participants;
pub mod processes;
pub mod push;
pub mod recorded_seeds;
pub mod replicas;
pub mod report;
pub mod roots;
pub mod shop;
pub mod simulation;
#[path = "../support/skip.rs"]
pub mod skip;
pub mod soak;
pub mod virtual_time;
pub mod world;
pub mod years;

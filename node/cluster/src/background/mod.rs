//! The loops that make things what the tables say: replicas, members, slots, jobs, closes.

pub mod admin;
pub mod archive;
pub mod invoicing;
pub mod moves;
pub mod receivables;

mod job_cleanup;
pub mod job_runner;
pub(crate) mod reconciler;
pub mod supervisor;

//! The reference model, which is a second implementation of the billing rules, and the random documents and usage on
//! which the engine is compared with it.

pub mod assertions;
pub mod balance_checks;
pub mod billing_run;
pub mod compare;
pub mod customer;
pub mod differential;
pub mod draw;
pub mod fold;
pub mod journal;
pub mod model;
pub mod off_cycle_bills;
#[path = "../../support/processor_time.rs"]
mod processor_time;
#[path = "../../support/sample.rs"]
pub mod sample;
#[path = "../../support/skip.rs"]
mod skip;
pub mod year_checks;

/// The reference model spends much of its time allocating.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
mod credit_checks;

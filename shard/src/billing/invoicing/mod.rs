//! Bill runs and cycles: which bills are issued, and how a correction differs from the original.

pub mod billing_run;
pub mod choose;
pub mod cycle;
pub mod difference;
pub mod history;
pub mod kind;
pub mod unbillable;

#[cfg(test)]
mod cycle_test;

//! Commands that compare bills and clusters, build a partition, and move customers to another cluster.

pub mod compare;
mod compare_report;
pub mod convert;
pub mod describe;
pub mod export;
pub mod parity;
pub mod replay;

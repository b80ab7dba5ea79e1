//! Subscriptions to plans and fees: their compilation, timeline and status.

pub(crate) mod compile;
mod compile_plan;
pub(crate) mod compile_reservation;
pub mod history;
pub mod plan_months;
pub mod sharing;
pub mod subscription;
pub mod timeline;

//! Subscriptions to plans and fees: their compilation, timeline and status.

pub(crate) mod compile;
pub(crate) mod compile_plan;
pub mod history;
pub mod plan_months;
pub mod subscription;
pub mod timeline;

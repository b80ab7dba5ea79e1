//! Reserved capacity and savings plans: a budget for each hour, and the usage that can take from it
//! (docs/pricing/reservations.md).

pub mod document;
pub mod terms;

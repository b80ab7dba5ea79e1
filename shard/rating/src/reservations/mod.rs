//! Applies reserved capacity and savings plans hour by hour, and amortises their fees (docs/pricing/reservations.md).

mod amortisation;
mod hours;
pub mod memos;
pub mod report;
pub(crate) mod reservation;
mod stage;
pub(crate) mod sweep;

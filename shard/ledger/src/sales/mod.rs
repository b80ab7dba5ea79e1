//! What marketplace sellers have earned: the collected part of each sale, and the totals that travel to their slots.

pub mod payer_sales;
pub mod totals;

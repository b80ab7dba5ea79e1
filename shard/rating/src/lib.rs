//! Computes bills from counters, a catalogue and a contract. Start at [`fold`].

pub mod adjustments;
pub mod annual;
mod balance_draws;
mod bill_builder;
pub mod body;
pub mod clauses;
pub mod floors;
pub mod fold_memory;
pub mod invoicing;
pub mod open_items;
pub mod plans;
mod portion;
pub mod prepared;
mod spare;
mod usage_lines;
pub mod v1;
mod v2;
mod v3;

pub use clauses::coupon_months::coupon_of;

pub mod costs;
pub mod draft;
pub mod fold;
pub mod input;
pub mod pro_forma;
pub mod reservations;
pub mod sales;
pub mod standing;
pub mod usage;

#[cfg(test)]
pub(crate) mod case;

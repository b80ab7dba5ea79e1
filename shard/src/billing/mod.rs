//! From counters, a catalogue and a contract to bills: how a cycle becomes one, the stages, the lines they make, and
//! what can be read from them.

pub mod adjustments;
pub mod annual;
mod balance_draws;
mod bill_builder;
pub mod body;
pub mod clauses;
pub mod floors;
pub(crate) mod fold_memory;
pub mod invoicing;
pub(crate) mod open_items;
pub mod plans;
mod portion;
pub(crate) mod prepared;
pub mod rating;
mod spare;
mod usage_lines;
pub mod v1;
mod v2;
mod v3;

pub(crate) use clauses::coupon_months::coupon_of;

#[doc(hidden)]
pub mod costs;
pub mod draft;
pub mod fold;
pub mod input;
pub mod pro_forma;
pub mod sales;
#[doc(hidden)]
pub mod standing;

#[cfg(test)]
pub(crate) mod case;

//! From counters, a catalogue and a contract to bills: how a cycle becomes one, the stages, the lines they make, and
//! what can be read from them.

// One folder for each subject. Public modules keep the paths they were released with.
pub(crate) mod adjustments;
pub(crate) mod annual;
mod bill_builder;
pub(crate) mod body;
mod clauses;
pub(crate) mod fold_memory;
pub(crate) mod invoicing;
pub(crate) mod open_items;
pub(crate) mod plans;
pub(crate) mod prepared;
mod rating;
mod spare;
mod usage_lines;
pub(crate) mod v1;
mod v2;

pub use adjustments::{paid_terms, refund, return_stage, returned};
pub use annual::{year_ladders, year_terms, year_to_date};
pub use body::{bill, blend, codec, explain, overview, view};
pub(crate) use clauses::coupon_months::coupon_of;
pub use clauses::{deficit, derived, stage, stage_amount, stage_charge, stage_commitment, stage_rate, stage_waiver};
pub use invoicing::{billing_run, choose, cycle, difference, history, kind, one_off, unbillable, void};
#[doc(hidden)]
pub use plans::quote;
pub use plans::{grants, plan_purchases, plan_terms};
pub use rating::{attribute, measure, usage_stage};
pub use v1::plain_bill;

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

//! From counters, a catalogue and a contract to bills: how a cycle becomes one, the stages, the lines they make, and
//! what can be read from them.

mod allowances;
mod annual_tiers;
mod apply_tiers;
pub mod attribute;
pub mod bill;
pub mod billing_run;
pub mod blend;
mod body_reader;
pub mod choose;
pub mod codec;
mod convert;
pub mod cycle;
pub mod deficit;
pub mod derived;
pub mod difference;
pub mod draft;
pub mod explain;
mod fees;
pub mod fold;
pub mod grants;
pub mod history;
pub mod input;
pub mod kind;
pub mod measure;
mod memo;
pub mod overview;
pub mod paid_terms;
mod part;
mod payments;
pub mod plain_bill;
mod plain_codec;
mod plain_items;
mod plain_terms;
mod plan_discounts;
mod plan_fees;
pub mod plan_purchases;
pub mod plan_terms;
pub mod pro_forma;
mod rating_input;
mod records;
pub mod refund;
mod refunded_taxes;
pub mod return_stage;
pub mod returned;
pub mod stage;
pub mod stage_amount;
pub mod stage_charge;
pub mod stage_commitment;
pub mod stage_rate;
mod stage_tax;
pub mod stage_waiver;
mod tallies;
mod time_weighted_tiers;
pub mod unbillable;
pub mod usage_stage;
pub mod view;
mod wire;
mod year_cost;
pub mod year_ladders;
mod year_returns;
pub mod year_terms;
pub mod year_to_date;

#[cfg(test)]
pub(crate) mod case;
#[cfg(test)]
mod clause_test;

#[cfg(test)]
mod cycle_test;

//! Credits for charges on earlier bills: proration credits, annual rebates and credit notes.

pub(crate) mod already_refunded;
pub(crate) mod commission;
pub(crate) mod expiry;
pub(crate) mod funders;
pub(crate) mod liability;
pub mod paid_terms;
pub(crate) mod payments;
pub mod refund;
pub(crate) mod refunded_taxes;
pub(crate) mod return_rounding;
pub mod return_stage;
pub mod returned;
mod set_off;
pub(crate) mod tallies;
pub(crate) mod year_returns;

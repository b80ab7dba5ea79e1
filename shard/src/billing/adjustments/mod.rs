//! Credits for charges on earlier bills: proration credits, annual rebates and credit notes.

pub(super) mod already_refunded;
pub(super) mod commission;
pub(super) mod expiry;
pub(super) mod funders;
pub(super) mod liability;
pub mod paid_terms;
pub(super) mod payments;
pub mod refund;
pub(super) mod refunded_taxes;
pub(super) mod return_rounding;
pub mod return_stage;
pub mod returned;
mod set_off;
pub(super) mod tallies;
pub(super) mod year_returns;

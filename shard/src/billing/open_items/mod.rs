//! Open items: how much of each charge can still come back, and the one limit that follows from it.
//!
//! The open amount of a charge is what bills asked for it in money, less credit notes and automatic credits. It is
//! derived from the documents of the charge's cycle and the postings of other cycles, so it needs no state of its own.
//! Functions here return `None` if an amount is too large to be allocated.

pub(super) mod amounts;
mod automatic_credit;
pub(super) mod balances;
pub(super) mod charges;
mod claims;
pub(super) mod credit_note;
pub(super) mod credits;
pub(super) mod fee_key;
pub(super) mod further_bill;
pub(crate) mod invoiced;
mod ledger;
mod limit;
pub(super) mod purchases;
pub(super) mod selection;
mod taxes;
pub(crate) mod wallet_refund;

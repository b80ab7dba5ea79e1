//! Open items: how much of each charge can still come back, and the one limit that follows from it.
//!
//! The open amount of a charge is what bills asked for it in money, less credit notes and automatic credits. It is
//! derived from the documents of the charge's cycle and the postings of other cycles, so it needs no state of its own.
//! Functions here return `None` if an amount is too large to be allocated.

pub(crate) mod amounts;
mod automatic_credit;
pub(crate) mod balances;
pub(crate) mod charges;
mod claims;
pub(crate) mod credit_note;
pub(crate) mod credits;
pub(crate) mod fee_key;
pub(crate) mod further_bill;
pub mod invoiced;
mod ledger;
mod limit;
pub(crate) mod purchases;
pub(crate) mod selection;
mod taxes;
pub mod wallet_refund;

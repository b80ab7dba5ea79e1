//! Calls that close cycles, and read, explain and export bills.

pub(super) mod allowance;
mod bill_run;
pub mod bills;
pub(super) mod close;
mod explain;
mod invoice_list;
pub(super) mod invoices;
pub mod issued;
pub(super) mod numbers;
mod one_off;
pub(super) mod overview;
pub(super) mod papers;
mod payment_status;
mod refund;
mod requested_run;
mod unpriced;
mod void;

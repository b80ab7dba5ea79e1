//! An issued bill as a paper between two parties: who they are, what its first page sums up, and its printed form.
//! Exports read the same.

pub mod account_statement;
mod amendment;
mod compact_html;
mod e_invoice;
pub mod fetch;
pub mod html;
pub mod issued;
pub mod itemized;
mod labels;
mod net_summary;
mod payment;
mod pdf;
mod plan_periods;
mod price_periods;
pub mod print;
mod remaining_credit;
mod shortfall;
pub mod summary;
mod xml;

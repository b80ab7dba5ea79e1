//! The limits on credit notes and corrections of machine versions 1 and 2. They are frozen: documents of those versions
//! must verify for good. `adjustments/refund.rs` is its only caller.

mod allocation;
pub(crate) mod charges;
pub(crate) mod credit_note;
pub(crate) mod further_bill;
mod moves;
mod open_amounts;
pub(crate) mod successor;

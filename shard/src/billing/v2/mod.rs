//! The limits on credit notes and corrections of machine versions 1 and 2. They are frozen: documents of those versions
//! must verify for good. `adjustments/refund.rs` is its only caller.

mod allocation;
pub(super) mod charges;
pub(super) mod credit_note;
pub(super) mod further_bill;
mod moves;
mod open_amounts;
pub(super) mod successor;

//! The refunds and the bill writer for plain customers of machine version 1. They are frozen: pages of that version
//! hold only the hashes of its bills.

mod memo;
pub mod plain_bill;
mod plain_codec;
mod plain_items;
mod plain_terms;
pub(crate) mod refund;

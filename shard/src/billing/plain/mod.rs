//! The fast bill writer for plain customers.

mod memo;
pub mod plain_bill;
mod plain_codec;
mod plain_items;
mod plain_terms;

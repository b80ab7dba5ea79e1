//! A contract as calls see it: a base that many customers can share, and one customer's holdings.

mod base;
pub(crate) mod call_clause;
mod codec;
pub(crate) mod entries;
mod memo;
pub mod split;
pub mod terms;
mod wire;

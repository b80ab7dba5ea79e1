//! A contract as calls see it: a base that many customers can share, and one customer's holdings.

pub mod base;
pub(crate) mod call_clause;
mod codec;
pub mod entries;
pub mod lots;
pub mod memo;
pub mod mentions;
pub mod split;
pub mod terms;
mod wire;

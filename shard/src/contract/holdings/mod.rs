//! A contract as calls see it: a base that many customers can share, and one customer's holdings.

pub(crate) mod base;
pub(crate) mod call_clause;
mod codec;
pub(crate) mod entries;
pub(crate) mod lots;
pub mod memo;
pub(crate) mod mentions;
pub mod split;
pub mod terms;
mod wire;

//! The leader's part of authorizations: rounds, their sources and their replies.

pub mod replies;
pub mod rounds;
pub mod sources;

//! The one gate before every call, by gRPC or HTTP: who calls, whether it may, how often, and what is written down.
//! What each call needs is said by its option `(access)` in the contract. [`check::Gate`] is the place to begin.

pub mod audit;
pub(crate) mod authorization;
pub mod caller;
pub mod check;
pub mod grant;
pub mod grpc;
mod if_match;
mod jwt;
pub(crate) mod rates;
pub(crate) mod results;
#[cfg(test)]
mod roles_test;
pub(crate) mod sign_in;
pub mod usage;

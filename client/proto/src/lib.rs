//! Reckoner's gRPC API: the generated messages and calls, and the code that runs a call on a client or a server.
//!
//! This crate does not depend on the domain, so a change to billing does not compile the generated code again.

pub mod grpc;
pub mod proto;
mod reply_json;

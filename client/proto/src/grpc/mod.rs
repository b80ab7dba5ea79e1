//! Both ends of a gRPC call, for the contract and for the nodes' own service. Messages pass through tonic as bytes, so
//! its way of a call is compiled once, here; tonic's own generator compiles it again for each call, in each crate that
//! awaits it. `build/services.rs` writes the calls' constants and the services' traits from the protos.

pub mod call;
#[doc(hidden)]
pub mod codec;
pub mod service;
pub mod stub;

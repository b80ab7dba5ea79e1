//! The library that programs use to call a Reckoner cluster. Start at [`client::Client`], and at
//! [`batch::batcher::Batcher`] to send usage.
//!
//! It reads no files and prints nothing. `reckoner-files`, `reckoner-render` and `reckoner-cli` do that.

pub mod batch;
pub mod client;
pub mod customers;
pub mod directory;
pub mod error;
pub mod ignored_columns;
pub mod positions;
#[doc(hidden)]
pub mod properties;
pub mod record_text;
mod resolve;
pub mod retry;
pub mod routes;
pub mod task;
pub mod text_value;
pub mod trust;
pub mod wire;
pub mod wording;

pub use reckoner_proto::{grpc, proto};

/// Compiles the examples in the README as tests.
#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
mod readme {}

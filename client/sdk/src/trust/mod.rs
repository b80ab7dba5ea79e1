//! How callers and nodes know each other: the cluster's secret, the text of tokens, and TLS from the caller's side.

pub mod audit;
pub mod credentials;
pub mod secret;
pub mod token;

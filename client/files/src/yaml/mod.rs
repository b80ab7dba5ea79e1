//! Reads YAML with exact decimals, and keeps the position of each value for error messages.

pub mod invisible;
pub mod tree;
pub mod typed;

//! Parses and packs usage that arrives as text, for a node's HTTP API and for `usage push`.
//!
//! This crate is not part of the public API. It is apart from the server because the release profile optimises it for
//! speed, and the server for size.

pub mod calendars;
pub mod cloud_events;
pub mod event_parts;
mod event_properties;
#[cfg(test)]
mod event_properties_test;
pub mod events;
pub mod moved_totals;
pub mod packing;
pub mod records;
pub mod rows;
pub mod totals;
pub mod unpriced;

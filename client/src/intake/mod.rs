//! Prepares usage that arrives as text, for a node's HTTP API and for `usage push`. This module is not part of the
//! client's API. It is here because the release profile optimises this crate for speed, and the node for size.

pub mod calendars;
pub mod cloud_events;
pub mod events;
pub mod ignored_columns;
pub mod packing;
pub mod records;
pub mod rows;
pub mod text_value;
pub mod totals;
pub mod unpriced;

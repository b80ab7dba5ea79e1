//! Reads and packs the records with ids that a node receives over HTTP. Only the node uses this module, which is not
//! part of the client's API. It is here because the release profile optimises this crate for speed, and the node for
//! size.

pub mod cloud_events;
pub mod events;
pub mod packing;
pub mod records;
pub mod rows;
pub mod text_value;
pub mod unpriced;

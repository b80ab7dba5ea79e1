//! Usage on its way to a shard's log: packed batches, and records with ids that this node routes and packs itself.

pub mod authorizations;
pub mod batch;
mod dispatch;
pub mod grouping;
pub mod intake;
pub mod properties;
pub mod route_cache;
pub mod routes;
mod sealed_ids;

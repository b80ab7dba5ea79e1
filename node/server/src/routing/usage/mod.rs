//! Usage on its way to a shard's log: packed batches, and records with ids that this node routes and packs itself.

pub(crate) mod authorizations;
pub mod batch;
mod dispatch;
pub mod grouping;
pub mod intake;
pub(crate) mod properties;
pub mod route_cache;
pub(crate) mod routes;
mod sealed_ids;

#[cfg(test)]
mod exact_ids_test;
#[cfg(test)]
mod properties_test;

//! Credit notes, voids, grants and plan changes together, on one shard without Raft.

mod customer;
mod documents;
mod stories;
mod years;

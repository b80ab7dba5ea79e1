//! Moves slots between shards, and accounts between customers.

pub mod level_outbox;
pub(super) mod level_transfer;
pub(super) mod migration_table;
pub mod slot_migration;
pub(super) mod transfer_table;
pub(super) mod transfers;

#[cfg(test)]
mod level_transfer_test;
#[cfg(test)]
pub(super) mod slot_migration_test;
#[cfg(test)]
mod transfers_test;

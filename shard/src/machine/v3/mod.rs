//! Frozen code of machine versions 1 to 3. It replays their logs, reads their snapshots and pages, and serves a shard
//! until all its replicas run this release.
//!
//! Those versions kept imported customers as short "plain" rows, and closed them in cohorts, a slot at a time.

pub(super) mod cohort_state;
mod cohorts;
mod derived_hashes;
mod fold_result;
pub(super) mod old_pages;
mod packed_row;
pub mod plain_close;
mod plain_corrections;
mod plain_extras;
pub mod plain_fold;
mod plain_issue;
mod plain_numbers;
mod plain_page;
mod plain_rating;
mod plain_return;
mod plain_root;
mod plain_writers;
pub(super) mod snapshot;
mod v1;
pub(super) mod whole_contract;
pub(super) mod wire;

#[cfg(test)]
mod tests;

//! Plain customers, which are stored as rows and billed slot by slot.

pub mod plain_close;
pub mod plain_fold;
pub(super) mod plain_page;
pub mod plain_root;

#[cfg(test)]
mod plain_test;

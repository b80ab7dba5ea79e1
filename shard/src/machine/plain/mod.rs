//! Plain customers, which are stored as rows and billed slot by slot.

mod fold_result;
pub mod issued_month;
pub mod plain_close;
mod plain_corrections;
pub mod plain_extras;
pub mod plain_fold;
pub mod plain_forecast;
mod plain_issue;
pub(super) mod plain_page;
mod plain_rating;
mod plain_return;
pub mod plain_root;
mod plain_writers;
mod v1;

#[cfg(test)]
mod tests;

//! Commands that push and query usage.

mod checked_records;
pub mod consume;
pub mod costs;
mod dry_run;
mod file_marks;
pub(super) mod problems;
pub mod push;
pub mod push_arguments;
mod push_report;
pub mod records;
pub mod repair;
mod restate;
mod row_ids;
mod sending;
mod survey;
pub mod usage;
pub(super) mod usage_file;

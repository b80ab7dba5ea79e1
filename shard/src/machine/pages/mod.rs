//! The pages that hold closed cycles with their bills and counters.

pub(super) mod closed_rows;
pub mod issued_month;
pub(super) mod page_entry;
pub mod page_list;
pub(super) mod parts;
pub(super) mod row_writer;

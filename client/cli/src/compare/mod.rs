//! Explains the differences between another system's bill and ours. Every row gets a cause, and the causes add up to
//! the difference of the totals exactly.

pub mod accepted;
pub mod causes;
pub mod cluster;
pub mod directory;
pub mod ours;
pub mod rating;
pub mod report;
pub mod rows_out;
pub mod theirs;
pub mod usage;

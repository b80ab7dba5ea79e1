//! Answers questions about a change without making it.

pub mod amendment;
pub mod catalogue_use;
mod rehearsal;
mod shared_conflicts;

//! Answers questions about a change without making it.

#[doc(hidden)]
pub mod amendment;
pub mod catalogue_use;
mod rehearsal;
mod shared_conflicts;

//! Work on the data directory of a node that does not run.

pub mod recover;
pub mod restore;

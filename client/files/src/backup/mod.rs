//! Backups of a whole cluster: a full copy in a directory, and incremental copies in a repository. The node restores
//! them.

mod capture;
pub mod check;
mod contents;
pub mod layout;
pub mod repository;
pub mod take;

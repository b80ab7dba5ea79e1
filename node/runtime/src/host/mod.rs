//! The resources of the machine that a node runs on: memory, disk and the process itself.

pub(crate) mod cgroup;
pub mod disk;
pub mod memory;
pub mod process;

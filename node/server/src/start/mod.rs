//! How a process becomes a node: its disks and sockets, and its way into a cluster.

pub mod environment;
pub mod founding;
pub mod joining;
pub(crate) mod test_node;

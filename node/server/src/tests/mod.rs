//! Tests that need a running node.

mod exact_ids_test;
mod node_test;
mod properties_test;
mod upgrade_test;

//! Runs the state machine without a cluster, and reads the text tables of the worked bills.

pub mod machine;
pub mod split;
pub mod table;

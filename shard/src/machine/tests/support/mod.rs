//! Test shards, test nodes and random inputs that the tests of the state machine share.

pub(in crate::machine) mod extremes_draw;
pub(in crate::machine) mod test_bill_store;
pub(in crate::machine) mod test_node;
pub(in crate::machine) mod test_shard;

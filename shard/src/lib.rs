//! The state machine of a shard: `(state, stamped entry, the blobs it names) -> outcomes`. It has no Raft, async
//! runtime, disk or clock, so the same log gives the same bytes.

pub mod machine;

// The types that commands and their results are made of.
pub use reckoner_core::{base, usage};

#[cfg(test)]
#[path = "../../tests/support/sample.rs"]
#[allow(dead_code, reason = "the reference model uses the rest")]
mod sample;

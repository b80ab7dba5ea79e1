//! The generated contract `reckoner.v1`: its messages, and in [`rpc`] its calls and services, as the proto files state
//! them. The module `wire` of `reckoner-sdk` converts them to and from the domain's types.

#![allow(clippy::all, rustdoc::all)]

tonic::include_proto!("reckoner.v1");

/// The compiled descriptor set, with comments and options.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// Name in every ErrorInfo of this product.
pub const ERROR_DOMAIN: &str = "reckoner";

impl Event {
    /// Orders the events of all slots, the same way every time: by time, slot and number.
    pub fn order(&self) -> (i64, Option<u32>, u64) {
        (self.at_ns, self.id.split('_').nth(1).and_then(|slot| slot.parse().ok()), self.number)
    }
}

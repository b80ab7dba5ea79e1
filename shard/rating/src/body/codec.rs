//! A bill's body as canonical bytes, and their hash. Equal bodies have equal bytes. `encoder.rs` writes them, and
//! `body_reader.rs` reads them back.

use prost::Message;

use super::bill::BillBody;
pub use super::body_reader::CodecError;
use super::body_reader::Reader;
pub use super::encoder::Encoder;
use super::wire;
pub use super::wire::BODY_FORMAT;
use reckoner_core::base::formats;

/// The canonical bytes of a body. An [`Encoder`] is faster for many.
pub fn encode(body: &BillBody) -> Vec<u8> {
    let mut encoder = Encoder::default();
    encoder.encode(body);
    encoder.bytes
}

/// Reads what [`encode`] wrote.
pub fn decode(bytes: &[u8]) -> Result<BillBody, CodecError> {
    let wire = wire::Body::decode(bytes).map_err(|error| CodecError::Malformed(error.to_string()))?;
    if !formats::BILL_BODY.reads(wire.format) {
        return Err(CodecError::UnknownFormat(wire.format));
    }
    Reader { wire: &wire }.body()
}

/// blake3 of a body's canonical bytes.
pub fn body_hash(bytes: &[u8]) -> [u8; 32] {
    *blake3::hash(bytes).as_bytes()
}

#[cfg(test)]
#[path = "codec_test.rs"]
mod tests;

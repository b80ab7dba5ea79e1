//! What a list says of a bill, read from its bytes without its lines: a large customer has millions of them.

use prost::Message;
use reckoner_core::base::formats;
use reckoner_core::base::money::Money;

use super::codec::CodecError;
use super::wire::{self, narrow};

/// A bill in a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Overview {
    /// What is to be paid, as the body has it.
    pub payable: Money,
    /// How many lines it has.
    pub lines: u32,
}

impl Overview {
    /// Reads it from what [`super::codec::encode`] wrote.
    ///
    /// # Errors
    /// The bytes are no body, or one of a newer version.
    pub fn read(bytes: &[u8]) -> Result<Overview, CodecError> {
        let wire = wire::Overview::decode(bytes).map_err(|error| CodecError::Malformed(error.to_string()))?;
        if !formats::BILL_BODY.reads(wire.format) {
            return Err(CodecError::UnknownFormat(wire.format));
        }
        Ok(Overview { payable: Money(narrow(&wire.payable)), lines: wire.lines.len() as u32 })
    }
}

//! The fields of an issued bill that its hash covers.

use reckoner_core::base::hash::Hash;

pub struct Envelope<'a> {
    pub payer: &'a str,
    pub currency: &'a str,
    pub body_hash: &'a [u8],
    pub number: u64,
    pub issued_at: i64,
    pub previous: &'a Hash,
}

impl Envelope<'_> {
    pub fn hash(&self) -> Hash {
        // One call of the hash is cheaper than a call for each field.
        let mut bytes = Vec::with_capacity(256);
        bytes.extend_from_slice(b"reckoner bill 1");
        bytes.extend_from_slice(&(self.payer.len() as u32).to_le_bytes());
        bytes.extend_from_slice(self.payer.as_bytes());
        bytes.extend_from_slice(self.currency.as_bytes());
        bytes.extend_from_slice(self.body_hash);
        bytes.extend_from_slice(&self.number.to_le_bytes());
        bytes.extend_from_slice(&self.issued_at.to_le_bytes());
        bytes.extend_from_slice(self.previous);
        *blake3::hash(&bytes).as_bytes()
    }
}

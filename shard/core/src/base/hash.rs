//! Content hashes. What is hashed, and in which form, is said where it happens.

/// A 256-bit content hash (blake3).
pub type Hash = [u8; 32];

/// A hash as 64 hexadecimal digits.
pub fn hex(hash: &[u8]) -> String {
    let digit = |nibble: u8| char::from(b"0123456789abcdef"[usize::from(nibble)]);
    hash.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 0xf)]).collect()
}

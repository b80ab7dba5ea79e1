//! Bytes in blocks of one size, for millions of values that grow over time.
//!
//! An allocator keeps each size in its own pages. When most values outgrow a size, the few that remain keep those pages
//! in use. Equal blocks are reused by values of any length.

use std::sync::Arc;

const BLOCK_BYTES: usize = 128;

/// Immutable bytes. Copies share their blocks.
#[derive(Clone, Debug)]
pub(crate) struct BlockBytes {
    blocks: Arc<[Box<[u8; BLOCK_BYTES]>]>,
    length: usize,
}

impl BlockBytes {
    pub fn new(bytes: &[u8]) -> BlockBytes {
        let block_of = |part: &[u8]| {
            let mut block = Box::new([0; BLOCK_BYTES]);
            block[..part.len()].copy_from_slice(part);
            block
        };
        BlockBytes { blocks: bytes.chunks(BLOCK_BYTES).map(block_of).collect(), length: bytes.len() }
    }

    pub fn size(&self) -> usize {
        self.length
    }

    pub fn to_vec(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.blocks.len() * BLOCK_BYTES);
        self.blocks.iter().for_each(|block| bytes.extend_from_slice(&**block));
        bytes.truncate(self.length);
        bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_of_any_length_come_back() {
        for length in 0..=3 * BLOCK_BYTES {
            let bytes = Vec::from_iter((0..length).map(|position| (position % 251) as u8));
            assert_eq!(BlockBytes::new(&bytes).to_vec(), bytes);
        }
    }
}

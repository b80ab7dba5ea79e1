//! Compresses the contents of bill files. Hashes are those of the plain bytes, so no replica depends on the compressor.

use std::ops::RangeInclusive;

use bytes::Bytes;
use reckoner_raft::formats::Formats;

/// The first storage format with compressed contents.
const FIRST_FORMAT: u32 = 4;

/// A single small bill gains too little. A very large one would hold up the bills that wait for the same flush.
const LENGTHS: RangeInclusive<usize> = 8 << 10..=4 << 20;

/// The fastest level that also shortens figures.
const LEVEL: i32 = 1;

/// `None` if a content is stored as it is.
pub(super) fn compress(bytes: &[u8], formats: &Formats) -> Option<Bytes> {
    let is_wanted = formats.written() >= FIRST_FORMAT && LENGTHS.contains(&bytes.len());
    let compressed = is_wanted.then(|| zstd::bulk::compress(bytes, LEVEL).ok())??;
    (compressed.len() < bytes.len()).then(|| compressed.into())
}

/// `None` if the bytes are damaged.
pub(super) fn decompress(bytes: &[u8]) -> Option<Vec<u8>> {
    let length = usize::try_from(zstd::zstd_safe::get_frame_content_size(bytes).ok()??).ok()?;
    zstd::bulk::decompress(bytes, length.min(*LENGTHS.end())).ok()
}

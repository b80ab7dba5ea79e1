//! The rows that a shard has counted and not published. They stay with the shard when their slot moves.
//!
//! Rows are appended to an open block. A full block is sealed: it leaves memory, and is stored, fetched and backed up
//! like a run of ids. A cut fixes the blocks of the next file, so every leader writes the same rows under that number.

use std::collections::BTreeSet;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::SlotRange;
use reckoner_core::usage::archive_rows::{ArchiveRecord, ArchiveRow, BLOCK_FORMAT, write_record};

/// A block is sealed when it has this many bytes.
const BLOCK_BYTES: usize = 1 << 20;
/// Or this many rows. The parts of a spread record take few bytes here, but memory in the publisher.
const BLOCK_ROWS: u32 = 1 << 14;
/// The blocks of one file.
pub const FILE_BLOCKS_MAX: usize = 64;

/// Takes a block that has been sealed, with its bytes.
type BlockSink<'a> = &'a mut dyn FnMut(Block, Vec<u8>);

/// Some consecutive rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Block {
    /// Of its bytes; zero while it is open.
    pub(in crate::machine) hash: Hash,
    pub rows: u32,
    /// The lowest and the highest slot of its rows.
    pub slots: SlotRange,
    /// When its first row was counted.
    pub since: Timestamp,
}

/// A file that is cut and not published. It becomes one Parquet file for each cycle of its rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveFile {
    /// Counts the shard's files, from 1.
    pub number: u64,
    /// Covers the slots of all its rows.
    pub slots: SlotRange,
    pub blocks: Vec<Block>,
}

/// A shard's archive setting and its waiting rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outbox {
    /// The version of the cluster's archive setting; 0 if there has never been one.
    pub version: u64,
    /// Whether counted records become rows.
    pub is_recording: bool,
    /// The number of the newest published file.
    pub published_files: u64,
    /// The rows of all published files.
    pub published_rows: u64,
    /// The erased customers whose properties may still be in files.
    pub erasures: BTreeSet<AccountId>,
    /// Oldest first.
    pub(super) sealed: Vec<Block>,
    /// How many of them belong to the next file; 0 before its cut.
    pub(super) cut: usize,
    pub(super) open: Option<(Block, Vec<u8>)>,
}

impl Outbox {
    /// The blocks on disk, oldest first.
    pub fn sealed(&self) -> &[Block] {
        &self.sealed
    }

    /// All waiting blocks, oldest first.
    pub fn waiting(&self) -> impl Iterator<Item = &Block> {
        self.sealed.iter().chain(self.open.as_ref().map(|(block, _)| block))
    }

    pub fn waiting_rows(&self) -> u64 {
        self.waiting().map(|block| u64::from(block.rows)).sum()
    }

    /// The value that `published_rows` must reach for the files to have every row of the slot, or of all slots.
    pub fn rows_to_publish(&self, slot: Option<Slot>) -> u64 {
        let (mut rows, mut needed) = (self.published_rows, self.published_rows);
        for block in self.waiting() {
            rows += u64::from(block.rows);
            if slot.is_none_or(|slot| block.slots.contains(slot)) {
                needed = rows;
            }
        }
        needed
    }

    /// Whether the shard can be removed without losing rows or erasures.
    pub fn is_empty(&self) -> bool {
        self.waiting().next().is_none() && self.erasures.is_empty()
    }

    /// The file to publish, if one is cut.
    pub fn next_file(&self) -> Option<ArchiveFile> {
        let blocks = self.sealed[..self.cut].to_vec();
        let slots = blocks.iter().map(|block| block.slots).reduce(covering)?;
        Some(ArchiveFile { number: self.published_files + 1, slots, blocks })
    }

    pub(in crate::machine) fn append<'a>(
        &mut self,
        record: &ArchiveRecord<'_>,
        rows: impl ExactSizeIterator<Item = ArchiveRow<'a>>,
        store: BlockSink<'_>,
    ) {
        let slots = SlotRange { first: record.slot.0, last: record.slot.0 };
        let empty = || (Block { hash: Hash::default(), rows: 0, slots, since: record.received }, vec![BLOCK_FORMAT]);
        let (block, bytes) = self.open.get_or_insert_with(empty);
        (block.rows, block.slots) = (block.rows + rows.len() as u32, covering(block.slots, slots));
        write_record(bytes, record, rows);
        if bytes.len() >= BLOCK_BYTES || block.rows >= BLOCK_ROWS {
            self.seal(store);
        }
    }

    fn seal(&mut self, store: BlockSink<'_>) {
        let Some((block, bytes)) = self.open.take() else { return };
        let block = Block { hash: *blake3::hash(&bytes).as_bytes(), ..block };
        store(block, bytes);
        self.sealed.push(block);
    }

    /// Notes that a customer's properties must leave the files.
    pub(in crate::machine) fn erase(&mut self, customer: &AccountId) {
        if self.version > 0 {
            self.erasures.insert(customer.clone());
        }
    }

    // The functions below apply the commands of their names, and return whether anything changed.

    pub(in crate::machine) fn configure(&mut self, version: u64, is_recording: bool) -> bool {
        let is_newer = version > self.version;
        if is_newer {
            (self.version, self.is_recording) = (version, is_recording);
        }
        is_newer
    }

    pub(in crate::machine) fn cut(&mut self, store: BlockSink<'_>) -> bool {
        if self.cut > 0 {
            return false;
        }
        if self.sealed.len() < FILE_BLOCKS_MAX {
            self.seal(store);
        }
        self.cut = self.sealed.len().min(FILE_BLOCKS_MAX);
        self.cut > 0
    }

    /// A file that was written under an earlier setting may be at another location, so it is written again.
    pub(in crate::machine) fn published(&mut self, number: u64, version: u64) -> bool {
        if self.cut == 0 || (number, version) != (self.published_files + 1, self.version) {
            return false;
        }
        let blocks = self.sealed.drain(..std::mem::take(&mut self.cut));
        self.published_rows += blocks.map(|block| u64::from(block.rows)).sum::<u64>();
        self.published_files = number;
        true
    }

    pub(in crate::machine) fn erased(&mut self, customers: &[AccountId]) -> bool {
        customers.iter().filter(|customer| self.erasures.remove(*customer)).count() > 0
    }
}

fn covering(one: SlotRange, other: SlotRange) -> SlotRange {
    SlotRange { first: one.first.min(other.first), last: one.last.max(other.last) }
}

//! The outbox in a snapshot. Its parts are merged in order, lists growing.

use prost::Message;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::SlotRange;

use super::outbox::{Block, Outbox};

/// Blocks or erasures in one part.
const PART_ROWS: usize = 8_192;

#[derive(Clone, PartialEq, Message)]
pub(in crate::machine) struct OutboxPart {
    #[prost(uint64, tag = "1")]
    version: u64,
    #[prost(bool, tag = "2")]
    is_recording: bool,
    #[prost(uint64, tag = "3")]
    published_files: u64,
    #[prost(uint64, tag = "4")]
    published_rows: u64,
    #[prost(uint32, tag = "5")]
    cut: u32,
    #[prost(message, optional, tag = "6")]
    open: Option<StoredBlock>,
    #[prost(bytes = "vec", tag = "7")]
    open_bytes: Vec<u8>,
    #[prost(message, repeated, tag = "8")]
    sealed: Vec<StoredBlock>,
    #[prost(string, repeated, tag = "9")]
    erasures: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
struct StoredBlock {
    #[prost(bytes = "vec", tag = "1")]
    hash: Vec<u8>,
    #[prost(uint32, tag = "2")]
    rows: u32,
    #[prost(uint32, tag = "3")]
    first_slot: u32,
    #[prost(uint32, tag = "4")]
    last_slot: u32,
    #[prost(sint64, tag = "5")]
    since: i64,
}

impl Outbox {
    /// Writes nothing if there has never been an archive, so such a state keeps its hash.
    pub(in crate::machine) fn write(&self, sink: &mut dyn FnMut(OutboxPart)) {
        if self.version == 0 {
            return;
        }
        for blocks in self.sealed.chunks(PART_ROWS) {
            sink(OutboxPart { sealed: blocks.iter().map(block_to_wire).collect(), ..OutboxPart::default() });
        }
        for customers in Vec::from_iter(&self.erasures).chunks(PART_ROWS) {
            sink(OutboxPart { erasures: customers.iter().map(ToString::to_string).collect(), ..OutboxPart::default() });
        }
        sink(OutboxPart {
            version: self.version,
            is_recording: self.is_recording,
            published_files: self.published_files,
            published_rows: self.published_rows,
            cut: self.cut as u32,
            open: self.open.as_ref().map(|(block, _)| block_to_wire(block)),
            open_bytes: self.open.as_ref().map(|(_, bytes)| bytes.clone()).unwrap_or_default(),
            ..OutboxPart::default()
        });
    }

    pub(in crate::machine) fn restore(part: OutboxPart) -> Result<Outbox, String> {
        if part.cut as usize > part.sealed.len() || part.version == 0 && part != OutboxPart::default() {
            return Err("a part of the archive's outbox is missing".to_owned());
        }
        let customer = |name: &String| AccountId::new(name).map_err(|error| error.to_string());
        Ok(Outbox {
            version: part.version,
            is_recording: part.is_recording,
            published_files: part.published_files,
            published_rows: part.published_rows,
            erasures: part.erasures.iter().map(customer).collect::<Result<_, _>>()?,
            sealed: part.sealed.iter().map(block_from_wire).collect::<Result<_, _>>()?,
            cut: part.cut as usize,
            open: part.open.as_ref().map(block_from_wire).transpose()?.map(|block| (block, part.open_bytes)),
        })
    }
}

fn block_to_wire(block: &Block) -> StoredBlock {
    let (first_slot, last_slot) = (block.slots.first.into(), block.slots.last.into());
    StoredBlock { hash: block.hash.to_vec(), rows: block.rows, first_slot, last_slot, since: block.since.0 }
}

fn block_from_wire(block: &StoredBlock) -> Result<Block, String> {
    Ok(Block {
        hash: block.hash.as_slice().try_into().map_err(|_| "the hash of a block is not 32 bytes long")?,
        rows: block.rows,
        slots: SlotRange { first: block.first_slot as u16, last: block.last_slot as u16 },
        since: Timestamp(block.since),
    })
}

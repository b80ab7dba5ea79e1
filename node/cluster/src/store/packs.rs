//! Bills and archives of one cycle in a file that only grows. What was written is never written again, so damage takes
//! what it meets and nothing else; a database would write over what it cannot read.
//!
//! What is stored together lies together, as a pack: a block with the hashes and lengths of its contents, then their
//! bytes, then the block again. Either block finds them. So a month of a slot is a few blocks to look through, and not
//! an entry for each bill.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufWriter, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use bytes::{Buf as _, Bytes};
use parking_lot::{Mutex, RwLock};
use reckoner_core::base::hash::{Hash, hex};
use reckoner_core::base::id::Slot;
use reckoner_raft::formats::Formats;
use reckoner_raft::store::page_cache::CacheTail;

use super::compression::{compress, decompress};
use super::database::DiskAccess;

/// Contents of one pack: what is lost at most where both of its blocks are damaged.
const PACK_CONTENTS_MAX: usize = 512;

/// Bytes that are made durable at once: a small bill waits for what is being flushed beside it, some tenths of a
/// second, and not for all that a large one brings.
const UNFLUSHED_MAX: u64 = 16 << 20;

/// Bytes that are searched for a block at a time.
const BUFFER_BYTES: usize = 1 << 20;

/// Bytes of small contents that are written at a time.
const WRITE_BYTES: usize = 256 << 10;

/// What a disk answers for a sector that it cannot read (`EIO`).
const UNREADABLE: i32 = 5;

/// The bits that one content sets in the filter of its pack.
const FILTER_BITS: usize = 4;

/// Set in the length that a block gives a compressed content.
const IS_COMPRESSED: u64 = 1 << 63;

/// A filter that every pack matches.
const ANY: u64 = 0;

/// The packs of one cycle.
pub struct PackStore {
    path: PathBuf,
    disk: DiskAccess,
    file: File,
    /// Held while anything is written or flushed.
    end: Mutex<End>,
    packs: RwLock<BTreeMap<Slot, Vec<Pack>>>,
    /// Contents that are named and were found damaged, when the file was opened or by a read.
    lost: RwLock<BTreeSet<(Slot, Hash)>>,
}

/// How far the file was written, and how far that is durable.
struct End {
    written: u64,
    flushed: u64,
    cached: CacheTail,
}

/// Where a pack lies.
#[derive(Clone, Copy)]
struct Pack {
    /// A block that names its contents.
    block: u64,
    /// The first byte of its contents.
    begin: u64,
    /// A Bloom filter of its contents. A slot can have thousands of small packs, whose blocks a lookup must not read.
    filter: u64,
}

fn filter_of<'h>(hashes: impl IntoIterator<Item = &'h Hash>) -> u64 {
    hashes.into_iter().flat_map(|hash| &hash[..FILTER_BITS]).fold(0, |filter, byte| filter | 1 << (byte % 64))
}

/// The contents of one slot, under their blake3 hashes.
pub type SlotContents = (Slot, Vec<(Hash, Bytes)>);

/// Where one copy of a content lies.
pub struct Extent {
    hash: Hash,
    begin: u64,
    length: u64,
    is_compressed: bool,
}

/// Contents of one slot as they are written, each with the row of its block.
type EncodedContents = (Slot, Vec<((Hash, u64), Bytes)>);

/// What a disk has of one content.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Copies {
    pub sound: u32,
    pub damaged: u32,
    /// Of all of them.
    pub bytes: u64,
}

impl PackStore {
    /// Opens the packs in the file at `path`, or makes it. What damage took of them is missing.
    ///
    /// # Errors
    /// The disk's; [`io::ErrorKind::InvalidData`] where a newer program wrote them.
    pub fn open(path: &Path, disk: DiskAccess) -> io::Result<Self> {
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        // What is found may be in the system's cache only, when a process was killed between write and flush: whoever
        // puts it again is told that it is here.
        file.sync_all()?;
        let written = file.metadata()?.len();
        let end = Mutex::new(End { written, flushed: written, cached: CacheTail::behind(written) });
        let store = Self { path: path.to_owned(), disk, file, end, packs: RwLock::default(), lost: RwLock::default() };
        store.find_packs(written)?;
        Ok(store)
    }

    /// Finds what the file has, block by block. What was not flushed before the last packs came, or lacks one of its
    /// blocks, may be there in part: it is looked at as a whole.
    fn find_packs(&self, end: u64) -> io::Result<()> {
        let (mut at, mut flushed, mut damage) = (0, 0, None);
        let mut found: Vec<(Pack, Block, bool)> = Vec::new();
        while at < end {
            let Some(block) = self.block(at)? else {
                damage = damage.or(Some(at));
                at = self.next_mark(at + 1, end)?;
                continue;
            };
            flushed = flushed.max(block.flushed);
            let (length, contents) = (block.length(), block.contents_length());
            if block.is_last {
                // The first one is damaged.
                let begin = at.checked_sub(contents);
                found.extend(begin.map(|begin| (block.pack(at, begin), block, false)));
                at += length;
                continue;
            }
            let begin = at + length;
            let last = self.block(begin + contents)?;
            let is_whole = last.is_some_and(|last| last.is_last && last.rows == block.rows);
            found.push((block.pack(at, begin), block, is_whole));
            at = if is_whole { begin + contents + length } else { begin };
        }

        let mut unsure = Vec::new();
        for (pack, block, is_whole) in found {
            self.add_pack(block.slot, pack);
            if !is_whole || pack.begin >= flushed {
                unsure.extend(block.rows.iter().map(|(hash, _)| (block.slot, *hash)));
            }
        }
        let is_lost = |(slot, hash): &(Slot, Hash)| !matches!(self.get(*slot, hash), Ok(Some(_)));
        let lost: BTreeSet<(Slot, Hash)> = unsure.into_iter().filter(is_lost).collect();
        // Damage that was mended stays in the file. What it hides is missed by the shards that name it.
        if !lost.is_empty() {
            let (file, from, lost) = (self.path.display(), damage.unwrap_or(flushed), lost.len());
            tracing::warn!(
                %file, from, lost,
                "a billing cycle's bills are damaged, or were being written when the node stopped"
            );
        }
        *self.lost.write() = lost;
        Ok(())
    }

    fn add_pack(&self, slot: Slot, pack: Pack) {
        let mut slots = self.packs.write();
        let packs = slots.entry(slot).or_default();
        // There can be millions, and doubling would leave up to half of their memory unused.
        if packs.len() == packs.capacity() {
            packs.reserve_exact(packs.len() / 8 + 4);
        }
        packs.push(pack);
    }

    /// Where the next block may begin, from a byte on.
    fn next_mark(&self, mut at: u64, end: u64) -> io::Result<u64> {
        let mut bytes = vec![0; BUFFER_BYTES];
        while at < end {
            let part = &mut bytes[..BUFFER_BYTES.min((end - at) as usize)];
            if self.read_at(part, at)?
                && let Some(found) = part.windows(MARK.len()).position(|window| window == MARK)
            {
                return Ok(at + found as u64);
            }
            // A mark may lie across two parts.
            at += (part.len() - (MARK.len() - 1).min(part.len() - 1)) as u64;
        }
        Ok(end)
    }

    /// Reads exactly `bytes`; false where the file ends before, or the disk cannot read them any more.
    fn read_at(&self, bytes: &mut [u8], at: u64) -> io::Result<bool> {
        match self.file.read_exact_at(bytes, at) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
            Err(error) if error.raw_os_error() == Some(UNREADABLE) => Ok(false),
            read => read.map(|()| true),
        }
    }

    /// The block at a place; `None` where there is none, or a damaged one.
    fn block(&self, at: u64) -> io::Result<Option<Block>> {
        // Every block names at least one content, and most name no more.
        let least = Block::length_of(1) as usize;
        let mut bytes = vec![0; least];
        if !self.read_at(&mut bytes, at)? || !bytes.starts_with(&MARK) {
            return Ok(None);
        }
        let contents = u16::from_be_bytes([bytes[FIXED_BYTES - 2], bytes[FIXED_BYTES - 1]]);
        bytes.resize(Block::length_of(contents.into()) as usize, 0);
        if bytes.len() > least && !self.read_at(&mut bytes[least..], at + least as u64)? {
            return Ok(None);
        }
        Block::from_bytes(&bytes, &self.disk.formats)
    }

    /// Puts contents of a slot under their blake3 hashes; not durable before [`PackStore::flush`]. What is here already
    /// is left as it is.
    ///
    /// # Errors
    /// The disk's; [`io::ErrorKind::StorageFull`] while it has no room for them.
    pub fn put(&self, slot: Slot, contents: Vec<(Hash, Bytes)>) -> io::Result<()> {
        self.put_slots(vec![(slot, contents)], 1)
    }

    /// The same for several slots, each named once, with some `copies` of each new content. They share their writes.
    ///
    /// # Errors
    /// As [`PackStore::put`].
    pub fn put_slots(&self, slots: Vec<SlotContents>, copies: u64) -> io::Result<()> {
        let mut slots = Vec::from_iter(slots.into_iter().map(|contents| self.encode(contents)));
        let mut end = self.end.lock();
        for (slot, contents) in &mut slots {
            let mut known = self.hashes_near(*slot, contents.iter().map(|((hash, _), _)| hash))?;
            contents.retain(|((hash, _), _)| known.insert(*hash));
        }
        let mut new = slots.iter().flat_map(|(_, contents)| contents).peekable();
        if new.peek().is_none() {
            return Ok(());
        }
        let bytes: u64 = new.map(|(_, bytes)| bytes.len() as u64).sum();
        self.disk.room.ask(copies * bytes, &format!("bills in {}", self.path.display()))?;
        (0..copies).try_for_each(|_| self.put_packs(&mut end, &slots))
    }

    /// Puts a content whatever is here under its hash: a reader takes the one that is right.
    pub fn mend(&self, slot: Slot, hash: Hash, bytes: Bytes) -> io::Result<()> {
        let contents = self.encode((slot, vec![(hash, bytes)]));
        self.put_packs(&mut self.end.lock(), &[contents])
    }

    fn encode(&self, (slot, contents): SlotContents) -> EncodedContents {
        let encode = |(hash, bytes): (Hash, Bytes)| match compress(&bytes, &self.disk.formats) {
            Some(compressed) => ((hash, compressed.len() as u64 | IS_COMPRESSED), compressed),
            None => ((hash, bytes.len() as u64), bytes),
        };
        (slot, contents.into_iter().map(encode).collect())
    }

    /// Writes until a flush is due, and then goes on.
    fn put_packs(&self, end: &mut End, slots: &[EncodedContents]) -> io::Result<()> {
        let packs = slots.iter().flat_map(|(slot, all)| all.chunks(PACK_CONTENTS_MAX).map(|some| (*slot, some)));
        let mut packs = packs.peekable();
        while packs.peek().is_some() {
            // The remains of a failed write are overwritten.
            let mut file = BufWriter::with_capacity(WRITE_BYTES, &self.file);
            file.seek(SeekFrom::Start(end.written))?;
            let (mut at, mut written) = (end.written, Vec::new());
            while let Some((slot, contents)) = packs.next_if(|_| written.is_empty() || at - end.flushed < UNFLUSHED_MAX)
            {
                let rows = contents.iter().map(|(row, _)| *row).collect();
                let mut block = Block { is_last: false, slot, flushed: end.flushed, rows };
                file.write_all(&block.to_bytes(&self.disk.formats))?;
                contents.iter().try_for_each(|(_, bytes)| file.write_all(bytes))?;
                block.is_last = true;
                file.write_all(&block.to_bytes(&self.disk.formats))?;
                written.push((slot, block.pack(at, at + block.length()), contents));
                at += 2 * block.length() + block.contents_length();
            }
            file.flush()?;

            end.written = at;
            for (slot, pack, contents) in written {
                self.add_pack(slot, pack);
                self.lost.write().retain(|(of, hash)| *of != slot || !contents.iter().any(|((new, _), _)| new == hash));
            }
            if end.written - end.flushed >= UNFLUSHED_MAX {
                self.flush_to(end)?;
            }
        }
        Ok(())
    }

    /// The content under `hash`, checked.
    ///
    /// # Errors
    /// The disk's; [`io::ErrorKind::InvalidData`] where it is here and damaged.
    pub fn get(&self, slot: Slot, hash: &Hash) -> io::Result<Option<Bytes>> {
        let packs = self.packs_of(slot, &[filter_of([hash])]);
        for pack in &packs {
            if let Ok(Some(bytes)) = self.read(&self.extents(&[*pack])?, hash) {
                return Ok(Some(bytes));
            }
        }
        self.read(&self.extents(&packs)?, hash).inspect_err(|error| {
            if error.kind() == io::ErrorKind::InvalidData {
                self.lost.write().insert((slot, *hash));
            }
        })
    }

    /// Where the contents of a slot lie.
    pub fn index(&self, slot: Slot) -> io::Result<Vec<Extent>> {
        self.extents(&self.packs_of(slot, &[ANY]))
    }

    fn extents(&self, packs: &[Pack]) -> io::Result<Vec<Extent>> {
        let mut index = Vec::new();
        for pack in packs {
            let mut begin = pack.begin;
            for (hash, length) in self.block(pack.block)?.into_iter().flat_map(|block| block.rows) {
                let (length, is_compressed) = (length & !IS_COMPRESSED, length & IS_COMPRESSED != 0);
                index.push(Extent { hash, begin, length, is_compressed });
                begin += length;
            }
        }
        Ok(index)
    }

    /// As [`PackStore::get`], with the slot's index at hand.
    pub fn read(&self, index: &[Extent], hash: &Hash) -> io::Result<Option<Bytes>> {
        let mut damaged_at = None;
        for extent in index.iter().filter(|extent| extent.hash == *hash) {
            if let Some(bytes) = self.copy_at(extent)? {
                return Ok(Some(bytes));
            }
            damaged_at = Some(extent.begin);
        }
        let Some(at) = damaged_at else { return Ok(None) };
        let why = format!("{}: bill or archive {} is damaged, at byte {at}", self.path.display(), hex(hash));
        Err(io::Error::new(io::ErrorKind::InvalidData, why))
    }

    /// Reads every copy of a content, where a reader stops at the first that is sound.
    pub fn verify(&self, slot: Slot, index: &[Extent], hash: &Hash) -> Copies {
        let mut copies = Copies::default();
        for extent in index.iter().filter(|extent| extent.hash == *hash) {
            *if matches!(self.copy_at(extent), Ok(Some(_))) { &mut copies.sound } else { &mut copies.damaged } += 1;
            copies.bytes += extent.length;
        }
        if copies.sound == 0 && copies.damaged > 0 {
            self.lost.write().insert((slot, *hash));
        }
        copies
    }

    /// Tells the system that it need not cache what was just read of a large file.
    pub fn forget_read(&self) {
        self.end.lock().cached.trim_read(&self.file);
    }

    /// `None` where it is damaged.
    fn copy_at(&self, extent: &Extent) -> io::Result<Option<Bytes>> {
        // A block names what was written, so memory for it was there before.
        let mut bytes = vec![0; extent.length as usize];
        if !self.read_at(&mut bytes, extent.begin)? {
            return Ok(None);
        }
        let plain = if extent.is_compressed { decompress(&bytes) } else { Some(bytes) };
        Ok(plain.filter(|plain| blake3::hash(plain).as_bytes() == &extent.hash).map(Bytes::from))
    }

    /// The hashes of everything that is here of a slot.
    pub fn hashes(&self, slot: Slot) -> io::Result<BTreeSet<Hash>> {
        self.hashes_of(slot, &[ANY])
    }

    /// Those of some hashes that are here, and others that lie beside them.
    pub fn hashes_near<'h>(&self, slot: Slot, wanted: impl Iterator<Item = &'h Hash>) -> io::Result<BTreeSet<Hash>> {
        self.hashes_of(slot, &Vec::from_iter(wanted.map(|hash| filter_of([hash]))))
    }

    fn hashes_of(&self, slot: Slot, filters: &[u64]) -> io::Result<BTreeSet<Hash>> {
        let extents = self.extents(&self.packs_of(slot, filters))?;
        let mut hashes: BTreeSet<Hash> = extents.into_iter().map(|extent| extent.hash).collect();
        let lost = self.lost.read();
        hashes.retain(|hash| !lost.contains(&(slot, *hash)));
        Ok(hashes)
    }

    /// The number of packs, whose positions are in memory.
    pub fn count(&self) -> usize {
        self.packs.read().values().map(Vec::len).sum()
    }

    fn packs_of(&self, slot: Slot, filters: &[u64]) -> Vec<Pack> {
        let may_have_any = |pack: &&Pack| filters.iter().any(|filter| pack.filter & filter == *filter);
        self.packs.read().get(&slot).into_iter().flatten().filter(may_have_any).copied().collect()
    }

    /// Makes everything that was put durable.
    pub fn flush(&self) -> io::Result<()> {
        self.flush_to(&mut self.end.lock())
    }

    fn flush_to(&self, end: &mut End) -> io::Result<()> {
        if end.flushed < end.written {
            // After a flush that failed nobody knows what is on disk, until the file is opened again.
            let flushed = self.file.sync_data();
            flushed.inspect_err(|error| (self.disk.fatal)(&format!("{}: {error}", self.path.display())))?;
            end.flushed = end.written;
            end.cached.trim(&self.file, end.flushed);
        }
        Ok(())
    }
}

/// Begins every block.
const MARK: [u8; 8] = *b"\xffrkpack\n";

/// The mark, the format, whether it is the last, the slot, what was durable, and the number of contents.
const FIXED_BYTES: usize = MARK.len() + 1 + 1 + 2 + 8 + 2;

/// A content's hash and its length.
const ROW_BYTES: usize = 40;

const CHECKSUM_BYTES: usize = 8;

/// Names the contents of a pack.
struct Block {
    /// It comes after them.
    is_last: bool,
    slot: Slot,
    /// Bytes of the file that were durable before.
    flushed: u64,
    /// Hashes and lengths.
    rows: Vec<(Hash, u64)>,
}

impl Block {
    fn length_of(contents: usize) -> u64 {
        (FIXED_BYTES + contents * ROW_BYTES + CHECKSUM_BYTES) as u64
    }

    fn length(&self) -> u64 {
        Self::length_of(self.rows.len())
    }

    fn pack(&self, block: u64, begin: u64) -> Pack {
        Pack { block, begin, filter: filter_of(self.rows.iter().map(|(hash, _)| hash)) }
    }

    fn contents_length(&self) -> u64 {
        self.rows.iter().map(|(_, length)| length & !IS_COMPRESSED).sum()
    }

    fn to_bytes(&self, formats: &Formats) -> Vec<u8> {
        let mut bytes = MARK.to_vec();
        bytes.extend([formats.byte(), self.is_last.into()]);
        bytes.extend(self.slot.0.to_be_bytes());
        bytes.extend(self.flushed.to_be_bytes());
        bytes.extend((self.rows.len() as u16).to_be_bytes());
        for (hash, length) in &self.rows {
            bytes.extend(hash);
            bytes.extend(length.to_be_bytes());
        }
        let checksum = *blake3::hash(&bytes).as_bytes();
        bytes.extend(&checksum[..CHECKSUM_BYTES]);
        bytes
    }

    /// `None` where it is damaged.
    fn from_bytes(bytes: &[u8], formats: &Formats) -> io::Result<Option<Self>> {
        let (mut rest, checksum) = bytes.split_at(bytes.len() - CHECKSUM_BYTES);
        if !blake3::hash(rest).as_bytes().starts_with(checksum) {
            return Ok(None);
        }
        rest.advance(MARK.len());
        formats.check(rest.get_u8().into(), "a pack of bills")?;
        let (is_last, slot, flushed) = (rest.get_u8() == 1, Slot(rest.get_u16()), rest.get_u64());
        rest.advance(2);
        let rows = rest.chunks_exact(ROW_BYTES).map(|row| {
            let (hash, mut length) = row.split_first_chunk::<32>().expect("a row is longer than a hash");
            (*hash, length.get_u64())
        });
        Ok(Some(Self { is_last, slot, flushed, rows: rows.collect() }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn content(length: usize) -> (Hash, Bytes) {
        let bytes: Bytes = (0..length).map(|at| (at * 7 % 251) as u8).collect();
        (*blake3::hash(&bytes).as_bytes(), bytes)
    }

    /// A month's file, and what opens it.
    struct Month(tempfile::TempDir);

    impl Month {
        fn path(&self) -> PathBuf {
            self.0.path().join("2024-09.packs")
        }

        fn open(&self) -> PackStore {
            PackStore::open(&self.path(), DiskAccess::of(self.0.path())).unwrap()
        }
    }

    #[test]
    fn contents_come_back_from_their_packs() {
        let month = Month(tempfile::tempdir().unwrap());
        let lengths = [0, 1, 900, BUFFER_BYTES - 901, 5, 3 * BUFFER_BYTES + 7, 40];
        let contents: Vec<_> = lengths.into_iter().chain(1_000..1_600).map(content).collect();
        let check = |store: &PackStore| {
            for (hash, bytes) in &contents {
                assert_eq!(store.get(Slot(7), hash).unwrap().as_ref(), Some(bytes), "{} bytes", bytes.len());
                assert_eq!(store.get(Slot(8), hash).unwrap(), None);
            }
            assert_eq!(store.hashes(Slot(7)).unwrap(), contents.iter().map(|(hash, _)| *hash).collect());
        };
        let store = month.open();
        store.put(Slot(7), contents[..9].to_vec()).unwrap();
        store.put(Slot(7), contents.clone()).unwrap();
        store.flush().unwrap();
        check(&store);
        drop(store);
        check(&month.open());
    }

    #[test]
    fn slots_that_are_put_together_come_back_apart() {
        let month = Month(tempfile::tempdir().unwrap());
        // Together they need a flush between them.
        let of_slot = |slot: u16| [usize::from(slot), (UNFLUSHED_MAX / 50) as usize].map(content).to_vec();
        let slots: Vec<SlotContents> = (0..70).map(|slot| (Slot(slot), of_slot(slot))).collect();
        let store = month.open();
        store.put_slots(slots.clone(), 1).unwrap();
        store.put_slots(slots.clone(), 1).unwrap();
        store.flush().unwrap();
        for store in [store, month.open()] {
            assert_eq!(store.count(), 70, "what is there is not written again");
            for (slot, contents) in &slots {
                assert!(contents.iter().all(|(hash, bytes)| store.get(*slot, hash).unwrap().as_ref() == Some(bytes)));
                assert_eq!(store.get(Slot(slot.0 + 1), &contents[0].0).unwrap(), None);
            }
        }
    }

    #[test]
    fn a_page_is_compressed_once_all_nodes_can_read_that() {
        let (hash, page) = content(100_000);
        for (format, is_compressed) in [(3, false), (4, true)] {
            let month = Month(tempfile::tempdir().unwrap());
            let disk = DiskAccess { formats: Formats::new(4, format), ..DiskAccess::of(month.0.path()) };
            PackStore::open(&month.path(), disk)
                .unwrap()
                .put_slots(vec![(Slot(7), vec![(hash, page.clone())])], 2)
                .unwrap();
            let sound = std::fs::read(month.path()).unwrap();
            assert_eq!(sound.len() < 2_000, is_compressed);

            // The other copy serves, whichever byte is damaged.
            for at in (0..sound.len()).step_by(sound.len() / 300 + 1) {
                let mut damaged = sound.clone();
                damaged[at] ^= 16;
                std::fs::write(month.path(), &damaged).unwrap();
                assert_eq!(month.open().get(Slot(7), &hash).unwrap().as_ref(), Some(&page), "byte {at}");
            }
        }
    }

    #[test]
    fn damage_takes_what_it_meets_and_can_be_mended() {
        let contents: Vec<_> = (100..120).map(content).collect();
        let month = Month(tempfile::tempdir().unwrap());
        let store = month.open();
        // Two packs and their flushes, so that the first is not looked at when the file is opened.
        store.put(Slot(7), contents[..10].to_vec()).unwrap();
        store.flush().unwrap();
        let half = std::fs::metadata(month.path()).unwrap().len();
        store.put(Slot(7), contents[10..].to_vec()).unwrap();
        store.flush().unwrap();
        drop(store);
        let sound = std::fs::read(month.path()).unwrap();

        for at in 0..sound.len() {
            let mut damaged = sound.clone();
            damaged[at] ^= 16;
            std::fs::write(month.path(), &damaged).unwrap();
            let store = month.open();
            let known = store.hashes(Slot(7)).unwrap();
            let is_bad =
                |(hash, bytes): &&(Hash, Bytes)| store.get(Slot(7), hash).ok().flatten().as_ref() != Some(bytes);
            let bad: Vec<_> = contents.iter().filter(is_bad).cloned().collect();
            assert!(bad.len() <= 1, "byte {at} takes {} contents", bad.len());
            for (hash, bytes) in bad {
                assert!(!store.hashes(Slot(7)).unwrap().contains(&hash), "what a read found damaged is missing");
                // What was flushed long ago is found damaged by its reader, the rest at once.
                let error = store.get(Slot(7), &hash).unwrap_err();
                assert_eq!((error.kind(), known.contains(&hash)), (io::ErrorKind::InvalidData, (at as u64) < half));
                store.mend(Slot(7), hash, bytes.clone()).unwrap();
                assert_eq!(store.get(Slot(7), &hash).unwrap(), Some(bytes));
                assert_eq!(month.open().hashes(Slot(7)).unwrap().len(), contents.len());
            }
        }
    }

    #[test]
    fn what_a_crash_cut_off_is_missing_and_can_be_put_again() {
        let month = Month(tempfile::tempdir().unwrap());
        let (first, second): (Vec<_>, Vec<_>) = ((100..105).map(content).collect(), (200..205).map(content).collect());
        let store = month.open();
        store.put(Slot(7), first.clone()).unwrap();
        store.flush().unwrap();
        let flushed = std::fs::metadata(month.path()).unwrap().len();
        store.put(Slot(7), second.clone()).unwrap();
        drop(store);
        let all = std::fs::read(month.path()).unwrap();
        for end in (flushed as usize..all.len()).step_by(7) {
            std::fs::write(month.path(), &all[..end]).unwrap();
            month.open().put(Slot(7), second.clone()).unwrap();
            let store = month.open();
            for (hash, bytes) in first.iter().chain(&second) {
                assert_eq!(store.get(Slot(7), hash).unwrap().as_ref(), Some(bytes), "cut at {end}");
            }
        }
    }
}

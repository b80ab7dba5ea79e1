//! The pages of one generation, in a row of small sled databases that are its *volumes*: `0/`, `1/` and so on. Which
//! generations there are, and when one is final, is up to `generation`.
//!
//! sled's cache has 256 parts, and each keeps its newest leaf whatever the limit says. A leaf has a megabyte here, so
//! one database for all pages held 120 MB for each writer and reader, and gave them back at once. It also writes the
//! list of all its trees again for each new one.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;

use crate::store::database::{Database, Entries, MAIN_FILE};
use crate::store::disk::Room;
use crate::store::page_cache;

/// Pages of a volume: 30 MiB, which bound the memory of a writer or a reader.
pub(super) const VOLUME_PAGES: u64 = 256;

/// Pages in one of sled's trees. It writes a leaf again after ten insertions, and both halves when it splits that: one
/// tree for all pages took 2.8 times their bytes in writes, and 2.6 times the processor's time.
const TREE_PAGES: u64 = 8;

/// sled's cache for one volume. Pages are read once, in order.
const CACHE_BYTES: u64 = 16 << 20;

/// The checksum before a page's bytes.
const PAGE_HEADER_BYTES: usize = 4;

/// Writes pages into a folder.
pub(super) struct VolumeWriter {
    dir: PathBuf,
    room: Room,
    volume: Database,
    pages: u64,
    /// Room for a page behind its checksum, used again for each.
    value: Vec<u8>,
}

impl VolumeWriter {
    pub fn begin(dir: &Path, room: Room) -> io::Result<Self> {
        let volume = Database::open(&volume_of(dir, 0), CACHE_BYTES, room.clone())?;
        Ok(Self { dir: dir.to_owned(), room, volume, pages: 0, value: Vec::new() })
    }

    pub fn page(&mut self, page: &[u8]) -> io::Result<()> {
        if self.pages > 0 && self.pages.is_multiple_of(VOLUME_PAGES) {
            self.finish_volume()?;
            self.volume = Database::open(&volume_of(&self.dir, self.pages), CACHE_BYTES, self.room.clone())?;
        }
        self.value.clear();
        self.value.extend_from_slice(&crc32c::crc32c(page).to_le_bytes());
        self.value.extend_from_slice(page);
        self.volume.insert_in(&tree_of(self.pages), &self.pages.to_be_bytes(), &self.value)?;
        self.pages += 1;
        Ok(())
    }

    /// Makes the pages durable.
    pub fn finish(self) -> io::Result<()> {
        self.finish_volume()
    }

    /// The last volume leaves the system's cache too: those of eight groups and two generations held 400 MB of it.
    fn finish_volume(&self) -> io::Result<()> {
        self.volume.flush()?;
        page_cache::evict_all(&File::open(volume_of(&self.dir, self.pages.saturating_sub(1)).join(MAIN_FILE))?);
        Ok(())
    }
}

/// The finished volumes in a folder.
pub(super) struct Volumes {
    dir: PathBuf,
    room: Room,
    /// Shared by all readers: sled opens a database once.
    open: Mutex<BTreeMap<PathBuf, Weak<Database>>>,
}

impl Volumes {
    pub fn new(dir: &Path, room: Room) -> Arc<Self> {
        Arc::new(Self { dir: dir.to_owned(), room, open: Mutex::default() })
    }

    /// Reads the first `count` pages.
    ///
    /// # Errors
    /// Here and for each page, [`io::ErrorKind::InvalidData`] tells damage. Any other kind says nothing of the pages.
    pub fn read(self: &Arc<Self>, count: u64) -> io::Result<VolumeReader> {
        Ok(VolumeReader { next: 0, count, volume: Some(self.open_at(0)?), volumes: self.clone() })
    }

    fn open_at(&self, page: u64) -> io::Result<OpenVolume> {
        let (path, mut open) = (volume_of(&self.dir, page), self.open.lock());
        let database = match open.get(&path).and_then(Weak::upgrade) {
            Some(database) => database,
            // sled would make a new one.
            None if !path.try_exists()? => return damaged(format!("the volume that holds page {page} is missing")),
            None => Arc::new(Database::open(&path, CACHE_BYTES, self.room.clone())?),
        };
        open.insert(path, Arc::downgrade(&database));
        Ok(OpenVolume { trees: database.trees(), of_tree: None, database })
    }
}

/// Pages in the order of their numbers, each checked.
pub(super) struct VolumeReader {
    next: u64,
    count: u64,
    /// That of the next page; `None` where it is still to be opened.
    volume: Option<OpenVolume>,
    volumes: Arc<Volumes>,
}

struct OpenVolume {
    /// Opening a tree that is missing would make it.
    trees: BTreeSet<sled::IVec>,
    // Before what it reads from, so that it goes first.
    of_tree: Option<Entries>,
    database: Arc<Database>,
}

impl VolumeReader {
    pub fn next(&mut self) -> io::Result<Option<Bytes>> {
        if self.next == self.count {
            return Ok(None);
        }
        let mut volume = self.volume.take().map_or_else(|| self.volumes.open_at(self.next), Ok)?;
        let page = volume.page(self.next)?;
        self.next += 1;
        self.volume = (!self.next.is_multiple_of(VOLUME_PAGES)).then_some(volume);
        Ok(Some(page))
    }
}

impl OpenVolume {
    /// The page that follows the one before.
    fn page(&mut self, number: u64) -> io::Result<Bytes> {
        if number.is_multiple_of(TREE_PAGES) {
            let tree = self.trees.get(&tree_of(number)[..]);
            self.of_tree = tree.map(|tree| self.database.entries_in(tree)).transpose()?;
        }
        let found = self.of_tree.as_mut().map_or(Ok(None), |pages| self.database.next(pages))?;
        let Some((_, value)) = found.filter(|(key, _)| key[..] == number.to_be_bytes()) else {
            return damaged(format!("page {number} is missing"));
        };
        let Some((header, page)) = value.split_at_checked(PAGE_HEADER_BYTES) else {
            return damaged(format!("page {number} is too short"));
        };
        if header != crc32c::crc32c(page).to_le_bytes() {
            return damaged(format!("page {number} fails its checksum"));
        }
        Ok(Bytes::copy_from_slice(page))
    }
}

fn volume_of(dir: &Path, page: u64) -> PathBuf {
    dir.join((page / VOLUME_PAGES).to_string())
}

fn tree_of(page: u64) -> [u8; 8] {
    (page / TREE_PAGES).to_be_bytes()
}

fn damaged<T>(what: String) -> io::Result<T> {
    Err(io::Error::new(io::ErrorKind::InvalidData, what))
}

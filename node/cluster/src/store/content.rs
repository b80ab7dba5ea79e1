//! Documents in a sled database under their own blake3 hash, cut into pages. Bills, of which there are many more, are
//! packed: `packs.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;

use super::database::{Database, DiskAccess, PAGE_BYTES};

/// A blake3 hash.
pub type Hash = [u8; 32];

/// A sled database of contents.
pub struct ContentStore {
    database: Database,
    /// What nobody needed at the last sweep and nobody put since. Held while anything is put or removed.
    unneeded: Mutex<BTreeSet<Hash>>,
}

fn key(hash: &Hash, page: u32) -> Vec<u8> {
    [hash.as_slice(), &page.to_be_bytes()].concat()
}

impl ContentStore {
    /// Opens or makes the database at `path`; a damaged one is set aside, for other nodes have its contents too.
    ///
    /// # Errors
    /// The disk's.
    pub fn open(path: &Path, disk: DiskAccess) -> io::Result<Self> {
        let database = Database::open_or_replace(path, disk)?;
        Ok(Self { database, unneeded: Mutex::default() })
    }

    /// Puts `bytes`, whose hash is `hash`; not durable before [`ContentStore::flush`]. Putting them again changes
    /// nothing.
    ///
    /// # Errors
    /// [`io::ErrorKind::StorageFull`] while the disk has no room for them: nothing was written.
    pub fn put(&self, hash: &Hash, bytes: &[u8]) -> io::Result<()> {
        let mut unneeded = self.unneeded.lock();
        unneeded.remove(hash);
        // What is here and damaged is put again.
        if self.get(hash).is_ok_and(|known| known.is_some()) {
            return Ok(());
        }
        self.database.ask_room(bytes.len() as u64, "a document")?;
        let mut first = vec![self.database.formats().byte()];
        first.extend_from_slice(&(bytes.len() as u64).to_be_bytes());
        let (head, rest) = bytes.split_at(bytes.len().min(PAGE_BYTES));
        first.extend_from_slice(head);
        let rest = rest.chunks(PAGE_BYTES).zip(1..).map(|(part, page)| (key(hash, page), part.to_vec()));
        // The first page comes last: what has it is complete.
        self.database.put(rest.chain([(key(hash, 0), first)]))
    }

    /// The content under `hash`.
    ///
    /// # Errors
    /// The database's, or content that is not what its hash says.
    pub fn get(&self, hash: &Hash) -> io::Result<Option<Bytes>> {
        let Some(first) = self.database.get(&key(hash, 0))? else { return Ok(None) };
        let damaged = |what: &str| {
            let name = blake3::Hash::from_bytes(*hash).to_hex();
            self.database.damaged(format!("document {name} {what}"))
        };
        if first.len() < 9 {
            return Err(damaged("has no header"));
        }
        self.database.formats().check(first[0].into(), "a document")?;
        let length = u64::from_be_bytes(first[1..9].try_into().expect("eight bytes"));
        let mut bytes = BytesMut::from(&first[9..]);
        let mut page = 1;
        while (bytes.len() as u64) < length {
            let next = self.database.get(&key(hash, page))?.ok_or_else(|| damaged("is missing a page"))?;
            bytes.extend_from_slice(&next);
            page += 1;
        }
        if blake3::hash(&bytes).as_bytes() != hash {
            return Err(damaged("is damaged"));
        }
        Ok(Some(bytes.freeze()))
    }

    /// Removes what is not `needed` and was not at the last sweep either, unless it was put since: what was put a
    /// moment ago may be needed in the next. How many contents went.
    ///
    /// # Errors
    /// The database's.
    pub fn sweep(&self, needed: &BTreeSet<Hash>) -> io::Result<usize> {
        let mut unneeded = self.unneeded.lock();
        let mut pages: BTreeMap<Hash, u32> = BTreeMap::new();
        for page in self.database.scan(&[]) {
            if let Some((hash, _)) = page?.0.split_first_chunk::<32>().filter(|(hash, _)| !needed.contains(*hash)) {
                *pages.entry(*hash).or_default() += 1;
            }
        }
        let before = std::mem::replace(&mut *unneeded, pages.keys().copied().collect());
        let gone: Vec<(Hash, u32)> = pages.into_iter().filter(|(hash, _)| before.contains(hash)).collect();
        for (hash, pages) in &gone {
            self.database.remove((0..*pages).map(|page| key(hash, page)))?;
            unneeded.remove(hash);
        }
        self.database.flush()?;
        Ok(gone.len())
    }

    /// Makes everything that was put durable.
    pub fn flush(&self) -> io::Result<()> {
        self.database.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_that_nobody_needs_leaves_with_the_second_sweep() {
        let folder = tempfile::tempdir().unwrap();
        let store = ContentStore::open(folder.path(), DiskAccess::of(folder.path())).unwrap();
        let contents: Vec<Vec<u8>> = [10, 3 * PAGE_BYTES, 20, 30].map(|length| vec![length as u8; length]).into();
        let hashes: Vec<Hash> = contents.iter().map(|bytes| *blake3::hash(bytes).as_bytes()).collect();
        let put = |at: usize| store.put(&hashes[at], &contents[at]).unwrap();
        let is_here = || hashes.iter().map(|hash| store.get(hash).unwrap().is_some()).collect::<Vec<bool>>();
        (0..3).for_each(put);
        let needed = BTreeSet::from([hashes[0]]);
        assert_eq!(store.sweep(&needed).unwrap(), 0, "it may be needed in a moment");
        put(2);
        put(3);
        assert_eq!(store.sweep(&needed).unwrap(), 1);
        assert_eq!(is_here(), [true, false, true, true]);
        assert_eq!(store.sweep(&needed).unwrap(), 2);
        assert_eq!(is_here(), [true, false, false, false]);
        put(1);
        assert_eq!(is_here(), [true, true, false, false]);
    }

    #[test]
    fn contents_of_every_size_come_back() {
        let folder = tempfile::tempdir().unwrap();
        let contents: Vec<Vec<u8>> = [0, 1, PAGE_BYTES - 1, PAGE_BYTES, PAGE_BYTES + 1, 3 * PAGE_BYTES]
            .into_iter()
            .map(|length| (0..length).map(|at| (at * 7 % 251) as u8).collect())
            .collect();
        {
            let store = ContentStore::open(folder.path(), DiskAccess::of(folder.path())).unwrap();
            for bytes in &contents {
                let hash = *blake3::hash(bytes).as_bytes();
                assert_eq!(store.get(&hash).unwrap(), None);
                store.put(&hash, bytes).unwrap();
                store.put(&hash, bytes).unwrap();
            }
            store.flush().unwrap();
        }
        let store = ContentStore::open(folder.path(), DiskAccess::of(folder.path())).unwrap();
        for bytes in &contents {
            let hash = *blake3::hash(bytes).as_bytes();
            assert_eq!(store.get(&hash).unwrap().as_deref(), Some(bytes.as_slice()));
        }
    }

    #[test]
    fn damage_is_an_error_until_it_is_put_again() {
        let folder = tempfile::tempdir().unwrap();
        let store = ContentStore::open(folder.path(), DiskAccess::of(folder.path())).unwrap();
        let hash = *blake3::hash(b"right").as_bytes();
        store.put(&hash, b"wrong").unwrap();
        assert_eq!(store.get(&hash).unwrap_err().kind(), io::ErrorKind::InvalidData);
        store.put(&hash, b"right").unwrap();
        assert_eq!(store.get(&hash).unwrap().as_deref(), Some(&b"right"[..]));
    }
}

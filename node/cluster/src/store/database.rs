//! A sled database in a folder of its own, with the disk under it. What lies in it is decided by [`super::content`] and
//! `packs.rs`.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use reckoner_raft::formats::Formats;
use reckoner_raft::store::disk::Room;
use reckoner_raft::store::journal::Fatal;
use reckoner_raft::store::{database, files};

/// sled takes 1.4 times the bytes at values of 32 to 64 KiB, and keeps larger ones in files that it does not give back.
pub const PAGE_BYTES: usize = 32 << 10;

/// sled's own cache a database: what is read often is cached above it, compiled.
const CACHE_BYTES: u64 = 8 << 20;

/// Bytes that are made durable at once: a small bill waits for what is being flushed beside it, some tenths of a
/// second, and not for all that a large one brings.
const UNFLUSHED_MAX: usize = 16 << 20;

/// The disk under a store, and who hears that a store cannot go on.
#[derive(Clone)]
pub struct DiskAccess {
    pub room: Room,
    /// What the node reads and writes.
    pub formats: Formats,
    /// A database that met a full disk in spite of all care takes nothing more until the node starts again.
    pub fatal: Fatal,
}

impl DiskAccess {
    /// For work beside a running node, which ends with the first error.
    pub fn of(folder: &Path) -> Self {
        Self { room: Room::of(folder, 0), formats: Formats::default(), fatal: Arc::new(|_| ()) }
    }
}

/// A sled database.
pub struct Database {
    path: PathBuf,
    disk: DiskAccess,
    inner: database::Database,
    /// Bytes that were put since the last flush, at least one where there was anything; flushes exclude each other.
    unflushed: Mutex<usize>,
}

impl Database {
    /// Opens or makes the database at `path`.
    ///
    /// # Errors
    /// The disk's; [`io::ErrorKind::InvalidData`] where the database is damaged.
    pub fn open(path: &Path, disk: DiskAccess) -> io::Result<Self> {
        std::fs::create_dir_all(path)?;
        let inner = database::Database::open(path, CACHE_BYTES, disk.room.clone())?;
        Ok(Self { path: path.to_owned(), disk, inner, unflushed: Mutex::new(0) })
    }

    /// The same for contents that other nodes have too: a damaged database is set aside, and an empty one takes
    /// its place.
    pub fn open_or_replace(path: &Path, disk: DiskAccess) -> io::Result<Self> {
        let damaged = match Self::open(path, disk.clone()) {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => error,
            opened => return opened,
        };
        let aside = files::set_aside(path)?;
        tracing::error!(
            %damaged, aside = %aside.display(),
            "moved a damaged database aside; its contents will be fetched from the other nodes"
        );
        Self::open(path, disk)
    }

    /// Whether `bytes` of `what` fit the disk.
    ///
    /// # Errors
    /// [`io::ErrorKind::StorageFull`] where they do not: nothing was written.
    pub fn ask_room(&self, bytes: u64, what: &str) -> io::Result<()> {
        self.disk.room.ask(bytes / 2 * 3, &format!("{what} in {}", self.path.display()))
    }

    /// Puts values in their order; not durable before [`Database::flush`].
    pub fn put(&self, values: impl IntoIterator<Item = (Vec<u8>, Vec<u8>)>) -> io::Result<()> {
        let mut unflushed = self.unflushed.lock();
        for (key, value) in values {
            *unflushed += key.len() + value.len() + 1;
            self.checked(self.inner.insert(&key, &value))?;
            if *unflushed >= UNFLUSHED_MAX {
                self.checked(self.inner.flush())?;
                *unflushed = 0;
            }
        }
        Ok(())
    }

    /// Removes values in the order of their keys; not durable before [`Database::flush`].
    pub fn remove(&self, keys: impl IntoIterator<Item = Vec<u8>>) -> io::Result<()> {
        let mut unflushed = self.unflushed.lock();
        *unflushed += 1;
        self.checked(keys.into_iter().try_for_each(|key| self.inner.remove(&key)))
    }

    pub fn get(&self, key: &[u8]) -> io::Result<Option<sled::IVec>> {
        self.inner.get(key)
    }

    pub fn has(&self, key: &[u8]) -> io::Result<bool> {
        self.inner.contains(key)
    }

    /// The values whose keys begin with `prefix`, in order of their keys.
    pub fn scan(&self, prefix: &[u8]) -> impl Iterator<Item = io::Result<(sled::IVec, sled::IVec)>> {
        let mut entries = self.inner.entries_of(prefix);
        std::iter::from_fn(move || self.inner.next(&mut entries).transpose())
    }

    /// Makes everything that was put durable.
    pub fn flush(&self) -> io::Result<()> {
        let mut unflushed = self.unflushed.lock();
        if *unflushed > 0 {
            self.checked(self.inner.flush())?;
            *unflushed = 0;
        }
        Ok(())
    }

    /// An error about what a key holds.
    pub fn damaged(&self, what: impl std::fmt::Display) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, format!("{}: {what}", self.path.display()))
    }

    /// What the node reads and writes.
    pub fn formats(&self) -> &Formats {
        &self.disk.formats
    }

    /// Tells where nothing can be written any more.
    fn checked(&self, written: io::Result<()>) -> io::Result<()> {
        written.inspect_err(|_| {
            if let Some(failure) = self.inner.failure() {
                (self.disk.fatal)(&format!(
                    "a database no longer accepts writes: {failure}; free up disk space and restart the node"
                ));
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_database_is_set_aside() {
        let folder = tempfile::tempdir().unwrap();
        let (path, disk) = (folder.path().join("2024-09"), DiskAccess::of(folder.path()));
        let store = Database::open(&path, disk.clone()).unwrap();
        store.put([(b"key".to_vec(), b"kept".to_vec())]).unwrap();
        store.flush().unwrap();
        drop(store);
        let config = path.join("conf");
        std::fs::write(&config, vec![7; std::fs::metadata(&config).unwrap().len() as usize]).unwrap();
        let refused = Database::open(&path, disk.clone()).err().unwrap();
        assert_eq!(refused.kind(), io::ErrorKind::InvalidData, "{refused}");
        let store = Database::open_or_replace(&path, disk).unwrap();
        assert!(!store.has(b"key").unwrap());
        assert!(folder.path().join("2024-09.damaged-1").exists());
    }
}

//! A sled database on a disk that may fill up.
//!
//! sled 0.34 does not survive a write that fails: it leaves a buffer that nobody ever finishes, and whoever flushes or
//! closes the database then waits for it for ever. So room is asked for before each part that is written, and a
//! database that met an error all the same is never flushed nor closed. Batches and transactions have a lock that all
//! databases of the process share, under which one that waits would stop the others: there are only single writes here.

use std::collections::BTreeSet;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::store::disk::Room;
use crate::store::files;

/// So many bytes are written before room is asked for again: what is on its way to the disk then is little.
const PART_BYTES: u64 = 1 << 20;

/// What a part may take on disk: sled writes pages again when they are split.
const PART_ROOM: u64 = 4 << 20;

/// So long an opener waits for the one before it: sled's own threads let go of its lock a moment after it was closed.
const LOCK_WAIT: Duration = Duration::from_secs(5);

/// The file of a database's folder that holds all but very large values.
pub(super) const MAIN_FILE: &str = "db";

/// Keys and values of a database in the order of the keys; see [`Database::next`].
pub type Entries = sled::Iter;

/// A database in a folder.
pub struct Database {
    path: PathBuf,
    room: Room,
    /// Present until dropped.
    open: Option<sled::Db>,
    /// What a write met. Nothing is written from then on.
    failure: OnceLock<String>,
    /// Bytes written since room was asked for.
    written: AtomicU64,
}

impl Database {
    /// Opens or makes the database in `path`, which writes a little. `cache_bytes`: memory for its pages.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidData`] where it is damaged, [`io::ErrorKind::StorageFull`] where the disk is full,
    /// [`io::ErrorKind::Other`] where it stays open elsewhere.
    pub fn open(path: &Path, cache_bytes: u64, room: Room) -> io::Result<Self> {
        let config = sled::Config::new()
            .path(path)
            .cache_capacity(cache_bytes)
            .mode(sled::Mode::HighThroughput)
            .flush_every_ms(None);
        let begin = Instant::now();
        let open = loop {
            match guarded(path, || config.open()) {
                // The only error to which sled gives no kind: its lock is held.
                Err(held) if held.kind() == io::ErrorKind::Other && begin.elapsed() < LOCK_WAIT => {
                    thread::sleep(Duration::from_millis(10));
                }
                opened => break Some(opened?),
            }
        };
        Ok(Self { path: path.to_owned(), room, open, failure: OnceLock::new(), written: AtomicU64::new(0) })
    }

    fn database(&self) -> &sled::Db {
        self.open.as_ref().expect("it is open until it is dropped")
    }

    /// Why nothing can be written any more, if that is so.
    pub fn failure(&self) -> Option<&str> {
        self.failure.get().map(String::as_str)
    }

    /// Puts `value` under `key`; not durable before [`Database::flush`].
    pub fn insert(&self, key: &[u8], value: &[u8]) -> io::Result<()> {
        self.ask_room((key.len() + value.len()) as u64)?;
        self.write(|database| database.insert(key, value).map(drop))
    }

    /// The same in the tree of that name, which is made where it is new.
    pub fn insert_in(&self, tree: &[u8], key: &[u8], value: &[u8]) -> io::Result<()> {
        self.ask_room((key.len() + value.len()) as u64)?;
        self.write(|database| database.open_tree(tree)?.insert(key, value).map(drop))
    }

    fn ask_room(&self, bytes: u64) -> io::Result<()> {
        if self.written.fetch_add(bytes, Ordering::Relaxed) + bytes >= PART_BYTES {
            self.write(|database| database.flush().map(drop))?;
            self.room.ask(PART_ROOM, &format!("a part of {}", self.path.display()))?;
            self.written.store(0, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Removes what is under `key`; not durable before [`Database::flush`].
    pub fn remove(&self, key: &[u8]) -> io::Result<()> {
        self.write(|database| database.remove(key).map(drop))
    }

    fn write(&self, write: impl FnOnce(&sled::Db) -> sled::Result<()>) -> io::Result<()> {
        if let Some(failure) = self.failure() {
            return Err(io::Error::other(failure.to_owned()));
        }
        guarded(&self.path, || write(self.database())).inspect_err(|error| {
            // The first is told.
            let _ = self.failure.set(error.to_string());
        })
    }

    /// What is under `key`.
    pub fn get(&self, key: &[u8]) -> io::Result<Option<sled::IVec>> {
        guarded(&self.path, || self.database().get(key))
    }

    /// Whether there is something under `key`.
    pub fn contains(&self, key: &[u8]) -> io::Result<bool> {
        guarded(&self.path, || self.database().contains_key(key))
    }

    /// All that there is, from the first key on.
    pub fn entries(&self) -> Entries {
        self.database().iter()
    }

    /// The same of the keys that begin with `prefix`.
    pub fn entries_of(&self, prefix: &[u8]) -> Entries {
        self.database().scan_prefix(prefix)
    }

    /// The names of its trees.
    pub fn trees(&self) -> BTreeSet<sled::IVec> {
        self.database().tree_names().into_iter().collect()
    }

    /// All that one of [`Database::trees`] has.
    pub fn entries_in(&self, tree: &[u8]) -> io::Result<Entries> {
        guarded(&self.path, || Ok(self.database().open_tree(tree)?.iter()))
    }

    /// The next of [`Database::entries`].
    pub fn next(&self, entries: &mut Entries) -> io::Result<Option<(sled::IVec, sled::IVec)>> {
        guarded(&self.path, || entries.next().transpose())
    }

    /// Makes all that was put durable. sled's own flush hands bytes to the system and does not promise more.
    pub fn flush(&self) -> io::Result<()> {
        self.write(|database| database.flush().map(drop))?;
        files::sync_all(&self.path)
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        let open = self.open.take();
        if let Some(failure) = self.failure() {
            tracing::warn!(
                failure,
                "a database cannot be closed after a failed write; it stays open and its memory is not released"
            );
            return std::mem::forget(open);
        }
        let closed = guarded(&self.path, || {
            drop(open);
            Ok(())
        });
        if let Err(error) = closed {
            tracing::warn!(%error, "a database did not close cleanly");
        }
    }
}

/// sled tells of some errors by a panic: that counts as damage.
fn guarded<T>(path: &Path, call: impl FnOnce() -> sled::Result<T>) -> io::Result<T> {
    let error = |kind, why: &dyn std::fmt::Display| io::Error::new(kind, format!("{}: {why}", path.display()));
    match catch_unwind(AssertUnwindSafe(call)) {
        Ok(Ok(result)) => Ok(result),
        // A file that is shorter than it says.
        Ok(Err(sled::Error::Io(cut))) if cut.kind() == io::ErrorKind::UnexpectedEof => {
            Err(error(io::ErrorKind::InvalidData, &cut))
        }
        Ok(Err(sled::Error::Io(failed))) => Err(error(files::kind_of(&failed), &failed)),
        // Its other errors are about bytes that it cannot have written.
        Ok(Err(damaged)) => Err(error(io::ErrorKind::InvalidData, &damaged)),
        Err(_) => Err(error(io::ErrorKind::InvalidData, &"the database panicked")),
    }
}

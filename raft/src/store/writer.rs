//! The thread that writes the log: it drains what all groups have to write, merges it into one batch, flushes once,
//! then calls everybody back. Beside it one keeps how far the logs reach and drops files that nobody needs.
//!
//! A full disk is waited for: nothing of the batch was written then, nobody is answered, and it is written again once
//! there is room. Any other refusal is final.

use std::collections::BTreeMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use raft_engine::env::FileSystem;
use raft_engine::internals::FilePipeLog;
use raft_engine::{Command, Engine, LogBatch};

use crate::formats::Formats;
use crate::store::disk::{Bytes as Size, Disk, FileSystemOf};
use crate::store::ends::{End, Ends};
use crate::store::journal::{Change, Done, Fatal, StoredGroup};
use crate::store::page_cache;
use crate::store::record::{Records, StoredRecord};
use crate::types::GroupId;
use crate::wire;
use crate::wire::proto::LogPosition;

/// Bytes merged into one flush. More would only make the first of them wait longer.
const FLUSH_BYTES_MAX: usize = 16 << 20;

/// How often a full disk is looked at while a batch waits for it.
const ROOM_INTERVAL: Duration = Duration::from_millis(100);

/// What has to be free beside the batch itself: the next file is begun with room that it fills later.
const ROOM_BESIDE: u64 = 4 << 20;

/// How often the file is written that says how far the logs reach, while they grow.
const ENDS_INTERVAL: Duration = Duration::from_secs(1);

/// Ends the names of the files that raft-engine appends to.
const LOG_EXTENSION: &str = "raftlog";

/// The end of a log whose last entry cannot be read.
const END_UNKNOWN: End = (u64::MAX, u64::MAX);

const VOTE: &[u8] = b"vote";
const COMMITTED: &[u8] = b"committed";
const PLEDGED: &[u8] = b"pledged";
const PURGED: &[u8] = b"purged";
/// Where the log ends, when older entries of the file lie behind it: raft-engine cannot cut a tail off.
const TAIL: &[u8] = b"tail";

pub(super) type Log<F> = Engine<F, FilePipeLog<F>>;

pub(super) struct WriterShared<F: FileSystem> {
    /// Gone once closed: the directory is free then, whoever still holds the journal.
    pub engine: RwLock<Option<Arc<Log<F>>>>,
    pub dir: PathBuf,
    pub disk: FileSystemOf,
    /// Why nothing is acknowledged any more.
    pub refused: Mutex<Option<String>>,
    /// What a batch waits for, while the disk is full.
    pub full: Mutex<Option<String>>,
    pub closing: AtomicBool,
    /// Bytes that were written since the log last left the system's cache.
    pub cached_bytes: AtomicU64,
    pub pinned: Mutex<Vec<GroupId>>,
    /// What is lost of what was flushed before the start, in words.
    pub lost_end: Option<String>,
    /// How far the logs reached.
    pub ends: Ends,
    pub formats: Formats,
    pub fatal: Fatal,
}

pub(super) struct Submission {
    pub group: GroupId,
    pub changes: Vec<Change>,
    pub done: Done,
}

/// What the writing thread knows of a group's entries on disk.
#[derive(Default)]
pub(super) struct Extent {
    /// The first entry of the log, as far as there is one.
    first: u64,
    /// One past the last entry of the log.
    next: u64,
    /// One past the last entry in the engine; beyond `next` lie entries that were cut off.
    engine_next: u64,
    /// Whether the engine holds a [`TAIL`] for the group.
    tailed: bool,
}

impl<F: FileSystem> WriterShared<F> {
    pub fn refusal(&self) -> io::Error {
        let refused = self.refused.lock().clone();
        io::Error::other(refused.unwrap_or_else(|| "the log is closed".to_owned()))
    }

    pub fn engine(&self) -> io::Result<Arc<Log<F>>> {
        self.engine.read().clone().ok_or_else(|| self.refusal())
    }

    pub fn load(&self, group: GroupId) -> io::Result<(StoredGroup, Extent)> {
        let region = region(group);
        let engine = self.engine()?;
        let value = |key| engine.get(region, key).map(Bytes::from);
        let purged = value(PURGED);
        let purged_next = match &purged {
            Some(mark) => wire::record_in::<LogPosition>(&self.formats, mark, "purge mark")?.index + 1,
            None => 0,
        };
        let first = engine.first_index(region).unwrap_or(purged_next);
        let engine_next = engine.last_index(region).map_or(purged_next, |i| i + 1);
        let tail = match value(TAIL) {
            Some(bytes) => {
                let bytes: [u8; 8] = bytes[..].try_into().map_err(|_| {
                    io::Error::new(io::ErrorKind::InvalidData, format!("the end mark of group {group} is damaged"))
                })?;
                Some(u64::from_le_bytes(bytes))
            }
            None => None,
        };
        let next = tail.unwrap_or(engine_next).max(purged_next);
        if purged.is_some() && first > purged_next && next > first {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                format!(
                    "group {group} in {}: log entries {purged_next} to {} are missing",
                    self.dir.display(),
                    first - 1
                ),
            ));
        }
        let first = first.max(purged_next).min(next);
        let (vote, committed, pledged) = (value(VOTE), value(COMMITTED), value(PLEDGED));
        let stored = StoredGroup { vote, committed, purged, pledged, entries: first..next };
        let extent = Extent { first, next, engine_next: engine_next.max(next), tailed: tail.is_some() };
        Ok((stored, extent))
    }

    /// The last entry of a group's log, or the one before its first.
    pub fn end_of(&self, group: GroupId) -> Option<End> {
        let (stored, _) = self.load(group).ok()?;
        let purged = stored.purged.as_ref().and_then(|mark| self.position(mark));
        let last = stored.entries.end.checked_sub(1).filter(|_| !stored.entries.is_empty());
        let Some(last) = last else { return purged };
        // One that cannot be read is damaged, which is told elsewhere.
        let entry = self.engine().ok()?.get_entry::<Records>(region(group), last).ok()??;
        entry.into_record(&self.formats).map_or(Some(END_UNKNOWN), |record| Some((record.term, record.index)))
    }

    fn position(&self, mark: &Bytes) -> Option<End> {
        let mark = wire::record_in::<LogPosition>(&self.formats, mark, "purge mark").ok()?;
        Some((mark.term, mark.index))
    }

    /// Keeps how far the logs reach, and drops files that nobody needs whenever told to look.
    pub fn sweep_on(&self, told: &Receiver<()>) {
        loop {
            let is_told = match told.recv_timeout(ENDS_INTERVAL) {
                Ok(()) => true,
                Err(RecvTimeoutError::Timeout) => false,
                Err(RecvTimeoutError::Disconnected) => return,
            };
            if let Err(error) = self.ends.write() {
                tracing::debug!(%error, "could not record the log's end positions; retrying");
            }
            self.leave_cache();
            if !is_told {
                continue;
            }
            let Ok(engine) = self.engine() else {
                return;
            };
            match catch_unwind(AssertUnwindSafe(|| engine.purge_expired_files())) {
                Ok(Ok(regions)) => {
                    let groups = regions.into_iter().filter_map(|r| u32::try_from(r).ok());
                    self.pinned.lock().extend(groups.map(GroupId));
                }
                Ok(Err(error)) => tracing::warn!(%error, "could not delete old log files"),
                Err(_) => self.latch("deleting old log files panicked"),
            }
        }
    }

    /// The newest entries are read from the node's own memory, and older ones only by a start or a replica far behind.
    fn leave_cache(&self) {
        if self.cached_bytes.load(Ordering::Relaxed) >= page_cache::STEP_BYTES {
            self.cached_bytes.store(0, Ordering::Relaxed);
            page_cache::evict_files(&self.dir, LOG_EXTENSION);
        }
    }

    /// Returns when a batch of `bytes` that found the disk full fits it.
    ///
    /// # Errors
    /// The journal is closed: nobody waits any longer.
    fn wait_for_room(&self, bytes: u64, refusal: &io::Error) -> io::Result<()> {
        let needed = bytes + ROOM_BESIDE;
        let reason = format!("the disk is full, so log writes are paused until {} are free", Size(needed));
        if self.full.lock().replace(reason.clone()).is_none() {
            tracing::error!(reason, %refusal, "no writes will be acknowledged until disk space is freed");
        }
        loop {
            std::thread::sleep(ROOM_INTERVAL);
            if self.closing.load(Ordering::SeqCst) {
                return Err(self.refusal());
            }
            // A disk that does not say what it has is tried again each time.
            if self.disk.space().map_or(u64::MAX, |space| space.free) >= needed {
                return Ok(());
            }
        }
    }

    fn latch(&self, reason: &str) {
        let first = {
            let mut refused = self.refused.lock();
            let first = refused.is_none();
            refused.get_or_insert_with(|| reason.to_owned());
            first
        };
        if first {
            tracing::error!(reason, dir = %self.dir.display(), "the log has failed and rejects all further writes");
            (self.fatal)(reason);
        }
    }
}

/// The thread that writes.
pub(super) struct Writer<F: FileSystem> {
    shared: Arc<WriterShared<F>>,
    extents: BTreeMap<GroupId, Extent>,
    sweep: Sender<()>,
    /// Files that nobody needs are looked for each time this much was written.
    sweep_bytes: u64,
    unswept: u64,
}

impl<F: FileSystem> Writer<F> {
    pub fn new(shared: Arc<WriterShared<F>>, sweep: Sender<()>, sweep_bytes: u64) -> Self {
        Self { shared, extents: BTreeMap::new(), sweep, sweep_bytes, unswept: 0 }
    }

    pub fn run(mut self, receiver: &Receiver<Submission>) {
        while let Ok(first) = receiver.recv() {
            let mut bytes = submission_bytes(&first);
            let mut submissions = vec![first];
            while bytes < FLUSH_BYTES_MAX {
                let Ok(next) = receiver.try_recv() else {
                    break;
                };
                bytes += submission_bytes(&next);
                submissions.push(next);
            }
            let result = self.flush(&submissions, bytes as u64);
            let purges = submissions.iter().flat_map(|submission| &submission.changes).any(Change::gives_room);
            for submission in submissions {
                (submission.done)(match &result {
                    Ok(()) => Ok(()),
                    Err(_) => Err(self.shared.refusal()),
                });
            }
            self.shared.cached_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
            self.unswept += bytes as u64;
            if self.unswept >= self.sweep_bytes || purges {
                self.unswept = 0;
                // Its thread is gone only when the journal has latched.
                let _ = self.sweep.send(());
            }
        }
    }

    /// Writes all submissions in one batch and one flush.
    fn flush(&mut self, submissions: &[Submission], bytes: u64) -> io::Result<()> {
        loop {
            if self.shared.refused.lock().is_some() {
                return Err(self.shared.refusal());
            }
            let reason = match catch_unwind(AssertUnwindSafe(|| self.write(submissions))) {
                Ok(Ok(())) => {
                    self.note_ends(submissions);
                    if self.shared.full.lock().take().is_some() {
                        tracing::info!(
                            dir = %self.shared.dir.display(),
                            "disk space is available again; resuming log writes"
                        );
                    }
                    return Ok(());
                }
                Ok(Err(error)) if error.kind() == io::ErrorKind::StorageFull => {
                    // What was counted for the batch did not happen: it is read again.
                    self.extents.clear();
                    self.shared.wait_for_room(bytes, &error)?;
                    continue;
                }
                Ok(Err(error)) => error.to_string(),
                // raft-engine panics when a flush fails.
                Err(_) => format!("a flush failed in {}", self.shared.dir.display()),
            };
            self.shared.latch(&reason);
            return Err(io::Error::other(reason));
        }
    }

    /// What was flushed is there from now on.
    fn note_ends(&self, submissions: &[Submission]) {
        for Submission { group, changes, .. } in submissions {
            for change in changes {
                let end = match change {
                    Change::Append(records) => records.last().map(|record| (record.term, record.index)),
                    // A snapshot may reach further than the log did.
                    Change::Purge { through, mark } => {
                        let is_ahead = self.extents.get(group).is_some_and(|extent| extent.next == through + 1);
                        self.shared.position(mark).filter(|_| is_ahead)
                    }
                    _ => None,
                };
                if let Some(end) = end {
                    self.shared.ends.reached(*group, end);
                }
            }
        }
    }

    fn write(&mut self, submissions: &[Submission]) -> io::Result<()> {
        let shorter = submissions.iter().filter(|submission| submission.changes.iter().any(Change::shortens));
        self.shared.ends.forget(shorter.map(|submission| submission.group))?;
        let mut batch = LogBatch::with_capacity(submissions.len() * 2);
        for submission in submissions {
            self.add(&mut batch, submission)?;
        }
        let written = self.shared.engine()?.write(&mut batch, true);
        written.map(drop).map_err(|error| name_error(&self.shared.dir, error))
    }

    fn add(&mut self, batch: &mut LogBatch, submission: &Submission) -> io::Result<()> {
        let (group, formats) = (submission.group, &self.shared.formats);
        let region = region(group);

        // The writer loads a group's extent on first use and tracks it from then on.
        if !self.extents.contains_key(&group) {
            let (_, extent) = self.shared.load(group)?;
            self.extents.insert(group, extent);
        }
        let Some(extent) = self.extents.get_mut(&group) else {
            return Ok(());
        };

        let full = |error: raft_engine::Error| io::Error::other(error.to_string());
        for change in &submission.changes {
            match change {
                Change::Vote(vote) => {
                    batch.put(region, VOTE.to_vec(), vote.to_vec()).map_err(full)?;
                }
                Change::Committed(mark) => {
                    batch.put(region, COMMITTED.to_vec(), mark.to_vec()).map_err(full)?;
                }

                // New entries must continue the log without a gap.
                Change::Append(records) => {
                    let Some(first) = records.first() else {
                        continue;
                    };
                    if extent.first >= extent.next && first.index > extent.next {
                        // Nothing is kept: a log may begin anywhere.
                        extent.first = first.index;
                        extent.next = first.index;
                    }
                    if first.index != extent.next {
                        return Err(io::Error::other(format!(
                            "log entry {} of Raft group {group} is out of order: the previous entry is {}",
                            first.index,
                            extent.next.wrapping_sub(1)
                        )));
                    }

                    let stored = records.iter().map(|record| StoredRecord::new(formats, record.clone()));
                    let stored: Vec<StoredRecord> = stored.collect();
                    batch.add_entries::<Records>(region, &stored).map_err(full)?;
                    extent.next += records.len() as u64;
                    extent.engine_next = extent.next;
                    extent.mark_tail(batch, region)?;
                }

                // These changes remove entries: the tail, the head, or the whole group.
                Change::TruncateFrom(from) => {
                    extent.next = extent.next.min(*from);
                    extent.mark_tail(batch, region)?;
                }
                Change::Purge { through, mark } => {
                    batch.put(region, PURGED.to_vec(), mark.to_vec()).map_err(full)?;
                    batch.add_command(region, Command::Compact { index: through + 1 });
                    extent.first = extent.first.max(through + 1);
                    extent.next = extent.next.max(through + 1);
                    extent.engine_next = extent.engine_next.max(extent.next);
                    extent.mark_tail(batch, region)?;
                }
                Change::Forget => {
                    batch.add_command(region, Command::Clean);
                    *extent = Extent::default();
                }

                Change::Pledged(mark) => {
                    batch.put(region, PLEDGED.to_vec(), mark.to_vec()).map_err(full)?;
                }
            }
        }
        Ok(())
    }
}

impl Extent {
    /// Keeps the end mark where entries lie behind the end, and only there.
    fn mark_tail(&mut self, batch: &mut LogBatch, region: u64) -> io::Result<()> {
        if self.engine_next > self.next {
            self.tailed = true;
            batch
                .put(region, TAIL.to_vec(), self.next.to_le_bytes().to_vec())
                .map_err(|error| io::Error::other(error.to_string()))?;
        } else if self.tailed {
            self.tailed = false;
            batch.delete(region, TAIL.to_vec());
        }
        Ok(())
    }
}

pub(super) fn region(group: GroupId) -> u64 {
    u64::from(group.0)
}

fn submission_bytes(submission: &Submission) -> usize {
    let bytes = |change: &Change| match change {
        Change::Append(records) => records.iter().map(|r| r.payload.len() + 64).sum(),
        _ => 64,
    };
    submission.changes.iter().map(bytes).sum()
}

pub(super) fn name_error(dir: &Path, error: raft_engine::Error) -> io::Error {
    let kind = match &error {
        raft_engine::Error::Corruption(_) => io::ErrorKind::InvalidData,
        raft_engine::Error::Io(error) => error.kind(),
        // Said where the next file had no room either.
        raft_engine::Error::TryAgain(_) => io::ErrorKind::StorageFull,
        _ => io::ErrorKind::Other,
    };
    io::Error::new(kind, format!("log in {}: {error}", dir.display()))
}

//! The [`Journal`] on raft-engine: opening and reading it. Its two threads are in `writer.rs`.

use std::io;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::thread::JoinHandle;

use parking_lot::{Mutex, RwLock};
use raft_engine::env::{DefaultFileSystem, FileSystem};
use raft_engine::{Config, Engine, ReadableSize, RecoveryMode};

use crate::formats::Formats;
use crate::store::disk::{Disk, FileSystemOf, Space};
use crate::store::ends::Ends;
use crate::store::files;
use crate::store::journal::{Change, Done, Fatal, Journal, Record, StoredGroup};
use crate::store::record::Records;
use crate::store::tail;
use crate::store::writer::{Submission, Writer, WriterShared, name_error, region};
use crate::types::GroupId;

/// Sizes of the journal's files.
#[derive(Debug, Clone)]
pub struct EngineOptions {
    /// Size of one file; files are reused.
    pub file_bytes: u64,
    /// Beyond this the oldest files go; what is still needed of them is written again. Keep it above what all groups
    /// hold between two snapshots: two times groups times snapshot bytes.
    pub keep_bytes: u64,
    /// What it reads and writes.
    pub formats: Formats,
    /// The file that says how far the logs reached; none where nobody asks whether a log was cut short.
    pub ends: Option<PathBuf>,
}

impl Default for EngineOptions {
    fn default() -> Self {
        Self { file_bytes: 64 << 20, keep_bytes: 2 << 30, formats: Formats::default(), ends: None }
    }
}

impl EngineOptions {
    /// Sizes for a disk of `total` bytes: the log keeps to a tenth of it, and half as much again in files to use again.
    pub fn for_disk(total: u64) -> Self {
        let most = Self::default();
        let keep_bytes = (total / 10).min(most.keep_bytes);
        Self { file_bytes: (keep_bytes / 8).clamp(1 << 20, most.file_bytes), keep_bytes, ..most }
    }
}

/// A [`Journal`] in a directory.
pub struct EngineJournal<F: FileSystem + 'static = DefaultFileSystem> {
    shared: Arc<WriterShared<F>>,
    sender: Mutex<Option<Sender<Submission>>>,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

impl EngineJournal<DefaultFileSystem> {
    /// Opens the journal in `dir`, making it if needed. A second process on the same directory is refused.
    ///
    /// # Errors
    /// The disk's; damage anywhere but in a torn tail, naming the file.
    pub fn open(dir: impl AsRef<Path>, formats: Formats, fatal: Fatal) -> io::Result<Self> {
        Self::open_sized(dir.as_ref(), formats, None, fatal)
    }

    /// The same with a file beside `dir` that says how far the logs reached, so that a log that was cut short is
    /// noticed.
    ///
    /// # Errors
    /// As [`EngineJournal::open`].
    pub fn open_watched(dir: impl AsRef<Path>, formats: Formats, fatal: Fatal) -> io::Result<Self> {
        let ends = dir.as_ref().with_extension("ends");
        Self::open_sized(dir.as_ref(), formats, Some(ends), fatal)
    }

    fn open_sized(dir: &Path, formats: Formats, ends: Option<PathBuf>, fatal: Fatal) -> io::Result<Self> {
        files::create_dir(dir)?;
        let Space { total, .. } = FileSystemOf::new(dir).space()?;
        let options = EngineOptions { formats, ends, ..EngineOptions::for_disk(total) };
        Self::open_with(dir, options, DefaultFileSystem, fatal)
    }
}

impl<F: FileSystem + 'static> EngineJournal<F> {
    /// As [`EngineJournal::open`], with sizes and a file system of choice.
    pub fn open_with(dir: impl AsRef<Path>, options: EngineOptions, file_system: F, fatal: Fatal) -> io::Result<Self> {
        // The tail is checked first, because the engine's recovery cuts off a damaged one.
        let dir = dir.as_ref();
        files::create_dir(dir)?;
        let has_log = std::fs::read_dir(dir)?.next().is_some();
        let ends = Ends::read(options.ends, options.formats.clone(), has_log);
        ends.write()?;
        if let Some(lost) = tail::check(dir, ends.are_damaged())? {
            ends.lose(lost)?;
        }

        // The engine replays its files; a panic during replay counts as corruption.
        let config = Config {
            dir: dir.display().to_string(),
            recovery_mode: RecoveryMode::TolerateTailCorruption,
            // In order: merging parts that were read side by side meets gaps where a snapshot replaced a log.
            recovery_threads: 1,
            // Entries are packed already.
            batch_compression_threshold: ReadableSize(0),
            target_file_size: ReadableSize(options.file_bytes),
            purge_threshold: ReadableSize(options.keep_bytes),
            ..Config::default()
        };
        let engine = catch_unwind(AssertUnwindSafe(|| Engine::open_with_file_system(config, Arc::new(file_system))))
            .unwrap_or_else(|_| Err(raft_engine::Error::Corruption("replay panicked".into())))
            .map_err(|error| name_error(dir, error))?;
        // What was read may be in the system's cache only, when the process before was killed between write and flush.
        files::sync_all(dir)?;

        // The recorded ends show whether a group has lost the end of its log.
        let mut shared = WriterShared {
            engine: RwLock::new(Some(Arc::new(engine))),
            dir: dir.to_owned(),
            disk: FileSystemOf::new(dir),
            refused: Mutex::new(None),
            full: Mutex::new(None),
            closing: AtomicBool::new(false),
            cached_bytes: AtomicU64::new(0),
            pinned: Mutex::new(Vec::new()),
            lost_end: None,
            ends,
            formats: options.formats,
            fatal,
        };
        shared.lost_end = shared.ends.compare(|group| shared.end_of(group));
        let shared = Arc::new(shared);

        // Sweeping has its own thread, so that the writer does not wait for it.
        let (sender, receiver) = channel();
        let (sweep_sender, sweep_receiver) = channel();
        let (writing, sweeping) = (shared.clone(), shared.clone());
        let threads = vec![
            std::thread::Builder::new()
                .name("journal".into())
                .spawn(move || Writer::new(writing, sweep_sender, options.file_bytes).run(&receiver))?,
            std::thread::Builder::new()
                .name("journal-sweep".into())
                .spawn(move || sweeping.sweep_on(&sweep_receiver))?,
        ];
        Ok(Self { shared, sender: Mutex::new(Some(sender)), threads: Mutex::new(threads) })
    }
}

impl<F: FileSystem + 'static> Journal for EngineJournal<F> {
    fn formats(&self) -> &Formats {
        &self.shared.formats
    }

    fn load(&self, group: GroupId) -> io::Result<StoredGroup> {
        self.shared.load(group).map(|(stored, _)| stored)
    }

    fn submit(&self, group: GroupId, changes: Vec<Change>, done: Done) {
        let submission = Submission { group, changes, done };
        let rejected = match self.sender.lock().as_ref() {
            Some(sender) => sender.send(submission).err().map(|error| error.0),
            None => Some(submission),
        };
        if let Some(submission) = rejected {
            (submission.done)(Err(self.shared.refusal()));
        }
    }

    fn read(&self, group: GroupId, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Record>> {
        let mut found = Vec::new();
        let engine = self.shared.engine()?;
        let region = region(group);
        // The log may have been purged since the reader looked.
        let first = engine.first_index(region).unwrap_or(range.start);
        let last = engine.last_index(region).map_or(range.start, |last| last + 1);
        let range = range.start.max(first)..range.end.min(last);
        if range.is_empty() {
            return Ok(Vec::new());
        }
        let context = |error: &dyn std::fmt::Display| {
            io::Error::new(
                io::ErrorKind::InvalidData,
                format!(
                    "entries {} to {} of group {group} in {}: {error}",
                    range.start,
                    range.end - 1,
                    self.shared.dir.display()
                ),
            )
        };
        let size = Some(bytes_max.max(1));
        engine
            .fetch_entries_to::<Records>(region, range.start, range.end, size, &mut found)
            .map_err(|error| context(&error))?;
        found.into_iter().map(|stored| stored.into_record(self.formats()).map_err(|error| context(&error))).collect()
    }

    fn groups(&self) -> Vec<GroupId> {
        let Ok(engine) = self.shared.engine() else {
            return Vec::new();
        };
        let mut groups: Vec<GroupId> = engine
            .raft_groups()
            .into_iter()
            .filter_map(|region| u32::try_from(region).ok().map(GroupId))
            .filter(|group| {
                let stored = self.shared.load(*group);
                stored.is_ok_and(|(stored, _)| stored != StoredGroup::default())
            })
            .collect();
        groups.sort_unstable();
        groups
    }

    fn pinned(&self) -> Vec<GroupId> {
        std::mem::take(&mut self.shared.pinned.lock())
    }

    fn lost_end(&self) -> Option<String> {
        self.shared.lost_end.clone()
    }

    fn waits(&self) -> Option<String> {
        self.shared.full.lock().clone()
    }

    fn close(&self) {
        self.shared.closing.store(true, Ordering::SeqCst);
        drop(self.sender.lock().take());
        let here = std::thread::current().id();
        for thread in self.threads.lock().drain(..) {
            // The last holder may be a callback, which runs on the thread that writes: it ends by itself.
            if thread.thread().id() == here {
                continue;
            }
            if thread.join().is_err() {
                tracing::error!("a log writer thread panicked");
            }
        }
        if let Err(error) = self.shared.ends.write() {
            tracing::warn!(%error, "could not record the log's end positions");
        }
        drop(self.shared.engine.write().take());
    }
}

impl<F: FileSystem + 'static> Drop for EngineJournal<F> {
    fn drop(&mut self) {
        self.close();
    }
}

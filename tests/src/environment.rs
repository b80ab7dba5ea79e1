//! The disks of a simulated node as the node sees them: twins of journal, snapshot store, bill store and blob store,
//! with crash points at every call and, where one is asked for, an injected bug. What the twins themselves keep and
//! lose is in the product (`raft/src/store/memory.rs`) and in [`crate::cluster`].

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message as _;
use reckoner_cluster::metadata::command as meta;
use reckoner_cluster::metadata::group::GROUP as META;
use reckoner_cluster::store::bills::BillStore;
use reckoner_cluster::store::blobs::{BlobStore, MemoryBlobs};
use reckoner_core::content::ContentId;
use reckoner_raft::formats::Formats;
use reckoner_raft::machine::{ChunkSink as _, ChunkSource as _};
use reckoner_raft::store::disk::{Disk, Room, Space};
use reckoner_raft::store::journal::{Change, Done, Fatal, Journal, Record, StoredGroup};
use reckoner_raft::store::memory::MemoryDisk;
use reckoner_raft::store::pages::{ChunkReader, PageWriter};
use reckoner_raft::store::snapshot::{FoundSnapshots, PageSource, SnapshotStore, SnapshotWriter, StoredSnapshot};
use reckoner_raft::types::GroupId;
use reckoner_raft::wire::proto::Manifest;
use reckoner_shard::machine::command::{Command, TransferStep};
use reckoner_shard::machine::encoding::codec::{Entry, decode_entry};
use reckoner_shard::machine::records::ArchiveCommand;

use crate::faults::cluster_bugs::ClusterBug;
use crate::faults::crash::Life;
use crate::faults::snapshot_mutations::{strip, stripped_fields};

/// An unsynced snapshot reaches the disk after so long: two of them may be lost together, else the older one helps.
const SYNCED_LATE: Duration = Duration::from_secs(20);

/// How many entries too many a purge drops that goes too far.
const PURGED_TOO_MANY: u64 = 50;

/// The journal's twin.
pub struct FaultyJournal {
    inner: Arc<dyn Journal>,
    disk: MemoryDisk,
    life: Life,
    bug: Option<ClusterBug>,
    /// What really belongs in places that are written in two steps.
    true_records: Arc<Mutex<BTreeMap<(GroupId, u64), Record>>>,
    /// A payload that was written before, of each group.
    before: Mutex<BTreeMap<GroupId, Bytes>>,
}

impl FaultyJournal {
    /// Opens the journal of `disk`: the process starts again.
    pub fn open(disk: &MemoryDisk, fatal: Fatal, life: Life, bug: Option<ClusterBug>) -> Self {
        let fatal = if bug == Some(ClusterBug::IgnoredRefusal) { Arc::new(|_: &str| ()) } else { fatal };
        let inner: Arc<dyn Journal> = Arc::new(disk.journal(fatal));
        let disk = disk.clone();
        Self { inner, disk, life, bug, true_records: Arc::default(), before: Mutex::default() }
    }

    /// The steps that these changes are: before them, and after their flush.
    fn steps(group: GroupId, changes: &[Change]) -> Vec<(&'static str, &'static str)> {
        let mut steps = Vec::new();
        for change in changes {
            match change {
                Change::Vote(_) => steps.push(("vote", "vote-flushed")),
                Change::Committed(_) => (),
                Change::Append(records) => {
                    steps.push(("append", "append-flushed"));
                    steps.extend(records.iter().filter_map(|record| entry_step(group, &record.payload)));
                }
                Change::TruncateFrom(_) => steps.push(("truncate", "truncate-flushed")),
                Change::Purge { .. } => steps.push(("purge", "purge-flushed")),
                Change::Forget => steps.push(("forget", "forget-flushed")),
                Change::Pledged(_) => (),
            }
        }
        steps
    }

    /// Writes appends twice: first with what was in the last record's place before, then as they should be.
    fn submit_torn(&self, group: GroupId, changes: Vec<Change>, done: Done) {
        let mut spoilt = changes.clone();
        let mut indexes = Vec::new();
        for change in &mut spoilt {
            let Change::Append(records) = change else { continue };
            let Some(last) = records.last_mut() else { continue };
            let mut before = self.before.lock();
            let known = before.get(&group).cloned();
            before.insert(group, last.payload.clone());
            if let Some(payload) = known.filter(|_| last.kind == NORMAL) {
                indexes.push((group, last.index));
                self.true_records.lock().insert((group, last.index), last.clone());
                last.payload = payload;
            }
        }
        if indexes.is_empty() {
            return self.inner.submit(group, changes, done);
        }
        let (inner, true_records) = (self.inner.clone(), self.true_records.clone());
        let second = Box::new(move |written: io::Result<()>| {
            if written.is_err() {
                return done(written);
            }
            let settled = Box::new(move |written: io::Result<()>| {
                let mut true_records = true_records.lock();
                indexes.iter().for_each(|index| drop(true_records.remove(index)));
                drop(true_records);
                done(written);
            });
            inner.submit(group, changes, settled);
        });
        self.inner.submit(group, spoilt, second);
    }
}

/// The kind of a record that carries a command.
const NORMAL: u8 = 1;

/// The step of a close, a slot move, an account move or a publication that an entry is.
fn entry_step(group: GroupId, payload: &[u8]) -> Option<(&'static str, &'static str)> {
    if group == META {
        let command = meta::Entry::decode(payload).ok()?.command?;
        return matches!(command, meta::Command::Decide(_)).then_some(("decide", "decide-flushed"));
    }
    let Ok(Entry::Commands { commands, .. }) = decode_entry(payload) else { return None };
    commands.iter().find_map(|command| match command {
        Command::CutDue { .. } | Command::Cut { .. } | Command::CutPlain { .. } => Some(("cut", "cut-flushed")),
        Command::Billed { .. } | Command::BilledPlain { .. } => Some(("billed", "billed-flushed")),
        Command::FreezeSlots { .. } => Some(("freeze", "freeze-flushed")),
        Command::ImportSlots { .. } => Some(("stage", "stage-flushed")),
        Command::VerifySlots { .. } => Some(("verify", "verify-flushed")),
        Command::FinishMigration { .. } => Some(("settle", "settle-flushed")),
        Command::Archive(ArchiveCommand::Cut) => Some(("archive-cut", "archive-cut-flushed")),
        Command::Archive(ArchiveCommand::Published { .. }) => Some(("archive-published", "archive-published-flushed")),
        Command::TransferAccount { step, .. } => Some(match step {
            TransferStep::End => ("account-end", "account-end-flushed"),
            TransferStep::Begin => ("account-begin", "account-begin-flushed"),
            TransferStep::Learn => ("account-learn", "account-learn-flushed"),
            TransferStep::Settle => ("account-settle", "account-settle-flushed"),
            TransferStep::Cancel => ("account-cancel", "account-cancel-flushed"),
        }),
        _ => None,
    })
}

impl Journal for FaultyJournal {
    fn formats(&self) -> &Formats {
        self.inner.formats()
    }

    fn load(&self, group: GroupId) -> io::Result<StoredGroup> {
        self.inner.load(group)
    }

    fn submit(&self, group: GroupId, mut changes: Vec<Change>, done: Done) {
        // The node can crash before the write, or between the write and its acknowledgement.
        let steps = FaultyJournal::steps(group, &changes);
        if steps.iter().any(|(before, _)| self.life.step(before).is_err()) {
            // Nobody is answered any more, not even by the callback's end.
            return std::mem::forget(done);
        }
        let life = self.life.clone();
        let done: Done = Box::new(move |written| {
            if steps.iter().any(|(_, after)| life.step(after).is_err()) {
                return std::mem::forget(done);
            }
            done(written);
        });

        match self.bug {
            // These bugs acknowledge a write that may not be durable.
            Some(ClusterBug::EarlyAcknowledgement) => {
                done(Ok(()));
                return self.inner.submit(group, changes, Box::new(|_| ()));
            }
            Some(ClusterBug::IgnoredRefusal) => {
                return self.inner.submit(group, changes, Box::new(move |_| done(Ok(()))));
            }
            Some(ClusterBug::FullDiskIgnored) if self.disk.space().is_ok_and(|space| space.free == 0) => {
                return done(Ok(()));
            }

            // These bugs lose or damage a part of the log's state.
            Some(ClusterBug::DoubtForgotten) => changes.retain(|change| !matches!(change, Change::Pledged(_))),
            Some(ClusterBug::LostVote) => changes.retain(|change| !matches!(change, Change::Vote(_))),
            Some(ClusterBug::LostTruncation) => changes.retain(|change| !matches!(change, Change::TruncateFrom(_))),
            Some(ClusterBug::PurgedTooFar) => {
                for change in &mut changes {
                    if let Change::Purge { through, .. } = change {
                        let last = self.inner.load(group).map_or(0, |stored| stored.entries.end.saturating_sub(1));
                        *through = (*through + PURGED_TOO_MANY).min(last.max(*through));
                    }
                }
            }
            Some(ClusterBug::TornTail) => return self.submit_torn(group, changes, done),
            _ => (),
        }
        self.inner.submit(group, changes, done);
    }

    fn read(&self, group: GroupId, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Record>> {
        let mut records = self.inner.read(group, range, bytes_max)?;
        let true_records = self.true_records.lock();
        for record in &mut records {
            if let Some(own) = true_records.get(&(group, record.index)) {
                *record = own.clone();
            }
        }
        Ok(records)
    }

    fn groups(&self) -> Vec<GroupId> {
        self.inner.groups()
    }

    fn pinned(&self) -> Vec<GroupId> {
        self.inner.pinned()
    }

    fn lost_end(&self) -> Option<String> {
        self.inner.lost_end()
    }

    fn waits(&self) -> Option<String> {
        self.inner.waits()
    }

    fn close(&self) {
        self.inner.close();
    }
}

/// The snapshot store's twin.
#[derive(Clone)]
pub struct FaultySnapshots {
    inner: Arc<dyn SnapshotStore>,
    life: Life,
    bug: Option<ClusterBug>,
    /// Current ones that are not synced: gone with the process.
    unsynced: Arc<Mutex<BTreeMap<GroupId, Arc<dyn StoredSnapshot>>>>,
    /// Groups whose snapshots found no room, where that is for good.
    given_up: Arc<Mutex<BTreeSet<GroupId>>>,
}

impl FaultySnapshots {
    /// Opens the store of `disk`.
    pub fn open(disk: &MemoryDisk, life: Life, bug: Option<ClusterBug>) -> Self {
        Self { inner: Arc::new(disk.snapshots()), life, bug, unsynced: Arc::default(), given_up: Arc::default() }
    }
}

impl SnapshotStore for FaultySnapshots {
    fn formats(&self) -> &Formats {
        self.inner.formats()
    }

    fn load(&self, group: GroupId) -> io::Result<FoundSnapshots> {
        let mut found = self.inner.load(group)?;
        if let Some(unsynced) = self.unsynced.lock().get(&group) {
            found.good.insert(0, unsynced.clone());
        }
        Ok(found)
    }

    fn groups(&self) -> io::Result<Vec<GroupId>> {
        self.inner.groups()
    }

    fn begin(&self, group: GroupId, bytes: u64) -> io::Result<Box<dyn SnapshotWriter>> {
        self.life.step("snapshot-begin")?;
        let gives_up = self.bug == Some(ClusterBug::SnapshotsGivenUp);
        if gives_up && self.given_up.lock().contains(&group) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let inner = self.inner.begin(group, bytes).inspect_err(|_| {
            self.given_up.lock().insert(group);
        })?;
        Ok(Box::new(FaultyWriter { inner, life: self.life.clone(), bug: self.bug, pages: Vec::new() }))
    }

    fn adopt(&self, group: GroupId, snapshot: &Arc<dyn StoredSnapshot>) -> io::Result<()> {
        self.life.step("snapshot-adopt")?;
        if self.bug == Some(ClusterBug::UnsyncedSnapshot) {
            self.unsynced.lock().insert(group, snapshot.clone());
            let (inner, snapshot) = (self.inner.clone(), snapshot.clone());
            tokio::spawn(async move {
                tokio::time::sleep(SYNCED_LATE).await;
                // A disk that fails here is the same bug.
                let _ = inner.adopt(group, &snapshot);
            });
        } else {
            self.inner.adopt(group, snapshot)?;
        }
        self.life.step("snapshot-adopted")
    }

    fn forget(&self, group: GroupId) -> io::Result<()> {
        self.life.step("snapshot-forget")?;
        self.unsynced.lock().remove(&group);
        self.inner.forget(group)
    }
}

struct FaultyWriter {
    inner: Box<dyn SnapshotWriter>,
    life: Life,
    bug: Option<ClusterBug>,
    /// Kept back where something is to be left out.
    pages: Vec<Bytes>,
}

impl FaultyWriter {
    fn strips(&self) -> bool {
        self.bug.is_some_and(|bug| stripped_fields(bug).is_some())
    }
}

impl SnapshotWriter for FaultyWriter {
    fn page(&mut self, page: &[u8]) -> io::Result<()> {
        self.life.step("snapshot-page")?;
        if self.strips() {
            self.pages.push(Bytes::copy_from_slice(page));
            return Ok(());
        }
        self.inner.page(page)
    }

    fn finish(self: Box<Self>, manifest: Manifest) -> io::Result<Arc<dyn StoredSnapshot>> {
        self.life.step("snapshot-finish")?;
        let strips = self.strips();
        let FaultyWriter { inner, life, bug, pages } = *self;
        let finished = if let Some(bug) = bug.filter(|_| strips) {
            let mut chunks = ChunkReader::new(Box::new(Pages(pages.into_iter())));
            let mut writer = PageWriter::new(inner, manifest.format);
            while let Some((section, chunk)) = chunks.next()? {
                writer.put(section, &strip(bug, section, &chunk))?;
            }
            let (inner, counts) = writer.finish()?;
            let Manifest { page_count, byte_count, digest, .. } = counts;
            inner.finish(Manifest { page_count, byte_count, digest, ..manifest })?
        } else {
            inner.finish(manifest)?
        };
        life.step("snapshot-finished")?;
        Ok(finished)
    }
}

struct Pages(std::vec::IntoIter<Bytes>);

impl PageSource for Pages {
    fn next(&mut self) -> io::Result<Option<Bytes>> {
        Ok(self.0.next())
    }
}

/// A disk that was full once, as an injected bug sees it: for good.
pub struct FullForGood {
    /// The disk as it is.
    pub disk: MemoryDisk,
    /// Whether it was full.
    pub was_full: AtomicBool,
}

impl Disk for FullForGood {
    fn space(&self) -> io::Result<Space> {
        let space = self.disk.space()?;
        let is_full = self.was_full.fetch_or(space.free == 0, Ordering::Relaxed) || space.free == 0;
        Ok(if is_full { Space { free: 0, ..space } } else { space })
    }
}

/// What a bill store holds that loses in a crash what was not flushed. Clones are the same disk.
#[derive(Clone, Default)]
pub struct BillDisk(Arc<Mutex<BillFiles>>);

#[derive(Default)]
struct BillFiles {
    flushed: BTreeMap<ContentId, Bytes>,
    written: BTreeMap<ContentId, Bytes>,
}

impl BillDisk {
    /// The power goes.
    pub fn crash(&self) {
        self.0.lock().written.clear();
    }

    /// Changes what is under one of the ids; false where there is nothing.
    pub fn spoil(&self, number: usize) -> bool {
        let mut files = self.0.lock();
        let count = files.flushed.len();
        let Some(bytes) = files.flushed.values_mut().nth(number % count.max(1)) else { return false };
        let mut spoilt = bytes.to_vec();
        spoilt.iter_mut().take(1).for_each(|byte| *byte ^= 1);
        *bytes = spoilt.into();
        true
    }

    /// What is held under an id.
    pub fn read(&self, id: &ContentId) -> Option<Bytes> {
        let files = self.0.lock();
        files.written.get(id).or_else(|| files.flushed.get(id)).cloned()
    }
}

/// The bill store's twin.
pub struct FaultyBills {
    /// The disk.
    pub disk: BillDisk,
    /// What of it others have left.
    pub room: Room,
    /// Of the node that opened it.
    pub life: Life,
    /// A bug put in on purpose.
    pub bug: Option<ClusterBug>,
}

impl BillStore for FaultyBills {
    fn put(&self, contents: Vec<(ContentId, Bytes)>) -> io::Result<()> {
        self.life.step("bill-put")?;
        self.room.ask(contents.iter().map(|(_, bytes)| bytes.len() as u64).sum(), "bills")?;
        self.disk.0.lock().written.extend(contents);
        Ok(())
    }

    fn get(&self, id: &ContentId) -> io::Result<Option<Bytes>> {
        let found = self.disk.read(id);
        let is_right = |bytes: &Bytes| blake3::hash(bytes).as_bytes() == &id.hash;
        if !found.as_ref().is_none_or(is_right) {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "a bill is damaged"));
        }
        Ok(found)
    }

    fn missing(&self, wanted: &[ContentId]) -> io::Result<Vec<ContentId>> {
        let is_denied = self.bug == Some(ClusterBug::BillsTakenForHere);
        Ok(wanted.iter().filter(|id| !is_denied && self.disk.read(id).is_none()).copied().collect())
    }

    fn flush(&self) -> io::Result<()> {
        self.life.step("bill-flush")?;
        if self.bug != Some(ClusterBug::BillsNotFlushed) {
            let mut files = self.disk.0.lock();
            let is_forgotten = |id: &ContentId| id.is_id_run() && self.bug == Some(ClusterBug::IdRunsNotFlushed);
            let written: Vec<_> = files.written.extract_if(.., |id, _| !is_forgotten(id)).collect();
            files.flushed.extend(written);
        }
        self.life.step("bill-flushed")
    }
}

/// The blob store's twin: a disk, and what a node with an injected bug has of it only in memory.
pub struct FaultyBlobs {
    disk: Arc<MemoryBlobs>,
    life: Life,
    bug: Option<ClusterBug>,
    misreads: bool,
    unsynced: MemoryBlobs,
}

impl FaultyBlobs {
    /// Opens the store of `disk`; one that `misreads` shows an injected bug that not every node has.
    pub fn open(disk: Arc<MemoryBlobs>, life: Life, bug: Option<ClusterBug>, misreads: bool) -> Self {
        Self { disk, life, bug, misreads, unsynced: MemoryBlobs::default() }
    }
}

impl BlobStore for FaultyBlobs {
    fn put(&self, hash: &[u8; 32], bytes: Bytes) -> io::Result<()> {
        self.life.step("blob-put")?;
        match self.bug {
            Some(ClusterBug::BlobsNotKept) => self.unsynced.put(hash, bytes)?,
            _ => self.disk.put(hash, bytes)?,
        }
        self.life.step("blob-kept")
    }

    fn get(&self, hash: &[u8; 32]) -> io::Result<Option<Bytes>> {
        let found = match self.disk.get(hash)? {
            None => self.unsynced.get(hash)?,
            found => found,
        };
        if self.bug == Some(ClusterBug::WrongPrices) && self.misreads {
            let text = found.map(|bytes| String::from_utf8_lossy(&bytes).replace("0.05", "0.06"));
            return Ok(text.map(Bytes::from));
        }
        Ok(found)
    }
}

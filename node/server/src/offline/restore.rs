//! A new cluster from a backup: one node's data directory with the images, bills, archives and catalogues of all
//! shards, under a new identity. The node serves alone when it is started; others join it, and the rebalancer spreads
//! replicas. Nothing of it needs a server; what a backup holds and how it is checked is the client's.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use reckoner_cluster::metadata::group::GROUP;
use reckoner_cluster::metadata::state::MetaState;
use reckoner_cluster::store::bills::{BillStore as _, DiskBills};
use reckoner_cluster::store::blobs::{BlobStore as _, SledBlobs};
use reckoner_cluster::store::database::DiskAccess;
use reckoner_core::base::time::{SECOND, Timestamp};
use reckoner_files::backup::check::{Backup, ImageSummary};
use reckoner_files::backup::layout::BackupReader;
use reckoner_raft::formats::Formats;
use reckoner_raft::machine::Position;
use reckoner_raft::offline::{Image, found_from};
use reckoner_raft::store::engine::EngineJournal;
use reckoner_raft::store::generation::SledSnapshots;
use reckoner_raft::store::journal::Journal;
use reckoner_raft::types::{GroupId, NodeId};
use reckoner_runtime::clock::{Clock as _, SystemClock};
use reckoner_runtime::datadir::{DataDir, DataDirError, Identity};
use reckoner_sdk::error::Error;
use serde::Serialize;

/// Where the meta group of a restored cluster begins: behind nothing.
const META_BEGINS: Position = Position { index: 1, term: 1 };

/// What came of a restore.
#[derive(Clone, Debug, Serialize)]
pub struct RestoreReport {
    /// The new cluster's id.
    pub cluster: String,
    /// That of the backup.
    pub from: String,
    pub node: u64,
    pub shards: usize,
    pub customers: u64,
    /// Bills and archives.
    pub contents: u64,
    pub catalogues: u64,
    /// Usage that was sent from this time on has to be sent again.
    pub resend_from: Timestamp,
}

/// Why a backup was not restored.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    #[error(transparent)]
    Backup(#[from] Error),
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error("--data-dir: {path} is not empty (it contains {found}); restore the backup into a new or empty directory")]
    NotEmpty { path: PathBuf, found: String },
    #[error("--data-dir: {path}: {source}")]
    Io { path: PathBuf, source: io::Error },
}

/// Restores the backup in `from` into `data_dir`, for a node that others reach at `address`; `told` hears of bytes that
/// were checked. The whole backup is checked first, and the directory is usable only once everything is in it.
///
/// # Errors
/// A damaged backup, a directory that holds anything, a disk that fails.
pub fn restore(
    from: &Path,
    data_dir: &Path,
    address: &str,
    told: &mut dyn FnMut(u64),
) -> Result<RestoreReport, RestoreError> {
    check_empty(data_dir)?;
    let backup = Backup::open(from)?;
    let checked = backup.check(told)?;
    // From here on the directory is this process's alone.
    let data = DataDir::open(data_dir)?;
    let restored = fill(&backup, &checked, from, &data, address);
    if restored.is_err() {
        // Half a restore is of no use to anybody, and the next one wants a new directory.
        remove_all(data_dir);
    }
    restored
}

/// Removes what is in a directory, as far as that can be done.
fn remove_all(path: &Path) {
    for entry in std::fs::read_dir(path).into_iter().flatten().flatten() {
        let path = entry.path();
        let removed = if path.is_dir() { std::fs::remove_dir_all(&path) } else { std::fs::remove_file(&path) };
        if let Err(error) = removed {
            tracing::warn!(
                path = %path.display(), %error,
                "could not clean up after the failed restore; delete this path manually"
            );
        }
    }
}

/// Fills an empty directory with what was `checked` of a backup, whose files lie in `from`.
fn fill(
    backup: &Backup,
    checked: &[ImageSummary],
    from: &Path,
    data: &DataDir,
    address: &str,
) -> Result<RestoreReport, RestoreError> {
    // The restored cluster gets a new id, so that nodes of the old one cannot mistake it for theirs.
    let old = u128::from_str_radix(&backup.manifest.cluster, 16)
        .map_err(|_| Error::invalid(format!("cluster id '{}' is not hexadecimal", backup.manifest.cluster)))?;
    let cluster: u128 = rand::random();
    let mut metadata = backup.cluster.clone();
    if metadata.started_ns == 0 {
        // Earlier releases did not record it, but each shard has everything up to its last entry.
        metadata.started_ns = checked.iter().map(|image| image.last_entry_at.0).min().unwrap_or_default();
    }
    metadata.started_ns -= metadata.started_ns.rem_euclid(SECOND);
    let (state, node) = MetaState::restored(cluster, &metadata, old, address, SystemClock.now());
    let disk = || DiskAccess::of(data.path());
    let unfinished = data.begin_work("a restore")?;

    // Catalogues, bills and archives are copied first; bills go in batches to bound memory.
    let failed = |name: &str| {
        let path = data.folder(name);
        move |source| RestoreError::Io { path, source }
    };
    let blobs = SledBlobs::open(&data.folder("blobs"), disk()).map_err(failed("blobs"))?;
    let broken = |error: io::Error| Error::invalid(error.to_string());
    backup.catalogues(&mut |hash, json| blobs.put(&hash, json).map_err(broken))?;
    let bills = DiskBills::open(&data.folder("bills"), disk()).map_err(failed("bills"))?;
    let (mut waiting, mut waiting_bytes) = (Vec::new(), 0);
    backup.contents(&mut |id, bytes| {
        waiting_bytes += bytes.len();
        waiting.push((id, bytes));
        if waiting_bytes < PUT_BYTES {
            return Ok(());
        }
        waiting_bytes = 0;
        bills.put(std::mem::take(&mut waiting)).map_err(broken)
    })?;
    bills.put(waiting).map_err(broken)?;
    bills.flush().map_err(failed("bills"))?;

    // Each shard is founded from its image, with this node as its only voter. The backup may hold state of the newest
    // machine version, so the directory has the newest format from the start.
    let formats = Formats::default();
    let format = formats.written();
    let journal =
        EngineJournal::open_watched(data.folder("log"), formats.clone(), Arc::new(|_| ())).map_err(failed("log"))?;
    let snapshots = SledSnapshots::open(data.folder("snapshots"), formats).map_err(failed("snapshots"))?;
    let found = |group, image: Image<'_>| {
        found_from(group, &journal, &snapshots, NodeId(node), address, image).map_err(failed("snapshots"))
    };
    for shard in checked {
        let at = Position { index: shard.shard.index, term: shard.shard.term };
        let mut file = BackupReader::begin(from, &shard.shard.file)?;
        let image = Image { at, bytes: file.stream() };
        found(GroupId(shard.shard.shard), image)?;
    }

    // The meta group's image is a single chunk that holds the tables.
    let tables = state.encode();
    let mut chunk = Vec::with_capacity(tables.len() + 8);
    chunk.extend_from_slice(&0_u32.to_le_bytes());
    chunk.extend_from_slice(&(tables.len() as u32).to_le_bytes());
    chunk.extend_from_slice(&tables);
    found(GROUP, Image { at: META_BEGINS, bytes: &mut &chunk[..] })?;
    journal.close();

    // The identity is written last; until then the directory stays marked as unfinished.
    let identity = Identity { format, ..Identity::new(cluster, node, backup.cluster.shards.len() as u32, Vec::new()) };
    data.write_identity(&identity)?;
    data.end_work(unfinished)?;
    Ok(RestoreReport {
        cluster: identity.cluster,
        from: backup.manifest.cluster.clone(),
        node,
        shards: checked.len(),
        customers: checked.iter().map(|shard| shard.customers).sum(),
        contents: backup.manifest.contents,
        catalogues: backup.manifest.catalogues,
        resend_from: state.commerce().wait.and_then(|wait| wait.resend_from).unwrap_or(Timestamp(0)),
    })
}

/// Bytes of bills that are gathered before they are put on disk.
const PUT_BYTES: usize = 8 << 20;

/// Refuses a directory that holds anything, and says so when another process has it.
pub fn check_empty(path: &Path) -> Result<(), RestoreError> {
    let failed = |source| RestoreError::Io { path: path.to_owned(), source };
    let mut names = match std::fs::read_dir(path) {
        Ok(names) => names,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(failed(error)),
    };
    let Some(first) = names.next().transpose().map_err(failed)? else { return Ok(()) };
    // Who holds it is the better answer.
    if path.join("LOCK").exists() {
        drop(DataDir::open(path)?);
    }
    let found = first.file_name().to_string_lossy().into_owned();
    Err(RestoreError::NotEmpty { path: path.to_owned(), found })
}

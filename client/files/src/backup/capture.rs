//! Copies the shards and the metadata of a running cluster into a folder, consistently.
//!
//! Only jobs and slot moves change several shards together. They pause until every shard has made its snapshot, and go
//! on while the snapshots are copied. The pause is not replicated, so a hash of the metadata confirms that it held.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use futures::future::{try_join, try_join_all};
use prost::Message as _;
use reckoner_core::base::hash::{Hash, hex};
use reckoner_core::base::id::ShardId;
use reckoner_core::content::ContentId;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{BackupReply, PauseJobsRequest};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

use super::contents::next_part;
use super::layout::{BackupWriter, CATALOGUES, CLUSTER, FORMATS, FileRow, Manifest, ShardRow, image_name};

/// A capture that fails is repeated until its deadline, and at least this often.
const ATTEMPTS_MIN: u32 = 5;

const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The cluster ends a pause that is not renewed, in case the backup has died.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);

/// The progress of a backup.
pub enum BackupEvent {
    /// A shard's snapshot has this size.
    Shard { shard: u32, bytes: u64 },
    /// More bytes of a snapshot have arrived.
    Came { bytes: u64 },
    /// The backup waits or starts again.
    Waits { why: String },
}

/// Fails if the disk cannot take so many more bytes.
pub type RoomCheck<'a> = &'a dyn Fn(u64) -> Result<(), Error>;

/// Everything of a backup but its bills and archives.
pub(super) struct Capture {
    /// Lists the files that are in the folder.
    pub manifest: Manifest,
    /// The bills, archives and audit log pages that belong to the backup, with a shard whose nodes should have them.
    pub contents: Vec<(ShardId, Vec<ContentId>)>,
}

impl Capture {
    /// Records which contents the cluster has lost on every node.
    pub fn note_lost(&mut self, lost: impl IntoIterator<Item = ContentId>) {
        for id in lost {
            self.manifest.lost.entry(id.cycle).or_default().insert(hex(&id.hash));
        }
    }
}

/// The state of one attempt, which its concurrent copies share.
struct Attempt<'a, 't> {
    client: &'a Client,
    folder: &'a Path,
    room: RoomCheck<'a>,
    told: RefCell<&'t mut dyn FnMut(BackupEvent)>,
    /// One permit for each shard whose snapshot exists.
    snapshots: Semaphore,
    /// Bytes that shards have announced and not sent yet.
    awaited_bytes: Cell<u64>,
}

struct Image {
    row: ShardRow,
    file: FileRow,
    contents: Vec<ContentId>,
}

/// Writes the snapshots, catalogues and metadata of `cluster` into `folder`. Waits at most `patience` for the jobs and
/// slot moves that are already running.
pub(super) async fn capture(
    client: &Client,
    cluster: &str,
    (folder, room): (&Path, RoomCheck<'_>),
    patience: Duration,
    told: &mut dyn FnMut(BackupEvent),
) -> Result<Capture, Error> {
    let (deadline, mut attempts) = (Instant::now() + patience, 0);
    loop {
        let before = pause_when_idle(client, deadline, told).await?;
        let (snapshots, awaited_bytes) = (Semaphore::new(0), Cell::new(0));
        let attempt = Attempt { client, folder, room, told: RefCell::new(&mut *told), snapshots, awaited_bytes };
        let images = try_join_all(before.shards.iter().map(|shard| attempt.copy_image(*shard)));
        let error = match try_join(attempt.confirm(cluster, &before), images).await {
            Ok((metadata, images)) => return attempt.finish(metadata, images).await,
            Err(error) => error,
        };

        end_pause(client).await;
        for shard in &before.shards {
            // The attempt may have failed before it created the file.
            let _ = std::fs::remove_file(folder.join(image_name(*shard)));
        }
        attempts += 1;
        if !error.retryable() || (attempts >= ATTEMPTS_MIN && Instant::now() >= deadline) {
            return Err(error);
        }
        told(BackupEvent::Waits { why: format!("copying the shards again: {error}") });
        sleep(RETRY_DELAY).await;
    }
}

/// Starts or renews the pause.
async fn pause(client: &Client) -> Result<BackupReply, Error> {
    client.pause_jobs(PauseJobsRequest::default()).await
}

async fn end_pause(client: &Client) {
    let request = PauseJobsRequest { end: true };
    // If this fails, the pause expires by itself.
    let _ = client.with_deadline(RENEWAL_INTERVAL).pause_jobs(request).await;
}

async fn pause_when_idle(
    client: &Client,
    deadline: Instant,
    told: &mut dyn FnMut(BackupEvent),
) -> Result<BackupReply, Error> {
    let mut reported = String::new();
    loop {
        let reply = pause(client).await?;
        let error = if !FORMATS.reads(reply.format) {
            let found = reply.format;
            Error::invalid(format!(
                "the cluster writes backups in format {found}, but this client supports only {FORMATS}"
            ))
        } else if reply.busy.is_empty() {
            return Ok(reply);
        } else if Instant::now() + RETRY_DELAY >= deadline {
            let busy = reply.busy;
            Error::unavailable(format!(
                "cannot create a consistent backup while {busy}; try again when that has finished"
            ))
        } else {
            if reported != reply.busy {
                told(BackupEvent::Waits { why: reply.busy.clone() });
                reported = reply.busy;
            }
            sleep(RETRY_DELAY).await;
            continue;
        };
        end_pause(client).await;
        return Err(error);
    }
}

impl Attempt<'_, '_> {
    /// Keeps up the pause until all snapshots exist. Returns the metadata that matches them.
    async fn confirm(&self, cluster: &str, before: &BackupReply) -> Result<BackupReply, Error> {
        while timeout(RENEWAL_INTERVAL, self.snapshots.acquire_many(before.shards.len() as u32)).await.is_err() {
            pause(self.client).await?;
        }
        let after = self.client.backup(false).await?;
        end_pause(self.client).await;
        if after.cluster != cluster {
            return Err(Error::invalid(format!(
                "the responding node belongs to cluster {}, but the backup was started on cluster {cluster}",
                after.cluster
            )));
        }
        if after.mark != before.mark {
            return Err(Error::unavailable("customers changed shards or documents were applied during the backup"));
        }
        Ok(BackupReply { started_ns: before.started_ns, busy: String::new(), ..after })
    }

    /// All images are read at once, because a stream that nobody reads would block the others on its connection.
    async fn copy_image(&self, shard: u32) -> Result<Image, Error> {
        let mut parts = self.client.image(ShardId(shard)).await?;
        let broken = |what: &str| Error::unavailable(format!("the snapshot of shard {shard} {what}"));
        let first = next_part(parts.message()).await?.ok_or_else(|| broken("was not received"))?;
        let head = first.head.ok_or_else(|| broken("arrived without its header"))?;
        self.snapshots.add_permits(1);
        self.awaited_bytes.update(|bytes| bytes + head.bytes);
        (self.room)(self.awaited_bytes.get())?;
        (self.told.borrow_mut())(BackupEvent::Shard { shard, bytes: head.bytes });

        let (mut file, mut contents) = (BackupWriter::begin(self.folder, &image_name(shard))?, Vec::new());
        while let Some(part) = next_part(parts.message()).await? {
            for id in &part.contents {
                let id = ContentId::from_bytes(id);
                contents.push(id.ok_or_else(|| broken("refers to a bill with an invalid billing cycle"))?);
            }
            file.put(&part.bytes)?;
            self.awaited_bytes.update(|bytes| bytes.saturating_sub(part.bytes.len() as u64));
            (self.told.borrow_mut())(BackupEvent::Came { bytes: part.bytes.len() as u64 });
        }

        let file = file.end()?;
        let digest = Hash::try_from(head.digest.as_ref()).map_err(|_| broken("has no hash"))?;
        if (file.bytes, &file.blake3) != (head.bytes, &hex(&digest)) {
            return Err(broken("does not match the size and hash in its header"));
        }
        let row = ShardRow {
            shard,
            index: head.index,
            term: head.term,
            slot_epoch: head.slot_epoch,
            contents: contents.len() as u64,
            file: file.name.clone(),
        };
        Ok(Image { row, file, contents })
    }

    async fn finish(&self, metadata: BackupReply, images: Vec<Image>) -> Result<Capture, Error> {
        let mut cluster_file = BackupWriter::begin(self.folder, CLUSTER)?;
        cluster_file.put(&metadata.encode_to_vec())?;
        let mut files = vec![self.copy_catalogues(&metadata).await?, cluster_file.end()?];

        let (mut shards, mut contents) = (Vec::new(), Vec::new());
        for image in images {
            contents.push((ShardId(image.row.shard), image.contents));
            shards.push(image.row);
            files.push(image.file);
        }
        if let Some((_, of_first_shard)) = contents.first_mut() {
            of_first_shard.extend(metadata.contents.iter().filter_map(|id| ContentId::from_bytes(id)));
        }

        let manifest = Manifest {
            format: metadata.format,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            cluster: metadata.cluster,
            taken: jiff::Timestamp::now().to_string(),
            map_epoch: metadata.map_epoch,
            shards,
            contents: 0,
            lost: BTreeMap::new(),
            catalogues: metadata.catalogues.len() as u64,
            files,
            checksum: String::new(),
        };
        Ok(Capture { manifest, contents })
    }

    /// Catalogue versions with the same hash share one copy of their document.
    async fn copy_catalogues(&self, metadata: &BackupReply) -> Result<FileRow, Error> {
        let (mut file, mut copied) = (BackupWriter::begin(self.folder, CATALOGUES)?, BTreeSet::new());
        for version in &metadata.catalogues {
            let hash = Hash::try_from(version.hash.as_ref());
            let hash = hash.map_err(|_| Error::invalid("a catalogue's hash is not 32 bytes long"))?;
            if copied.insert(hash) {
                let document = self.client.blob(&hash).await?;
                (self.room)(document.len() as u64)?;
                file.content(&hash, &document)?;
            }
        }
        file.end()
    }
}

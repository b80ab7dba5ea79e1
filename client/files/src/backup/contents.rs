//! Fetches the bills and archives of a backup from the cluster, and writes them to the packs of a backup directory.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use reckoner_core::base::hash::hex;
use reckoner_core::base::id::ShardId;
use reckoner_core::content::ContentId;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use tokio::time::{sleep, timeout};
use tonic::Status;

use super::layout::{BackupWriter, Manifest, PACK_BYTES, pack_name};

/// How often a request is repeated after its stream broke, for example because its node stopped.
const TRIES_MAX: u32 = 20;

const RETRY_DELAY: Duration = Duration::from_millis(500);

/// A stream that is silent for so long is given up: writing the snapshot of the largest shard takes half a minute.
const SILENCE_MAX: Duration = Duration::from_secs(300);

/// Bills and archives in one request.
const IDS_PER_REQUEST: usize = 1_024;

/// The next message of a stream.
pub(super) async fn next_part<T>(message: impl Future<Output = Result<Option<T>, Status>>) -> Result<Option<T>, Error> {
    match timeout(SILENCE_MAX, message).await {
        Ok(part) => part.map_err(|status| Error::from_status(&status)),
        Err(_) => Err(Error::unavailable(format!("no data was received for {} s", SILENCE_MAX.as_secs()))),
    }
}

/// Hands each of `wanted` to `keep` once. Returns those that the cluster has lost on every node.
pub(super) async fn fetch(
    client: &Client,
    (shard, wanted): (ShardId, &[ContentId]),
    keep: &mut impl AsyncFnMut(ContentId, Bytes) -> Result<(), Error>,
) -> Result<Vec<ContentId>, Error> {
    let mut lost = Vec::new();
    for some in wanted.chunks(IDS_PER_REQUEST) {
        let (mut missing, mut tries) = (BTreeSet::from_iter(some.iter().copied()), 1);
        while let Err(error) = fetch_once(client, shard, (&mut missing, &mut lost), keep).await {
            if !error.retryable() || tries == TRIES_MAX {
                return Err(error);
            }
            tries += 1;
            sleep(RETRY_DELAY).await;
        }
    }
    Ok(lost)
}

async fn fetch_once(
    client: &Client,
    shard: ShardId,
    (missing, lost): (&mut BTreeSet<ContentId>, &mut Vec<ContentId>),
    keep: &mut impl AsyncFnMut(ContentId, Bytes) -> Result<(), Error>,
) -> Result<(), Error> {
    let damaged = || Error::unavailable("a bill or archive was damaged in transit");
    let mut parts = client.contents(shard, &Vec::from_iter(missing.iter().copied())).await?;
    let mut bytes = BytesMut::new();
    while let Some(part) = next_part(parts.message()).await? {
        bytes.extend_from_slice(&part.bytes);
        if !part.last {
            continue;
        }
        let (id, content) = (ContentId::from_bytes(&part.id).ok_or_else(damaged)?, bytes.split().freeze());
        if part.lost {
            lost.push(id);
        } else if blake3::hash(&content).as_bytes() == &id.hash {
            keep(id, content).await?;
        } else {
            return Err(damaged());
        }
        missing.remove(&id);
    }
    match missing.first() {
        Some(id) => Err(Error::unavailable(format!("bill or archive {} was not received", hex(&id.hash)))),
        None => Ok(()),
    }
}

/// Writes bills and archives to the packs of a backup directory, and then its manifest.
pub(super) struct PackFiles {
    folder: PathBuf,
    manifest: Manifest,
    open: Option<BackupWriter>,
    count: usize,
}

impl PackFiles {
    /// `manifest` lists the other files of the backup.
    pub fn new(folder: &Path, manifest: Manifest) -> PackFiles {
        PackFiles { folder: folder.to_owned(), manifest, open: None, count: 0 }
    }

    pub fn put(&mut self, id: ContentId, bytes: &[u8]) -> Result<(), Error> {
        let open = match &mut self.open {
            Some(open) => open,
            None => {
                self.count += 1;
                self.open.insert(BackupWriter::begin(&self.folder, &pack_name(self.count))?)
            }
        };
        open.content(&id.to_bytes(), bytes)?;
        self.manifest.contents += 1;
        if open.bytes() >= PACK_BYTES {
            self.end_pack()?;
        }
        Ok(())
    }

    fn end_pack(&mut self) -> Result<(), Error> {
        self.manifest.files.extend(self.open.take().map(BackupWriter::end).transpose()?);
        Ok(())
    }

    /// The manifest of all files, which is not written yet.
    pub fn finish(mut self) -> Result<Manifest, Error> {
        self.end_pack()?;
        self.manifest.files.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(self.manifest)
    }
}

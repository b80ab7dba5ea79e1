//! Adds a backup to a repository, and uploads only what the previous backup lacks.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use jiff::{SignedDuration, Timestamp};
use prost::Message as _;
use reckoner_core::content::ContentId;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;

use super::envelope::BackupKeys;
use super::objects::{READS_MAX, Repository};
use super::pieces::Pieces;
use super::record::{BackupName, BackupRecord, EntryKey, Pack, PackEntry, PackKind, PackRow, StoredManifest, key_of};
use crate::backup::capture::{RoomCheck, capture};
use crate::backup::contents;
use crate::backup::layout::Manifest;
use crate::backup::take::report_completion;

/// A pack is uploaded once it has this many bytes before compression.
const PACK_BYTES: usize = 16 << 20;

/// A pack of snapshot pieces is dropped once a backup uses less than one in so many of its entries. This bounds what a
/// restore downloads in vain.
const SPARSE_RATIO: usize = 4;

/// Each backup reads about so many bytes of the packs that it reuses, in turns, and one byte of each of the others.
const CHECKED_BYTES: u64 = 64 << 20;

/// A backup that is being uploaded.
pub(super) struct Upload<'r> {
    repository: &'r Repository,
    name: BackupName,
    started: Timestamp,
    /// The packs of the previous backup, and then the new ones.
    packs: Vec<PackRow>,
    /// The entries of the previous backup that this one has not needed yet, with their position in `packs`. `None` for
    /// an entry that this backup has.
    entries: HashMap<EntryKey, Option<u32>>,
    open: BTreeMap<PackKind, OpenPack>,
    uploaded_bytes: u64,
    /// The objects that no record names yet.
    written: Vec<String>,
    has_store_failed: bool,
}

#[derive(Default)]
struct OpenPack {
    pack: Pack,
    keys: Vec<EntryKey>,
    bytes: usize,
}

impl Repository {
    /// Backs up a running cluster. Its snapshots pass through `staging`, an empty folder, so that a slow store does not
    /// hold up the cluster.
    ///
    /// # Errors
    /// The store's, or as [`crate::backup::take::take`].
    pub async fn back_up(
        &self,
        (client, cluster, series): (&Client, &str, &str),
        staging: (&Path, RoomCheck<'_>),
        (patience, retention): (Duration, Option<SignedDuration>),
    ) -> Result<(BackupName, BackupRecord), Error> {
        let mut upload = Upload::begin(self, series, Timestamp::now()).await?;
        let backup = upload.run((client, cluster), staging, patience).await;
        if backup.is_ok() {
            report_completion(client).await;
        } else {
            // The backup's own error says more, and the next attempt cleans up again.
            let _ = upload.abandon(retention).await;
        }
        backup
    }
}

impl<'r> Upload<'r> {
    async fn run(
        &mut self,
        (client, cluster): (&Client, &str),
        staging: (&Path, RoomCheck<'_>),
        patience: Duration,
    ) -> Result<(BackupName, BackupRecord), Error> {
        let mut capture = capture(client, cluster, staging, patience, &mut |_| ()).await?;
        for (shard, mut ids) in std::mem::take(&mut capture.contents) {
            ids.retain(|id| !self.reuse(&key_of(&id.to_bytes())));
            let mut keep = async |id, bytes| self.add_content(id, bytes).await;
            capture.note_lost(contents::fetch(client, (shard, &ids), &mut keep).await?);
        }
        self.finish(staging.0, &capture.manifest).await
    }

    /// Deletes the objects of a failed backup, and also the expired backups if the store may be full.
    pub async fn abandon(self, retention: Option<SignedDuration>) -> Result<(), Error> {
        self.repository.delete(self.written).await?;
        match retention.filter(|_| self.has_store_failed).and_then(|retention| self.started.checked_sub(retention).ok())
        {
            Some(before) => self.repository.make_room(&self.name.series, before).await,
            None => Ok(()),
        }
    }

    pub async fn begin(repository: &'r Repository, series: &str, started: Timestamp) -> Result<Upload<'r>, Error> {
        let previous = repository.backups_of(series).await?.pop();
        let name = BackupName {
            series: series.to_owned(),
            number: previous.as_ref().map_or(1, |name| name.number + 1),
            started: Timestamp::from_second(started.as_second()).expect("it was a valid time"),
        };
        let (packs, entries, open, uploaded_bytes, written, has_store_failed) = Default::default();
        let mut upload =
            Upload { repository, name, started, packs, entries, open, uploaded_bytes, written, has_store_failed };
        // Without a readable record, or after a change of key, the backup is a full one.
        let Some(previous) = previous else { return Ok(upload) };
        let Ok(record) = repository.record(&previous).await else { return Ok(upload) };
        if record.key.as_ref().is_some_and(|id| !repository.keys.has(id)) {
            return Err(Error::invalid(format!(
                "this node lacks the key of backup {previous}; set `backup_key_file` to a file with that key on every \
                 node, or set `backup_to` to a new location to go on without it"
            )));
        }
        if record.key == repository.keys.current_id() {
            upload.read_indexes(record).await?;
            upload.check_packs().await?;
        }
        Ok(upload)
    }

    /// A backup that reuses an unreadable pack could not be restored.
    async fn check_packs(&self) -> Result<(), Error> {
        let (repository, name) = (self.repository, &self.name);
        let turns = self.packs.iter().map(|pack| pack.bytes).sum::<u64>().div_ceil(CHECKED_BYTES).max(1);
        let check = async |(position, pack): (u64, &PackRow)| {
            let path = name.data_path(&pack.stem, "pack");
            let checked = match position % turns == name.number % turns {
                true => repository.read(&path, repository.keys.current_id().is_some()).await.map(drop),
                false => repository.probe(&path).await,
            };
            checked.map_err(|error| {
                Error::invalid(format!(
                    "earlier backups need {path}, which cannot be read; bring it back from any archive storage class, \
                     or delete it so that its data is uploaded again. The cause: {error}"
                ))
            })
        };
        stream::iter((0..).zip(&self.packs)).map(check).buffered(READS_MAX).try_collect().await
    }

    /// Learns what the previous backup's packs contain. The data of a pack that is gone is uploaded again.
    async fn read_indexes(&mut self, previous: BackupRecord) -> Result<(), Error> {
        let (repository, name, is_encrypted) = (self.repository, &self.name, previous.key.is_some());
        let sizes = repository.sizes(&format!("{}/data", name.series)).await?;
        let is_present = |pack: &PackRow| sizes.get(&name.data_path(&pack.stem, "pack")) == Some(&pack.bytes);
        let is_sparse = |pack: &PackRow| pack.kind == PackKind::State && pack.used * SPARSE_RATIO < pack.entries;
        let mut indexes = stream::iter(previous.packs.into_iter().filter(|pack| is_present(pack) && !is_sparse(pack)))
            .map(async |pack| (repository.read(&name.data_path(&pack.stem, "index"), is_encrypted).await, pack))
            .buffered(READS_MAX);
        while let Some((index, pack)) = indexes.next().await {
            let (Ok(index), position) = (index, self.packs.len() as u32) else { continue };
            self.entries.extend(index.as_chunks().0.iter().map(|key| (*key, Some(position))));
            self.packs.push(PackRow { used: 0, ..pack });
        }
        Ok(())
    }

    /// Makes an entry part of this backup if the repository has it already.
    pub fn reuse(&mut self, key: &EntryKey) -> bool {
        let Some(entry) = self.entries.get_mut(key) else { return false };
        if let Some(position) = entry.take() {
            self.packs[position as usize].used += 1;
        }
        true
    }

    pub async fn add_content(&mut self, id: ContentId, bytes: Bytes) -> Result<(), Error> {
        let kind = if id.is_id_run() { PackKind::RecordIds } else { PackKind::History };
        self.add(kind, key_of(&id.to_bytes()), PackEntry::of_content(&id, bytes)).await
    }

    async fn add(&mut self, kind: PackKind, key: EntryKey, entry: PackEntry) -> Result<(), Error> {
        if self.reuse(&key) {
            return Ok(());
        }
        self.entries.insert(key, None);
        let open = self.open.entry(kind).or_default();
        open.bytes += entry.encoded_len();
        open.keys.push(key);
        open.pack.entries.push(entry);
        if open.bytes >= PACK_BYTES {
            self.flush(kind).await?;
        }
        Ok(())
    }

    async fn flush(&mut self, kind: PackKind) -> Result<(), Error> {
        let Some(OpenPack { pack, keys, .. }) = self.open.remove(&kind) else { return Ok(()) };
        let stem = self.name.new_stem();
        let bytes = self.write(&stem, "pack", &pack.encode_to_vec()).await?;
        self.write(&stem, "index", keys.as_flattened()).await?;
        self.packs.push(PackRow { stem, kind, bytes, entries: keys.len(), used: keys.len() });
        Ok(())
    }

    async fn write(&mut self, stem: &str, extension: &str, content: &[u8]) -> Result<u64, Error> {
        let path = self.name.data_path(stem, extension);
        let bytes = self.repository.write(&path, content, &self.repository.keys).await;
        let bytes = bytes.inspect_err(|_| self.has_store_failed = true)?;
        self.written.push(path);
        self.uploaded_bytes += bytes;
        Ok(bytes)
    }

    /// Uploads the files that `manifest` lists in `folder`, and completes the backup.
    pub async fn finish(&mut self, folder: &Path, manifest: &Manifest) -> Result<(BackupName, BackupRecord), Error> {
        let mut stored = StoredManifest { json: manifest.text(), pieces: Vec::new() };
        for file in &manifest.files {
            let (mut reader, mut keys) = (Pieces::open(folder, &file.name)?, Vec::new());
            while let Some(piece) = reader.next_piece()? {
                let key = key_of(&piece);
                keys.extend(key);
                self.add(PackKind::State, key, PackEntry { id_prefix: Vec::new(), bytes: piece.into() }).await?;
            }
            stored.pieces.push(keys);
        }
        for kind in Vec::from_iter(self.open.keys().copied()) {
            self.flush(kind).await?;
        }
        let stem = self.name.new_stem();
        self.write(&stem, "manifest", &stored.encode_to_vec()).await?;

        let record = BackupRecord {
            version: manifest.version.clone(),
            started: self.started,
            key: self.repository.keys.current_id(),
            uploaded_bytes: self.uploaded_bytes,
            lost: manifest.lost.values().map(|lost| lost.len()).sum(),
            manifest: stem,
            packs: self.packs.iter().filter(|pack| pack.used > 0).cloned().collect(),
        };
        let json = serde_json::to_vec(&record).expect("a record has only text keys");
        // The record may be stored even if its request fails.
        self.written.clear();
        let stored = self.repository.write(&self.name.path(), &json, &BackupKeys::default()).await;
        stored.inspect_err(|_| self.has_store_failed = true)?;
        Ok((self.name.clone(), record))
    }
}

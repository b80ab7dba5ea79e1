//! Adds a backup to a repository, and uploads only what the previous backup lacks.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use jiff::Timestamp;
use prost::Message as _;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_shard::machine::invoicing::contents::ContentId;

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
    /// The store's, or as [`crate::backup::take::take`]. A failed backup leaves objects that retention removes.
    pub async fn back_up(
        &self,
        (client, cluster): (&Client, &str),
        staging: (&Path, RoomCheck<'_>),
        patience: Duration,
    ) -> Result<(BackupName, BackupRecord), Error> {
        let mut upload = Upload::begin(self, cluster, Timestamp::now()).await?;
        let mut capture = capture(client, cluster, staging, patience, &mut |_| ()).await?;
        for (shard, mut ids) in std::mem::take(&mut capture.contents) {
            ids.retain(|id| !upload.reuse(&key_of(&id.to_bytes())));
            let mut keep = async |id, bytes| upload.add_content(id, bytes).await;
            capture.note_lost(contents::fetch(client, (shard, &ids), &mut keep).await?);
        }
        let backup = upload.finish(staging.0, &capture.manifest).await?;
        report_completion(client).await;
        Ok(backup)
    }
}

impl<'r> Upload<'r> {
    pub async fn begin(repository: &'r Repository, cluster: &str, started: Timestamp) -> Result<Upload<'r>, Error> {
        let previous = repository.backups_of(cluster).await?.pop();
        let name = BackupName {
            cluster: cluster.to_owned(),
            number: previous.as_ref().map_or(1, |name| name.number + 1),
            started: Timestamp::from_second(started.as_second()).expect("it was a valid time"),
        };
        let (packs, entries, open) = Default::default();
        let mut upload = Upload { repository, name, started, packs, entries, open, uploaded_bytes: 0 };
        // Without a readable record, or after a change of key, the backup is a full one.
        if let Some(previous) = previous
            && let Ok(record) = repository.record(&previous).await
            && record.key == repository.keys.current_id()
        {
            upload.read_indexes(record).await?;
        }
        Ok(upload)
    }

    /// Learns what the previous backup's packs contain. The data of a pack that is gone is uploaded again.
    async fn read_indexes(&mut self, previous: BackupRecord) -> Result<(), Error> {
        let (repository, name, is_encrypted) = (self.repository, &self.name, previous.key.is_some());
        let sizes = repository.sizes(&format!("{}/data", name.cluster)).await?;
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
        let bytes = self.repository.write(&path, content, &self.repository.keys).await?;
        self.uploaded_bytes += bytes;
        Ok(bytes)
    }

    /// Uploads the files that `manifest` lists in `folder`, and completes the backup.
    pub async fn finish(mut self, folder: &Path, manifest: &Manifest) -> Result<(BackupName, BackupRecord), Error> {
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
            packs: self.packs.into_iter().filter(|pack| pack.used > 0).collect(),
        };
        let json = serde_json::to_vec(&record).expect("a record has only text keys");
        self.repository.write(&self.name.path(), &json, &BackupKeys::default()).await?;
        Ok((self.name, record))
    }
}

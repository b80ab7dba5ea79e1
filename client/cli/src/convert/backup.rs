//! Reads a backup of release `db8d293`. Every file is checked against the manifest first.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use prost::Message;
use reckoner_core::base::hash::{Hash, hex};
use reckoner_core::placement::SLOTS;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_files::backup::layout::{BackupReader, CATALOGUES, FileRow, MANIFEST, ShardRow, damaged, failed};
use reckoner_files::db8d293::is_manifest;
use reckoner_sdk::error::Error;
use serde::Deserialize;

use super::image::{Header, Slot};

/// The format byte and the checksum before each part of an image. The file's hash makes the checksum redundant.
const PART_PREFIX_BYTES: usize = 5;

/// A bill, an archive or a catalogue in a pack follows its hash and its length.
const HASH_BYTES: usize = size_of::<Hash>();

#[derive(Deserialize)]
struct Manifest {
    shards: Vec<ShardRow>,
    files: Vec<FileRow>,
}

pub struct OldBackup {
    folder: PathBuf,

    pub shards: Vec<ShardRow>,
    packs: Vec<File>,
    /// The pack, the offset and the length of each bill and archive.
    contents: HashMap<Hash, (usize, u64, usize)>,
}

pub struct OldShard {
    pub header: Header,
    pub slots: Vec<Slot>,
    /// A hash of each slot's bytes. It does not depend on when or how the backup was taken.
    pub digests: BTreeMap<u32, Hash>,
}

impl OldBackup {
    pub fn open(folder: &Path) -> Result<OldBackup, Error> {
        let path = folder.join(MANIFEST);
        let text = std::fs::read(&path).map_err(|error| failed(&path, &error))?;
        let manifest: Manifest = serde_json::from_slice(&text).map_err(|error| damaged(&path, error))?;
        if !is_manifest(&text) {
            let folder = folder.display();
            return Err(Error::invalid(format!(
                "{folder} is a backup of a later release and needs no conversion; use 'node restore'"
            )));
        }
        for file in &manifest.files {
            let (mut reader, path) = (BackupReader::begin(folder, &file.name)?, folder.join(&file.name));
            let hash = blake3::Hasher::new().update_reader(reader.stream()).map(|own| own.finalize());
            if hash.map_err(|error| failed(&path, &error))?.to_hex().as_str() != file.blake3 {
                return Err(damaged(&path, "the file does not match its hash"));
            }
        }

        let (mut packs, mut contents) = (Vec::new(), HashMap::new());
        for name in manifest.files.iter().map(|own| &own.name).filter(|name| name.starts_with("contents-")) {
            let (mut reader, path, mut offset) = (BackupReader::begin(folder, name)?, folder.join(name), 0);
            while let Some((hash, bytes)) = reader.content::<HASH_BYTES>()? {
                offset += (HASH_BYTES + size_of::<u64>()) as u64;
                contents.insert(hash, (packs.len(), offset, bytes.len()));
                offset += bytes.len() as u64;
            }
            packs.push(File::open(&path).map_err(|error| failed(&path, &error))?);
        }
        Ok(OldBackup { folder: folder.to_owned(), shards: manifest.shards, packs, contents })
    }

    /// A bill's body or an archive.
    pub fn content(&self, hash: &[u8]) -> Result<Vec<u8>, Error> {
        let found = Hash::try_from(hash).ok().and_then(|hash| self.contents.get(&hash));
        let (pack, offset, length) =
            *found.ok_or_else(|| self.damaged(format!("the bill or archive {} is missing", hex(hash))))?;
        let mut bytes = vec![0; length];
        self.packs[pack].read_exact_at(&mut bytes, offset).map_err(|error| failed(&self.folder, &error))?;
        Ok(bytes)
    }

    pub fn damaged(&self, why: impl std::fmt::Display) -> Error {
        damaged(&self.folder, why)
    }

    pub fn shard(&self, row: &ShardRow) -> Result<OldShard, Error> {
        let (mut reader, mut header, mut slots) =
            (BackupReader::begin(&self.folder, &row.file)?, Header::default(), BTreeMap::new());
        let (mut is_receiving, mut digests) = (false, BTreeMap::<u32, Hash>::new());
        while let Some((section, part)) = reader.chunk()? {
            let bytes = part.get(PART_PREFIX_BYTES..).unwrap_or_default();
            let merged = match section.cmp(&SLOTS.into()) {
                std::cmp::Ordering::Less => {
                    let digest = digests.entry(section).or_default();
                    *digest = blake3::keyed_hash(digest, bytes).into();
                    slots.entry(section).or_insert_with(Slot::default).merge(bytes)
                }
                std::cmp::Ordering::Equal => header.merge(bytes),
                std::cmp::Ordering::Greater => {
                    is_receiving = true;
                    Ok(())
                }
            };
            merged.map_err(|error| self.damaged(format!("{}: {error}", row.file)))?;
        }
        if is_receiving || !header.leaving.is_empty() {
            return Err(Error::invalid(
                "the backup was taken while slots moved between shards; let the move finish, and take another backup",
            ));
        }
        Ok(OldShard { header, slots: slots.into_values().collect(), digests })
    }

    /// The documents with these hashes, in the current vocabulary.
    pub fn catalogues(&self, hashes: &[&[u8]]) -> Result<Vec<CatalogueDocument>, Error> {
        let (mut reader, mut texts) = (BackupReader::begin(&self.folder, CATALOGUES)?, HashMap::new());
        while let Some((hash, json)) = reader.content::<HASH_BYTES>()? {
            texts.insert(hash.to_vec(), json);
        }
        let read = |hash: &&[u8]| {
            let json =
                texts.get(*hash).ok_or_else(|| self.damaged(format!("the catalogue {} is missing", hex(hash))))?;
            let translated = super::old_names::translate(json).map_err(|error| self.damaged(error))?;
            CatalogueDocument::from_json(&translated).map_err(|error| self.damaged(error))
        };
        hashes.iter().map(read).collect()
    }
}

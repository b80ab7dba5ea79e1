//! The names and contents of the objects in a repository.

use std::fmt;

use bytes::Bytes;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;
use reckoner_core::content::ContentId;
use serde::{Deserialize, Serialize};

const TIME_FORMAT: &str = "%Y%m%dT%H%M%SZ";

/// Digits of the series' name in a backup's id.
const SERIES_DIGITS: usize = 8;

/// Identifies a backup. Its text form, such as `3f9a01c2-17`, is the id that people use.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BackupName {
    pub series: String,
    /// Counts from 1. Two backups can share a number if the leader changed while one of them ran.
    pub number: u64,
    /// In whole seconds.
    pub started: Timestamp,
}

impl BackupName {
    pub(super) fn path(&self) -> String {
        format!("{}/backups/{:08}-{}", self.series, self.number, self.started.strftime(TIME_FORMAT))
    }

    pub(super) fn of_path(path: &str) -> Option<BackupName> {
        let (series, file) = path.split_once("/backups/")?;
        let (number, time) = file.split_once('-')?;
        let started = Offset::UTC.to_timestamp(DateTime::strptime(TIME_FORMAT, time).ok()?).ok()?;
        Some(BackupName { series: series.to_owned(), number: number.parse().ok()?, started })
    }

    /// The path of an object that this backup or an earlier one uploaded.
    pub(super) fn data_path(&self, stem: &str, extension: &str) -> String {
        format!("{}/data/{stem}.{extension}", self.series)
    }

    pub(super) fn new_stem(&self) -> String {
        format!("{:08}-{:016x}", self.number, rand::random::<u64>())
    }
}

impl fmt::Display for BackupName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.SERIES_DIGITS$}-{}", self.series, self.number)
    }
}

/// Describes a complete backup. It is never encrypted, so that listing and retention work without old keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupRecord {
    /// The version of the program that wrote it.
    pub version: String,
    /// Every write that was acknowledged before this time is in the backup.
    pub started: Timestamp,
    /// The id of the key, if the backup is encrypted.
    pub key: Option<String>,
    /// The bytes that this backup added to the repository, without this record.
    pub uploaded_bytes: u64,
    /// The bills and archives that the cluster had lost.
    pub lost: usize,
    pub(super) manifest: String,
    pub(super) packs: Vec<PackRow>,
}

impl BackupRecord {
    /// The bytes that a restore downloads.
    pub fn stored_bytes(&self) -> u64 {
        self.packs.iter().map(|pack| pack.bytes).sum()
    }
}

/// Data with different lifetimes goes into different packs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum PackKind {
    /// Pieces of snapshots, catalogues and metadata.
    State,
    /// Bills, archives and pages of the audit log.
    History,
    RecordIds,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PackRow {
    pub stem: String,
    pub kind: PackKind,
    /// Its size in the repository.
    pub bytes: u64,
    pub entries: usize,
    /// The entries that this backup needs.
    pub used: usize,
}

/// Identifies an entry of a pack.
pub(super) type EntryKey = [u8; 16];

pub(super) fn key_of(bytes: &[u8]) -> EntryKey {
    *blake3::hash(bytes).as_bytes().first_chunk().expect("16 of 32 bytes")
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Pack {
    #[prost(message, repeated, tag = "1")]
    pub entries: Vec<PackEntry>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct PackEntry {
    /// A content's id without its hash. Empty for a piece of a file.
    #[prost(bytes = "vec", tag = "1")]
    pub id_prefix: Vec<u8>,
    #[prost(bytes = "bytes", tag = "2")]
    pub bytes: Bytes,
}

impl PackEntry {
    pub fn of_content(id: &ContentId, bytes: Bytes) -> PackEntry {
        PackEntry { id_prefix: id.to_bytes()[..ContentId::BYTES - id.hash.len()].to_vec(), bytes }
    }

    pub fn content_id(&self) -> Option<ContentId> {
        ContentId::from_bytes(&[&self.id_prefix[..], blake3::hash(&self.bytes).as_bytes()].concat())
    }
}

/// Tells how to rebuild the directory of a full backup.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct StoredManifest {
    /// The directory's manifest, without its packs of bills and archives.
    #[prost(string, tag = "1")]
    pub json: String,
    /// For each file of that manifest, the keys of its pieces.
    #[prost(bytes = "vec", repeated, tag = "2")]
    pub pieces: Vec<Vec<u8>>,
}

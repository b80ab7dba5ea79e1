//! A node's connection to the usage archive, and the state of its work on it. None of this is replicated.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use reckoner_core::base::id::ShardId;
use reckoner_files::archive::{Archive, parse_location};
use reckoner_sdk::proto::ArchiveCopy;
use reckoner_shard::machine::records::FILE_BLOCKS_MAX;
use tokio::sync::{Notify, Semaphore};
use tokio::time::Instant;

/// Stands in for folders and buckets in a simulation.
pub type ArchiveConnector = Arc<dyn Fn(&str) -> Archive + Send + Sync>;

/// The writing of one file. All who wait for it get the same result.
pub(crate) type Publication = Shared<BoxFuture<'static, Result<(), String>>>;

pub struct UsageArchive {
    connector: Option<ArchiveConnector>,
    /// The latest location that was opened, and its connection.
    connection: Mutex<Option<(String, Archive)>>,
    pub publications: Mutex<BTreeMap<ShardId, Publication>>,
    /// One permit for each block that a publication holds in memory.
    pub block_room: Semaphore,
    /// When and why a shard's latest publication failed, if it did.
    pub failures: Mutex<BTreeMap<ShardId, (Instant, String)>>,
    /// Why this node could not use the location when it last checked.
    pub unusable: Mutex<Option<String>>,
    /// The rows that this process has skipped, because no node had their blocks.
    pub lost_rows: AtomicU64,
    /// Only on the leader of the metadata group.
    pub upkeep: Mutex<UpkeepState>,
    /// Notified when a shard has erasures.
    pub erasure_requests: Notify,
}

#[derive(Clone, Default)]
pub struct UpkeepState {
    /// By source.
    pub copies: BTreeMap<String, ArchiveCopy>,
    pub erasure_failure: Option<String>,
    /// Why an expired cycle is not deleted.
    pub retention_obstacle: Option<String>,
}

impl UsageArchive {
    pub fn new(connector: Option<ArchiveConnector>) -> UsageArchive {
        UsageArchive {
            connector,
            connection: Mutex::default(),
            publications: Mutex::default(),
            block_room: Semaphore::new(FILE_BLOCKS_MAX),
            failures: Mutex::default(),
            unusable: Mutex::default(),
            lost_rows: AtomicU64::new(0),
            upkeep: Mutex::default(),
            erasure_requests: Notify::new(),
        }
    }

    /// The connection to the setting's location, which is kept for the next call.
    pub fn connection(&self, location: &str) -> Result<Archive, String> {
        let mut cached = self.connection.lock();
        if let Some((_, archive)) = cached.as_ref().filter(|(known, _)| known == location) {
            return Ok(archive.clone());
        }
        let archive = self.connect(location)?;
        *cached = Some((location.to_owned(), archive.clone()));
        Ok(archive)
    }

    /// A new connection to any location. It creates no folder.
    pub fn connect(&self, location: &str) -> Result<Archive, String> {
        match &self.connector {
            Some(connector) => Ok(connector(location)),
            None => {
                parse_location(location).and_then(|parsed| Archive::connect(&parsed)).map_err(|error| error.to_string())
            }
        }
    }

    /// The same, after creating the folder if the location is one.
    pub fn create(&self, location: &str) -> Result<Archive, String> {
        if self.connector.is_none() && std::path::Path::new(location).is_absolute() {
            std::fs::create_dir_all(location).map_err(|error| format!("cannot create {location}: {error}"))?;
        }
        self.connect(location)
    }
}

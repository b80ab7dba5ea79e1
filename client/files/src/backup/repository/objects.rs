//! Lists, reads and writes the objects of a repository.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use reckoner_sdk::error::Error;

use super::envelope::{self, BackupKeys};
use super::location::Location;
use super::record::{BackupName, BackupRecord};
use crate::backup::layout::create_private_folder;

/// Small objects that are read at once.
pub(super) const READS_MAX: usize = 16;

/// A connection to a repository.
pub struct Repository {
    pub(super) location: Location,
    pub(super) store: Arc<dyn ObjectStore>,
    pub(super) keys: BackupKeys,
}

impl Repository {
    /// # Errors
    /// The folder does not exist, or there are no credentials for the bucket.
    pub fn open(location: &Location, keys: BackupKeys) -> Result<Repository, Error> {
        Ok(Repository { location: location.clone(), store: location.connect()?, keys })
    }

    /// Opens a repository for a series of backups. A bucket has to exist, and a folder is created for a new series.
    ///
    /// # Errors
    /// As [`Repository::open`], or the folder of a series that has begun is gone.
    pub fn for_series(location: &Location, keys: BackupKeys, series: &str, is_new: bool) -> Result<Repository, Error> {
        if let Location::Folder(folder) = location {
            let folder = folder.join(series);
            if is_new {
                create_private_folder(&folder)?;
            } else if !folder.is_dir() {
                return Err(Error::invalid(format!(
                    "the folder {} with this cluster's backups is missing; mount its volume on every node, or create \
                     the folder to start again with a full backup",
                    folder.display()
                )));
            }
        }
        Repository::open(location, keys)
    }

    /// The complete backups of a series, oldest first.
    ///
    /// # Errors
    /// The store's.
    pub async fn backups_of(&self, series: &str) -> Result<Vec<BackupName>, Error> {
        let objects = self.sizes(&format!("{series}/backups")).await?;
        Ok(BTreeSet::from_iter(objects.keys().filter_map(|path| BackupName::of_path(path))).into_iter().collect())
    }

    /// The complete backups, series by series and oldest first.
    ///
    /// # Errors
    /// The store's, or there is no backup.
    pub async fn backups(&self) -> Result<Vec<BackupName>, Error> {
        let folders = self.store.list_with_delimiter(None).await.map_err(|error| self.failed(&error))?.common_prefixes;
        let mut all = Vec::new();
        for folder in folders {
            all.extend(self.backups_of(folder.as_ref()).await?);
        }
        if all.is_empty() {
            return Err(Error::invalid(format!(
                "{} contains no complete backup; use the same location as in the cluster's `backup_to` setting",
                self.location
            )));
        }
        Ok(all)
    }

    /// The backup with this id, or the newest one.
    ///
    /// # Errors
    /// There is no such backup, or the location has backups of several clusters.
    pub async fn find(&self, id: Option<&str>) -> Result<BackupName, Error> {
        let (all, location) = (self.backups().await?, &self.location);
        if let Some(id) = id {
            let missing = || format!("{location} has no backup '{id:.40}'; run 'cluster backup list' to see the ids");
            return all.into_iter().rfind(|name| name.to_string() == id).ok_or_else(|| Error::invalid(missing()));
        }

        // The newest series may be that of a rehearsal, or of a cluster that started empty after losing its disk.
        let series = Vec::from_iter(all.chunk_by(|a, b| a.series == b.series));
        if let [[.., newest]] = series[..] {
            return Ok(newest.clone());
        }
        let describe = |backups: &&[BackupName]| {
            let (oldest, newest) = (&backups[0], &backups[backups.len() - 1]);
            format!(
                "{newest} of {} (in folder {}, with backups since {})",
                newest.started, newest.series, oldest.started
            )
        };
        Err(Error::invalid(format!(
            "{location} has backups of {} clusters or copies of one; choose with --backup, or move the others' \
             folders away. The newest of each are {}",
            series.len(),
            Vec::from_iter(series.iter().map(describe)).join(" and ")
        )))
    }

    /// # Errors
    /// The store's, or the record is damaged.
    pub async fn record(&self, name: &BackupName) -> Result<BackupRecord, Error> {
        let path = name.path();
        serde_json::from_slice(&self.read(&path, false).await?).map_err(|_| self.damaged(&path))
    }

    /// The record of each backup, in order.
    pub async fn records(&self, names: &[BackupName]) -> Vec<Result<BackupRecord, Error>> {
        stream::iter(names).map(|name| self.record(name)).buffered(READS_MAX).collect().await
    }

    /// The size of each object in a folder, by path.
    pub(super) async fn sizes(&self, folder: &str) -> Result<BTreeMap<String, u64>, Error> {
        let objects = self.store.list(Some(&Path::from(folder)));
        let sizes = objects.map_ok(|object| (object.location.to_string(), object.size)).try_collect().await;
        sizes.map_err(|error| self.failed(&error))
    }

    /// An object of an encrypted backup must be encrypted, since anybody can compute a checksum.
    pub(super) async fn read(&self, path: &str, is_encrypted: bool) -> Result<Vec<u8>, Error> {
        let object = match async { self.store.get(&Path::from(path)).await?.bytes().await }.await {
            Ok(object) => object,
            Err(object_store::Error::NotFound { .. }) => {
                let location = &self.location;
                return Err(Error::invalid(format!("{location}: {path} is missing; use another backup")));
            }
            Err(error) => return Err(self.failed(&error)),
        };
        let content = self.keys.open(path, &object).filter(|_| envelope::is_encrypted(&object) == is_encrypted);
        content.ok_or_else(|| self.damaged(path))
    }

    /// Fails if the store lists an object but does not return it, as for an archive storage class.
    pub(super) async fn probe(&self, path: &str) -> Result<(), Error> {
        self.store.get_range(&Path::from(path), 0..1).await.map(drop).map_err(|error| self.failed(&error))
    }

    /// Returns the size of the object.
    pub(super) async fn write(&self, path: &str, content: &[u8], keys: &BackupKeys) -> Result<u64, Error> {
        let object = keys.seal(path, content);
        let bytes = object.len() as u64;
        self.store.put(&Path::from(path), object.into()).await.map_err(|error| self.failed(&error))?;
        Ok(bytes)
    }

    pub(super) async fn delete(&self, paths: Vec<String>) -> Result<(), Error> {
        let paths = stream::iter(paths).map(|path| Ok(Path::from(path))).boxed();
        self.store.delete_stream(paths).try_for_each(async |_| Ok(())).await.map_err(|error| self.failed(&error))
    }

    pub(super) fn damaged(&self, path: &str) -> Error {
        Error::invalid(format!(
            "{}: {path} is damaged; use another backup, and delete this object so that the cluster uploads its data \
             again",
            self.location
        ))
    }

    /// The library has already retried, so the error is final.
    fn failed(&self, error: &object_store::Error) -> Error {
        Error::invalid(self.location.describe_failure(error))
    }
}

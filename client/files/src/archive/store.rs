//! Lists, reads and writes the files of an archive.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::path::Path;
use object_store::{GetOptions, GetRange, ObjectStore, ObjectStoreExt as _, PutMode};
use parquet::errors::ParquetError;
use parquet::file::metadata::{ParquetMetaData, ParquetMetaDataReader};
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;
use reckoner_sdk::error::Error;

use super::name::{FileName, cycle_of_folder, folder_of};
use super::read::{FilePart, check_schema, may_hold};
use crate::backup::repository::Location;

/// Spark and Hive skip names that start with an underscore.
const OWNER: &str = "_owner";
/// A Parquet file ends with the length of its footer and `PAR1`.
const TAIL_BYTES: u64 = 8;

/// Reads the location of an archive, which is written like that of backups.
///
/// # Errors
/// As [`Location::parse`].
pub fn parse_location(text: &str) -> Result<Location, Error> {
    Location::parse_for(text, ("archive", "usage records"))
}

/// A connection to an archive. A failure of the store is [`Error::unavailable`] in every method.
#[derive(Clone)]
pub struct Archive {
    store: Arc<dyn ObjectStore>,
    location: Location,
}

/// The footer of one version of a file.
pub(super) struct Footer {
    pub metadata: ParquetMetaData,
    /// Erasure replaces files, so later reads must be of the same version.
    pub e_tag: Option<String>,
    pub bytes_read: u64,
}

impl Archive {
    /// `location` only names the store in messages.
    pub fn new(store: Arc<dyn ObjectStore>, location: Location) -> Archive {
        Archive { store, location }
    }

    /// # Errors
    /// The folder does not exist, or there are no credentials for the bucket.
    pub fn connect(location: &Location) -> Result<Archive, Error> {
        Ok(Archive::new(location.connect_for("the usage archive", true)?, location.clone()))
    }

    /// The cluster that has claimed the archive.
    pub async fn owner(&self) -> Result<Option<u128>, Error> {
        let Some(marker) = self.read(&Path::from(OWNER)).await? else { return Ok(None) };
        let cluster = str::from_utf8(&marker).ok().and_then(|text| u128::from_str_radix(text.trim(), 16).ok());
        cluster.map(Some).ok_or_else(|| {
            Error::invalid(format!(
                "{}: {OWNER} does not contain a cluster's id; choose another location",
                self.location
            ))
        })
    }

    /// Claims the archive for a cluster unless it has an owner. Returns the owner.
    pub async fn claim(&self, cluster: u128) -> Result<u128, Error> {
        self.create_object(&Path::from(OWNER), format!("{cluster:032x}\n").into()).await?;
        let lost = || Error::unavailable(format!("{}: {OWNER} was deleted; try again", self.location));
        self.owner().await?.ok_or_else(lost)
    }

    /// Writes a file atomically, unless it exists.
    pub async fn create(&self, name: &FileName, file: Bytes) -> Result<(), Error> {
        self.create_object(&path_of(name), file).await
    }

    /// Overwrites a file atomically.
    pub async fn replace(&self, name: &FileName, file: Bytes) -> Result<(), Error> {
        self.store.put(&path_of(name), file.into()).await.map(drop).map_err(|error| self.failed(&error))
    }

    /// `None` if there is no such file.
    pub async fn get(&self, name: &FileName) -> Result<Option<Bytes>, Error> {
        self.read(&path_of(name)).await
    }

    /// The cycles that have a folder, oldest first.
    pub async fn cycles(&self) -> Result<Vec<CycleId>, Error> {
        let folders = self.store.list_with_delimiter(None).await.map_err(|error| self.failed(&error))?.common_prefixes;
        let mut cycles: Vec<_> = folders.iter().filter_map(|folder| cycle_of_folder(folder.as_ref())).collect();
        cycles.sort_unstable();
        Ok(cycles)
    }

    /// The files of a cycle with their sizes in bytes, sorted by name.
    pub async fn list(&self, cycle: CycleId) -> Result<Vec<(FileName, u64)>, Error> {
        let objects: Vec<_> = self
            .store
            .list(Some(&Path::from(folder_of(cycle))))
            .try_collect()
            .await
            .map_err(|error| self.failed(&error))?;
        let named = objects.iter().filter_map(|object| Some((FileName::parse(object.location.as_ref())?, object.size)));
        let mut files: Vec<_> = named.collect();
        files.sort_unstable();
        Ok(files)
    }

    /// Deletes the files of a cycle. Several callers may do so at once.
    pub async fn delete_cycle(&self, cycle: CycleId) -> Result<(), Error> {
        let paths = stream::iter(self.list(cycle).await?).map(|(name, _)| Ok(path_of(&name))).boxed();
        let mut results = self.store.delete_stream(paths);
        while let Some(result) = results.next().await {
            match result {
                Ok(_) | Err(object_store::Error::NotFound { .. }) => (),
                Err(error) => return Err(self.failed(&error)),
            }
        }
        Ok(())
    }

    /// Whether a file can have rows of one of these customers. Reads only its footer.
    pub async fn may_hold(&self, name: &FileName, customers: &[AccountId]) -> Result<bool, Error> {
        let footer = self.footer(name).await?;
        let mut groups = footer.metadata.row_groups().iter();
        Ok(groups.any(|group| customers.iter().any(|customer| may_hold(group, customer.as_str()))))
    }

    pub(super) async fn footer(&self, name: &FileName) -> Result<Footer, Error> {
        let options = GetOptions { range: Some(GetRange::Suffix(TAIL_BYTES)), ..GetOptions::default() };
        let tail =
            self.store.get_opts(&path_of(name), options).await.map_err(|error| self.read_failed(name, &error))?;
        let (end, e_tag) = (tail.range.start, tail.meta.e_tag.clone());
        let tail = tail.bytes().await.map_err(|error| self.failed(&error))?;
        let length = tail.strip_suffix(b"PAR1").and_then(|length| length.try_into().ok()).map(u32::from_le_bytes);
        let Some(length) = length.map(u64::from).filter(|length| (1..=end).contains(length)) else {
            return Err(self.damaged(name, &ParquetError::General("it has no footer".into())));
        };
        let footer = self.part(name, &e_tag, end - length..end).await?;
        let metadata = ParquetMetaDataReader::decode_metadata(&footer.bytes).and_then(check_schema);
        Ok(Footer {
            metadata: metadata.map_err(|error| self.damaged(name, &error))?,
            e_tag,
            bytes_read: length + TAIL_BYTES,
        })
    }

    pub(super) async fn part(
        &self,
        name: &FileName,
        e_tag: &Option<String>,
        range: Range<u64>,
    ) -> Result<FilePart, Error> {
        let offset = range.start;
        let options = GetOptions { range: Some(range.into()), if_match: e_tag.clone(), ..GetOptions::default() };
        let bytes = async { self.store.get_opts(&path_of(name), options).await?.bytes().await }.await;
        Ok(FilePart { offset, bytes: bytes.map_err(|error| self.read_failed(name, &error))? })
    }

    pub(super) fn damaged(&self, name: &FileName, error: &ParquetError) -> Error {
        Error::invalid(format!(
            "{}: {name} is damaged ({error}); restore it from a copy of the archive, or move it away",
            self.location
        ))
    }

    async fn read(&self, path: &Path) -> Result<Option<Bytes>, Error> {
        match async { self.store.get(path).await?.bytes().await }.await {
            Ok(bytes) => Ok(Some(bytes)),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(self.failed(&error)),
        }
    }

    async fn create_object(&self, path: &Path, bytes: Bytes) -> Result<(), Error> {
        match self.store.put_opts(path, bytes.into(), PutMode::Create.into()).await {
            Ok(_) => Ok(()),
            // S3 gives the same answer while another write of the name is in progress, and that write can still fail.
            Err(object_store::Error::AlreadyExists { .. }) => {
                self.store.head(path).await.map(drop).map_err(|error| self.failed(&error))
            }
            Err(error) => Err(self.failed(&error)),
        }
    }

    fn read_failed(&self, name: &FileName, error: &object_store::Error) -> Error {
        match error {
            object_store::Error::NotFound { .. } | object_store::Error::Precondition { .. } => Error::unavailable(
                format!("{}: {name} was replaced or deleted while it was being read; try again", self.location),
            ),
            _ => self.failed(error),
        }
    }

    fn failed(&self, error: &object_store::Error) -> Error {
        Error::unavailable(self.location.describe_failure(error))
    }
}

fn path_of(name: &FileName) -> Path {
    Path::from(name.to_string())
}

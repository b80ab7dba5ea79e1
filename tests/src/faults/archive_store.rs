//! The usage archive's store in a simulation: locations in memory, whose requests are slow and fail during the storm.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::stream::BoxStream;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use reckoner_cluster::store::usage_archive::ArchiveConnector;
use reckoner_files::archive::Archive;
use reckoner_files::backup::repository::Location;
use tokio::time::sleep;

use super::crash::Life;

/// The share of reads that fail.
const READ_FAILURES: f64 = 0.03;

/// The share of writes that fail. As many succeed and report a failure.
const WRITE_FAILURES: f64 = 0.15;

/// The longest time of a write, before and again after it takes effect.
const WRITE_TIME_MAX: Duration = Duration::from_millis(80);

/// All locations of a run. Clones are the same.
#[derive(Clone)]
pub struct ArchiveStore {
    locations: Arc<Mutex<BTreeMap<String, Arc<InMemory>>>>,
    random: Arc<Mutex<SmallRng>>,
    /// Requests fail until this time of the run.
    fails_until: Duration,
}

impl ArchiveStore {
    /// A store without files.
    pub fn new(seed: u64, fails_until: Duration) -> ArchiveStore {
        let random = Arc::new(Mutex::new(SmallRng::seed_from_u64(seed ^ 0xA2C4_17E5)));
        ArchiveStore { locations: Arc::default(), random, fails_until }
    }

    /// A location without faults, for the checks.
    pub(crate) fn open(&self, location: &str) -> Archive {
        Archive::new(self.files(location), Location::Folder(location.into()))
    }

    /// The store as a node sees it during one life.
    pub(crate) fn connector(&self, life: Life) -> ArchiveConnector {
        let store = self.clone();
        Arc::new(move |location: &str| {
            let faulty = FaultyLocation { files: store.files(location), store: store.clone(), life: life.clone() };
            Archive::new(Arc::new(faulty), Location::Folder(location.into()))
        })
    }

    fn files(&self, location: &str) -> Arc<InMemory> {
        self.locations.lock().entry(location.to_owned()).or_default().clone()
    }

    fn may_fail(&self, share: f64) -> Result<()> {
        let is_stormy = turmoil::sim_elapsed().is_some_and(|now| now < self.fails_until);
        match is_stormy && self.random.lock().random_bool(share) {
            true => Err(failure("an injected failure")),
            false => Ok(()),
        }
    }

    async fn delay(&self) {
        let time = self.random.lock().random_range(Duration::ZERO..WRITE_TIME_MAX);
        sleep(time).await;
    }
}

fn failure(source: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Error {
    Error::Generic { store: "simulated", source: source.into() }
}

struct FaultyLocation {
    files: Arc<InMemory>,
    store: ArchiveStore,
    life: Life,
}

impl fmt::Debug for FaultyLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FaultyLocation")
    }
}

impl fmt::Display for FaultyLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

#[async_trait]
impl ObjectStore for FaultyLocation {
    async fn put_opts(&self, path: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        self.store.delay().await;
        self.life.step("archive-put").map_err(failure)?;
        self.store.may_fail(WRITE_FAILURES)?;
        let result = self.files.put_opts(path, payload, options).await;
        self.life.step("archive-kept").map_err(failure)?;
        self.store.delay().await;
        self.store.may_fail(WRITE_FAILURES).and(result)
    }

    async fn put_multipart_opts(&self, _: &Path, _: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        Err(failure("the archive writes each file at once"))
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        self.store.may_fail(READ_FAILURES)?;
        self.files.get_opts(path, options).await
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        self.files.delete_stream(paths)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.files.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.store.may_fail(READ_FAILURES)?;
        self.files.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.files.copy_opts(from, to, options).await
    }
}

//! Checking a backup without a server: every file against its hash, every content against its own, and every image
//! decoded, with all that it names at hand.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use prost::Message as _;
use reckoner_core::base::hash::{Hash, hex};
use reckoner_core::base::time::Timestamp;
use reckoner_core::content::ContentId;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use reckoner_shard::machine::invoicing::history::named_by_page;
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::state::State;

use super::layout::{BackupReader, CATALOGUES, CLUSTER, Manifest, ShardRow, damaged, failed};

/// Bytes that are read at a time.
const READ_BYTES: usize = 1 << 20;

/// A backup whose manifest is sound.
pub struct Backup {
    pub folder: PathBuf,
    pub manifest: Manifest,
    /// What it keeps of the cluster itself.
    pub cluster: proto::BackupReply,
}

/// What an image was found to hold.
pub struct ImageSummary {
    pub shard: ShardRow,
    pub customers: u64,
    /// The time of the last log entry that it contains.
    pub last_entry_at: Timestamp,
}

impl Backup {
    /// Opens the backup in `folder`.
    ///
    /// # Errors
    /// Where there is none, or what names the rest is damaged; the file is named.
    pub fn open(folder: &Path) -> Result<Backup, Error> {
        let manifest = Manifest::read(folder)?;
        let path = folder.join(CLUSTER);
        let row = manifest.files.iter().find(|file| file.name == CLUSTER);
        let row = row.ok_or_else(|| damaged(&path, "the file is not listed in the manifest"))?;
        check_file(&path, row.bytes, &row.blake3, &mut |_| ())?;
        let bytes = std::fs::read(&path).map_err(|error| failed(&path, &error))?;
        let cluster = proto::BackupReply::decode(&bytes[..]).map_err(|error| damaged(&path, error))?;
        if cluster.format != manifest.format || cluster.cluster != manifest.cluster {
            return Err(damaged(&path, "the file's format or cluster ID does not match the manifest"));
        }
        Ok(Backup { folder: folder.to_owned(), manifest, cluster })
    }

    /// Checks everything; `told` hears of bytes as they are checked, each of the files once.
    ///
    /// # Errors
    /// The first thing that is not as it should be, with the file that has it.
    pub fn check(&self, told: &mut dyn FnMut(u64)) -> Result<Vec<ImageSummary>, Error> {
        for file in &self.manifest.files {
            check_file(&self.folder.join(&file.name), file.bytes, &file.blake3, told)?;
        }

        // Every price list is there and can be read.
        let mut catalogues = BTreeMap::new();
        self.catalogues(&mut |hash, json| {
            let path = self.folder.join(CATALOGUES);
            let document = CatalogueDocument::from_json(&json).map_err(|error| damaged(&path, error))?;
            let problems = Catalogue::read(&document).err().unwrap_or_default();
            if let Some(problem) = problems.first() {
                return Err(damaged(&path, format!("catalogue {}: {problem}", hex(&hash))));
            }
            catalogues.insert(hash, json);
            Ok(())
        })?;
        for version in &self.cluster.catalogues {
            if !catalogues.keys().any(|hash| hash[..] == version.hash[..]) {
                let what = format!("version {} of catalogue {} is missing", version.version, version.name);
                return Err(damaged(&self.folder.join(CATALOGUES), what));
            }
        }
        let shards: Vec<u32> = self.manifest.shards.iter().map(|row| row.shard).collect();
        if shards != self.cluster.shards {
            return Err(damaged(&self.folder.join(CLUSTER), "the file's list of shards does not match the manifest"));
        }

        // Every image is sound.
        let mut named = Vec::from_iter(self.cluster.contents.iter().filter_map(|id| ContentId::from_bytes(id)));
        let (mut pages, mut summaries) = (BTreeSet::new(), Vec::new());
        for row in &self.manifest.shards {
            let view = self.view(row)?;
            summaries.push(self.check_shard(row, &view, &|hash| catalogues.contains_key(hash))?);
            for cycle in view.billed_cycles() {
                named.extend(view.contents_of(cycle));
                pages.extend(view.pages_of(cycle));
            }
        }
        self.check_contents(named, pages)?;
        Ok(summaries)
    }

    /// Everything is there that images name, themselves or through pages of history.
    fn check_contents(&self, mut named: Vec<ContentId>, mut pages: BTreeSet<ContentId>) -> Result<(), Error> {
        let mut found = BTreeSet::new();
        // The pages that an index lists may come before it, and then need another pass.
        let mut is_complete = false;
        while !is_complete {
            self.contents(&mut |id, bytes| {
                found.insert(id);
                if pages.remove(&id) {
                    let listed = named_by_page(&id, &bytes).map_err(|refusal| damaged(&self.folder, refusal))?;
                    named.extend(listed.contents.iter().chain(&listed.pages));
                    pages.extend(listed.pages);
                }
                Ok(())
            })?;
            is_complete = pages.is_disjoint(&found);
        }
        let was_lost =
            |id: &ContentId| self.manifest.lost.get(&id.cycle).is_some_and(|lost| lost.contains(&hex(&id.hash)));
        let Some(missing) = named.iter().find(|id| !found.contains(id) && !was_lost(id)) else { return Ok(()) };
        let what = format!(
            "the backup refers to bill or archive {} of billing cycle {}, but that item is missing",
            hex(&missing.hash),
            missing.cycle
        );
        Err(damaged(&self.folder, what))
    }

    fn check_shard(
        &self,
        row: &ShardRow,
        view: &View,
        has_catalogue: &dyn Fn(&Hash) -> bool,
    ) -> Result<ImageSummary, Error> {
        let path = self.folder.join(&row.file);
        let wrong = |what: String| Err(damaged(&path, what));
        if view.shard.0 != row.shard || view.index > row.index {
            let (shard, index) = (view.shard, view.index);
            return wrong(format!(
                "the file contains a snapshot of shard {shard} at log entry {index}, but the backup's manifest lists a \
                 different snapshot"
            ));
        }
        let slots = |first: u32, last: u32| (first, last);
        let own: Vec<(u32, u32)> = view
            .identity
            .iter()
            .flat_map(|identity| &identity.slots)
            .map(|range| slots(range.first.into(), range.last.into()))
            .collect();
        let ranges = self.cluster.ranges.iter().filter(|range| range.shard == row.shard);
        let wanted: Vec<(u32, u32)> = ranges.map(|range| slots(range.first, range.last)).collect();
        if view.is_moving() || joined(own) != joined(wanted) {
            return wrong(
                "the customer partitions (slots) in the snapshot do not match the cluster's shard map".to_owned(),
            );
        }
        let versions = view.catalogues.values().flatten();
        if let Some(version) = versions.into_iter().find(|version| !has_catalogue(&version.hash)) {
            return wrong(format!("the snapshot refers to catalogue {}, which is missing", hex(&version.hash)));
        }
        let customers = view.roots().count() as u64;
        Ok(ImageSummary { shard: row.clone(), customers, last_entry_at: view.stamp })
    }

    /// A shard's state, decoded.
    ///
    /// # Errors
    /// An image that cannot be read.
    pub fn view(&self, row: &ShardRow) -> Result<View, Error> {
        let mut image = BackupReader::begin(&self.folder, &row.file)?;
        let mut broken = None;
        let parts = std::iter::from_fn(|| match image.chunk() {
            Ok(part) => part,
            Err(error) => {
                broken = Some(error);
                None
            }
        });
        let restored = State::restore(parts);
        if let Some(error) = broken {
            return Err(error);
        }
        let mut state = restored.map_err(|error| damaged(&self.folder.join(&row.file), error))?;
        Ok(state.view())
    }

    /// Hands over every bill and archive, checked.
    ///
    /// # Errors
    /// A pack that cannot be read, or what `take` says.
    pub fn contents(&self, take: &mut dyn FnMut(ContentId, Bytes) -> Result<(), Error>) -> Result<(), Error> {
        for file in self.manifest.files.iter().filter(|file| file.name.starts_with("contents-")) {
            let mut pack = BackupReader::begin(&self.folder, &file.name)?;
            while let Some((id, bytes)) = pack.content::<{ ContentId::BYTES }>()? {
                let named = || {
                    damaged(
                        &self.folder.join(&file.name),
                        "the file contains a bill or archive with an invalid billing cycle",
                    )
                };
                take(ContentId::from_bytes(&id).ok_or_else(named)?, bytes)?;
            }
        }
        Ok(())
    }

    /// Hands over every catalogue's document, checked against its hash.
    ///
    /// # Errors
    /// As [`Backup::contents`].
    pub fn catalogues(&self, take: &mut dyn FnMut(Hash, Bytes) -> Result<(), Error>) -> Result<(), Error> {
        let mut pack = BackupReader::begin(&self.folder, CATALOGUES)?;
        while let Some((hash, bytes)) = pack.content()? {
            take(hash, bytes)?;
        }
        Ok(())
    }
}

/// Neighbouring ranges as one.
fn joined(mut ranges: Vec<(u32, u32)>) -> Vec<(u32, u32)> {
    ranges.sort_unstable();
    let mut joined: Vec<(u32, u32)> = Vec::new();
    for (first, last) in ranges {
        match joined.last_mut() {
            Some(before) if before.1 + 1 == first => before.1 = last,
            _ => joined.push((first, last)),
        }
    }
    joined
}

fn check_file(path: &Path, bytes: u64, blake3: &str, told: &mut dyn FnMut(u64)) -> Result<(), Error> {
    let mut file = std::fs::File::open(path).map_err(|error| match error.kind() {
        std::io::ErrorKind::NotFound => damaged(path, "the file is missing"),
        _ => failed(path, &error),
    })?;
    let found = file.metadata().map_err(|error| failed(path, &error))?.len();
    if found != bytes {
        return Err(damaged(path, format!("the file has {found} bytes, but the manifest lists {bytes}")));
    }
    let (mut digest, mut buffer) = (blake3::Hasher::new(), vec![0; READ_BYTES]);
    loop {
        match std::io::Read::read(&mut file, &mut buffer).map_err(|error| failed(path, &error))? {
            0 => break,
            read => {
                digest.update(&buffer[..read]);
                told(read as u64);
            }
        }
    }
    match digest.finalize().to_hex().as_str() == blake3 {
        true => Ok(()),
        false => Err(damaged(path, "the file's hash does not match the manifest")),
    }
}

//! The compiled versions of catalogues, as they would be after some documents of a job.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_runtime::error::ApiError;
use reckoner_shard::machine::command::Command;
use reckoner_shard::machine::state::Blobs as _;

use crate::metadata::command::CatalogueRow;
use crate::peers::blobs;
use crate::routing::context::Context;

/// A catalogue version of a job.
pub struct NewVersion {
    pub catalogue: Arc<Catalogue>,
    /// A version that is already in force keeps its number.
    pub number: u32,
    pub hold: Command,
}

pub(super) struct CatalogueVersions<'c> {
    context: &'c Arc<Context>,
    rows: Vec<CatalogueRow>,
    added: BTreeMap<Hash, Arc<Catalogue>>,
}

impl<'c> CatalogueVersions<'c> {
    pub fn registered(context: &'c Arc<Context>) -> CatalogueVersions<'c> {
        CatalogueVersions { context, rows: context.meta.state().catalogues().to_vec(), added: BTreeMap::new() }
    }

    /// The version that applies to a cycle.
    pub async fn at(&self, name: &str, cycle: CycleId) -> Result<Option<Arc<Catalogue>>, ApiError> {
        let Some(row) = self.row_at(name, cycle) else { return Ok(None) };
        let hash = hash_of(row)?;
        match self.added.get(&hash) {
            Some(added) => Ok(Some(added.clone())),
            None => compiled(self.context, &hash).await.map(Some),
        }
    }

    /// The version that takes over from this one.
    pub async fn after(&self, version: &Catalogue) -> Result<Option<Arc<Catalogue>>, ApiError> {
        let name = version.name.as_str();
        let cycles =
            self.rows.iter().filter(|row| row.name == name).filter_map(|row| CycleId::from_ordinal(row.effective));
        match cycles.filter(|cycle| *cycle > version.effective).min() {
            Some(next) => self.at(name, next).await,
            None => Ok(None),
        }
    }

    pub async fn add(&mut self, catalogue: Arc<Catalogue>) -> Result<NewVersion, ApiError> {
        let (name, hash, effective) = (catalogue.name.as_str(), catalogue.hash, catalogue.effective);
        let (base, newest) = (self.at(name, effective).await?, self.at(name, CycleId::LAST).await?);
        let hold = Command::hold(&catalogue, base.as_deref(), newest.as_deref());
        if let Some(same) = self.row_at(name, effective).filter(|row| row.hash == hash[..]) {
            return Ok(NewVersion { catalogue, number: same.version, hold });
        }
        let version = self.rows.iter().rfind(|row| row.name == name).map_or(1, |last| last.version + 1);
        self.rows.push(CatalogueRow {
            name: name.into(),
            version,
            hash: hash.to_vec().into(),
            effective: effective.ordinal(),
            ..CatalogueRow::default()
        });
        self.added.insert(hash, catalogue.clone());
        Ok(NewVersion { catalogue, number: version, hold })
    }

    /// Whether the job brings this version.
    pub fn is_added(&self, version: &Catalogue) -> bool {
        self.added.contains_key(&version.hash)
    }

    fn row_at(&self, name: &str, cycle: CycleId) -> Option<&CatalogueRow> {
        self.rows
            .iter()
            .filter(|row| row.name == name && row.effective <= cycle.ordinal())
            .max_by_key(|row| row.effective)
    }
}

pub(super) fn hash_of(row: &CatalogueRow) -> Result<Hash, ApiError> {
    row.hash[..].try_into().map_err(|_| ApiError::unavailable("the stored hash of a catalogue is corrupt"))
}

/// A stored catalogue version, which is fetched if this node lacks it.
pub(super) async fn compiled(context: &Arc<Context>, hash: &Hash) -> Result<Arc<Catalogue>, ApiError> {
    if context.catalogues.catalogue(hash).is_none() {
        let unreadable = |why| ApiError::unavailable(format!("a catalogue version cannot be read: {why}"));
        blobs::catalogue(context, hash).await.map_err(unreadable)?;
    }
    Ok(context.catalogues.catalogue(hash).expect("a node keeps the catalogues that it has compiled"))
}

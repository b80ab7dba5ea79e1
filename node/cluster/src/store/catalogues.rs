//! Catalogues compiled once for all shards of the node, from the documents in the BlobStore. [`crate::peers::blobs`]
//! fetches a document that is not here. The contracts that folds needed last are remembered beside them.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use parking_lot::RwLock;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_shard::machine::invoicing::cycle_terms::CycleTerms;
use reckoner_shard::machine::state::Blobs;
use reckoner_terms::contract::Contract;

use super::blobs::BlobStore;
use super::content::Hash;
use super::parsed_cache::ParsedCache;

/// The compiled catalogues of a node; kept until the process ends, since any cycle not yet issued may name them.
pub struct Catalogues {
    blobs: Arc<dyn BlobStore>,
    compiled: RwLock<HashMap<Hash, Arc<Catalogue>>>,
    /// Compiled terms of busy customers.
    terms: ParsedCache<Contract>,
}

impl Catalogues {
    pub fn new(blobs: Arc<dyn BlobStore>) -> Self {
        Self { blobs, compiled: RwLock::default(), terms: ParsedCache::default() }
    }

    /// The catalogue under `hash`, compiled now if it was not yet; `None` where its document is not here. May block.
    ///
    /// # Errors
    /// The disk's, or a document that does not compile: it was checked before it was staged, so that is damage.
    pub fn load(&self, hash: &Hash) -> io::Result<Option<Arc<Catalogue>>> {
        if let Some(catalogue) = self.compiled.read().get(hash) {
            return Ok(Some(catalogue.clone()));
        }
        let Some(bytes) = self.blobs.get(hash)? else { return Ok(None) };
        let damaged = |why: String| io::Error::new(io::ErrorKind::InvalidData, why);
        let document =
            CatalogueDocument::from_json(&bytes).map_err(|error| damaged(format!("catalogue document: {error}")))?;
        let compiled = Catalogue::read(&document).map_err(|problems| {
            let words: Vec<String> = problems.iter().map(ToString::to_string).collect();
            damaged(format!("catalogue document: {}", words.join("; ")))
        })?;
        let compiled = Arc::new(compiled);
        Ok(Some(self.compiled.write().entry(*hash).or_insert(compiled).clone()))
    }
}

/// What the machine is handed beside an entry: only what is compiled already, so that applying never touches a disk.
impl Blobs for Catalogues {
    fn catalogue(&self, hash: &Hash) -> Option<Arc<Catalogue>> {
        self.compiled.read().get(hash).cloned()
    }

    fn terms(&self, terms: &CycleTerms<'_>) -> Result<Option<Arc<Contract>>, Refusal> {
        let key = terms.key();
        if let cached @ Some(_) = self.terms.get(&key) {
            return Ok(cached);
        }
        let compiled = terms.compile(|version| self.contract(version))?;
        Ok(compiled.inspect(|contract| self.terms.offer(key, || (contract.clone(), terms.source_bytes()))))
    }
}

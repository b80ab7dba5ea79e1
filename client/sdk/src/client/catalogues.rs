//! Fetches the catalogue versions that a customer's documents refer to.

use std::collections::BTreeMap;

use bytes::Bytes;
use reckoner_core::base::hash::Hash;

use super::Client;
use crate::error::Error;
use crate::proto::DocumentsReply;

/// Catalogues as they are stored, by their hashes.
pub type CatalogueTexts = BTreeMap<Bytes, Bytes>;

impl Client {
    /// The catalogues that a customer's documents name.
    pub async fn catalogues_of(&self, documents: &DocumentsReply) -> Result<CatalogueTexts, Error> {
        let mut texts = CatalogueTexts::new();
        for version in documents.catalogue.iter().chain(documents.year_terms.iter().flat_map(|own| &own.catalogue)) {
            let hash: Hash = version.hash[..]
                .try_into()
                .map_err(|_| Error::invalid("cannot read the catalogue: its hash is invalid; use a newer client"))?;
            if !texts.contains_key(&version.hash) {
                texts.insert(version.hash.clone(), self.blob(&hash).await?);
            }
        }
        Ok(texts)
    }
}

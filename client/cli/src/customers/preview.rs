//! Asks the cluster what it would do with documents. The cluster runs the code of the real step.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_files::documents::{Document, SourceDocument};
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::CheckRequest;

use super::documents::{MERGED_DOCUMENTS_MAX, rank_of, wire};

/// The warnings that `apply` would give, or its error.
pub(super) async fn check(documents: &[SourceDocument], client: &Client) -> Result<BTreeSet<String>, Error> {
    let (catalogues, others): (Vec<_>, Vec<_>) = documents.iter().partition(|placed| rank_of(&placed.document) == 0);
    let mut customers: BTreeMap<&str, Vec<&SourceDocument>> = BTreeMap::new();
    others.into_iter().for_each(|placed| customers.entry(placed.document.name()).or_default().push(placed));

    // Nothing is applied between two requests, so each has the catalogues and all documents of its customers.
    let mut requests = vec![catalogues.clone()];
    for of_customer in customers.into_values() {
        match requests.last_mut().filter(|request| request.len() + of_customer.len() <= MERGED_DOCUMENTS_MAX) {
            Some(request) => request.extend(of_customer),
            None => requests.push([catalogues.clone(), of_customer].concat()),
        }
    }
    let mut warnings = BTreeSet::new();
    for request in requests.into_iter().filter(|request| !request.is_empty()) {
        warnings.extend(
            client.check_documents(CheckRequest { documents: wire(request), retroactive: false }).await?.warnings,
        );
    }
    Ok(warnings)
}

/// The catalogue versions that the cluster would make of the documents. `None` if it would reject them.
pub(super) async fn merged_catalogues(
    documents: &[SourceDocument],
    client: &Client,
) -> Result<Option<Vec<CatalogueDocument>>, Error> {
    let catalogues = wire(documents.iter().filter(|placed| rank_of(&placed.document) == 0));
    if catalogues.is_empty() {
        return Ok(None);
    }
    match client.check_documents(CheckRequest { documents: catalogues, retroactive: false }).await {
        Ok(reply) => Ok(reply.catalogues.iter().map(|json| CatalogueDocument::from_json(json).ok()).collect()),
        Err(Error::Refused { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

/// The name of the catalogue that a document is stored in.
pub(super) fn catalogue_of(document: &Document) -> Option<&str> {
    match document {
        Document::Catalogue(catalogue) => Some(catalogue.name.as_str()),
        part => part.part_of().map(|(name, _)| name.as_str()),
    }
}

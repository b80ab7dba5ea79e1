//! Completes documents with their current versions in the cluster, for local checks and simulations.
//! [`Client::submit`] leaves the merge to the cluster, which keeps simultaneous changes.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::base::id::CatalogueName;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::DocumentsRequest;
use reckoner_terms::document::ContractDocument;

use crate::source::catalogue_history::{CatalogueHistory, has_same_prices};
use crate::source::document::{Document, SourceDocument, join_parts};
use crate::source::omitted::customer::{CustomerVersions, versions_request};
use crate::source::omitted::notes::Notes;
use crate::source::stated_keys::StatedKeys;

/// Completes the catalogues and plans among documents; `month` is the one that runs now. Answers whether any of
/// them is different by that, and should be checked again.
///
/// # Errors
/// Invalid where a plan's catalogue is neither among the documents nor in the cluster.
pub async fn complete_plans(
    client: &Client,
    documents: &mut Vec<SourceDocument>,
    month: CycleId,
) -> Result<bool, Error> {
    let name = |placed: &SourceDocument| match &placed.document {
        Document::Catalogue(own) => Some(own.name.clone()),
        other => other.part_of().map(|(name, _)| name.clone()),
    };
    let mut is_changed = false;
    for name in documents.iter().filter_map(name).collect::<BTreeSet<_>>() {
        let newest = newest_catalogue(client, &name).await?;
        let is_its = |placed: &&SourceDocument| placed.document.part_of().is_some_and(|(own, _)| *own == name);
        if let Some(alone) = documents.iter().find(is_its) {
            let missing = || {
                let title = alone.document.title();
                Error::invalid(format!(
                    "{title} belongs to catalogue '{name}', which does not exist; apply the catalogue before \
                     or together with it"
                ))
            };
            let catalogue =
                CatalogueDocument { plans: Vec::new(), shared: Vec::new(), ..newest.clone().ok_or_else(missing)? };
            documents.push(alone.in_place_of(Document::Catalogue(Box::new(catalogue))));
            join_parts(documents);
            is_changed = true;
        }
        for placed in documents.iter_mut() {
            let keys = placed.stated_keys();
            if let (Document::Catalogue(own), Some(newest)) = (&mut placed.document, &newest) {
                is_changed |= own.name == name && follow(own, &keys, newest, month);
            }
        }
    }
    Ok(is_changed)
}

/// Gives hierarchies and contracts the keys that they omit, as applying them would.
pub async fn complete_customers(client: &Client, documents: &mut [SourceDocument]) -> Result<(), Error> {
    let mut by_customer = BTreeMap::<_, Vec<_>>::new();
    for placed in documents {
        let root = match &placed.document {
            Document::Hierarchy(hierarchy) => hierarchy.root.clone(),
            Document::Contract(contract) => contract.root.clone(),
            _ => continue,
        };
        by_customer.entry(root).or_default().push(placed);
    }
    for (root, documents) in by_customer {
        let request = versions_request(&root, documents.iter().map(|placed| &placed.document));
        let (mut versions, _) =
            customer_versions(client, DocumentsRequest { without_accounts: false, ..request }).await?;
        for placed in documents {
            let keys = placed.stated_keys();
            versions.complete(&mut placed.document, &keys, &mut Notes::default());
        }
    }
    Ok(())
}

/// A customer's documents and their ETag. Both are empty for a new customer.
pub async fn customer_versions(
    client: &Client,
    request: DocumentsRequest,
) -> Result<(CustomerVersions, String), Error> {
    let reply = match client.customer_documents(request).await {
        Err(error) if error.reason() == Some(Reason::UnknownCustomer) => return Ok(Default::default()),
        reply => reply?,
    };
    let unreadable = |error| Error::invalid(format!("cannot read a document returned by the cluster: {error}"));
    let hierarchy = Some(HierarchyDocument::from_json(&reply.hierarchy).map_err(unreadable)?);
    let contracts = reply.contracts.iter().map(|version| ContractDocument::from_json(&version.json));
    let contracts = contracts.collect::<Result<_, _>>().map_err(unreadable)?;
    Ok((CustomerVersions { hierarchy, contracts }, reply.etag().to_owned()))
}

/// The newest version of a catalogue as it was written; `None` where the cluster has none.
pub async fn newest_catalogue(client: &Client, name: &CatalogueName) -> Result<Option<CatalogueDocument>, Error> {
    match client.show_catalogue(name.as_str(), None).await {
        Ok(reply) => CatalogueDocument::with_price_changes(&reply.json, &reply.price_changes)
            .map(Some)
            .map_err(|error| Error::invalid(format!("cannot read the catalogue returned by the cluster: {error}"))),
        Err(error) if matches!(error.reason(), Some(Reason::UnknownCatalogue | Reason::NotFound)) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Gives a version the plans of the newest that it does not state itself. Where only plans are new, it comes into force
/// with the month of the first of them, or at once. Answers whether it is different now.
fn follow(own: &mut CatalogueDocument, keys: &StatedKeys, newest: &CatalogueDocument, month: CycleId) -> bool {
    let mut history = CatalogueHistory { versions: [(newest.effective, newest.clone())].into(), month, usage: None };
    let mut merged = own.clone();
    history.complete(&mut merged, keys, &mut Notes::default());
    if own.effective < newest.effective && !has_same_prices(&merged, newest) {
        return false;
    }
    if [&merged, newest].iter().any(|version| !version.plans.is_empty() || !version.shared.is_empty()) {
        history.put_version(merged);
        merged = history.versions.into_values().next_back().expect("a version was just added");
    }
    std::mem::replace(own, merged) != *own
}

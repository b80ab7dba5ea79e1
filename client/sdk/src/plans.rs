//! Completes plans, shared contracts and tax rates with the newest version of their catalogue, for local checks and
//! simulations. [`Client::submit`] leaves the merge to the cluster, which keeps simultaneous changes.

use std::collections::BTreeSet;

use reckoner_shard::base::id::CatalogueName;
use reckoner_shard::base::refusal::Reason;
use reckoner_shard::base::time::CycleId;
use reckoner_shard::pricing::document::CatalogueDocument;

use crate::client::Client;
use crate::error::Error;
use crate::source::catalogue_history::{CatalogueHistory, has_same_prices};
use crate::source::document::{Document, SourceDocument, join_plans};

impl Client {
    /// Completes the catalogues and plans among documents; `month` is the one that runs now. Answers whether any of
    /// them is different by that, and should be checked again.
    ///
    /// # Errors
    /// Invalid where a plan's catalogue is neither among the documents nor in the cluster.
    pub async fn complete_plans(&self, documents: &mut Vec<SourceDocument>, month: CycleId) -> Result<bool, Error> {
        let name = |placed: &SourceDocument| match &placed.document {
            Document::Catalogue(own) => Some(own.name.clone()),
            other => other.part_of().map(|(name, _)| name.clone()),
        };
        let mut is_changed = false;
        for name in documents.iter().filter_map(name).collect::<BTreeSet<_>>() {
            let newest = self.newest_catalogue(&name).await?;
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
                join_plans(documents);
                is_changed = true;
            }
            for placed in documents.iter_mut() {
                if let (Document::Catalogue(own), Some(newest)) = (&mut placed.document, &newest) {
                    is_changed |= own.name == name && follow(own, newest, month);
                }
            }
        }
        Ok(is_changed)
    }

    /// The newest version of a catalogue as it was written; `None` where the cluster has none.
    pub async fn newest_catalogue(&self, name: &CatalogueName) -> Result<Option<CatalogueDocument>, Error> {
        match self.show_catalogue(name.as_str(), None).await {
            Ok(reply) => CatalogueDocument::from_json(&reply.json)
                .map(Some)
                .map_err(|error| Error::invalid(format!("cannot read the catalogue returned by the cluster: {error}"))),
            Err(error) if matches!(error.reason(), Some(Reason::UnknownCatalogue | Reason::NotFound)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// Gives a version the plans of the newest that it does not state itself. Where only plans are new, it comes into force
/// with the month of the first of them, or at once. Answers whether it is different now.
fn follow(own: &mut CatalogueDocument, newest: &CatalogueDocument, month: CycleId) -> bool {
    if own.effective < newest.effective && !has_same_prices(own, newest) {
        return false;
    }
    let has_parts = [&*own, newest].iter().any(|version| !version.plans.is_empty() || !version.shared.is_empty());
    let mut history = CatalogueHistory { versions: [(newest.effective, newest.clone())].into(), month, usage: None };
    history.put_version(own.clone());
    let merged = history.versions.into_values().next_back().filter(|merged| has_parts && merged != own);
    merged.map(|merged| *own = merged).is_some()
}

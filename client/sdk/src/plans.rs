//! Plans travel in their catalogue. So before documents are applied, a plan that comes alone gets the newest version of
//! its catalogue from the cluster, and a catalogue gets the plans that the cluster has of it. Shared contracts
//! and tax rates are treated like plans.

use std::collections::BTreeSet;

use reckoner_shard::base::id::CatalogueName;
use reckoner_shard::base::refusal::Reason;
use reckoner_shard::base::time::CycleId;
use reckoner_shard::pricing::document::CatalogueDocument;

use crate::client::Client;
use crate::error::Error;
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
    if [&*own, newest].iter().all(|one| one.plans.is_empty() && one.shared.is_empty()) {
        return false;
    }
    let bare = |document: &CatalogueDocument| CatalogueDocument {
        plans: Vec::new(),
        shared: Vec::new(),
        effective: CycleId::FIRST,
        ..document.clone()
    };
    let has_same_prices = own.effective <= newest.effective && bare(own) == bare(newest);
    if own.effective < newest.effective && !has_same_prices {
        return false;
    }

    let before = own.clone();
    let new_plans = own.plans.iter().filter(|plan| !newest.plans.contains(plan)).map(|plan| plan.effective.cycle());
    let new_terms = own.shared.iter().filter(|terms| !newest.shared.contains(terms)).map(|terms| terms.effective);
    let first_new = new_plans.chain(new_terms).min();
    let is_stated = |name: &str, from| before.plans.iter().any(|plan| (&*plan.name, plan.effective) == (name, from));
    own.plans.extend(newest.plans.iter().filter(|plan| !is_stated(&plan.name, plan.effective)).cloned());
    own.plans.sort_by(|one, other| (&one.name, one.effective).cmp(&(&other.name, other.effective)));
    let unstated = newest.shared.iter().filter(|terms| before.shared.iter().all(|own| own.key() != terms.key()));
    own.shared.extend(unstated.cloned());
    own.shared.sort_by(|one, other| one.key().cmp(&other.key()));
    if has_same_prices {
        own.effective = first_new.map_or(newest.effective, |first| first.min(month).max(newest.effective));
    }
    *own != before
}

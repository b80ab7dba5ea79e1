//! The effect of proposed documents on some slots. Customers on standard contracts are priced in bulk under a proposed
//! catalogue. Every other customer is priced by itself, as for a page of `Documents.Effect`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::{StreamExt as _, stream};
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_files::effect::{Proposal, as_of, effect_rows};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::customers::CycleState;
use reckoner_sdk::proto::{EffectPartRequest, EffectRow, EffectSummary};
use reckoner_shard::machine::invoicing::batch_rater::BatchRater;
use reckoner_shard::machine::invoicing::forecast::Forecaster;
use reckoner_shard::machine::pages::issued_month::{IssuedMonth, MonthPages};
use reckoner_shard::machine::record::customer::Customer;

use super::effect_totals::add_customer;
use super::slots::{CUSTOMER_PATIENCE, CUSTOMERS_AT_ONCE, SlotScan, top_in};
use crate::api::invoicing::overview::{effect_on, failed_effect, proposal_in};
use crate::api::invoicing::papers::offload;
use crate::api::wire;

/// Customers of one part: about a second of work.
const PART_CUSTOMERS: usize = 8_000;

/// The newest versions of a catalogue that are read. A customer on an older one is priced by itself.
const VERSIONS_MAX: usize = 4;

pub async fn compute(context: &Arc<Context>, request: EffectPartRequest) -> Result<EffectSummary, ApiError> {
    let asked = request.effect.unwrap_or_default();
    let (cycle, top) = (wire::cycle_named(&asked.cycle)?, top_in(asked.top));
    let proposal = Arc::new(proposal_in(context, asked.text).await?);
    let scan = SlotScan::begin(context, request.slots, PART_CUSTOMERS).await?;

    // The current versions of the proposed catalogues say which plans are new.
    let mut current = BTreeMap::new();
    for hash in current_versions(&scan, &proposal, cycle) {
        current.insert(hash, context.client.blob(&hash).await.map_err(ApiError::of_client)?);
    }
    let mut prices = ProposedPrices { proposal: proposal.clone(), cycle, current, compiled: BTreeMap::new() };
    let (mut sum, others) = scan.on_worker(move |scan| in_bulk(scan, &mut prices, top)).await?;

    let (client, offload) = (&context.client.with_deadline(CUSTOMER_PATIENCE), &offload(context));
    let one = |customer: AccountId| {
        let proposal = proposal.clone();
        async move {
            let rows = effect_on(client, offload, proposal, &customer, cycle).await;
            rows.unwrap_or_else(|error| vec![failed_effect(customer.to_string(), String::new(), &error)])
        }
    };
    let mut others = stream::iter(others).map(one).buffer_unordered(CUSTOMERS_AT_ONCE);
    while let Some(rows) = others.next().await {
        add_customer(&mut sum, rows, top);
    }
    Ok(EffectSummary { slots: scan.slot_count(), ..sum })
}

fn current_versions(scan: &SlotScan, proposal: &Proposal, cycle: CycleId) -> BTreeSet<Hash> {
    let versions = proposal.catalogues.iter().filter_map(|own| scan.view().catalogues.get(&own.name));
    let newest = versions.flat_map(|all| all.iter().filter(|own| own.effective <= cycle).rev().take(VERSIONS_MAX));
    newest.map(|version| version.hash).collect()
}

/// The proposed catalogues, compiled once for each version that they would replace.
struct ProposedPrices {
    proposal: Arc<Proposal>,
    cycle: CycleId,
    current: BTreeMap<Hash, bytes::Bytes>,
    /// By the current version and the start of the proposed one. `None`: it does not compile.
    compiled: BTreeMap<(Hash, CycleId), Option<Arc<Catalogue>>>,
}

impl ProposedPrices {
    /// `None` where the customer has to be priced by itself.
    fn effect_on(
        &mut self,
        forecaster: &mut Forecaster<'_>,
        customer: &Customer,
        issued: &IssuedMonth<'_>,
    ) -> Option<Vec<EffectRow>> {
        let month = forecaster.month(customer, issued)?;
        let (hash, name) = (month.catalogue_hash, customer.name());
        let before = forecaster.price(&month, &forecaster.blobs.catalogue(&hash)?)?;
        let Some(proposed) = self.proposal.catalogue_for(name, &customer.settings().catalogue) else {
            return Some(effect_rows(name, &before, &before));
        };
        let compiled = self.compiled.entry((hash, proposed.effective)).or_insert_with(|| {
            let current = CatalogueDocument::from_json(self.current.get(&hash)?).ok()?;
            Catalogue::read(&as_of(proposed, &current, self.cycle)).ok().map(Arc::new)
        });
        Some(effect_rows(name, &before, &forecaster.price(&month, compiled.as_ref()?)?))
    }
}

/// The effect on the customers that can be priced in bulk, and the names of all others that the documents apply to.
fn in_bulk(scan: &SlotScan, prices: &mut ProposedPrices, top: usize) -> (EffectSummary, Vec<AccountId>) {
    let (mut sum, mut others, rater) = (EffectSummary::default(), Vec::new(), &mut BatchRater::default());
    let (contents, blobs) = (|id: &_| scan.content(id), scan.context.catalogues.as_ref());
    let (proposal, cycle) = (prices.proposal.clone(), prices.cycle);
    for data in scan.slots() {
        let pages = MonthPages::read(data, cycle, &contents);
        let (issued, mut forecaster) = (pages.by_customer(), Forecaster { view: scan.view(), data, blobs, rater });
        for root in data.roots.iter() {
            let (name, catalogue) = (root.name().as_str(), data.catalogues[usize::from(root.catalogue())].as_str());
            if !proposal.concerns(name, catalogue) || scan.state(root, cycle) == CycleState::Absent {
                continue;
            }
            let unchanged = Some(root).filter(|_| !proposal.has_documents_of(name));
            match unchanged.and_then(|root| prices.effect_on(&mut forecaster, root, &issued)) {
                Some(rows) => add_customer(&mut sum, rows, top),
                None => others.push(root.name().clone()),
            }
        }
    }
    (sum, others)
}

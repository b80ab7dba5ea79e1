//! The meters of the catalogue versions that a query's records were counted under.

use std::sync::Arc;

use reckoner_cluster::peers::blobs;
use reckoner_cluster::routing::context::Context;
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::catalogue::{Catalogue, Meter};
use reckoner_runtime::error::ApiError;
use reckoner_shard::machine::query::View;

/// Catalogue versions, in the order in which they are searched for a meter.
pub(super) struct Meters(pub Vec<Arc<Catalogue>>);

impl Meters {
    /// Loads the version that priced a bill, those of `cycles` from the newest on, and the customer's newest version.
    pub async fn load(
        context: &Arc<Context>,
        (view, hierarchy): (&View, &Hierarchy),
        of_bill: Option<Hash>,
        cycles: &[CycleId],
    ) -> Result<Meters, ApiError> {
        let versions = view.catalogues.get(&hierarchy.catalogue).map_or(&[][..], Vec::as_slice);
        let hash_in = |cycle: &CycleId| {
            let version =
                versions.iter().rfind(|version| version.effective <= *cycle && version.is_for(&hierarchy.root));
            version.map(|version| version.hash)
        };
        let mut hashes = Vec::from_iter(of_bill);
        hashes.extend(cycles.iter().rev().chain([&CycleId::LAST]).filter_map(hash_in));
        hashes.dedup();

        let mut catalogues = Vec::new();
        for hash in hashes {
            blobs::catalogue(context, &hash).await.map_err(ApiError::unavailable)?;
            let catalogue = context.catalogues.load(&hash).map_err(|error| ApiError::unavailable(error.to_string()))?;
            catalogues.push(catalogue.ok_or_else(|| ApiError::unavailable("a catalogue is missing here; try again"))?);
        }
        Ok(Meters(catalogues))
    }

    /// Each version of a meter. A fee has a meter too, but no usage, so it is left out.
    pub fn versions<'a>(&'a self, id: &str) -> impl Iterator<Item = &'a Meter> {
        self.0.iter().filter_map(move |catalogue| catalogue.meters().get(catalogue.meter_by_id(id)?.0 as usize))
    }

    pub fn get(&self, id: &str) -> Option<&Meter> {
        self.versions(id).next()
    }

    /// The name of a meter's aggregation. It is empty if the meter is unknown.
    pub fn aggregation(&self, id: &str) -> &'static str {
        self.get(id).map_or("", |meter| meter.aggregation.rules().name)
    }

    /// Whether the `counted` of a meter's rows add up to its quantity.
    pub fn is_additive(&self, id: &str) -> bool {
        self.get(id).is_some_and(|meter| meter.aggregation.rules().is_additive)
    }
}

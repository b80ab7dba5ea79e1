//! Hashes of a catalogue's parts, so that compiled versions can be compared without their documents.

use serde::Serialize;
use xxhash_rust::xxh3::xxh3_128;

use crate::pricing::document::CatalogueDocument;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::pricing) struct Fingerprint {
    /// One hash for each SKU, price and service name, sorted.
    pub entries: Vec<u128>,
    pub plans: u128,
    /// The hash of everything else that can affect a bill's amounts.
    pub rest: u128,
}

impl Fingerprint {
    pub fn of(document: &CatalogueDocument) -> Fingerprint {
        // All fields are named, so that a new one cannot be forgotten.
        let CatalogueDocument {
            kind: _,
            effective: _,
            source: _,
            price_changes: _,
            waves: _,
            sign_up: _,
            self_service: _,
            skus,
            prices,
            services,
            name,
            currency,
            not_for,
            rounding,
            stages,
            meters,
            zones,
            pools,
            fees,
            plans,
            shared,
            issuer,
            terms,
        } = document;
        let mut entries: Vec<u128> =
            skus.iter().map(hash).chain(prices.iter().map(hash)).chain(services.iter().map(hash)).collect();
        entries.sort_unstable();
        let sellers = Vec::from_iter(services.iter().filter_map(|own| Some((&own.id, own.seller.as_ref()?))));
        let rest = hash(&(
            sellers, name, currency, not_for, rounding, stages, meters, zones, pools, fees, shared, issuer, terms,
        ));
        Fingerprint { entries, plans: hash(plans), rest }
    }
}

fn hash(part: &impl Serialize) -> u128 {
    xxh3_128(&serde_json::to_vec(part).expect("a document of strings serializes"))
}

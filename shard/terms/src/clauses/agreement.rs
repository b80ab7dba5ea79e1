//! A buyer's agreements with marketplace sellers: which of their services it may be charged for, and under which offer.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::work_counts::CONTRACT_PARSES;
use reckoner_core::pricing::catalogue::{Catalogue, MeterIndex};
use serde::{Deserialize, Serialize};

/// The offer of an agreement that names none.
pub const PUBLIC_OFFER: &str = "public";
/// Agreements of one contract.
pub const AGREEMENTS_MAX: usize = 1_000;

/// A buyer's agreement to be charged for a service of a marketplace seller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AgreementDocument {
    /// The id of a service that has a `seller` in the catalogue.
    pub service: String,
    /// The class of the offer, which selects the seller's commission rate. It does not change the buyer's price; for
    /// that, add clauses whose scope names the service. Default: `public`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offer: Option<String>,
}

/// Adds an agreement to a service's public offer and lists it as `accepted`, unless the service already has one.
pub fn accept_offer(agreements: &mut Vec<AgreementDocument>, accepted: &mut Vec<String>, service: &str) {
    if agreements.iter().any(|agreement| agreement.service == service) {
        return;
    }
    agreements.push(AgreementDocument { service: service.to_owned(), offer: None });
    accepted.retain(|listed| listed != service);
    accepted.push(service.to_owned());
}

/// The offers of a contract, by service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Agreements(BTreeMap<Arc<str>, Arc<str>>);

impl Agreements {
    pub const NONE: &Agreements = &Agreements(BTreeMap::new());

    pub fn of(documents: &[AgreementDocument]) -> Agreements {
        let entry = |own: &AgreementDocument| {
            (own.service.as_str().into(), own.offer.as_deref().unwrap_or(PUBLIC_OFFER).into())
        };
        Agreements(documents.iter().map(entry).collect())
    }

    /// Those of a stored contract, without parsing its clauses.
    pub fn in_contract(json: &[u8]) -> Agreements {
        #[derive(Deserialize)]
        struct ContractAgreements {
            #[serde(default)]
            agreements: Vec<AgreementDocument>,
        }
        CONTRACT_PARSES.add();
        serde_json::from_slice::<ContractAgreements>(json)
            .map(|own| Agreements::of(&own.agreements))
            .unwrap_or_default()
    }

    pub fn offer(&self, service: &str) -> Option<&Arc<str>> {
        self.0.get(service)
    }

    /// Each service with its offer.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(service, offer)| (&**service, &**offer))
    }

    /// Whether a meter's usage may be charged.
    #[inline]
    pub fn allow(&self, catalogue: &Catalogue, meter: MeterIndex) -> bool {
        !catalogue.has_seller(meter) || self.0.contains_key(&catalogue.meter(meter).service)
    }
}

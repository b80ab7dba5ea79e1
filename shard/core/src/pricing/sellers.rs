//! The services of a catalogue that belong to third-party sellers, and their meters and SKUs.

use std::sync::Arc;

use super::catalogue::{Catalogue, Meter, MeterIndex, Sellers, SkuIndex};
use super::document::CatalogueDocument;
use crate::base::id::AccountId;

/// The service of the two meters that count a seller's collected sales.
pub const MARKETPLACE: &str = "marketplace";
/// The usage types of those meters.
pub const PROCEEDS: &str = "proceeds";
pub const COMMISSION: &str = "commission";
/// Their attribute.
pub const OFFER: &str = "offer";

impl Sellers {
    pub fn of(document: &CatalogueDocument) -> Sellers {
        let sold = document.services.iter().filter_map(|own| Some((own.id.as_str().into(), own.seller.clone()?)));
        let mut sellers = Sellers { by_service: sold.collect(), ..Sellers::default() };
        sellers.services = sellers.by_service.keys().cloned().collect();
        sellers
    }

    /// Called once the meters know their SKUs, and again once fees have added their meters.
    pub fn index(&mut self, meters: &[Meter]) {
        if self.by_service.is_empty() {
            return;
        }
        self.has_seller = meters.iter().map(|meter| self.by_service.contains_key(&meter.service)).collect();
        for meter in meters {
            for sku in &meter.skus {
                self.sku_services.entry(*sku).or_default().insert(meter.service.clone());
            }
        }
    }

    /// Whether a pattern with a `*` covers a SKU, in a plan or free pool of this owner. `None` is the operator.
    pub fn is_owned_by(&self, sku: SkuIndex, owner: Option<&AccountId>) -> bool {
        self.services_of(sku).all(|service| self.by_service.get(service) == owner)
    }

    pub fn services_of(&self, sku: SkuIndex) -> impl Iterator<Item = &Arc<str>> {
        self.sku_services.get(&sku).into_iter().flatten()
    }
}

impl Catalogue {
    pub fn has_sellers(&self) -> bool {
        !self.sellers.by_service.is_empty()
    }

    /// `None` for the operator's own services.
    pub fn seller_of(&self, service: &str) -> Option<&AccountId> {
        self.sellers.by_service.get(service)
    }

    /// Whether a meter or a fee belongs to a seller's service.
    #[inline]
    pub fn has_seller(&self, meter: MeterIndex) -> bool {
        self.sellers.has_seller.get(meter.0 as usize).is_some_and(|own| *own)
    }

    /// The SKUs that pay a seller its proceeds. Only the sellers' own catalogue has any.
    pub fn proceeds_skus(&self) -> impl Iterator<Item = SkuIndex> {
        let meters = self.meters().iter().filter(|own| *own.service == *MARKETPLACE && *own.usage_type == *PROCEEDS);
        meters.flat_map(|own| own.skus.iter().copied())
    }

    /// The services that have a seller, in order.
    pub fn sellers_services(&self) -> impl Iterator<Item = &str> {
        self.sellers.services.iter().map(|service| &**service)
    }
}

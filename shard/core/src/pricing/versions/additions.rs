//! Finds usage without a price, and recognises catalogue versions that only add prices. Such a version cannot change
//! a price that was billed, so it may take effect in a closed cycle.

use crate::pricing::catalogue::{Catalogue, MeterIndex, Sku};
use crate::pricing::document::record::SIZE;
use crate::usage::series::Dimensions;

impl Catalogue {
    /// Whether no SKU can price a series of a meter. The size class of a record is only known once it is counted, so a
    /// series without one is not judged.
    pub fn lacks_price(&self, meter: MeterIndex, series: &Dimensions) -> bool {
        let own = self.meter(meter);
        let is_complete = || own.sizes().is_empty() || series.attributes.iter().any(|(name, _)| name == SIZE);
        self.sku_of(meter, &series.operation, &series.region, &series.attributes).is_none()
            && !own.chooses_tiers
            && is_complete()
    }

    /// Whether this version is `base` with more SKUs, and the prices and service names for them.
    pub fn extends(&self, base: &Catalogue) -> bool {
        let (own, known) = (&self.fingerprint, &base.fingerprint);
        (own.plans, own.rest) == (known.plans, known.rest)
            && self.skus().len() > base.skus().len()
            && known.entries.iter().all(|entry| own.entries.binary_search(entry).is_ok())
    }

    /// Whether this version may take effect in the past. `base` is the version that applies to its first cycle. Any
    /// `newest` version behind that must have the new SKUs already, or they would silently end where it begins.
    pub fn may_be_backdated(&self, base: &Catalogue, newest: &Catalogue) -> bool {
        let is_known = |sku: &Sku| [base, newest].iter().any(|own| own.sku_by_id(sku.id.as_str()).is_some());
        self.extends(base) && self.waves == base.waves && (base.hash == newest.hash || self.skus().iter().all(is_known))
    }
}

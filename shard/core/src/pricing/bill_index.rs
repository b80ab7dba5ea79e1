//! Tables that spare each bill a pass over the whole catalogue.

use super::catalogue::{Catalogue, MeterIndex, Price, PriceIndex, SkuIndex};
use super::document::pool::PoolPeriod;
use super::selector::Pattern;
use crate::base::id::AccountId;
use crate::usage::series::SeriesKey;

impl Catalogue {
    /// Whether a declared SKU prices a meter whose records add up.
    pub fn is_summed(&self, sku: SkuIndex) -> bool {
        self.meters().iter().any(|meter| meter.aggregation.rules().is_additive && meter.skus.contains(&sku))
    }

    /// Fills in the tables that follow from the finished meters and prices.
    pub(super) fn index_for_bills(&mut self) {
        self.first_meters = vec![None; self.skus.len()];
        for (meter, index) in self.meters.iter().zip(0..) {
            meter.skus.iter().for_each(|sku| _ = self.first_meters[sku.0 as usize].get_or_insert(MeterIndex(index)));
        }
        let yearly = self.prices.iter().zip(0..).filter(|(price, _)| price.period == PoolPeriod::ContractYear);
        self.yearly_prices = yearly.map(|(_, index)| PriceIndex(index)).collect();

        let mut ids: Vec<&str> = self.skus.iter().map(|sku| sku.id.as_str()).collect();
        ids.sort_unstable();
        self.sku_ranks = self.skus.iter().map(|sku| ids.partition_point(|id| *id < sku.id.as_str()) as u32).collect();
    }

    /// Sorts SKUs as their ids do: equal ids have equal ranks.
    pub fn sku_rank(&self, sku: SkuIndex) -> u32 {
        self.sku_ranks[sku.0 as usize]
    }

    /// The first meter that a SKU prices.
    pub fn first_meter(&self, index: SkuIndex) -> Option<MeterIndex> {
        self.first_meters[self.listed(index).0 as usize]
    }

    /// A series that a SKU would price, for what is due without one; empty where the SKU does not say.
    pub fn series_of(&self, index: SkuIndex, account: &AccountId) -> Option<(MeterIndex, SeriesKey)> {
        let number = self.first_meter(index)?;
        let (meter, matches) = (self.meter(number), &self.sku(index).matches);
        let exact = |pattern: &Pattern| pattern.exact().map_or(String::new(), |text| text.to_string());
        let attributes = matches.attributes.iter().map(|(name, pattern)| (name.to_string(), exact(pattern)));
        let (service, usage_type) = (meter.service.to_string(), meter.usage_type.to_string());
        let (operation, region) = (exact(&matches.operation), exact(&matches.region));
        let key = SeriesKey::new(account.clone(), service, usage_type, operation, region, attributes.collect());
        Some((number, key))
    }

    /// The prices whose pools last a contract year.
    pub fn yearly_prices(&self) -> impl Iterator<Item = &Price> {
        self.yearly_prices.iter().map(|index| self.price(*index))
    }

    pub fn has_free_pools(&self) -> bool {
        !self.pools.is_empty()
    }
}

//! One new price that a call sets, and its record, which lets it outlast older files.

use serde_json::json;

use crate::base::next_step::NextStep;
use crate::base::refusal::{Reason, Refusal};
use crate::base::time::Timestamp;
use crate::pricing::document::CatalogueDocument;
use crate::pricing::document::price::{PriceChange, PriceDocument, Rates};

/// The newest changes that a catalogue version remembers.
const PRICE_CHANGES_MAX: usize = 1_000;

impl CatalogueDocument {
    /// The stored form of `price_changes`, which is empty if there are none.
    pub fn price_changes_json(&self) -> Vec<u8> {
        match &self.price_changes[self.price_changes.len().saturating_sub(PRICE_CHANGES_MAX)..] {
            [] => Vec::new(),
            newest => serde_json::to_vec(newest).expect("a document of strings serializes"),
        }
    }

    /// Reads a stored version together with its `price_changes`.
    pub fn with_price_changes(json: &[u8], price_changes: &[u8]) -> serde_json::Result<CatalogueDocument> {
        let price_changes = if price_changes.is_empty() { Vec::new() } else { serde_json::from_slice(price_changes)? };
        Ok(CatalogueDocument { price_changes, ..serde_json::from_slice(json)? })
    }

    /// The price with this id, or that of the SKU with this id. A SKU with its own `rate` has none.
    pub fn price_of(&self, id: &str) -> Option<&PriceDocument> {
        let id = self.skus.iter().find(|sku| sku.id == id).map_or(Some(id), |sku| sku.price.as_deref())?;
        self.prices.iter().find(|price| price.id == id)
    }

    /// The rates of a SKU or price at a time.
    pub fn rates_at(&self, id: &str, time: Timestamp) -> Option<Rates> {
        let Some(price) = self.price_of(id) else {
            let rate = self.skus.iter().find(|sku| sku.id == id)?.rate.clone()?;
            return Some(Rates { rate: Some(rate), tiers: Vec::new() });
        };
        let change = price.changes.iter().rfind(|change| change.from <= time);
        let (rate, tiers) = change.map_or((&price.rate, &price.tiers), |change| (&change.rate, &change.tiers));
        Some(Rates { rate: rate.clone(), tiers: tiers.clone() })
    }
}

impl PriceChange {
    /// Sets the price, and lists the change in `price_changes` unless it changes nothing.
    pub fn record_in(&self, version: &mut CatalogueDocument) -> Result<(), Refusal> {
        let state = |version: &CatalogueDocument| {
            (version.rates_at(&self.id, self.change.from), version.price_of(&self.id).cloned())
        };
        let before = state(version);
        self.write_into(version)?;
        if before != state(version) {
            version.price_changes.push(PriceChange { replaced: before.0.unwrap_or_default(), ..self.clone() });
        }
        Ok(())
    }

    /// Sets the price.
    pub fn write_into(&self, version: &mut CatalogueDocument) -> Result<(), Refusal> {
        let change = self.change.clone();
        let own_rate = version.skus.iter_mut().find(|sku| sku.id == self.id).and_then(|sku| sku.rate.as_mut());
        if let Some((rate, new)) = own_rate.zip(change.rate.as_ref()).filter(|_| self.is_by_cycle) {
            rate.clone_from(new);
            return Ok(());
        }
        let price = self.price_in(version)?;
        if price.tiers.iter().any(|tier| tier.block.is_some() || tier.cap.is_some()) {
            let detail =
                format!("the tiers of price {} have a `block` or a `cap`; edit the catalogue instead", price.id);
            return Err(Refusal::new(Reason::InvalidValue, detail));
        }
        if self.is_by_cycle {
            price.changes.retain(|other| other.from > change.from);
            (price.rate, price.tiers) = (change.rate, change.tiers);
        } else {
            price.changes.retain(|other| other.from != change.from);
            price.changes.insert(price.changes.partition_point(|other| other.from < change.from), change);
        }
        Ok(())
    }

    /// A SKU's own `rate` first becomes a price, because only a price can have `changes`.
    fn price_in<'v>(&self, version: &'v mut CatalogueDocument) -> Result<&'v mut PriceDocument, Refusal> {
        let (id, CatalogueDocument { name, effective, skus, prices, .. }) = (&self.id, version);
        let mut price = id.clone();
        if let Some(sku) = skus.iter_mut().find(|sku| sku.id == *id) {
            if let Some(rate) = sku.rate.take() {
                let declared = json!({ "id": id, "model": "per_unit", "rate": rate });
                prices.push(serde_json::from_value(declared).expect("these are all required fields"));
            }
            price.clone_from(sku.price.get_or_insert_with(|| id.clone()));
        }
        if price != *id && skus.iter().filter(|sku| sku.price.as_ref() == Some(&price)).count() > 1 {
            let detail = format!(
                "SKU {id} shares price {price} with other SKUs; name {price} to change all of them, or give the SKU \
                 its own price in the catalogue"
            );
            return Err(Refusal::new(Reason::InvalidValue, detail));
        }
        prices.iter_mut().find(|declared| declared.id == price).ok_or_else(|| {
            let detail = format!(
                "the version of catalogue '{name}' from {effective} has no SKU or price '{id:.128}'; check the id in \
                 the catalogue"
            );
            Refusal::new(Reason::NotFound, detail).with_next_step(NextStep::ShowCatalogue)
        })
    }
}

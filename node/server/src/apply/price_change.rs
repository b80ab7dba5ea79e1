//! Writes one new price into every catalogue version that applies from its date.

use reckoner_sdk::source::catalogue_history::CatalogueHistory;
use reckoner_shard::base::refusal::{Reason, Refusal};
use reckoner_shard::base::time::CycleId;
use reckoner_shard::pricing::catalogue::Catalogue;
use reckoner_shard::pricing::document::CatalogueDocument;
use reckoner_shard::pricing::document_price::{ChangeDocument, Model, PriceDocument, TierDocument};
use serde_json::json;

/// A price's model, rate and tiers at one time.
type Rates = (Model, Option<String>, Vec<TierDocument>);

#[derive(Clone, Debug)]
pub(crate) struct PriceChange {
    /// The id of a SKU or of a price.
    pub id: String,
    /// The new rate or tiers, and their first day.
    pub change: ChangeDocument,
    /// The price starts with each customer's cycle of that month, whatever its billing day.
    pub is_by_cycle: bool,
}

impl PriceChange {
    pub fn apply(&self, history: &mut CatalogueHistory) -> Result<(), Refusal> {
        let (day, cycle) = (self.change.from, self.change.from.cycle());
        // The caller reports a catalogue that does not exist.
        let Some(first) = history.versions.keys().next() else { return Ok(()) };
        let too_early =
            || Refusal::new(Reason::EffectiveTooEarly, format!("the catalogue starts in {first}; choose a later date"));
        let base = history.at(cycle).ok_or_else(too_early)?.clone();
        let by_cycle = PriceChange { is_by_cycle: true, ..self.clone() };
        let mut version = by_cycle.edited(&base)?;
        if self.is_by_cycle {
            version.effective = cycle;
            // Such a version would record nothing, so a later change of an earlier cycle would override it.
            let (new, before) = (self.rates_at(&version, cycle), history.at(cycle.previous()));
            if self.rates_at(&base, cycle) == new && before.is_some_and(|before| self.rates_at(before, cycle) == new) {
                let detail = format!(
                    "{} already has this price before {cycle}; to end a temporary price, set the temporary price first",
                    self.id
                );
                return Err(Refusal::new(Reason::InvalidValue, detail));
            }
        } else {
            version = match self.edited(&base) {
                Ok(version) => version,
                Err(_) if day == cycle.start() && history.usage.is_some_and(|usage| usage.latest_billing_day == 1) => {
                    return by_cycle.apply(history);
                }
                Err(Refusal { reason, detail }) => {
                    let next = if day == cycle.start() { cycle } else { cycle.next() };
                    let detail = format!("{detail}. To start the price with a billing cycle, set `from` to {next}");
                    return Err(Refusal::new(reason, detail));
                }
            };
            // For customers with a later billing day, the date is in the cycle before.
            if let Some(Ok(earlier)) = history.at(cycle.previous()).map(|earlier| self.edited(earlier)) {
                history.versions.insert(earlier.effective, earlier);
            }
        }

        // A scheduled version follows unless it, or a later dated change, sets another price.
        for later in history.versions.range_mut(cycle.next()..).map(|(_, later)| later) {
            let start = later.effective;
            let old = self.rates_at(&base, start);
            if self.rates_at(later, start) != old || self.rates_at(&version, start) == old {
                break;
            }
            *later = self.edited(later)?;
        }
        history.versions.insert(version.effective, version);
        Ok(())
    }

    /// A valid copy of a version with the new price.
    fn edited(&self, version: &CatalogueDocument) -> Result<CatalogueDocument, Refusal> {
        let mut version = version.clone();
        self.write_into(&mut version)?;
        match Catalogue::compile(&version).err().into_iter().flatten().find(|problem| problem.is_error()) {
            Some(problem) => Err(Refusal::new(Reason::InvalidValue, problem.message)),
            None => Ok(version),
        }
    }

    fn write_into(&self, version: &mut CatalogueDocument) -> Result<(), Refusal> {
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

    fn rates_at(&self, version: &CatalogueDocument, cycle: CycleId) -> Option<Rates> {
        let price = self.price_in(&mut version.clone()).ok()?.clone();
        Some(match price.changes.into_iter().rfind(|change| change.from <= cycle.start()) {
            Some(change) => (price.model, change.rate, change.tiers),
            None => (price.model, price.rate, price.tiers),
        })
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
                "SKU {id} shares price {price} with other SKUs; name {price} to change all of them, or give the SKU its \
                 own price in the catalogue"
            );
            return Err(Refusal::new(Reason::InvalidValue, detail));
        }
        prices.iter_mut().find(|declared| declared.id == price).ok_or_else(|| {
            let detail = format!(
                "the version of catalogue '{name}' from {effective} has no SKU or price '{id:.128}'; check the id with \
                 'catalogue show'"
            );
            Refusal::new(Reason::NotFound, detail)
        })
    }
}

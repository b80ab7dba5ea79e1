//! Names one period of one subscription's fee. All subscriptions to a fee share an item on a bill, so the items of a
//! credit note have attributes that tell them apart.

use reckoner_core::base::id::SkuId;
use reckoner_core::usage::series::{Dimensions, SeriesKey};

use super::amounts::{ChargeKey, key_of};
use crate::body::bill::{BillBody, Line, Source};

const PREFIX: &str = "fee:";
const SUBSCRIPTION: &str = "fee:subscription";
const PERIOD: &str = "fee:period";
/// Marks the credit note that left nothing of the fee open.
const CREDITED: &str = "fee:credited";

/// The parts of a fee's key. The days are ISO dates, which sort as text.
#[derive(Clone, Copy)]
pub(super) struct FeeName<'k> {
    pub sku: &'k str,
    pub subscription: &'k str,
    pub from: &'k str,
    pub until: &'k str,
}

impl<'k> FeeName<'k> {
    /// `None` for any other charge.
    pub fn of(key: &'k ChargeKey) -> Option<FeeName<'k>> {
        let (from, until) = attribute(key, PERIOD)?.split_once("..")?;
        Some(FeeName { sku: key.1.as_str(), subscription: attribute(key, SUBSCRIPTION)?, from, until })
    }

    pub fn has_plan_of(self, other: FeeName<'_>) -> bool {
        self.sku.split('/').next() == other.sku.split('/').next()
    }

    pub fn has_subscription_of(self, other: FeeName<'_>) -> bool {
        self.position().zip(other.position()).is_some_and(|((id, _), (other_id, _))| id == other_id)
    }

    /// Whether it takes over time of an `old` fee of the same plan subscription. Such fees are numbered in the order in
    /// which they begin.
    pub fn succeeds(self, old: FeeName<'_>) -> bool {
        let Some(((id, number), (old_id, old_number))) = self.position().zip(old.position()) else { return false };
        let is_later =
            if self.has_plan_of(old) { self.sku == old.sku && number > old_number } else { number >= old_number };
        id == old_id && is_later && self.from < old.until
    }

    fn position(self) -> Option<(&'k str, u32)> {
        let (id, number) = self.subscription.rsplit_once('/')?;
        Some((id, number.parse().ok()?))
    }
}

/// The charge of a fee line.
pub(super) fn fee_key(body: &BillBody, line: &Line) -> Option<ChargeKey> {
    let Source::Fee { subscription, of, .. } = &line.source else { return None };
    let period = format!("{}..{}", of.from.date(), of.until.date());
    let names = [(SUBSCRIPTION.to_owned(), subscription.to_string()), (PERIOD.to_owned(), period)];
    Some(edited(&key_of(body.item(line)?), |attributes| attributes.extend(names)))
}

/// The item that a charge has on a bill.
pub(super) fn item_key(key: &ChargeKey) -> ChargeKey {
    match FeeName::of(key) {
        Some(_) => edited(key, |attributes| attributes.retain(|(name, _)| !name.starts_with(PREFIX))),
        None => key.clone(),
    }
}

pub(super) fn marked_in_full(key: &ChargeKey) -> ChargeKey {
    edited(key, |attributes| attributes.push((CREDITED.to_owned(), "in full".to_owned())))
}

/// The key without the mark of [`marked_in_full`], if it has that.
pub(super) fn unmarked(key: &ChargeKey) -> Option<ChargeKey> {
    attribute(key, CREDITED).map(|_| edited(key, |attributes| attributes.retain(|(name, _)| name != CREDITED)))
}

impl BillBody {
    /// The series that a line has on the bill that charged it.
    pub fn billed_series(&self, line: &Line) -> Option<SeriesKey> {
        Some(item_key(&key_of(self.item(line)?)).0)
    }

    /// Names the charge of a line alike on a bill and on its credit notes.
    pub fn charge_of(&self, line: &Line) -> Option<(SeriesKey, SkuId)> {
        let key = key_of(self.item(line)?);
        fee_key(self, line).or_else(|| unmarked(&key)).or(Some(key))
    }
}

fn attribute<'k>(key: &'k ChargeKey, wanted: &str) -> Option<&'k str> {
    key.0.attributes.iter().find(|(name, _)| name == wanted).map(|(_, value)| value.as_str())
}

fn edited((series, sku): &ChargeKey, edit: impl FnOnce(&mut Vec<(String, String)>)) -> ChargeKey {
    let mut dimensions = Dimensions::clone(&series.dimensions);
    edit(&mut dimensions.attributes);
    dimensions.attributes.sort();
    (SeriesKey { account: series.account.clone(), dimensions: dimensions.into() }, sku.clone())
}

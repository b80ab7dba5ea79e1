//! The omitted keys of catalogues, plans, shared contracts and tax rates.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_core::pricing::document::fee::{FeePeriod, Prorate};
use reckoner_core::pricing::document::plan::PlanDocument;
use reckoner_core::pricing::document::pool::PoolPeriod;
use reckoner_core::pricing::document::price::{PriceChange, PriceDocument, Rates};
use reckoner_core::pricing::document::{Aggregation, CatalogueDocument, MeterDocument};
use reckoner_core::pricing::postal::document::PostalRatesDocument;
use reckoner_core::pricing::shared_terms::SharedTerms;
use reckoner_terms::document::ClauseDocument;
use reckoner_terms::shared::document::InitialSubscriptionDocument;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::floors::{check_stages, complete_floors};
use super::notes::{Notes, keep};
use crate::source::stated_keys::{Keys, StatedKeys};

/// Completes a catalogue version, but not its plans and shared terms, from the version that it replaces.
pub fn complete_catalogue(
    version: &mut CatalogueDocument,
    keys: &StatedKeys,
    base: Option<&CatalogueDocument>,
    notes: &mut Notes,
) {
    let Some(keys) = &keys.of_document() else { return keep_same_calls(version, base) };
    let mut kept = Vec::new();
    if !keys.omits("stages") {
        let stored = base.filter(|base| base.effective == version.effective).and_then(|base| base.stages.as_deref());
        check_stages(&format!("catalogue '{}'", version.name), version.stages.as_deref(), stored, notes);
    }
    if let Some(base) = base {
        keep!(kept, keys, "", version, base, [rounding, stages, meters, skus, pools, fees, issuer, services, terms]);
        keep!(kept, keys, "", version, base, [waves, sign_up, self_service]);
        // The reader lists the zones that SKUs name.
        if version.zones.is_empty() {
            keep!(kept, keys, "", version, base, [zones]);
        }
        if keys.omits("prices") {
            let used = BTreeSet::from_iter(version.skus.iter().filter_map(|sku| sku.price.as_ref()));
            version.prices = base.prices.iter().filter(|price| used.contains(&price.id)).cloned().collect();
        }
        let list_of = |call: &PriceChange| if version.price_of(&call.id).is_some() { "prices" } else { "skus" };
        let calls = base.price_changes.iter().filter(|call| keys.omits(list_of(call)));
        version.price_changes = calls.cloned().collect();
    }

    let known = BTreeMap::from_iter(base.iter().flat_map(|base| &base.meters).map(|meter| (&meter.id, meter)));
    let omits_carry = |meter: &MeterDocument| is_gauge(meter) && keys.entry_omits("meters", &meter.id, "level/carry");
    for meter in version.meters.iter_mut().filter(|meter| omits_carry(meter)) {
        meter.level.carry = known.get(&meter.id).is_none_or(|known| known.level.carry);
        kept.extend((!meter.level.carry).then(|| format!("`carry: false` of meter {}", meter.id)));
    }
    complete_limits(&mut version.prices, keys, base.map_or(&[], |base| &base.prices), &mut kept);
    notes.add_kept(&format!("catalogue '{}'", version.name), &kept);
    if let Some(base) = base {
        keep_set_prices(version, base, notes);
        keep_dated_prices(version, keys, base, notes);
    }
    keep_same_calls(version, base);
}

/// A file that only catches up with the calls is no new version.
fn keep_same_calls(version: &mut CatalogueDocument, base: Option<&CatalogueDocument>) {
    let stated = (version.effective, &version.skus, &version.prices);
    if let Some(base) = base.filter(|base| stated == (base.effective, &base.skus, &base.prices)) {
        version.price_changes.clone_from(&base.price_changes);
    }
}

/// Repeats the calls that set a price, unless the file has itself changed the price that they replaced.
fn keep_set_prices(version: &mut CatalogueDocument, base: &CatalogueDocument, notes: &mut Notes) {
    let latest = BTreeMap::from_iter(base.price_changes.iter().map(|call| (&call.id, &call.change)));
    let is_in_force = |call: &&PriceChange| {
        let change = latest[&call.id];
        base.rates_at(&call.id, change.from) == Some(Rates { rate: change.rate.clone(), tiers: change.tiers.clone() })
    };
    let in_place = version.price_changes.clone();
    for call in base.price_changes.iter().filter(is_in_force).filter(|call| !in_place.contains(call)) {
        let day = call.change.from;
        let Some(stated) = version.rates_at(&call.id, day) else { continue };
        let is_scheduled = !call.is_by_cycle
            && day > version.effective.start()
            && stated.rate.is_some() == call.change.rate.is_some()
            && !has_change_on(version, call);
        if (stated == call.replaced || is_scheduled) && call.record_in(version).is_ok() {
            notes.kept.insert(kept_price(version, call));
        }
    }
}

/// A price that is otherwise the same keeps the `changes` that the file omits, from the version's first day on.
fn keep_dated_prices(version: &mut CatalogueDocument, keys: &Keys<'_>, base: &CatalogueDocument, notes: &mut Notes) {
    for price in base.prices.iter().filter(|price| !price.changes.is_empty()) {
        let stated = match version.price_of(&price.id) {
            Some(stated) => Some(Rates { rate: stated.rate.clone(), tiers: stated.tiers.clone() }),
            None => version.rates_at(&price.id, version.effective.start()),
        };
        let is_omitted = keys.omits("prices") || keys.entry_omits("prices", &price.id, "changes");
        if !is_omitted || stated != Some(Rates { rate: price.rate.clone(), tiers: price.tiers.clone() }) {
            continue;
        }
        let start = version.effective.start();
        for change in price.changes.iter().filter(|change| change.from >= start).cloned() {
            let dated = PriceChange { id: price.id.clone(), change, is_by_cycle: false, replaced: Rates::default() };
            if !has_change_on(version, &dated) && dated.write_into(version).is_ok() {
                notes.kept.insert(kept_price(version, &dated));
            }
        }
    }
}

fn has_change_on(version: &CatalogueDocument, PriceChange { id, change, .. }: &PriceChange) -> bool {
    version.price_of(id).is_some_and(|price| price.changes.iter().any(|other| other.from == change.from))
}

fn kept_price(version: &CatalogueDocument, PriceChange { id, change, .. }: &PriceChange) -> String {
    format!(
        "catalogue '{}' keeps the price of {id} from {}, which the file lacks; to change it, use 'catalogue set-price'",
        version.name,
        change.from.date()
    )
}

/// Completes versions of plans from the `stored` version of the same day, or else from the version before.
pub fn complete_plans<'p>(
    plans: impl IntoIterator<Item = &'p mut PlanDocument>,
    keys: &StatedKeys,
    stored: &[PlanDocument],
    notes: &mut Notes,
) {
    let mut known = BTreeMap::from_iter(stored.iter().map(|plan| ((plan.name.as_str(), plan.effective), plan)));
    let mut plans = Vec::from_iter(plans);
    plans.sort_by_key(|plan| plan.effective);
    for plan in plans {
        if let Some(keys) = &keys.of_plan(plan) {
            let previous = known.range(..=(plan.name.as_str(), plan.effective)).next_back().map(|(_, known)| *known);
            let previous = previous.filter(|previous| previous.name == plan.name).cloned();
            complete_plan(plan, keys, previous.as_ref(), notes);
        }
        known.insert((&plan.name, plan.effective), plan);
    }
}

fn complete_plan(plan: &mut PlanDocument, keys: &Keys<'_>, previous: Option<&PlanDocument>, notes: &mut Notes) {
    let mut kept = Vec::new();
    if let Some(previous) = previous {
        keep!(kept, keys, "", plan, previous, [anchor, trial_days, trial, notice_days, months, fees, allowances]);
        keep!(kept, keys, "", plan, previous, [prices, discounts, features, caps, reservation]);
    }
    complete_limits(&mut plan.prices, keys, previous.map_or(&[], |previous| &previous.prices), &mut kept);

    let omits_period = |id: &str| keys.entry_omits("allowances", id, "period");
    let is_pack = is_pack(plan);
    for allowance in plan.allowances.iter_mut().filter(|allowance| is_pack && omits_period(&allowance.id)) {
        let known = previous.iter().flat_map(|plan| &plan.allowances).find(|known| known.id == allowance.id);
        allowance.period = known.map_or(FeePeriod::Once, |known| known.period);
        match known {
            Some(_) => kept.push(format!("the `period` of allowance {}", allowance.id)),
            None => drop(notes.missing.insert(format!(
                "plan {} has only one-time fees, so allowance {} must say whether its units renew; set `period: once` \
                 for a pack, or `period: month`",
                plan.name, allowance.id
            ))),
        }
    }
    notes.add_kept(&format!("plan {}", plan.name), &kept);
}

fn complete_limits(prices: &mut [PriceDocument], keys: &Keys<'_>, known: &[PriceDocument], kept: &mut Vec<String>) {
    let known = known.iter().filter(|price| can_prorate(price));
    let known = BTreeMap::from_iter(known.map(|price| (&price.id, price.prorate_limits)));
    let is_open = |price: &PriceDocument| can_prorate(price) && keys.entry_omits("prices", &price.id, "prorate_limits");
    for price in prices.iter_mut().filter(|price| is_open(price)) {
        price.prorate_limits = known.get(&price.id).copied().unwrap_or(Prorate::Days);
        kept.extend((price.prorate_limits != Prorate::Days).then(|| format!("`prorate_limits` of price {}", price.id)));
    }
}

/// Completes versions of shared contracts and tax rates like those of plans.
pub fn complete_shared<'t>(
    all: impl IntoIterator<Item = &'t mut SharedTerms>,
    keys: &StatedKeys,
    stored: &[SharedTerms],
    notes: &mut Notes,
) {
    let mut known = BTreeMap::from_iter(stored.iter().map(|terms| (terms.key(), terms)));
    let mut all = Vec::from_iter(all);
    all.sort_by_key(|terms| terms.effective);
    for terms in all {
        let previous = known.range(..=terms.key()).next_back().map(|(_, known)| SharedTerms::clone(known));
        if let Some(keys) = &keys.of_shared(terms) {
            let previous = previous.filter(|known| known.name == terms.name);
            complete_shared_floors(terms, keys, previous.as_ref(), notes);
            complete_shared_subscriptions(terms, keys, previous.as_ref());
            previous.into_iter().for_each(|previous| complete_terms(terms, keys, &previous, notes));
        }
        known.insert(terms.key(), terms);
    }
}

fn complete_shared_floors(terms: &mut SharedTerms, keys: &Keys<'_>, previous: Option<&SharedTerms>, notes: &mut Notes) {
    let (stated, mut kept) = (shared_clauses(terms), Vec::new());
    let mut clauses = stated.clone();
    complete_floors(&mut clauses, keys, &previous.map(shared_clauses).unwrap_or_default(), &mut kept);
    if clauses != stated {
        terms.fields.insert("clauses".into(), json!(clauses));
    }
    notes.add_kept(&terms.to_string(), &kept);
}

fn complete_shared_subscriptions(terms: &mut SharedTerms, keys: &Keys<'_>, previous: Option<&SharedTerms>) {
    let read = |terms: &SharedTerms| {
        let list = terms.fields.get("subscriptions");
        list.and_then(|list| Vec::<InitialSubscriptionDocument>::deserialize(list).ok()).unwrap_or_default()
    };
    let (stated, known) = (read(terms), previous.map(read).unwrap_or_default());
    let mut subscriptions = stated.clone();
    for new in subscriptions.iter_mut().filter(|new| keys.entry_omits("subscriptions", &new.id, "at_once")) {
        new.at_once =
            new.sku.is_none() && known.iter().find(|known| known.id == new.id).is_none_or(|known| known.at_once);
    }
    if subscriptions != stated {
        terms.fields.insert("subscriptions".into(), json!(subscriptions));
    }
}

/// Empty if they cannot be read, which the check of the catalogue reports.
pub fn shared_clauses(terms: &SharedTerms) -> Vec<ClauseDocument> {
    terms.fields.get("clauses").and_then(|clauses| Vec::deserialize(clauses).ok()).unwrap_or_default()
}

fn complete_terms(terms: &mut SharedTerms, keys: &Keys<'_>, previous: &SharedTerms, notes: &mut Notes) {
    let mut kept = Vec::new();
    terms.fields.retain(|key, _| !keys.omits(key));
    for (key, value) in previous.fields.iter().filter(|(key, _)| keys.omits(key)) {
        terms.fields.insert(key.clone(), value.clone());
        kept.push(format!("`{key}`"));
    }
    // The order of the fields is part of the catalogue's hash.
    if terms.fields == previous.fields {
        terms.fields.clone_from(&previous.fields);
    }
    if keys.omits("postal_rates") {
        let is_replaced = previous.effective == terms.effective;
        let kept_rates = |rates: &Arc<PostalRatesDocument>| {
            if is_replaced { rates.clone() } else { PostalRatesDocument::unchanged().into() }
        };
        terms.postal_rates = previous.postal_rates.as_ref().map(kept_rates);
        kept.extend(terms.postal_rates.is_some().then(|| "`postal_rates`".to_owned()));
    }
    notes.add_kept(
        &terms.name.as_ref().map_or_else(|| "the TaxRates document".to_owned(), |_| terms.to_string()),
        &kept,
    );
}

/// A stored catalogue as a text that means the same in another cluster.
pub fn spell_out_catalogue(catalogue: &CatalogueDocument) -> Value {
    let mut text = json!(catalogue);
    for (at, meter) in catalogue.meters.iter().enumerate().filter(|(_, meter)| is_gauge(meter)) {
        text["meters"][at]["level"]["carry"] = meter.level.carry.into();
    }
    spell_out_limits(&catalogue.prices, &mut text);
    for (at, plan) in catalogue.plans.iter().enumerate() {
        text["plans"][at] = spell_out_plan(plan);
    }
    text
}

pub fn spell_out_plan(plan: &PlanDocument) -> Value {
    let mut text = json!(plan);
    spell_out_limits(&plan.prices, &mut text);
    for (at, allowance) in plan.allowances.iter().enumerate().filter(|_| is_pack(plan)) {
        text["allowances"][at]["period"] = json!(allowance.period);
    }
    text
}

fn spell_out_limits(prices: &[PriceDocument], text: &mut Value) {
    for (at, price) in prices.iter().enumerate().filter(|(_, price)| can_prorate(price)) {
        text["prices"][at]["prorate_limits"] = json!(price.prorate_limits);
    }
}

/// Records that state their share of the cycle leave no value to carry.
fn is_gauge(meter: &MeterDocument) -> bool {
    meter.aggregation == Aggregation::TimeWeighted && !meter.level.takes_shares()
}

fn can_prorate(price: &PriceDocument) -> bool {
    (price.minimum.is_some() || price.maximum.is_some())
        && price.pool.as_ref().is_none_or(|pool| pool.period == PoolPeriod::Cycle)
}

fn is_pack(plan: &PlanDocument) -> bool {
    !plan.fees.is_empty() && plan.fees.iter().all(|fee| fee.period == FeePeriod::Once)
}

//! Warns of price changes that do not reach as far as their author probably expects.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::time::{DAY, Timestamp};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::RepricedUsage;

use super::catalogue_versions::CatalogueVersions;
use crate::routing::context::Context;
use crate::routing::shard_facts;

const SKUS_LISTED: usize = 5;
const CUSTOMERS_LISTED: usize = 100;

/// The warnings for a `version` that replaces `base`. `versions` includes all versions of its job.
pub async fn of_version(
    context: &Arc<Context>,
    (base, version): (&Catalogue, &Catalogue),
    versions: &CatalogueVersions<'_>,
) -> Result<Vec<String>, ApiError> {
    let next = versions.after(version).await?.filter(|next| !versions.is_added(next));
    let warnings = [
        missed_customers(context, base, version, versions).await?,
        next.and_then(|next| undone_later(base, version, &next)),
        dropped_change(base, version),
    ];
    Ok(warnings.into_iter().flatten().collect())
}

/// One warning for each catalogue.
pub fn of_repriced(usage: &[RepricedUsage]) -> Vec<String> {
    let mut by_catalogue: BTreeMap<&str, Vec<&RepricedUsage>> = BTreeMap::new();
    usage.iter().for_each(|entry| by_catalogue.entry(&entry.catalogue).or_default().push(entry));
    let warning = |(name, entries): (&str, Vec<&RepricedUsage>)| {
        Some(format!(
            "this change to catalogue '{name}' reprices usage that is already counted, for {} from cycle {}; to keep \
             the old price for that usage, start the new price on a later day with 'catalogue set-price'",
            listed(entries.iter().map(|entry| entry.sku.as_str()))?,
            entries.iter().map(|entry| &entry.cycle).min()?
        ))
    };
    by_catalogue.into_iter().filter_map(warning).collect()
}

/// Names the customers whose cycle stays in shadow although their wave goes live.
pub fn of_cut_over(mut cycles: Vec<String>) -> Option<String> {
    cycles.sort_unstable();
    cycles.dedup();
    let more = cycles.len().saturating_sub(CUSTOMERS_LISTED);
    cycles.truncate(CUSTOMERS_LISTED);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    (!cycles.is_empty()).then(|| {
        format!(
            "these customers already have a shadow bill, so their cycle stays in shadow after the cut-over: {}{more}; \
             let the old system bill those cycles",
            cycles.join(", ")
        )
    })
}

/// A new dated price lies in an earlier cycle for some customers, and that cycle's version lacks it.
async fn missed_customers(
    context: &Arc<Context>,
    base: &Catalogue,
    version: &Catalogue,
    versions: &CatalogueVersions<'_>,
) -> Result<Option<String>, ApiError> {
    let is_new = |(sku, day): &(&str, Timestamp)| {
        let is_past = *day < version.effective.start() && base.change_dates(sku).any(|known| known == *day);
        *day < version.effective.end() && !is_past && !version.has_same_price(base, sku, *day)
    };
    let changes = Vec::from_iter(dated_changes(version).filter(is_new));
    if changes.is_empty() {
        return Ok(None);
    }
    let usage = shard_facts::catalogue_use(context, &version.name).await?;
    for (sku, day) in changes {
        let cycle = usage.first_cycle_with(day);
        let Some(earlier) = versions.at(version.name.as_str(), cycle).await? else { continue };
        if cycle < version.effective && earlier.sku_by_id(sku).is_some() && !earlier.has_same_price(version, sku, day) {
            return Ok(Some(format!(
                "the price change of SKU {sku} on {} misses customers whose billing day puts that date in cycle \
                 {cycle}; also apply the change with `effective: {cycle}`, or use 'catalogue set-price'",
                day.date()
            )));
        }
    }
    Ok(None)
}

fn undone_later(base: &Catalogue, version: &Catalogue, next: &Catalogue) -> Option<String> {
    let is_undone = |sku: &&str| {
        let changed_at = version.first_price_difference(base, sku, next.effective.start());
        changed_at.is_some_and(|at| next.has_same_price(base, sku, at))
    };
    Some(format!(
        "the later version of catalogue '{}' from {} undoes the new price of {}; to keep the new price, change that \
         version too, or use 'catalogue set-price'",
        version.name,
        next.effective,
        listed(skus(version).filter(is_undone))?
    ))
}

/// A file that was written before a dated change brings the earlier price back.
fn dropped_change(base: &Catalogue, version: &Catalogue) -> Option<String> {
    let (sku, day) = dated_changes(base).find(|(sku, day)| {
        version.change_dates(sku).all(|kept| kept != *day)
            && version.has_same_price(base, sku, Timestamp(day.0 - DAY))
            && !version.has_same_price(base, sku, version.effective.start().max(*day))
    })?;
    Some(format!(
        "this version of catalogue '{}' undoes the price change of SKU {sku} on {}; to keep that change, add it to the \
         price's `changes`",
        version.name,
        day.date()
    ))
}

fn skus(catalogue: &Catalogue) -> impl Iterator<Item = &str> {
    catalogue.skus().iter().map(|sku| sku.id.as_str())
}

fn dated_changes(catalogue: &Catalogue) -> impl Iterator<Item = (&str, Timestamp)> {
    skus(catalogue).flat_map(|sku| catalogue.change_dates(sku).map(move |day| (sku, day)))
}

/// `None` if there are no SKUs.
fn listed<'a>(skus: impl Iterator<Item = &'a str>) -> Option<String> {
    let mut skus = Vec::from_iter(skus);
    skus.sort_unstable();
    skus.dedup();
    match skus.len() {
        0 => None,
        1 => Some(format!("SKU {}", skus[0])),
        2..=SKUS_LISTED => Some(format!("SKUs {}", skus.join(", "))),
        count => Some(format!("SKUs {} and {} more", skus[..SKUS_LISTED].join(", "), count - SKUS_LISTED)),
    }
}

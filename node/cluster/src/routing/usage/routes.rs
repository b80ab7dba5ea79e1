//! Looks up where each account's usage goes: in the node's cache, and else in the shards.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_core::account::directory::Membership;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::catalogue::{Catalogue, MeterIndex};
use reckoner_core::usage::series::Dimensions;
use reckoner_runtime::error::ApiError;
use reckoner_shard::machine::state::Blobs as _;

use super::route_cache::{Destination, Route};
use crate::peers::blobs;
use crate::routing::context::Context;
use crate::routing::{directory, roster};

/// The route of each account, or `None` for an unknown one. With `fresh`, every change that was acknowledged before
/// the call is seen.
pub async fn look_up(
    context: &Arc<Context>,
    accounts: &[&str],
    fresh: bool,
) -> Result<Vec<Option<Arc<Route>>>, ApiError> {
    let mut routes = if fresh { vec![None; accounts.len()] } else { context.routes.get_all(accounts) };
    let missing = accounts.iter().zip(&routes).filter(|(_, route)| route.is_none());
    let mut missing: Vec<AccountId> = missing.filter_map(|(account, _)| AccountId::new(account).ok()).collect();
    if missing.is_empty() {
        return Ok(routes);
    }
    missing.sort_unstable();
    missing.dedup();

    let found = ask(context, &missing, fresh).await?;
    context.routes.put_all(&missing, &found);
    for (account, route) in accounts.iter().zip(&mut routes).filter(|(_, route)| route.is_none()) {
        *route = missing.binary_search_by(|own| own.as_str().cmp(account)).ok().and_then(|at| found[at].clone());
    }
    Ok(routes)
}

/// Whether no later version of this catalogue has been registered, as far as this node knows.
pub fn is_newest(context: &Context, catalogue: &Catalogue) -> bool {
    context.meta.state().catalogue(catalogue.name.as_str()).is_some_and(|row| row.hash[..] == catalogue.hash)
}

/// Whether usage has no price. A cached route may have an old `catalogue`, so the newest version has the last word.
pub fn is_unpriced(context: &Context, catalogue: &Catalogue, meter: MeterIndex, usage: &Dimensions) -> bool {
    let in_newest = || {
        let hash = Hash::try_from(&context.meta.state().catalogue(catalogue.name.as_str())?.hash[..]).ok()?;
        let newest = context.catalogues.catalogue(&hash)?;
        Some(newest.lacks_price(newest.meter_by_id(catalogue.meter(meter).id.as_str())?, usage))
    };
    catalogue.lacks_price(meter, usage) && in_newest().unwrap_or(true)
}

async fn ask(context: &Arc<Context>, accounts: &[AccountId], fresh: bool) -> Result<Vec<Option<Arc<Route>>>, ApiError> {
    let memberships = directory::memberships(context, accounts, fresh).await?;
    let customers: BTreeSet<AccountId> = memberships.iter().flatten().map(|own| own.root.clone()).collect();
    let versions = roster::newest_catalogues(context, customers, fresh).await?;

    let hash_of = |customer: &AccountId| Hash::try_from(&versions.get(customer)?.hash[..]).ok();
    let mut compiled = BTreeMap::new();
    for hash in versions.values().filter_map(|version| Hash::try_from(&version.hash[..]).ok()) {
        if let Entry::Vacant(entry) = compiled.entry(hash) {
            if context.catalogues.catalogue(&hash).is_none() {
                blobs::catalogue(context, &hash).await.map_err(ApiError::unavailable)?;
            }
            entry.insert(context.catalogues.catalogue(&hash));
        }
    }

    let destination = |Membership { root, period }: Membership| Destination {
        catalogue: hash_of(&root).and_then(|hash| compiled[&hash].clone()),
        slot: slot_of(root.as_str()),
        customer: root,
        period,
    };
    let route = |(account, memberships): (&AccountId, Vec<Membership>)| {
        Route::new(account.clone(), memberships.into_iter().map(destination)).map(Arc::new)
    };
    Ok(accounts.iter().zip(memberships).map(route).collect())
}

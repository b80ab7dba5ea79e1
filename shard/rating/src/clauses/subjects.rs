//! Priced series as the scopes of clauses see them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::scope::{Granularity, Subject};
use reckoner_terms::contract::Contract;

use crate::usage::usage_stage::PricedSeries;

#[inline]
pub(crate) fn subject_of<'d>(catalogue: &'d Catalogue, used: &'d PricedSeries<'_>) -> Subject<'d> {
    Subject {
        sku: catalogue.sku(used.sku).id.as_str(),
        dimensions: &used.series.dimensions,
        account: used.series.account.as_str(),
        group: used.group.map_or("", |group| group.as_str()),
        payer: used.payer.as_str(),
        at: used.at,
        has_seller: catalogue.has_seller(used.measured.meter),
    }
}

/// By exclusive group: how narrow the narrowest clause is that holds for each series. It is found out once, so that
/// each clause of a group looks at one number a series.
pub fn narrowest<'a>(
    contract: &'a Contract,
    cycle: CycleId,
    catalogue: &Catalogue,
    used: &[PricedSeries<'_>],
) -> BTreeMap<&'a Arc<str>, Vec<Granularity>> {
    if contract.clauses.iter().all(|clause| clause.exclusive_group.is_none()) {
        return BTreeMap::new();
    }
    let groups: BTreeSet<&Arc<str>> =
        contract.clauses.iter().filter_map(|clause| clause.exclusive_group.as_ref()).collect();
    let of_series = |group: &Arc<str>| {
        used.iter().map(|used| contract.narrowest(group, cycle, &subject_of(catalogue, used), |_| true)).collect()
    };
    groups.into_iter().map(|group| (group, of_series(group))).collect()
}

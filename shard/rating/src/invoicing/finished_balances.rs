//! Deletes the balances of past periods and of expired lots.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::ClauseId;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::CycleId;
use reckoner_terms::balance::BalanceKey;
use reckoner_terms::balance::BalanceKind::{
    Breakage, Expiry, Forfeited, Prepayment, Purchase, Refunded, RefundedUse, ReversedUse,
};

/// Deletes the balances that no cycle from `open` on looks at.
pub(super) fn drop_finished(balances: &mut BTreeMap<BalanceKey, Money>, open: CycleId) {
    let mut lots = BTreeSet::new();
    for (key, _) in balances.extract_if(.., |key, _| key.is_over(open)) {
        match key.kind {
            Expiry => drop(lots.insert(key.of.to_string())),
            Breakage => lots.extend(key.valued().map(|(id, _)| id)),
            _ => {}
        }
    }
    if lots.is_empty() {
        return;
    }
    for id in lots.iter().filter_map(|id| ClauseId::new(id).ok()) {
        balances.remove(&BalanceKey::prepaid_shortfalls(&id));
    }
    balances.retain(|key, _| match key.kind {
        _ if key.period.is_some() => true,
        Prepayment | Purchase | Refunded | RefundedUse | Forfeited | ReversedUse => !lots.contains(&*key.of),
        _ => key.valued().is_none_or(|(id, _)| !lots.contains(&id)),
    });
}

//! Sums of postings.

use std::collections::BTreeMap;

use reckoner_core::base::money::Money;
use reckoner_terms::balance::BalanceKey;

/// Amounts by balance.
pub(crate) type Balances = BTreeMap<BalanceKey, Money>;

pub(crate) fn amount_of(balances: &Balances, key: &BalanceKey) -> Money {
    balances.get(key).copied().unwrap_or_default()
}

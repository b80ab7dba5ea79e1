//! Sums of postings.

use std::collections::BTreeMap;

use crate::base::money::Money;
use crate::contract::balance::BalanceKey;

/// Amounts by balance.
pub(in crate::billing) type Balances = BTreeMap<BalanceKey, Money>;

pub(in crate::billing) fn amount_of(balances: &Balances, key: &BalanceKey) -> Money {
    balances.get(key).copied().unwrap_or_default()
}

//! What refunds have paid back of charges that later bills give back by themselves
//! (docs/pricing/rules/credit-notes.md): the same money is never paid back twice.

use std::collections::BTreeMap;

use super::exact::{Exact, whole};

/// What other bills have posted, from where one cycle stands.
#[derive(Clone, Copy)]
pub struct Others<'a> {
    pub earlier: &'a BTreeMap<String, Exact>,
    pub later: &'a BTreeMap<String, Exact>,
    /// Those of the cycle itself so far.
    pub own: &'a BTreeMap<String, Exact>,
}

/// The balance of the credit notes for a payment.
pub fn refunded(name: &str) -> String {
    match name.split_once('/').expect("a balance has a kind") {
        ("pool_paid", of) => format!("refunded/{}", of.replacen('/', "%2Fpool/", 1)),
        (_, of) => format!("refunded/{of}"),
    }
}

/// What was posted to a balance.
pub fn of(balances: &BTreeMap<String, Exact>, name: &str) -> Exact {
    balances.get(name).cloned().unwrap_or_else(|| whole(0))
}

/// What stays with the seller of an amount that comes back in a cycle: as much as refunds paid back and no bill has
/// kept yet. What the cycle's earlier bills gave back or kept is settled.
pub fn kept(others: Others<'_>, name: &str, back: &Exact) -> Exact {
    kept_of(others, &refunded(name), back, &-of(others.own, name))
}

/// The same of all that one balance of refunds is for: what comes back, and what the cycle's earlier bills had given.
pub fn kept_of(others: Others<'_>, refunds: &str, back: &Exact, given: &Exact) -> Exact {
    let kept = -of(others.own, refunds);
    let open = of(others.earlier, refunds) + of(others.later, refunds) - &kept;
    let more = (back - given).min(open).max(whole(0));
    (kept + more).min(back.clone()).max(whole(0))
}

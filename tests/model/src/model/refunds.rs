//! What refunds have paid back of charges that later bills give back by themselves (decision 16): the same money is
//! never paid back twice.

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

/// The balance of what refunds paid back of another one; fees that a payer paid in one cycle up to the same time have
/// one together.
pub fn refunded(name: &str) -> String {
    let (kind, of) = name.split_once('/').expect("a balance has a kind");
    match of.split('/').collect::<Vec<_>>()[..] {
        [_, period, payer] if ["paid_ahead", "pool_paid"].contains(&kind) => {
            format!("refunded/*/{}-01{}/{payer}", &period[..7], until(period))
        }
        _ => format!("refunded/{of}"),
    }
}

/// The day on which a fee's period ends, with the dots before it.
fn until(period: &str) -> &str {
    period[period.find("..").expect("a period")..].trim_end_matches("T00:00:00Z")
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

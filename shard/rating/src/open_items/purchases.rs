//! The limit and the postings of a credit note for the purchase of a prepayment.

use reckoner_core::base::money::Money;
use reckoner_terms::balance::{BalanceKey, BalanceKind};

use super::amounts::{Amounts, ByCharge, MinorUnit, priced, scaled};
use super::balances::Balances;
use super::charges::Charges;
use crate::body::bill::{BalanceChange, BillBody};
use crate::invoicing::kind::Refund;

/// The postings that note a net amount against open balances, one after the other.
pub(crate) fn noted(
    mut net: Money,
    open: impl Iterator<Item = (BalanceKey, Money)>,
    posted: &Balances,
) -> Vec<BalanceChange> {
    let note = |(key, open): (BalanceKey, Money)| {
        let change = open.min(net).max(Money::ZERO);
        net.0 -= change.0;
        BalanceChange { before: posted.get(&key).copied().unwrap_or_default(), key, change }
    };
    open.map(note).filter(|own| !own.change.is_zero()).collect()
}

/// What no refund has paid back yet of each prepayment that a bill charged: first what it could still pay for, then
/// what it has paid for. `None` on overflow.
pub(crate) fn purchases(billed: &BillBody, posted: &Balances) -> Option<Vec<(BalanceKey, Money)>> {
    let of = |key: &BalanceKey| posted.get(key).copied().unwrap_or_default();
    let mut open = Vec::new();
    for own in billed.balances.iter().filter(|own| own.key.kind == BalanceKind::Purchase) {
        let (unused, used) = (own.key.refunded(), own.key.refunded_use());
        let drawn = of(&BalanceKey { kind: BalanceKind::Prepayment, ..own.key.clone() });
        let drawn = drawn.checked_add(of(&own.key.forfeited()))?.max(of(&used));
        let whole = of(&own.key).checked_sub(of(&unused))?.checked_sub(of(&used))?;
        let whole = whole.clamp(Money::ZERO, own.change.max(Money::ZERO));
        let left = of(&own.key).checked_sub(of(&unused))?.checked_sub(drawn)?.clamp(Money::ZERO, whole);
        open.extend([(unused, left), (used, whole.checked_sub(left)?)]);
    }
    Some(open)
}

/// The most that a request returns of the prepayment of a balance.
pub(super) fn limit_of(asked: &Refund, balance: &BalanceKey) -> Option<Money> {
    asked.unspent.iter().find(|(clause, _)| *clause.as_str() == *balance.of).map(|(_, amount)| *amount)
}

/// Lowers the `gross` amounts of the `open` purchases of a bill to their unspent parts, and returns the sum that it
/// takes off. `bought` is the result of [`purchases`]. `None` on overflow.
pub(super) fn limit_purchases(
    gross: &mut ByCharge,
    (billed, open): (&BillBody, &Amounts),
    (bought, charges): (&[(BalanceKey, Money)], &Charges),
    (asked, unit): (&Refund, MinorUnit),
) -> Option<i128> {
    let mut spent = 0;
    for [(key, unused), _] in bought.as_chunks().0 {
        let Some(limit) = limit_of(asked, key) else { continue };
        let purchase = BalanceKey::new(BalanceKind::Purchase, &key.of);
        let whole = priced(billed, charges.of_balance(&purchase).map(|charge| open.net_of(charge)).sum())?.0;
        let unspent = limit.min(*unused).0.max(0);
        for charge in charges.of_balance(&purchase).filter(|_| unspent < whole) {
            let Some(amount) = gross.get_mut(charge).filter(|amount| **amount > 0) else { continue };
            let most = unit.clean(scaled(*amount, unspent, whole)) / unit.0 * unit.0;
            (spent, *amount) = (spent + *amount - most, most);
        }
    }
    Some(spent)
}

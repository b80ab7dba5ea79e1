//! The charges of a bill that later bills can reverse, and the amount that they have reversed.
//!
//! A proration credit, an annual tier rebate and a reduced shortfall each reverse part of an earlier charge. The open
//! amount of a bill is its payable less these reversals and its refunds, and a further refund is limited to it.
//! Charges are derived from bill bodies and posted balances, so they need no state of their own.

use std::collections::BTreeMap;

use reckoner_core::base::money::{Money, Rate, checked_sum};
use reckoner_core::base::wide::Rounding;
use reckoner_terms::balance::{BalanceKey, BalanceKind};

use crate::adjustments::paid_terms::taxes_of;
use crate::adjustments::returned::PaidTax;
use crate::body::bill::{BalanceChange, BillBody};
use crate::open_items::purchases::purchases;

pub(crate) type Balances = BTreeMap<BalanceKey, Money>;

/// A charge that was paid in money and that later bills can reverse.
pub(crate) struct Charge {
    /// The balance that records it.
    pub key: BalanceKey,
    /// The part that later bills have paid back in money, in the catalogue's currency and as it was priced: with taxes
    /// that are included in the price, and without those that are added to it.
    pub reversed: Money,
    /// The taxes of the charge. An included tax has a negative share.
    pub taxes: Vec<PaidTax>,
}

/// Whether a posting records a charge that later bills can reverse.
pub(super) fn can_return(posting: &&BalanceChange) -> bool {
    matches!(posting.key.kind, BalanceKind::PaidAhead | BalanceKind::PoolPaid | BalanceKind::Shortfall)
}

/// The reversible charges of `billed` and of `others`, which are bills and refunds of the same payer and cycle.
/// `posted` has the postings of all documents so far. Machine version 1 did not count the credit notes that were
/// transferred to a fee, which `with_transfers` does. `None` on overflow.
pub(super) fn reversed_charges(
    billed: &BillBody,
    others: &[&BillBody],
    posted: &Balances,
    with_transfers: bool,
) -> Option<Vec<Charge>> {
    let (refunds, bills): (Vec<&BillBody>, Vec<&BillBody>) =
        std::iter::once(billed).chain(others.iter().copied()).partition(|own| own.refund.is_some());
    let balance = |key: &BalanceKey| posted.get(key).copied().unwrap_or_default();
    let mut charged = Balances::new();
    for posting in bills.iter().flat_map(|bill| &bill.balances).filter(can_return) {
        let sum = charged.entry(posting.key.clone()).or_default();
        *sum = sum.checked_add(posting.change)?;
    }

    // A reversal absorbs earlier refunds of its charge and pays out only the rest. Charges can share a refund balance.
    let (mut absorbed, mut charges) = (Balances::new(), Vec::new());
    for (key, amount) in charged.into_iter().filter(|(_, amount)| *amount > Money::ZERO) {
        let refunded = key.refunded();
        if !absorbed.contains_key(&refunded) {
            let transfers = bills.iter().filter(|_| with_transfers).flat_map(|bill| bill.transferred_credits());
            let postings = refunds.iter().flat_map(|refund| &refund.balances).chain(transfers);
            let postings = postings.filter(|own| own.key == refunded);
            let sum = checked_sum(postings.map(|own| own.change))?.checked_sub(balance(&refunded))?;
            absorbed.insert(refunded.clone(), sum.max(Money::ZERO));
        }
        let unassigned = absorbed.entry(refunded).or_default();
        let whole = amount.checked_sub(balance(&key).clamp(Money::ZERO, amount))?;
        let own = whole.min(*unassigned);
        *unassigned = unassigned.checked_sub(own)?;
        charges.push(Charge { reversed: whole.checked_sub(own)?, taxes: taxes_of(posted, &key), key });
    }
    Some(charges)
}

/// The amount that the payer received for the reversals, in the bill's currency. Each reversal has the taxes and the
/// exchange rate of its charge. `None` on overflow.
pub(super) fn reversed_gross(billed: &BillBody, charges: &[Charge]) -> Option<Money> {
    let (decimals, mut gross) = (billed.currency.minor_unit() as i32, Money::ZERO);
    for Charge { reversed, taxes, .. } in charges {
        let net = billed.exchange.as_ref().map_or(Some(*reversed), |exchange| exchange.converted(*reversed))?;
        gross = gross.checked_add(net)?;
        for added in taxes.iter().filter(|tax| tax.share > Rate::ZERO) {
            gross = gross.checked_add(net.share(added.share)?.round(decimals, Rounding::HalfUp)?)?;
        }
    }
    gross.round(decimals, Rounding::HalfUp)
}

/// The amounts of a bill that may still come back or pay for something, by the balance that notes credit notes against
/// them, and in the order in which a credit note takes them. `None` on overflow.
pub(crate) fn open_balances(billed: &BillBody, posted: &Balances) -> Option<Vec<(BalanceKey, Money)>> {
    let mut open: Vec<(BalanceKey, Money)> = Vec::new();
    for own in billed.balances.iter().filter(can_return).filter(|own| own.change > Money::ZERO) {
        let key = own.key.refunded();
        let stays = posted.get(&own.key).copied().unwrap_or_default().clamp(Money::ZERO, own.change);
        match open.iter_mut().find(|(known, _)| *known == key) {
            Some((_, sum)) => *sum = sum.checked_add(stays)?,
            None => open.push((key, stays)),
        }
    }
    for (key, sum) in &mut open {
        let unmet = posted.get(key).copied().unwrap_or_default();
        *sum = sum.checked_sub(unmet)?.max(Money::ZERO);
    }
    open.extend(purchases(billed, posted)?);
    Some(open)
}

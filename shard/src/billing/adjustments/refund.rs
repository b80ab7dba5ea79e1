//! What of a bill is paid back (BILLING.md decision 16): a document of one line that names the bill. It is no part of
//! what a cycle's bills sum to. Of what later bills would give back by themselves, a fee paid in advance, a
//! pool of a contract year or a commitment's shortfall, and of a prepayment that is not used up, it notes what it has
//! paid back already, so that nothing is paid back twice.

mod charges;
mod v1;

use std::collections::BTreeMap;
use std::sync::Arc;

use self::charges::{can_return, reversed_charges, reversed_gross};
use super::refunded_taxes::RefundedTaxes;
use crate::base::money::{Money, checked_sum};
use crate::base::wide::{Rounding, multiply_divide};
use crate::billing::body::bill::{BalanceChange, BillBody, FIRST_MACHINE, Line, RefundedBill, Source};
use crate::billing::body::codec::{body_hash, encode};
use crate::billing::invoicing::kind::Refund;
use crate::contract::balance::{BalanceKey, BalanceKind};
use crate::pricing::order::Stage;

/// The text of a line that keeps what refunds have paid back before.
pub const ALREADY_REFUNDED: &str = "already refunded";

/// Amounts by balance.
type Balances = BTreeMap<BalanceKey, Money>;

/// [`refund_under`] the machine version of the refunded bill.
pub fn refund(billed: &BillBody, others: &[BillBody], posted: &Balances, asked: &Refund) -> Option<BillBody> {
    refund_under(billed.machine, billed, others, posted, asked)
}

/// The refund of a bill, in its currency: cut to what the bill's payable leaves after its earlier refunds and after
/// what other bills have given back of it, and to what all bills that its payer has of the cycle leave in the same way.
/// `others`: those of the cycle but this one, corrections and refunds. `posted`: what all bills and refunds have
/// posted. `machine`: the version whose rules apply. `None` where nothing is left.
pub fn refund_under(
    machine: u32,
    billed: &BillBody,
    others: &[BillBody],
    posted: &Balances,
    asked: &Refund,
) -> Option<BillBody> {
    let of = body_hash(&encode(billed));
    let of_bill = |own: &&BillBody| own.refund.as_ref().is_some_and(|own| own.body == of && own.number == asked.number);
    // Refunds are below zero.
    let beside = |others: Vec<&BillBody>, posted| {
        let charges = reversed_charges(billed, &others, posted)?;
        let reversed = match machine {
            FIRST_MACHINE => v1::reversed_gross(billed, &others, &charges)?,
            _ => reversed_gross(billed, &charges)?,
        };
        checked_sum(others.iter().map(|own| own.payable))?.checked_sub(reversed)
    };
    let before_set_off = with_set_off(posted, others)?;
    let of_bill = beside(others.iter().filter(of_bill).collect(), &before_set_off)?;
    let left = billed.payable.checked_add(of_bill.min(beside(others.iter().collect(), posted)?))?;
    let amount = asked.amount.min(left);
    if amount <= Money::ZERO {
        return None;
    }

    // The refund takes the header of the bill and has one negative line.
    let line = Line {
        id: 1,
        stage: Stage::Rounding,
        item: None,
        source: Source::Refund { number: asked.number },
        quantity: None,
        rate: None,
        amount: -amount,
        pool: None,
        slice: None,
    };
    let (items, pools, unpriced) = Default::default();
    Some(BillBody {
        machine,
        difference: None,
        exchange: None,
        refund: Some(RefundedBill {
            number: asked.number,
            body: of,
            asked: asked.amount,
            left: left.checked_sub(amount)?,
            reason: Arc::from(asked.reason.as_str()),
            reference: Arc::from(asked.reference.as_str()),
        }),
        items,
        pools,
        lines: vec![line],
        unpriced,
        balances: noted(billed, amount, posted)?,
        total: -amount,
        already_refunded: Money::ZERO,
        payable: -amount,
        ..billed.clone()
    })
}

/// The balances with what bills of the cycle have taken off them and set against their own charges. That lowers what
/// those bills leave for refunds, so it must not count for the bill that charged it too. `None` on overflow.
fn with_set_off(posted: &Balances, others: &[BillBody]) -> Option<Balances> {
    let mut balances = posted.clone();
    let changes = others.iter().filter(|own| own.payable > Money::ZERO).flat_map(|own| &own.balances);
    for own in changes.filter(can_return).filter(|own| own.change < Money::ZERO) {
        let sum = balances.entry(own.key.clone()).or_default();
        *sum = sum.checked_sub(own.change)?;
    }
    Some(balances)
}

/// What a refund pays back of what may still come back or pay for something. It does not say which charges it is for:
/// so it counts first as that. `None` on overflow.
fn noted(billed: &BillBody, amount: Money, posted: &Balances) -> Option<Vec<BalanceChange>> {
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

    let worth = multiply_divide(amount.0, untaxed(billed)?.0, billed.payable.0, Rounding::HalfUp)?;
    let mut left = worth.max(0);
    let mut noted = Vec::new();
    let change_of =
        |(key, change)| BalanceChange { before: posted.get(&key).copied().unwrap_or_default(), key, change };
    for (key, open) in open {
        let change = Money(open.0.min(left));
        left -= change.0;
        noted.extend((!change.is_zero()).then(|| change_of((key, change))));
    }
    for own in noted.clone() {
        noted.extend(RefundedTaxes::of_refund(billed, &own, posted)?.balances(&own.key).map(change_of));
    }
    Some(noted)
}

/// What no refund has paid back yet of each prepayment that a bill charged: first what it could still pay for, then
/// what it has paid for. `None` on overflow.
fn purchases(billed: &BillBody, posted: &Balances) -> Option<Vec<(BalanceKey, Money)>> {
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

/// What a bill charges before taxes. `None` on overflow.
fn untaxed(billed: &BillBody) -> Option<Money> {
    let taxes = billed.lines.iter().filter(|line| line.stage == Stage::Tax).map(|line| line.amount);
    billed.total.checked_sub(checked_sum(taxes)?)
}

/// What bills have posted, as a fold of one cycle knows it.
#[derive(Clone, Copy)]
pub(in crate::billing) struct PostedBalances<'a> {
    /// Those of earlier cycles.
    pub before: &'a Balances,
    /// Those of later ones.
    pub later: &'a Balances,
    /// Earlier ones of the cycle itself.
    pub own: &'a Balances,
}

impl PostedBalances<'_> {
    /// How much of what a cycle gives back of a balance refunds have paid back before. `None` on overflow.
    pub fn already_refunded(&self, key: &BalanceKey, back: Money) -> Option<Money> {
        self.refunded_of(&key.refunded(), (back, self.given_back(key)))
    }

    /// What earlier bills of the cycle gave back of a balance.
    pub fn given_back(&self, key: &BalanceKey) -> Money {
        -self.own.get(key).copied().unwrap_or_default()
    }

    /// How much of what a cycle gives `back` in all refunds had paid, by their balance. What its earlier bills had
    /// `given` stays as it was. `None` on overflow.
    pub fn refunded_of(&self, refunded: &BalanceKey, (back, given): (Money, Money)) -> Option<Money> {
        let of = |balances: &Balances| balances.get(refunded).copied().unwrap_or_default();
        let met = -of(self.own);
        let unmet = of(self.before).checked_add(of(self.later))?.checked_sub(met)?;
        let new = back.checked_sub(given)?;
        let now = new.min(unmet).max(Money::ZERO);
        Some(met.checked_add(now)?.clamp(Money::ZERO, back.max(Money::ZERO)))
    }
}

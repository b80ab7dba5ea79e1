//! Credit notes (BILLING.md decision 16). A credit note reverses a share of named charges of one bill, with their
//! taxes. It is no part of what a cycle's bills sum to. It also notes its share of the charges that later bills can
//! reverse, such as a fee paid in advance, so that nothing is credited twice.

mod allocation;
mod amounts;
mod charges;
mod moves;
mod open_amounts;
mod v1;

use std::collections::BTreeMap;
use std::sync::Arc;

use self::allocation::{Allocation, chosen_charges};
pub use self::allocation::{LineError, check_line, check_service};
use self::amounts::append_unallocated;
use self::charges::{can_return, reversed_charges, reversed_gross};
pub(in crate::billing) use self::moves::{add_moves, add_moves_by_seller};
use self::open_amounts::{is_proration_credit, transferred_credits};
use super::liability::post_liabilities;
use crate::base::money::{Money, checked_sum};
use crate::base::wide::Rounding;
use crate::billing::body::bill::{BalanceChange, BillBody, FIRST_MACHINE, RefundedBill};
use crate::billing::body::codec::{body_hash, encode};
use crate::billing::invoicing::kind::Refund;
use crate::contract::balance::{BalanceKey, BalanceKind};

/// The text of a line that keeps what refunds have paid back before.
pub const ALREADY_REFUNDED: &str = "already refunded";

/// Amounts by balance.
type Balances = BTreeMap<BalanceKey, Money>;

/// [`refund_under`] the machine version of the refunded bill.
pub fn refund(billed: &BillBody, others: &[BillBody], posted: &Balances, asked: &Refund) -> Option<BillBody> {
    refund_under(billed.machine, billed, others, posted, asked)
}

/// The credit note for a bill, in its currency. It is cut to the open charges of the bill, and to those of all bills
/// that its payer has of the cycle. `others`: the payer's other bills and credit notes of the cycle. `posted`: what all
/// documents have posted. `machine`: the version whose rules apply. `None` if nothing is left.
pub fn refund_under(
    machine: u32,
    billed: &BillBody,
    others: &[BillBody],
    posted: &Balances,
    asked: &Refund,
) -> Option<BillBody> {
    let before_set_off = with_set_off(posted, others)?;
    let own_notes: Vec<&BillBody> = others.iter().filter(is_of_bill(billed, asked.number)).collect();
    let of_cycle = open_total(machine, billed, &Vec::from_iter(others), posted)?;
    let left = open_total(machine, billed, &own_notes, &before_set_off)?.min(of_cycle);
    let header = |amount: Money| credit_note(machine, billed, asked, (amount, left));
    let amount = asked.amount.min(left);

    let chosen = chosen_charges(billed, asked).ok()?;
    let wanted = if chosen.is_none() { amount } else { Money::ZERO };
    let open = || open_amounts::of_bill((billed, asked.number), others, [&before_set_off, posted], wanted);
    let allocation = (machine > FIRST_MACHINE).then(|| Allocation::new(billed, open()?, posted)).flatten();
    let Some(allocation) = allocation else {
        let mut note = header(amount).filter(|_| chosen.is_none())?;
        append_unallocated(&mut note, asked.number, -amount);
        return Some(BillBody { balances: v1::postings(billed, amount, posted)?, ..note });
    };

    let amount = chosen.as_ref().map_or(amount, |charges| amount.min(allocation.gross_of(charges)));
    let mut note = header(amount)?;
    let taken = match &chosen {
        Some(charges) => allocation.take_from(charges, amount),
        None => allocation.take(amount, amount == left)?,
    };
    note.balances = allocation.postings(&taken, chosen.as_ref(), posted)?;
    post_liabilities(std::slice::from_mut(&mut note), posted, &[])?;
    taken.append_as_credits(&mut note, asked.number)?;
    if note.lines.is_empty() {
        append_unallocated(&mut note, asked.number, -amount);
    }
    Some(note)
}

/// Tells the credit notes of one bill among other documents.
fn is_of_bill(billed: &BillBody, number: u64) -> impl Fn(&&BillBody) -> bool + use<> {
    let hash = body_hash(&encode(billed));
    move |own| own.refund.as_ref().is_some_and(|own| own.body == hash && own.number == number)
}

/// The amount that can still be credited of a bill and some `others` of its cycle. `None` on overflow.
fn open_total(machine: u32, billed: &BillBody, others: &[&BillBody], posted: &Balances) -> Option<Money> {
    let documents = || std::iter::once(billed).chain(others.iter().copied());
    let payable = checked_sum(documents().map(|own| own.payable))?;
    let reversals = reversed_charges(billed, others, posted, machine > FIRST_MACHINE)?;
    if machine == FIRST_MACHINE {
        return payable.checked_sub(v1::reversed_gross(billed, others, &reversals)?);
    }

    let set_offs = documents().map(set_off).collect::<Option<Vec<Money>>>()?;
    payable.checked_add(checked_sum(set_offs)?)?.checked_sub(reversed_gross(billed, &reversals)?)
}

/// The part of a bill's charges that its proration credits for earlier cycles have paid, in its currency. It can be
/// credited like the payable. `None` on overflow.
pub(in crate::billing) fn set_off(bill: &BillBody) -> Option<Money> {
    let is_credit = is_proration_credit(bill);
    let credits = checked_sum(bill.lines.iter().filter(|line| is_credit(line)).map(|line| -line.amount))?;
    let credits = bill.exchange.as_ref().map_or(Some(credits), |own| own.converted(credits))?;
    let credits = credits.round(bill.currency.minor_unit() as i32, Rounding::HalfUp)?;
    credits.checked_sub(reversed_gross(bill, &transferred_credits(bill)?)?)
}

/// A credit note without lines, under the header of its bill. `None` unless the amount is above zero.
fn credit_note(machine: u32, billed: &BillBody, asked: &Refund, (amount, left): (Money, Money)) -> Option<BillBody> {
    let refund = RefundedBill {
        number: asked.number,
        body: body_hash(&encode(billed)),
        asked: asked.amount,
        left: left.checked_sub(amount).filter(|_| amount > Money::ZERO)?,
        reason: Arc::from(asked.reason.as_str()),
        reference: Arc::from(asked.reference.as_str()),
    };
    let (items, pools, lines, unpriced, balances) = Default::default();
    Some(BillBody {
        machine,
        difference: None,
        exchange: None,
        refund: Some(refund),
        items,
        pools,
        lines,
        unpriced,
        balances,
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

/// The amounts of a bill that may still come back or pay for something, by the balance that notes credit notes against
/// them, and in the order in which a credit note takes them. `None` on overflow.
fn open_balances(billed: &BillBody, posted: &Balances) -> Option<Vec<(BalanceKey, Money)>> {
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

/// The postings that note a net amount against open balances, one after the other.
fn noted(mut net: Money, open: impl Iterator<Item = (BalanceKey, Money)>, posted: &Balances) -> Vec<BalanceChange> {
    let note = |(key, open): (BalanceKey, Money)| {
        let change = open.min(net).max(Money::ZERO);
        net.0 -= change.0;
        BalanceChange { before: posted.get(&key).copied().unwrap_or_default(), key, change }
    };
    open.map(note).filter(|own| !own.change.is_zero()).collect()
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

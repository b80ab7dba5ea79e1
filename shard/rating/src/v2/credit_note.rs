//! Credit notes of machine versions 1 and 2, with their limits per bill and per cycle.

use reckoner_core::base::money::{Money, checked_sum};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::wide::Rounding;

use super::allocation::Allocation;
use super::charges::{Balances, can_return, reversed_charges, reversed_gross};
use super::open_amounts::{self, is_of_bill, transferred_credits};
use crate::adjustments::liability::post_liabilities;
use crate::body::bill::BillBody;
use crate::invoicing::kind::Refund;
use crate::open_items::amounts::append_unallocated;
use crate::open_items::credit_note::empty_note;
use crate::open_items::selection::{chosen_charges, is_proration_credit};
use crate::v1::refund as v1;

/// The credit note for a bill, in its currency. It is cut to the open charges of the bill, and to those of all bills
/// that its payer has of the cycle. `others`: the payer's other bills and credit notes of the cycle. `posted`: what all
/// documents have posted. `machine`: the version whose rules apply. `None` if nothing is left.
pub(crate) fn refund_under(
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
    let header = |amount: Money| empty_note(machine, billed, asked, (amount, left));
    let amount = asked.amount.min(left);

    let chosen = chosen_charges(billed, asked).ok()?;
    let wanted = if chosen.is_none() { amount } else { Money::ZERO };
    let open = || open_amounts::of_bill((billed, asked.number), others, [&before_set_off, posted], wanted);
    let allocation = Rules::of(machine).has_credit_lines().then(|| Allocation::new(billed, open()?, posted)).flatten();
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
    post_liabilities(std::slice::from_mut(&mut note), posted, &[], &[])?;
    taken.append_as_credits(&mut note, asked.number)?;
    if note.lines.is_empty() {
        append_unallocated(&mut note, asked.number, -amount);
    }
    Some(note)
}

/// The amount that can still be credited of a bill and some `others` of its cycle. `None` on overflow.
fn open_total(machine: u32, billed: &BillBody, others: &[&BillBody], posted: &Balances) -> Option<Money> {
    let documents = || std::iter::once(billed).chain(others.iter().copied());
    let payable = checked_sum(documents().map(|own| own.payable))?;
    let reversals = reversed_charges(billed, others, posted, Rules::of(machine).has_credit_lines())?;
    if !Rules::of(machine).has_credit_lines() {
        return payable.checked_sub(v1::reversed_gross(billed, others, &reversals)?);
    }

    let set_offs = documents().map(set_off).collect::<Option<Vec<Money>>>()?;
    payable.checked_add(checked_sum(set_offs)?)?.checked_sub(reversed_gross(billed, &reversals)?)
}

/// The part of a bill's charges that its proration credits for earlier cycles have paid, in its currency. It can be
/// credited like the payable. `None` on overflow.
pub(super) fn set_off(bill: &BillBody) -> Option<Money> {
    let is_credit = is_proration_credit(bill);
    let credits = checked_sum(bill.lines.iter().filter(|line| is_credit(line)).map(|line| -line.amount))?;
    let credits = bill.exchange.as_ref().map_or(Some(credits), |own| own.converted(credits))?;
    let credits = credits.round(bill.currency.minor_unit() as i32, Rounding::HalfUp)?;
    credits.checked_sub(reversed_gross(bill, &transferred_credits(bill)?)?)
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

//! The refund rules of machine version 1. Do not change them: refunds issued under that version must still verify.
//!
//! A refund is one gross amount, which counts for a charge at the average tax rate of its bill.
//!
//! The limit undervalues reversals in two cases, and so allows refunds above the amount paid. It subtracts a tax that
//! is included in the price, and it gives a converted bill's reversals the average tax rate of the bill.

use reckoner_core::base::money::{Money, checked_sum};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_core::pricing::order::Stage;

use crate::adjustments::refunded_taxes::RefundedTaxes;
use crate::body::bill::{BalanceChange, BillBody};
use crate::open_items::purchases::noted;
use crate::v2::charges::{Balances, Charge, open_balances};

/// The value of the reversals in the bill's currency. `None` on overflow.
pub(crate) fn reversed_gross(billed: &BillBody, others: &[&BillBody], charges: &[Charge]) -> Option<Money> {
    let (decimals, mut net, mut taxes) = (billed.currency.minor_unit() as i32, Money::ZERO, Money::ZERO);
    for charge in charges {
        net = net.checked_add(charge.reversed)?;
        for tax in &charge.taxes {
            taxes = taxes.checked_add(charge.reversed.share(tax.share)?.round(decimals, Rounding::HalfUp)?)?;
        }
    }

    let bills = || std::iter::once(billed).chain(others.iter().copied()).filter(|own| own.refund.is_none());
    let tax_lines = bills().flat_map(|bill| &bill.lines).filter(|line| line.stage == Stage::Tax);
    let payable = checked_sum(bills().map(|bill| bill.payable))?;
    let total = checked_sum(bills().map(|bill| bill.total))?;
    let untaxed = total.checked_sub(checked_sum(tax_lines.map(|line| line.amount))?)?;
    if net.is_zero() || untaxed <= Money::ZERO || payable <= Money::ZERO {
        return Some(Money::ZERO);
    }
    let exact = match &billed.exchange {
        None => net.checked_add(taxes)?,
        Some(_) => Money(multiply_divide(net.0, payable.0, untaxed.0, Rounding::Down)?),
    };
    exact.round(decimals, Rounding::HalfUp)
}

/// The postings of a refund. It counts first as what may still come back or pay for something. `None` on overflow.
pub(crate) fn postings(billed: &BillBody, amount: Money, posted: &Balances) -> Option<Vec<BalanceChange>> {
    let open = open_balances(billed, posted)?;
    let worth = multiply_divide(amount.0, untaxed(billed)?.0, billed.payable.0, Rounding::HalfUp)?;
    let mut noted = noted(Money(worth), open.into_iter(), posted);
    let change_of =
        |(key, change)| BalanceChange { before: posted.get(&key).copied().unwrap_or_default(), key, change };
    for own in noted.clone() {
        noted.extend(RefundedTaxes::of_refund(billed, &own, posted)?.balances(&own.key).map(change_of));
    }
    Some(noted)
}

/// The net total of a bill, before taxes. `None` on overflow.
fn untaxed(billed: &BillBody) -> Option<Money> {
    let taxes = billed.lines.iter().filter(|line| line.stage == Stage::Tax).map(|line| line.amount);
    billed.total.checked_sub(checked_sum(taxes)?)
}

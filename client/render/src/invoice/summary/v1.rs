//! The taxes of refunds under machine version 1, which recorded only their gross amounts. Do not change this: documents
//! issued under that version must print and export as they always did.

use reckoner_core::base::money::{Money, SCALE};
use reckoner_core::base::wide::{Rounding, multiply_divide, power_of_ten};
use reckoner_sdk::error::Error;

use super::{Sum, SumKind, add, summary};
use crate::invoice::issued::Invoice;

/// Gives a refund the same share of every tax of its bill, and likewise the amount that a further bill withholds.
pub(super) fn divide_refunds(invoice: &Invoice, sums: &mut Vec<Sum>) -> Result<(), Error> {
    let (body, step) = (&invoice.body, power_of_ten(SCALE - invoice.body.currency.minor_unit()));
    if let Some((refunded, refund)) = invoice.refunds.as_ref().zip(body.refund.as_ref()) {
        let before = refund.left.0 - body.payable.0 - refunded.body.payable.0;
        for gross in std::mem::take(sums) {
            take_taxes((gross, before), &summary(refunded)?, step, sums);
        }
    }
    if !body.already_refunded.is_zero() {
        take_taxes((Sum::of(SumKind::AlreadyRefunded, body.already_refunded), 0), &sums.clone(), step, sums);
    }
    Ok(())
}

/// Takes the taxes that the refunds up to this one have together, less those of the ones `before`, so no cent stays.
fn take_taxes((gross, before): (Sum, i128), of: &[Sum], step: i128, sums: &mut Vec<Sum>) {
    let rounded =
        |amount: i128| multiply_divide(amount, 1, step, Rounding::HalfUp).map_or(amount, |steps| steps * step);
    let whole: i128 = of.iter().map(|own| own.amount.0).sum();
    let part = |own: Money, of| rounded(multiply_divide(own.0, of, whole, Rounding::HalfUp).unwrap_or_default());
    let share = |own: Money| Money(part(own, before + gross.amount.0) - part(own, before));
    let mut net = gross.clone();
    for tax in of.iter().filter(|own| own.is_tax() && whole != 0) {
        let part = Sum { kind: tax.kind.clone(), amount: share(tax.amount), base: share(tax.base) };
        net.amount.0 -= part.amount.0;
        add(sums, part);
    }
    add(sums, net);
}

//! Sets credit notes of machine versions 1 and 2 off against an automatic credit. Several payments share their balance.

use reckoner_core::base::money::{Money, checked_sum};
use reckoner_terms::balance::BalanceKey;

use super::paid_terms::{exchange_difference, exchange_of, taxes_of};
use super::refunded_taxes::RefundedTaxes;
use super::returned::{EarlierPayment, ReturnedCharge, Successor};
use crate::input::FoldInput;

#[derive(Default)]
pub(crate) struct SetOff<'a> {
    /// The amount that lowers the automatic credit. The rest passes to the fee's successor.
    pub kept: Money,
    /// The amounts to take off balances.
    pub decreases: Vec<(BalanceKey, Money)>,
    /// Gives the kept amount the taxes of the credit notes.
    pub tax_bases: Vec<ReturnedCharge<'a>>,
}

/// Divides the amount of the credit notes that a payment has `met`. `None` on overflow.
pub(crate) fn set_off_shared<'a>(
    input: &FoldInput<'_>,
    EarlierPayment { payer, balance, .. }: &EarlierPayment<'a>,
    service: &str,
    met: Money,
    successor: Option<Successor>,
) -> Option<SetOff<'a>> {
    if met.is_zero() {
        return Some(SetOff::default());
    }
    let (key, posted) = (balance.refunded(), [&input.balances, &input.drawn_later]);
    let whole = checked_sum(posted.iter().filter_map(|own| own.get(&key).copied()))?.max(met);
    let (others, own) = (RefundedTaxes::read(posted, &key)?, taxes_of(posted[0], balance));
    let mut decreases = Vec::from_iter(others.share(met, whole)?.balances(&key));

    let passed = successor.as_ref().map_or(Money::ZERO, |own| met.min(own.amount));
    if let Some(Successor { refunded, .. }) = successor {
        let mut taxes = others.share(passed, whole)?;
        taxes.add(passed.checked_sub(taxes.amount)?, &own)?;

        // The new fee is paid at today's exchange rate, so that is the one at which the refund must keep its worth.
        let exchange = exchange_of(input, payer);
        let worth = passed.checked_add(exchange_difference(posted[0], balance, exchange.as_ref(), passed))?;
        let taxes = taxes.share(worth, passed)?;
        let all = taxes.balances(&refunded).chain([(refunded.clone(), worth)]);
        decreases.extend(all.map(|(key, amount)| (key, -amount)));
    }

    let (kept, mut tax_bases) = (met.checked_sub(passed)?, Vec::new());
    let RefundedTaxes { amount, bases } = others.share(kept, whole)?;
    for (amount, taxes) in bases.into_iter().map(|(tax, base)| (-base, vec![tax])).chain([(amount, own)]) {
        let amount = input.catalogue.rounding.of_line(Money(amount.0.abs()))?.0 * amount.0.signum();
        let charge =
            ReturnedCharge { payer, service: service.into(), amount: Money(amount), taxes, plan: None, payment: None };
        tax_bases.extend((amount != 0).then_some(charge));
    }
    Some(SetOff { kept, decreases, tax_bases })
}

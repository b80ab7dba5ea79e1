//! Records how a bill has rounded its automatic credits, from machine version 3 on.
//!
//! The cycle that had the charge cannot see that bill, but must know to the cent how much has come back. So the bill
//! posts the rounded less the exact amount, for the net amount and for each tax. These postings are in the currency of
//! the payable. Functions return `None` on overflow.

use std::collections::BTreeMap;

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::{Money, Rate, checked_sum};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_core::pricing::rounding::RoundingRule;
use reckoner_terms::balance::{BalanceKey, BalanceKind, ROUNDING};
use reckoner_terms::clauses::currency::{Exchange, PAYABLE_MAX};

use super::returned::{PaidTax, ReturnedCharge};
use crate::draft::Draft;
use crate::input::FoldInput;
use crate::open_items::balances::amount_of;
use crate::usage::attribute::prorata_steps;
use crate::usage::precision::RELIABLE_DECIMALS;

/// The balance of the rounding of a payment's automatic credits, or of one `tax` on them.
pub(crate) fn rounding_key(payment: &BalanceKey, currency: Currency, tax: Option<&PaidTax>) -> BalanceKey {
    let field = match payment.kind {
        BalanceKind::PaidAhead => "proration",
        BalanceKind::PoolPaid => "rebate",
        _ => "reduction",
    };
    let (mut names, share) = (vec![&*payment.of, currency.as_str()], tax.map(|tax| tax.share.to_string()));
    names.extend(tax.zip(share.as_ref()).into_iter().flat_map(|(tax, share)| [tax.clause.as_str(), &tax.text, share]));
    BalanceKey { period: payment.period, payer: payment.payer.clone(), ..BalanceKey::memo((ROUNDING, field), &names) }
}

/// The unrounded `tax` on an amount. `included` is the sum of the rates that the amount has in it.
pub(crate) fn exact_tax(amount: i128, tax: &PaidTax, included: Rate) -> Option<i128> {
    let divisor = Rate::ONE.0 + if tax.share < Rate::ZERO { included.0 } else { 0 };
    multiply_divide(amount, tax.share.0.abs(), divisor, Rounding::HalfUp)
}

pub(crate) fn included_rate(taxes: &[PaidTax]) -> Rate {
    Rate(taxes.iter().map(|tax| (-tax.share.0).max(0)).sum())
}

/// Posts the rounding of one payer's automatic credits.
pub(crate) struct ReturnRounding<'r> {
    input: &'r FoldInput<'r>,
    exchange: Option<&'r Exchange>,
    /// In the currency of the payable.
    rule: RoundingRule,
    currency: Currency,
}

impl<'r> ReturnRounding<'r> {
    /// `None` under the rules of older releases.
    pub fn new(input: &'r FoldInput<'r>, exchange: Option<&'r Exchange>) -> Option<ReturnRounding<'r>> {
        let (mut rule, mut currency) = (input.catalogue.rounding, input.catalogue.currency);
        if let Some(exchange) = exchange {
            (rule.decimals, currency) = (exchange.decimals, exchange.to);
        }
        input.rules.has_open_items().then_some(ReturnRounding { input, exchange, rule, currency })
    }

    /// Divides the `amount` of a tax line, which is not above zero, among the `credits` that it is due on.
    pub fn post_tax(
        &self,
        draft: &mut Draft<'_>,
        credits: &[&ReturnedCharge<'_>],
        (tax, amount): (&PaidTax, Money),
    ) -> Option<()> {
        let mut parts = BTreeMap::<_, i128>::new();
        for credit in credits {
            // The line also has the tax of a charge, so it does not tell what has come back.
            let Some((payment, exact)) = &credit.payment else { return Some(()) };
            *parts.entry(rounding_key(payment, self.currency, Some(tax))).or_default() +=
                exact_tax(self.converted(*exact)?.0, tax, included_rate(&credit.taxes))?;
        }
        self.post(draft, parts, (self.whole(-amount)?, false))
    }

    /// Divides a bill's `payable` into its charges and its credits. `total` and `taxes` are sums of its lines.
    pub fn post_net(&self, draft: &mut Draft<'_>, (total, taxes): (Money, Money), payable: Money) -> Option<()> {
        let (mut parts, mut amounts) = (BTreeMap::<_, i128>::new(), Vec::new());
        for credit in &draft.returned {
            let Some((payment, exact)) = &credit.payment else { continue };
            *parts.entry(rounding_key(payment, self.currency, None)).or_default() += self.converted(*exact)?.0;
            amounts.push(credit.amount);
        }
        let (credits, net_payable) = (checked_sum(amounts)?, payable.checked_sub(self.whole(taxes)?)?);
        let charges = self.converted(self.reliable(total.checked_sub(taxes)?.checked_add(credits)?)?)?;

        // Charges that need no rounding stay as they are. Otherwise they take what the rounded credits leave.
        let returned = match charges.0 % self.rule.step() {
            0 => charges.checked_sub(net_payable)?,
            _ => -self.rule.round(-self.converted(credits)?)?,
        };
        self.post(draft, parts, (returned, !charges.is_zero()))
    }

    /// Divides a rounded `total` among exact `parts`. A part that an earlier bill of the cycle has rounded keeps its
    /// amount if another part or the bill's charges can take the difference, since a credit note may rely on it.
    fn post(
        &self,
        draft: &mut Draft<'_>,
        parts: BTreeMap<BalanceKey, i128>,
        (total, has_charges): (Money, bool),
    ) -> Option<()> {
        let (step, mut rest) = (self.rule.step(), total.0);
        let parts = parts.into_iter().map(|(key, exact)| Some((key, self.reliable(Money(exact))?.0)));
        let (mut kept, mut open): (Vec<_>, Vec<_>) = parts
            .collect::<Option<Vec<_>>>()?
            .into_iter()
            .partition(|(key, exact)| (exact + amount_of(&self.input.drawn, key).0) % step == 0);
        let kept_sum: i128 = kept.iter().map(|(key, exact)| exact + amount_of(&self.input.drawn, key).0).sum();
        if open.is_empty() && !has_charges && kept_sum != total.0 {
            std::mem::swap(&mut kept, &mut open);
        } else {
            rest -= kept_sum;
        }

        let mut changes = Vec::from_iter(kept.iter().map(|(key, _)| (key, amount_of(&self.input.drawn, key))));
        if !open.is_empty() && rest % step == 0 {
            let rounded = prorata_steps(rest, step, &Vec::from_iter(open.iter().map(|(_, exact)| *exact)));
            changes.extend(open.iter().zip(rounded).map(|((key, exact), rounded)| (key, Money(rounded - exact))));
        }
        changes.into_iter().try_for_each(|(key, change)| draft.draw(key, amount_of(&self.input.balances, key), change))
    }

    /// An amount in the currency of the payable, which is capped like a payable.
    fn converted(&self, amount: Money) -> Option<Money> {
        let most = Money(PAYABLE_MAX.0 * amount.0.signum());
        let converted = self.exchange.map_or(amount, |exchange| exchange.converted(amount).unwrap_or(most));
        self.reliable(converted.clamp(-PAYABLE_MAX, PAYABLE_MAX))
    }

    /// The same for an amount that is already rounded in that currency.
    fn whole(&self, amount: Money) -> Option<Money> {
        self.converted(amount)?.round(self.rule.decimals, Rounding::HalfUp)
    }

    fn reliable(&self, amount: Money) -> Option<Money> {
        amount.round(RELIABLE_DECIMALS.max(self.rule.decimals), Rounding::HalfUp)
    }
}

//! Turns tax bases into tax lines, rounded as the catalogue and the bill's currency require.

use std::sync::Arc;

use reckoner_core::base::id::ClauseId;
use reckoner_core::base::money::{Money, Rate, checked_sum};
use reckoner_core::base::wide::{Rounding, multiply_divide, power_of_ten};
use reckoner_core::pricing::document::TaxRounding;
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::rounding::RoundingRule;
use reckoner_terms::clauses::currency::{Exchange, PAYABLE_MAX};

use crate::body::bill::{Line, Source};
use crate::input::FoldInput;
use crate::invoicing::purchase_rounding::InvoicedPart;
use crate::usage::precision::{RELIABLE_DECIMALS, is_fraction};

/// A tax is rounded in the catalogue's currency if the smallest payable amount is worth more than this in it.
const STEP_WORTH_MAX: Money = Money(power_of_ten(18));

/// One rate of a clause, and all the tax that its bases have in them.
type RateKey = (ClauseId, Arc<str>, Rate, Option<Rate>);

/// Makes the tax lines of one payer's bill.
pub(crate) struct TaxLines {
    rule: RoundingRule,
    /// The rule and the exchange rate of the bill's currency, if that is another.
    converted: Option<(RoundingRule, Rate)>,
    /// Machine version 1 left out a tax of zero, and took every base as exact.
    is_current: bool,
    /// The reliable decimals of the bases, if they may have rounded fractions in them, such as a third of a fee.
    pub decimals: Option<i32>,
    /// The base of each rate so far, if a rate is rounded once. A line then has what its base adds to the rate's tax.
    bases: Option<Vec<(RateKey, Money)>>,
}

impl TaxLines {
    pub fn new(input: &FoldInput<'_>, exchange: Option<Exchange>) -> TaxLines {
        let (rule, is_current) = (input.catalogue.rounding, input.rules.itemizes_taxes);
        let exchange = exchange.filter(|_| is_current);
        let converted = exchange.map(|own| (RoundingRule { decimals: own.decimals, ..rule }, own.rate));
        let converted = converted
            .filter(|(rule, rate)| unconverted(Money(rule.step()), *rate).is_some_and(|own| own <= STEP_WORTH_MAX));
        let bases = (input.catalogue.tax_rounding == TaxRounding::PerRate).then(Vec::new);
        TaxLines { rule, converted, is_current, decimals: None, bases }
    }

    /// Gives a line its tax, of its base at its rate, and hands it to `take`. If the base has taxes of `included` in
    /// it, a second line takes the same off again. `None` on overflow.
    #[inline]
    pub fn add(&mut self, tax: Line, included: Option<Rate>, take: impl FnMut(Line)) -> Option<()> {
        self.add_rest(tax, (included, InvoicedPart::default()), take)
    }

    /// The same for a base of which a part is `invoiced`. That part keeps its tax.
    #[inline]
    pub fn add_rest(
        &mut self,
        mut tax: Line,
        (included, invoiced): (Option<Rate>, InvoicedPart),
        mut take: impl FnMut(Line),
    ) -> Option<()> {
        let Source::Clause { clause, text, base, .. } = &mut tax.source else { return None };
        let (rate, gross) = (tax.rate?, base.checked_sub(invoiced.exact)?);
        let before = match &mut self.bases {
            Some(bases) => add_base(bases, (clause.clone(), text.clone(), rate, included), gross)?,
            None => Money::ZERO,
        };
        let share = |rate: Rate| {
            let of = |base: Money| self.tax_of(base, rate, included.unwrap_or_default());
            if before.is_zero() { of(gross) } else { of(before.checked_add(gross)?)?.checked_sub(of(before)?) }
        };

        tax.amount = share(rate)?.checked_add(invoiced.rounded)?;
        if tax.amount.is_zero() && (!self.is_current || base.is_zero()) {
            return Some(());
        }
        if let Some(included) = included {
            let source =
                Source::Clause { clause: clause.clone(), text: text.clone(), base: *base, tier: None, drawn: true };
            let of_invoiced = match included == rate {
                true => invoiced.rounded,
                false => self.tax_of(invoiced.exact, included, included)?,
            };
            *base = base.checked_sub(share(included)?)?.checked_sub(of_invoiced)?;
            let within = Line { source, rate: None, amount: -tax.amount, ..tax.clone() };
            [tax, within].into_iter().for_each(take);
        } else {
            take(tax);
        }
        Some(())
    }

    /// The tax in the catalogue's currency. Converted, it is a whole number of the bill's minor units.
    #[inline]
    fn tax_of(&self, base: Money, share: Rate, included: Rate) -> Option<Money> {
        let has_error = |decimals: &i32| self.is_current && (is_fraction(base) || *decimals < RELIABLE_DECIMALS);
        let tax = |rule: RoundingRule, base: Money| match self.decimals.filter(has_error) {
            None => rule.share_within(base, share, included),
            Some(decimals) => {
                let precise = RoundingRule { mode: Rounding::HalfUp, decimals: decimals.max(rule.decimals), ..rule };
                rule.round(precise.share_within(base, share, included)?)
            }
        };
        let converted = self.converted.and_then(|(rule, rate)| {
            let base = base.share(rate).filter(|base| base.0.abs() <= PAYABLE_MAX.0)?;
            unconverted(tax(rule, base)?, rate)
        });
        converted.or_else(|| tax(self.rule, base))
    }
}

/// A total whose net amount is rounded to its reliable `decimals`. `None` on overflow.
pub(crate) fn without_error(total: Money, lines: &[Line], decimals: i32) -> Option<Money> {
    let taxes = checked_sum(lines.iter().filter(|line| line.stage == Stage::Tax).map(|line| line.amount))?;
    total.checked_sub(taxes)?.round(decimals, Rounding::HalfUp)?.checked_add(taxes)
}

/// Adds to the base of a rate, and answers what that was before.
fn add_base(bases: &mut Vec<(RateKey, Money)>, key: RateKey, base: Money) -> Option<Money> {
    let at = bases.iter().rposition(|(own, _)| *own == key).unwrap_or_else(|| {
        bases.push((key, Money::ZERO));
        bases.len() - 1
    });
    let sum = bases[at].1.checked_add(base)?;
    Some(std::mem::replace(&mut bases[at].1, sum))
}

fn unconverted(amount: Money, rate: Rate) -> Option<Money> {
    multiply_divide(amount.0, Rate::ONE.0, rate.0, Rounding::HalfUp).map(Money)
}

/// The payable of a converted bill: its net amount rounded once, and its taxes, which are rounded already. Machine
/// version 1 rounded the total. `None` on overflow.
pub(crate) fn converted_payable(
    input: &FoldInput<'_>,
    exchange: &Exchange,
    (total, lines): (Money, &[Line]),
) -> Option<Money> {
    let is_apart = |line: &&Line| line.stage == Stage::Tax && input.rules.itemizes_taxes;
    let taxes = || lines.iter().filter(is_apart).map(|line| line.amount);
    let mut payable = exchange.payable(total.checked_sub(checked_sum(taxes())?)?, input.catalogue.rounding.mode)?.0;
    for tax in taxes() {
        payable = payable.saturating_add(exchange.payable(tax, Rounding::HalfUp)?.0);
    }
    Some(Money(payable.clamp(-PAYABLE_MAX.0, PAYABLE_MAX.0)))
}

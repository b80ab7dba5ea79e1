//! Reads the arithmetic and the months of a shortfall's line off its bill, for invoices and explanations.

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::{Money, SCALE, checked_sum};
use reckoner_core::base::time::{CycleId, Period, YEAR};
use reckoner_core::base::wide::{Rounding, power_of_ten};
use reckoner_core::pricing::order::Stage::{Limits, Prepayment, UsageCommitment};
use reckoner_terms::balance::BalanceKind;

use super::bill::{BillBody, Line, LineKind, Source};
use crate::adjustments::already_refunded::ALREADY_REFUNDED;
use crate::adjustments::paid_terms::AT_RATE_OF_THEN;
use crate::floors::figures::{ShortfallFigures, is_for_remaining_years};
use crate::usage::attribute::in_steps;

/// The charge that a line of a commitment stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShortfallKind {
    /// The shortfall of a contract year, or of its part up to an early end.
    Year,
    /// The years that an early end cuts off.
    RemainingYears,
    /// The change of a shortfall that another bill has charged.
    Correction,
}

/// A shortfall's line with the figures behind it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShortfallLine {
    pub kind: ShortfallKind,
    /// The first and the last cycle that the line is for.
    pub cycles: Option<(CycleId, CycleId)>,
    /// Labels with the amounts that they add to the line, in minor units. Empty if the bill does not record them.
    terms: Vec<(&'static str, Money)>,
    /// The sum of the terms, or else the amount of the line.
    result: Money,
}

impl ShortfallLine {
    /// `None` for other lines, and for the bills of older machine versions, whose texts must not change.
    pub fn of(body: &BillBody, line: &Line) -> Option<ShortfallLine> {
        let Source::Clause { clause, text, base, .. } = &line.source else { return None };
        let is_adjustment = [ALREADY_REFUNDED, AT_RATE_OF_THEN].contains(&&**text) || body.refund.is_some();
        if line.kind() != LineKind::Shortfall || is_adjustment || !body.rules().settles_floors_together {
            return None;
        }
        let postings = |kind| {
            let all = body.balances.iter().filter(move |posting| posting.key.kind == kind);
            all.filter(|posting| *posting.key.of == *clause.as_str())
                .filter_map(|posting| Some((posting.key.period?, posting.change)))
        };
        let figures = ShortfallFigures::of(body, clause.as_str());
        let year = figures.map(|(_, year)| year).or_else(|| Some(postings(BalanceKind::Shortfall).next()?.0))?;
        let new = |kind, period: Option<Period>, terms: &[(&'static str, Money)]| {
            let cycles = period.map(|period| (period.from.cycle(), period.until.cycle().previous()));
            let (terms, result) = rounded(terms, line.amount, body.priced_in()).unwrap_or((Vec::new(), line.amount));
            ShortfallLine { kind, cycles, terms, result }
        };

        if is_for_remaining_years(body, line) {
            let later = postings(BalanceKind::Retired).map(|(later, _)| later).filter(|later| later.from >= year.until);
            let period = later.reduce(|first, last| Period { until: last.until, ..first });
            let terms = [("commitment", line.amount.checked_add(*base)?), ("already counted", -*base)];
            // On a correction, the base is a change and the commitment cancels out.
            let is_whole = terms[0].1 > Money::ZERO && line.amount > Money::ZERO;
            return Some(match is_whole {
                true => new(ShortfallKind::RemainingYears, period, &terms),
                false => new(ShortfallKind::Correction, period, &[]),
            });
        }
        let Some((figures, _)) = figures else {
            let spend = |kind| Money(postings(kind).filter(|(of, _)| of.from == year.from).map(|(_, sum)| sum.0).sum());
            // The shortfall of a part of a year is itself posted as spend.
            let is_part = year.until.cycle().ordinal() - year.from.cycle().ordinal() < YEAR;
            let direct = spend(BalanceKind::Retired).checked_sub(if is_part { line.amount } else { Money::ZERO })?;
            let terms = [("spend", -direct), ("marketplace spend", -spend(BalanceKind::Marketplace))];
            return Some(new(ShortfallKind::Correction, Some(year), &terms));
        };
        let terms = [
            ("commitment", figures.committed),
            ("carried in", figures.carried_in),
            ("spend", -figures.direct_spend),
            ("marketplace spend", -figures.marketplace_spend),
            ("rolled over", -figures.carried_out),
        ];
        Some(match body.difference.is_none() || figures.committed > Money::ZERO {
            true => new(ShortfallKind::Year, Some(year), &terms),
            // A correction that removes the shortfall takes back all figures, which says nothing about the new spend.
            false if figures.committed < Money::ZERO => new(ShortfallKind::Correction, Some(year), &[]),
            false => new(ShortfallKind::Correction, Some(year), &terms),
        })
    }

    /// For example `commitment 1000.00 - spend 850.00 = shortfall 150.00 USD`. `word` translates a label.
    pub fn arithmetic<'w>(
        &self,
        currency: Currency,
        word: impl Fn(&'static str) -> &'w str,
        digits: impl Fn(Money) -> String,
    ) -> String {
        let name = if self.kind == ShortfallKind::RemainingYears { "remaining years" } else { "shortfall" };
        if self.kind == ShortfallKind::Correction {
            let change = |label, amount: Money| {
                format!("{} {}{}", word(label), if amount > Money::ZERO { "+" } else { "" }, digits(amount))
            };
            let adds = |label: &str| matches!(label, "commitment" | "carried in");
            let causes = self.terms.iter().map(|(label, sum)| change(label, if adds(label) { *sum } else { -*sum }));
            let changes = Vec::from_iter(causes.chain([change(name, self.result)]));
            return format!("{}: {} {currency}", word("correction"), changes.join(", "));
        }

        let mut text = String::new();
        for (label, amount) in &self.terms {
            let sign = if amount.0 < 0 {
                "- "
            } else if text.is_empty() {
                ""
            } else {
                "+ "
            };
            text += &format!("{sign}{} {} ", word(label), digits(Money(amount.0.abs())));
        }
        let equals = if text.is_empty() { "" } else { "= " };
        format!("{text}{equals}{} {} {currency}", word(name), digits(self.result))
    }

    /// The arithmetic in English.
    pub fn text(&self, currency: Currency) -> String {
        self.arithmetic(currency, |word| word, |amount| amount.digits(currency))
    }
}

/// The terms that are not zero and their sum, rounded so that they still add up. `None` if they do not lead to the
/// `amount`, apart from the rounding of its line.
fn rounded(
    terms: &[(&'static str, Money)],
    amount: Money,
    currency: Currency,
) -> Option<(Vec<(&'static str, Money)>, Money)> {
    let sum = checked_sum(terms.iter().map(|(_, term)| *term))?;
    if sum.is_zero() || sum.checked_sub(amount)?.0.abs() >= Money::ONE.0 {
        return None;
    }
    let result = sum.round(currency.minor_unit() as i32, Rounding::HalfUp)?;
    let exact = Vec::from_iter(terms.iter().map(|(_, term)| term.0));
    let parts = in_steps(result.0, power_of_ten(SCALE - currency.minor_unit()), &exact);
    let terms = terms.iter().zip(parts).filter(|(_, part)| *part != 0).map(|((label, _), part)| (*label, Money(part)));
    Some((terms.collect(), result))
}

/// The text of the usage commitment whose true-up a line discounts.
pub fn discounted_true_up<'b>(body: &'b BillBody, line: &Line) -> Option<&'b str> {
    let is_discount = line.kind() == LineKind::Discount && ![Limits, Prepayment].contains(&line.stage);
    if !is_discount || !body.rules().settles_floors_together || body.item(line)?.meter.is_some() {
        return None;
    }
    body.lines.iter().filter(|other| other.item == line.item).find_map(|other| match &other.source {
        Source::Clause { text, .. } if other.stage == UsageCommitment && other.kind() == LineKind::TrueUp => {
            Some(&**text)
        }
        _ => None,
    })
}

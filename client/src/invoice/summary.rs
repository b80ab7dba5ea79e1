//! A bill in a few sums that have the decimals of its currency and add up to its payable: the first page of the printed
//! bill, and the postings of the journal.

use std::collections::BTreeMap;

use reckoner_shard::base::money::{Money, Rate, SCALE};
use reckoner_shard::base::wide::{Rounding, multiply_divide, power_of_ten};
use reckoner_shard::billing::attribute::in_steps;
use reckoner_shard::billing::bill::{Line, LineKind, Source};

use super::issued::{Invoice, kind_of};
use crate::error::Error;

/// What a sum is of, in the order of the page.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SumKind {
    /// By its id: usage and fees after discounts, without the taxes that are in the prices.
    Service(String),
    /// A prepayment is bought,
    Prepayment,
    Credits,
    /// or drawn on.
    Prepaid,
    /// All of a refund but its taxes.
    Refund,
    /// What refunds have paid back before of a cycle that costs less by now.
    AlreadyRefunded,
    /// By its name and its share of one.
    Tax(String, Rate),
    /// What the payable is more than the other sums, each of which is rounded.
    Rounding,
}

/// One row of the summary, in the currency of the payable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sum {
    pub kind: SumKind,
    pub amount: Money,
    /// Of a tax: what it is taken of.
    pub base: Money,
}

/// The sums of a bill.
pub fn summary(invoice: &Invoice) -> Result<Vec<Sum>, Error> {
    let body = &invoice.body;
    let mut exact: BTreeMap<SumKind, (Money, Money)> = BTreeMap::new();
    for line in body.lines.iter().filter(|line| line.kind() != LineKind::Rounding) {
        // A bill was summed without overflow when it was made, so parts of it can be.
        let (amount, base) = exact.entry(sum_of(invoice, line)).or_default();
        amount.0 += line.amount.0;
        if let (LineKind::Tax, Source::Clause { base: own, .. }) = (line.kind(), &line.source) {
            base.0 += own.0;
        }
    }

    // The sums before taxes are rounded together, so that they come to what the taxes are taken of.
    let sum =
        |(kind, (amount, base))| Ok(Sum { kind, amount: invoice.converted(amount)?, base: invoice.converted(base)? });
    let mut sums = exact.into_iter().map(sum).collect::<Result<Vec<Sum>, Error>>()?;
    let step = power_of_ten(SCALE - body.currency.minor_unit());
    let rounded =
        |amount: i128| multiply_divide(amount, 1, step, Rounding::HalfUp).map_or(amount, |steps| steps * step);
    let net: Vec<i128> = sums.iter().filter(|own| !own.is_tax()).map(|own| own.amount.0).collect();
    let mut net = in_steps(rounded(net.iter().sum()), step, &net).into_iter();
    for sum in &mut sums {
        sum.amount.0 = if sum.is_tax() { rounded(sum.amount.0) } else { net.next().unwrap_or_default() };
        sum.base.0 = rounded(sum.base.0);
    }

    // A refund is one amount. It has the taxes in it that its bill has, and so has what comes off a later bill for it.
    // It takes those that the refunds up to it have together, less those of the ones `before`, so no cent stays.
    let take_taxes = |gross: Sum, before: i128, of: &[Sum], sums: &mut Vec<Sum>| {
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
    };
    if let Some((refunded, refund)) = invoice.refunds.as_ref().zip(body.refund.as_ref()) {
        let before = refund.left.0 - body.payable.0 - refunded.body.payable.0;
        for gross in std::mem::take(&mut sums) {
            take_taxes(gross, before, &summary(refunded)?, &mut sums);
        }
    }
    if !body.already_refunded.is_zero() {
        take_taxes(Sum::of(SumKind::AlreadyRefunded, body.already_refunded), 0, &sums.clone(), &mut sums);
    }

    let rest = Money(body.payable.0 - sums.iter().map(|own| own.amount.0).sum::<i128>());
    sums.extend((!rest.is_zero()).then(|| Sum::of(SumKind::Rounding, rest)));
    Ok(sums)
}

impl Sum {
    fn of(kind: SumKind, amount: Money) -> Sum {
        Sum { kind, amount, base: Money::ZERO }
    }

    pub fn is_tax(&self) -> bool {
        matches!(self.kind, SumKind::Tax(..))
    }
}

/// Adds a sum to that of its kind, or in its place.
fn add(sums: &mut Vec<Sum>, sum: Sum) {
    match sums.binary_search_by(|own| own.kind.cmp(&sum.kind)) {
        Ok(at) => {
            (sums[at].amount.0, sums[at].base.0) = (sums[at].amount.0 + sum.amount.0, sums[at].base.0 + sum.base.0)
        }
        Err(at) => sums.insert(at, sum),
    }
}

fn sum_of(invoice: &Invoice, line: &Line) -> SumKind {
    match (kind_of(line), &line.source) {
        (LineKind::Tax, Source::Clause { text, .. }) => SumKind::Tax(text.to_string(), line.rate.unwrap_or_default()),
        (LineKind::Credit, _) => SumKind::Credits,
        (LineKind::Prepaid, _) => SumKind::Prepaid,
        // What was already refunded of a charge that comes back stays with that: both have the same taxes and rate.
        (_, Source::Refund { .. }) => SumKind::Refund,
        _ if invoice.buys_prepayment(line) => SumKind::Prepayment,
        _ => SumKind::Service(invoice.body.item(line).map(|item| item.series.service.clone()).unwrap_or_default()),
    }
}

//! A bill in a few sums that have the decimals of its currency and add up to its payable: the first page of the printed
//! bill, and the postings of the journal.

mod v1;

use std::collections::BTreeMap;

use reckoner_core::base::money::{Money, Rate, SCALE};
use reckoner_core::base::wide::{Rounding, multiply_divide, power_of_ten};
use reckoner_rating::adjustments::refund::ALREADY_REFUNDED;
use reckoner_rating::body::bill::{Line, LineKind, Source};
use reckoner_rating::usage::attribute::in_steps;
use reckoner_sdk::error::Error;

use super::issued::{Invoice, kind_of};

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
    /// The unspent value of an expired prepayment. Only the journal has it.
    Breakage,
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

/// The bill that a void cancels. A void takes its sums from that bill, so that both are rounded and classified alike.
pub fn voided_bill(invoice: &Invoice) -> Option<&Invoice> {
    invoice.refunds.as_deref().filter(|_| invoice.body.is_void())
}

/// The sums of a bill.
pub fn summary(invoice: &Invoice) -> Result<Vec<Sum>, Error> {
    if let Some(voided) = voided_bill(invoice) {
        return Ok(summary(voided)?
            .into_iter()
            .map(|own| Sum { amount: -own.amount, base: -own.base, ..own })
            .collect());
    }
    let body = &invoice.body;
    // The tax of a moved credit note is rounded apart from the bill's own, as it was on that credit note.
    let mut exact: BTreeMap<(SumKind, bool), (Money, Money)> = BTreeMap::new();
    let rated = body.rated_lines().len();
    // Most lines are usage or discounts of the same service as the line before, and share its sum.
    let service = |line: &Line| {
        let is_plain = matches!(line.kind(), LineKind::Usage | LineKind::Covered | LineKind::Discount)
            && line.id as usize <= rated;
        body.item(line).filter(|_| is_plain).map(|item| &item.series.service)
    };
    let runs = body.lines.chunk_by(|line, next| service(line).is_some_and(|name| Some(name) == service(next)));
    for run in runs.filter(|run| run[0].kind() != LineKind::Rounding) {
        let (line, is_credit) = (&run[0], run[0].id as usize > rated);
        // A bill was summed without overflow when it was made, so parts of it can be.
        let (amount, base) = exact.entry((sum_of(invoice, line, is_credit), is_credit)).or_default();
        amount.0 += run.iter().map(|line| line.amount.0).sum::<i128>();
        if let (LineKind::Tax, Source::Clause { base: own, .. }) = (line.kind(), &line.source) {
            base.0 += own.0;
        }
    }

    for (_, name, base) in invoice.zero_rated_credits() {
        exact.entry((SumKind::Tax(name, Rate::ZERO), false)).or_default().1.0 += base.0;
    }

    // The sums before taxes are rounded together, so that they come to what the taxes are taken of.
    let sum = |((kind, _), (amount, base))| {
        Ok(Sum { kind, amount: invoice.converted(amount)?, base: invoice.converted(base)? })
    };
    let mut sums = exact.into_iter().map(sum).collect::<Result<Vec<Sum>, Error>>()?;
    let step = power_of_ten(SCALE - body.currency.minor_unit());
    let rounded =
        |amount: i128| multiply_divide(amount, 1, step, Rounding::HalfUp).map_or(amount, |steps| steps * step);
    let net: Vec<i128> = sums.iter().filter(|own| !own.is_tax()).map(|own| own.amount.0).collect();
    let mut net = in_steps(rounded(net.iter().sum()), step, &net).into_iter();
    for mut sum in std::mem::take(&mut sums) {
        sum.amount.0 = if sum.is_tax() { rounded(sum.amount.0) } else { net.next().unwrap_or_default() };
        sum.base.0 = rounded(sum.base.0);
        add(&mut sums, sum);
    }

    if !body.credit_rules().has_credit_lines() {
        v1::divide_refunds(invoice, &mut sums)?;
    } else if !body.already_refunded.is_zero() {
        add(&mut sums, Sum::of(SumKind::AlreadyRefunded, body.already_refunded));
    }
    sums.retain(|sum| {
        sum.kind != SumKind::AlreadyRefunded || !sum.amount.is_zero() || !body.credit_rules().has_credit_lines()
    });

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

/// `is_credit`: the line belongs to a credit note, or moves one.
pub(crate) fn sum_of(invoice: &Invoice, line: &Line, is_credit: bool) -> SumKind {
    match (kind_of(line), &line.source) {
        (LineKind::Tax, Source::Clause { text, .. }) => SumKind::Tax(text.to_string(), line.rate.unwrap_or_default()),
        (LineKind::Credit, _) => SumKind::Credits,
        (LineKind::Prepaid, _) => SumKind::Prepaid,
        _ if is_credit && invoice.body.refund.is_some() => SumKind::Refund,
        _ if is_credit => SumKind::AlreadyRefunded,
        // A credit note that moves to a new fee leaves the old one in the same account.
        (_, Source::Clause { text, .. })
            if **text == *ALREADY_REFUNDED
                && invoice.body.rules().has_open_items()
                && !invoice.body.credit_lines().is_empty() =>
        {
            SumKind::AlreadyRefunded
        }
        // What was already refunded of a charge that comes back stays with that: both have the same taxes and rate.
        _ if invoice.buys_prepayment(line) => SumKind::Prepayment,
        _ => SumKind::Service(invoice.body.item(line).map(|item| item.series.service.clone()).unwrap_or_default()),
    }
}

//! Gives a proration credit the exchange rate of its fee, and a draw the rate of its prepayment's purchase.

use std::collections::BTreeMap;

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_rating::body::bill::{LineKind, Source};
use reckoner_sdk::error::Error;

use super::exchange::{Conversion, RateSource};
use super::lots::{Lot, LotChanges};
use super::pieces::{FeePeriod, Piece, pieces, spread};
use super::revenue::is_income;
use crate::export::journal::BillPostings;
use crate::export::prepayments::{breakage, by_service, values};
use crate::invoice::issued::Invoice;
use crate::invoice::summary::{SumKind, sum_of, voided_bill};

/// The customer, the payer, the subscription and the fee, then the currency and the start of the fee's period.
type FeeKey = ([String; 4], Currency, Timestamp);

/// The rates at which the bills of some customers have charged fees and sold prepayments.
#[derive(Default)]
pub(super) struct HistoricalRates {
    fees: BTreeMap<FeeKey, RateSource>,
    /// By customer, clause and currency: each purchase with its whole value, oldest first.
    purchases: BTreeMap<(String, String, Currency), Vec<(Money, Lot)>>,
}

/// The amounts of one bill that have the rate of an earlier one.
pub(super) struct Reversals<'i> {
    invoice: &'i Invoice,
    credits: Vec<ProrationCredit>,
    /// The changes of the liability by currency and clause, with their sum.
    prepayments: BTreeMap<Currency, Vec<(String, Money, LotChanges)>>,
}

struct ProrationCredit {
    kind: SumKind,
    /// `None` for a tax.
    month: Option<CycleId>,
    amount: Money,
    source: RateSource,
}

/// An amount in the journal's currency that is credited to an account on top of the bill's converted postings.
pub(super) struct Adjustment {
    /// `None` for the account of exchange differences.
    pub kind: Option<SumKind>,
    /// The month that earns it, if that need not be the bill's.
    pub month: Option<CycleId>,
    pub amount: Money,
    /// The currency of the amount that it adjusts.
    pub original: Currency,
}

impl HistoricalRates {
    /// Takes in a customer's bills in the order of their issue.
    pub fn reversals<'i>(&mut self, invoice: &'i Invoice, postings: &BillPostings) -> Result<Reversals<'i>, Error> {
        let mut prepayments = BTreeMap::<_, Vec<_>>::new();
        for ((currency, clause), changes) in liability_changes(invoice, postings) {
            let key = (invoice.body.root.to_string(), clause.clone(), currency);
            let moved = change_lots(self.purchases.entry(key).or_default(), changes, invoice);
            prepayments.entry(currency).or_default().push((clause, Money(changes[0].0 + changes[1].0), moved));
        }
        Ok(Reversals { invoice, credits: self.proration_credits(invoice)?, prepayments })
    }

    fn proration_credits(&mut self, invoice: &Invoice) -> Result<Vec<ProrationCredit>, Error> {
        let (bill, sign) = voided_bill(invoice).map_or((invoice, 1), |voided| (voided, -1));
        let (body, own_source) = (&bill.body, RateSource::of_bill(bill));
        if body.refund.is_some() {
            return Ok(Vec::new());
        }
        let mut parts = BTreeMap::<(FeePeriod<'_>, Timestamp, Timestamp), Vec<Piece<'_>>>::new();
        for piece in pieces(bill).into_iter().filter(|piece| is_income(&piece.kind)) {
            if let Some((period, time)) = piece.fee {
                parts.entry((period, time.part.from, time.part.until)).or_default().push(piece);
            }
        }

        let (mut exact, mut services) = (Vec::<ProrationCredit>::new(), BTreeMap::new());
        for (((subscription, fee, start), ..), of_part) in parts {
            let names = [body.root.as_str(), body.payer.as_str(), subscription, fee].map(str::to_owned);
            let key = (names, body.currency, start);
            let source = *self.fees.entry(key.clone()).or_insert(own_source);
            if source == own_source && sign < 0 {
                self.fees.remove(&key);
            }
            let price: i128 = of_part.iter().filter(|piece| piece.is_price).map(|piece| piece.amount).sum();
            for piece in of_part.iter().filter(|_| price < 0 && source != own_source) {
                services.insert(piece.service, source);
                let months = piece.fee.iter().flat_map(|(_, time)| spread(piece.amount, *time));
                months.for_each(|(month, amount)| add(&mut exact, (piece.kind.clone(), Some(month), source), amount));
            }
        }
        for line in body.rated_lines().iter().filter(|line| line.kind() == LineKind::Tax) {
            let source = body.item(line).and_then(|item| services.get(item.series.service.as_str()));
            let is_returned = matches!(&line.source, Source::Clause { base, .. } if *base < Money::ZERO);
            if let Some(source) = source.filter(|_| is_returned) {
                add(&mut exact, (sum_of(bill, line, false), None, *source), line.amount.0);
            }
        }
        for credit in &mut exact {
            let amount = bill.converted(Money(sign * credit.amount.0))?;
            credit.amount = amount.round(body.currency.minor_unit() as i32, Rounding::HalfUp).unwrap_or(amount);
        }
        Ok(exact)
    }
}

fn add(all: &mut Vec<ProrationCredit>, (kind, month, source): (SumKind, Option<CycleId>, RateSource), amount: i128) {
    match all.iter_mut().find(|credit| (&credit.kind, credit.month, credit.source) == (&kind, month, source)) {
        Some(credit) => credit.amount.0 += amount,
        None => all.push(ProrationCredit { kind, month, amount: Money(amount), source }),
    }
}

/// A bill's purchases and its other changes of each liability. Prepayments without a known value share an empty name.
fn liability_changes(invoice: &Invoice, postings: &BillPostings) -> BTreeMap<(Currency, String), [Money; 2]> {
    let mut all = BTreeMap::<_, [Money; 2]>::new();
    let mut add = |key, kind: &SumKind, amount: i128| {
        all.entry(key).or_default()[usize::from(*kind == SumKind::Prepaid)].0 += amount;
    };
    for (kind, (clause, currency), value) in values(invoice) {
        add((currency, clause), &kind, value.0);
        add((currency, String::new()), &kind, -value.0);
    }
    for (kind, debit, currency) in &postings.sums {
        if matches!(kind, SumKind::Prepayment | SumKind::Prepaid) {
            add((*currency, String::new()), kind, -debit.0);
        }
    }
    all.retain(|_, changes| changes.iter().any(|change| !change.is_zero()));
    all
}

/// A draw uses the oldest purchase and a return refills the newest. A credit note takes from the purchase on its bill.
fn change_lots(lots: &mut Vec<(Money, Lot)>, [bought, other]: [Money; 2], invoice: &Invoice) -> LotChanges {
    let (mut moved, source) = (LotChanges::default(), RateSource::of_bill(invoice));
    let mut left = other.0 + bought.0.min(0);
    if bought > Money::ZERO {
        let mut lot = Lot { open: Money::ZERO, source };
        moved.add(&mut lot, bought);
        lots.push((bought, lot));
    }

    let mut order = Vec::from_iter(0..lots.len());
    if left > 0 {
        order.reverse();
    } else if invoice.refunds.is_some() {
        order.sort_by_key(|at| lots[*at].1.source != source);
    }
    for at in order {
        let (whole, lot) = &mut lots[at];
        let part = left.clamp(-lot.open.0.max(0), (whole.0 - lot.open.0).max(0));
        if part != 0 {
            moved.add(lot, Money(part));
            left -= part;
            whole.0 += if invoice.refunds.is_some() { part.min(0) } else { 0 };
        }
    }

    // A prepayment that was paid outside Reckoner has no purchase.
    if left != 0 {
        let mut lot = Lot { open: Money::ZERO, source };
        moved.add(&mut lot, Money(left));
        lots.push((lot.open.max(Money::ZERO), lot));
    }
    moved
}

impl Reversals<'_> {
    /// The adjustments add up to zero.
    pub fn adjustments(&self, postings: &BillPostings, conversion: &Conversion) -> Result<Vec<Adjustment>, Error> {
        let (invoice, mut all) = (self.invoice, Vec::new());
        let (source, original) = (RateSource::of_bill(invoice), invoice.body.currency);
        for ProrationCredit { kind, month, amount, source: then } in &self.credits {
            let value = |source| conversion.convert((*amount, original), source);
            let amount = Money(value(*then)?.0 - value(source)?.0);
            all.push(Adjustment { kind: Some(kind.clone()), month: *month, amount, original });
            all.push(Adjustment { kind: None, month: None, amount: -amount, original });
        }

        for (&original, clauses) in self.prepayments.iter().filter(|(currency, _)| **currency != conversion.currency) {
            let mut credit = |kind, amount| all.push(Adjustment { kind: Some(kind), month: None, amount, original });
            let at_own_rate = |amount| conversion.convert((amount, original), source).map(|value| value.0);

            // The postings have rounded all prepayments together.
            let mut rounding = 0;
            for (kind, debit, currency) in &postings.sums {
                if *currency == original && matches!(kind, SumKind::Prepayment | SumKind::Prepaid) {
                    rounding += at_own_rate(*debit)?;
                }
            }
            for (clause, change, moved) in clauses {
                let difference = Money(moved.value(original, conversion)?.0 - at_own_rate(*change)?);
                rounding += at_own_rate(*change)?;
                credit(SumKind::Prepaid, difference);
                let of_clause =
                    breakage(&invoice.body).filter(|((id, currency), ..)| (id, *currency) == (clause, original));
                let expired: i128 = of_clause.map(|(_, value, _)| value.0).sum();
                let share = (!change.is_zero()).then(|| {
                    multiply_divide(difference.0, expired * change.0.signum(), change.0.abs(), Rounding::HalfUp)
                });
                let share = share
                    .flatten()
                    .and_then(|share| Money(share).round(conversion.currency.minor_unit() as i32, Rounding::HalfUp));
                credit(SumKind::Breakage, share.unwrap_or_default());
                let difference = Money(difference.0 + share.unwrap_or_default().0);
                let bill = voided_bill(invoice).unwrap_or(invoice);
                let draws = bill.body.lines.iter().filter(|line| {
                    let is_of_clause =
                        matches!(&line.source, Source::Clause { clause: id, .. } if id.as_str() == clause);
                    line.kind() == LineKind::Prepaid && (is_of_clause || clause.is_empty())
                });
                for (kind, part) in by_service(bill, &Vec::from_iter(draws), (-difference, conversion.currency)) {
                    credit(kind, Money(part));
                }
            }
            credit(SumKind::Prepaid, Money(rounding));
            credit(SumKind::Rounding, Money(-rounding));
        }
        all.retain(|adjustment| !adjustment.amount.is_zero() && adjustment.original != conversion.currency);
        Ok(all)
    }
}

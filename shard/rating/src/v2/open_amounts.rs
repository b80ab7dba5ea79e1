//! The open amounts of charges: what bills have charged, less what credit notes and later bills have reversed.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::money::{Money, checked_sum};
use reckoner_core::pricing::order::Stage;
use reckoner_terms::balance::{BalanceKey, BalanceKind};

use super::charges::{Balances, Charge, reversed_charges};
use crate::adjustments::paid_terms::taxes_of;
use crate::adjustments::refunded_taxes::RefundedTaxes;
use crate::adjustments::returned::PaidTax;
use crate::body::bill::{BillBody, Line, Source};
use crate::body::codec::{body_hash, encode};
use crate::open_items::amounts::{
    Amounts, ByCharge, ChargeKey, MinorUnit, TaxAmount, TaxKey, converted, divide, key_of, with_taxes,
};
use crate::open_items::selection::is_proration_credit;

/// The open amounts of a bill's charges. A correction or a credit note of another bill of the cycle can lower them.
/// `others` are the payer's other documents of the cycle. `posted` are the balances as the bill alone and as the whole
/// cycle count them. If the lowered charges do not cover the `wanted` amount, the cycle's other charges take their
/// place. `None` on overflow.
pub(super) fn of_bill(
    (billed, number): (&BillBody, u64),
    others: &[BillBody],
    [for_bill, for_cycle]: [&Balances; 2],
    wanted: Money,
) -> Option<Amounts> {
    let own_notes: Vec<&BillBody> = others.iter().filter(is_of_bill(billed, number)).collect();
    let mut open = open_amounts(billed, &own_notes, for_bill)?;
    let of_cycle = open_amounts(billed, &Vec::from_iter(others), for_cycle)?;
    let gross = |amounts: &Amounts| amounts.gross_by_charge().values().sum::<i128>();
    let (wanted, unit) = (wanted.0.min(gross(&open)), MinorUnit::of(billed));
    for (name, service) in &mut open.0 {
        let Some(of_cycle) = of_cycle.0.get(name) else { continue };
        let is_lowered = |(key, tax): (&TaxKey, &TaxAmount)| {
            !key.is_in_prices && of_cycle.taxes.get(key).map_or(0, |own| own.amount) < tax.amount
        };
        let weights = service.gross_by_charge();
        if of_cycle.gross() <= service.gross() {
            *service = of_cycle.clone();
        } else if service.taxes.iter().any(is_lowered) && !weights.is_empty() {
            // A further bill has reversed a tax of this one, so the charges have the cycle's taxes by now.
            *service = of_cycle.part((service.gross(), false), &weights, unit);
        }
    }

    let mut rest = of_cycle;
    rest.add(&open, -1);
    let missing = unit.round((wanted - gross(&open)).min(gross(&rest)));
    if missing > 0 {
        open.add(&rest.prorated(missing, unit), 1);
    }
    Some(open)
}

fn open_amounts(billed: &BillBody, others: &[&BillBody], posted: &Balances) -> Option<Amounts> {
    let documents: Vec<&BillBody> = std::iter::once(billed).chain(others.iter().copied()).collect();
    let mut open = charged(&documents)?;
    open.add(&credited(&documents, &open)?, -1);

    let mut reversals = reversed_charges(billed, others, posted, true)?;
    for bill in &documents {
        reversals.extend(transferred_credits(bill)?);
    }
    for reversal in reversals.iter().filter(|own| !own.reversed.is_zero()) {
        let keys = documents.iter().flat_map(|bill| charges_of(bill, &reversal.key));
        let weights: ByCharge = keys.map(|key| (open.net_of(&key).max(0), key)).map(|(net, key)| (key, net)).collect();
        let reversed = with_taxes(billed, &divide(converted(billed, reversal.reversed)?, &weights), &reversal.taxes)?;
        open.add(&reversed, -1);
    }
    Some(open)
}

/// The charges of the bills among some documents.
pub(super) fn charged(documents: &[&BillBody]) -> Option<Amounts> {
    let mut charged = Amounts::default();
    for bill in documents {
        let is_proration_credit = is_proration_credit(bill);
        charged.add_lines(bill, bill.rated_lines().iter().filter(|line| !is_proration_credit(line)), 1)?;
    }
    Some(charged)
}

/// The amounts that the credit notes among some documents have credited, above zero. Machine version 1 recorded only a
/// gross amount, which counts as a share of everything that was `charged`.
pub(super) fn credited(documents: &[&BillBody], charged: &Amounts) -> Option<Amounts> {
    let (mut credited, mut without_lines) = (Amounts::default(), 0i128);
    for body in documents {
        credited.add_lines(body, body.credit_lines().iter(), -1)?;
        if !body.rules().has_credit_lines() {
            let gross = if body.refund.is_some() { body.payable } else { body.already_refunded };
            without_lines = without_lines.checked_sub(gross.0)?;
        }
    }

    let unit = MinorUnit::of(documents.first()?);
    if without_lines > 0 {
        let most = charged.gross_by_charge().values().sum();
        credited.add(&charged.prorated(without_lines.min(unit.round(most)), unit), 1);
    } else if without_lines < 0 {
        let most = credited.gross_by_charge().values().sum();
        credited.add(&credited.prorated((-without_lines).min(most), unit), -1);
    }
    Some(credited)
}

/// The credit notes for an old fee that a plan change has transferred to the new fees of this bill. They count with the
/// taxes of a fee that outlasts the cycle, and otherwise with their own. `None` on overflow.
pub(super) fn transferred_credits(bill: &BillBody) -> Option<Vec<Charge>> {
    let postings: Balances = bill.balances.iter().map(|own| (own.key.clone(), own.change)).collect();
    let mut credits = Vec::new();
    for transfer in bill.transferred_credits() {
        let mut fees = bill.balances.iter().filter(|own| own.key.kind == BalanceKind::PaidAhead && own.change.0 > 0);
        if let Some(fee) = fees.find(|own| own.key.refunded() == transfer.key) {
            credits.push(Charge {
                key: fee.key.clone(),
                reversed: transfer.change,
                taxes: taxes_of(&postings, &fee.key),
            });
            continue;
        }

        let mut by_base: BTreeMap<Money, Vec<PaidTax>> = BTreeMap::new();
        for (tax, base) in RefundedTaxes::read([&postings, &Balances::new()], &transfer.key)?.bases {
            by_base.entry(base).or_default().push(tax);
        }
        let untaxed = transfer.change.checked_sub(checked_sum(by_base.keys().copied())?)?;
        let parts = by_base.into_iter().chain([(untaxed, Vec::new())]);
        credits.extend(parts.map(|(reversed, taxes)| Charge { key: transfer.key.clone(), reversed, taxes }));
    }
    Some(credits)
}

/// The charges of a bill that a balance records.
pub(super) fn charges_of(bill: &BillBody, balance: &BalanceKey) -> BTreeSet<ChargeKey> {
    let is_proration_credit = is_proration_credit(bill);
    let name_of = |line: &Line| match (balance.kind, &line.source, line.stage) {
        (BalanceKind::PaidAhead, Source::Fee { subscription, .. }, _) => *subscription.as_str() == *balance.of,
        (BalanceKind::Refunded, Source::Fee { part, .. }, _) => {
            balance.period.is_some_and(|own| own.until == part.until)
        }
        (BalanceKind::PoolPaid, Source::Price { price, .. } | Source::PricePart { price, .. }, _) => {
            *price.as_str() == *balance.of
        }
        (BalanceKind::Shortfall, Source::Clause { clause, .. }, Stage::Shortfall)
        | (BalanceKind::Purchase, Source::Clause { clause, .. }, Stage::Fees) => *clause.as_str() == *balance.of,
        _ => false,
    };
    let lines = bill.rated_lines().iter().filter(|line| name_of(line) && !is_proration_credit(line));
    lines.filter_map(|line| bill.item(line)).map(key_of).collect()
}

/// Tells the credit notes of one bill among other documents.
pub(super) fn is_of_bill(billed: &BillBody, number: u64) -> impl Fn(&&BillBody) -> bool + use<> {
    let hash = body_hash(&encode(billed));
    move |own| own.refund.as_ref().is_some_and(|own| own.body == hash && own.number == number)
}

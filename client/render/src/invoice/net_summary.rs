//! The first page of a bill whose prices include tax. A bill takes that tax off each service as a whole, so the sums of
//! prepayments and credits still have theirs. Here it moves, so that every row is a net amount.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::money::{Money, SCALE};
use reckoner_core::base::wide::{Rounding, power_of_ten};
use reckoner_core::pricing::order::Stage;
use reckoner_rating::usage::attribute::in_steps;
use reckoner_sdk::error::Error;

use super::issued::Invoice;
use super::itemized::included_taxes;
use super::summary::{Sum, SumKind, sum_of, summary, voided_bill};

pub(super) fn net_summary(invoice: &Invoice) -> Result<Vec<Sum>, Error> {
    if let Some(voided) = voided_bill(invoice) {
        let negated = |sum: Sum| Sum { amount: -sum.amount, base: -sum.base, ..sum };
        return Ok(net_summary(voided)?.into_iter().map(negated).collect());
    }
    let (mut sums, decimals) = (summary(invoice)?, invoice.body.currency.minor_unit());
    let unit = power_of_ten(SCALE - decimals);
    for (kind, by_service) in taxes_in_balances(invoice, &sums)? {
        let exact = Vec::from_iter(by_service.values().copied());
        let total = Money(exact.iter().sum()).round(decimals as i32, Rounding::HalfUp).unwrap_or_default();
        for (service, tax) in by_service.into_keys().zip(in_steps(total.0, unit, &exact)) {
            let position = |kind: &SumKind| sums.iter().position(|sum| sum.kind == *kind);
            if let Some((from, to)) = position(&kind).zip(position(&SumKind::Service(service.to_owned()))) {
                sums[from].amount.0 -= tax;
                sums[to].amount.0 += tax;
            }
        }
    }
    merge_services_without_charges(invoice, &mut sums, unit);
    Ok(sums)
}

/// The included tax of purchases, credits and drawdowns, by their row and their service.
fn taxes_in_balances<'i>(
    invoice: &'i Invoice,
    sums: &[Sum],
) -> Result<BTreeMap<SumKind, BTreeMap<&'i str, i128>>, Error> {
    let is_balance = |kind: &SumKind| matches!(kind, SumKind::Prepayment | SumKind::Credits | SumKind::Prepaid);
    let (body, mut taxes) = (&invoice.body, BTreeMap::<_, BTreeMap<_, i128>>::new());
    if sums.iter().any(|sum| is_balance(&sum.kind)) {
        let rated = body.rated_lines().len();
        for (id, tax) in included_taxes(invoice, sums)? {
            let Some((line, item)) = body.line(id).and_then(|line| Some((line, body.item(line)?))) else { continue };
            let of_row = taxes.entry(sum_of(invoice, line, id as usize > rated)).or_default();
            *of_row.entry(item.series.service.as_str()).or_default() += tax;
        }
    }
    taxes.retain(|kind, _| is_balance(kind));
    Ok(taxes)
}

/// Such a service has nothing left but a cent of tax that a further bill rounds anew.
fn merge_services_without_charges(invoice: &Invoice, sums: &mut Vec<Sum>, unit: i128) {
    let body = &invoice.body;
    let charges = body.lines.iter().filter(|line| line.stage != Stage::Tax && !invoice.buys_prepayment(line));
    let charged = BTreeSet::from_iter(charges.filter_map(|line| Some(body.item(line)?.series.service.as_str())));
    let is_cent = |sum: &Sum| {
        matches!(&sum.kind, SumKind::Service(id) if !charged.contains(id.as_str())) && sum.amount.0.abs() <= unit
    };
    let cents: i128 = sums.iter().filter(|sum| is_cent(sum)).map(|sum| sum.amount.0).sum();
    let others = sums.iter_mut().filter(|sum| sum.kind <= SumKind::Prepayment && !is_cent(sum));
    if let Some(largest) = others.max_by_key(|sum| sum.amount.0.abs()) {
        largest.amount.0 += cents;
        sums.retain(|sum| !is_cent(sum));
    }
}

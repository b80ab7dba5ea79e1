//! Rounds a bill's charges into invoice lines that add up to the net amount and the taxes of its journal entry.

use std::collections::BTreeMap;

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::{Money, Quantity, RATE_SCALE, Rate, SCALE};
use reckoner_core::base::time::Period;
use reckoner_core::base::wide::{Rounding, multiply_divide, power_of_ten};
use reckoner_core::parties::e_invoice::is_currency_of;
use reckoner_rating::usage::attribute::in_steps;
use reckoner_sdk::error::Error;
use reckoner_terms::clauses::currency::Exchange;

use super::charges::{self, Charge, TaxKey, span};
use super::compact::merge_by_price;
use super::tax_allocation::net_charges;
use crate::invoice::issued::Invoice;
use crate::invoice::summary::{Sum, SumKind, summary, voided_bill};

/// The amounts of an invoice or a credit note. A credit note states the credited amounts as positive numbers.
///
/// `net + tax - settled + rounding = payable`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ItemizedInvoice {
    pub lines: Vec<InvoiceLine>,
    pub taxes: Vec<TaxSubtotal>,
    /// Covers the service periods of all lines, in the customer's local time.
    pub period: Period,
    pub net: Money,
    pub tax: Money,
    /// The tax in the currency of the issuer's country, if the bill was converted from that currency.
    pub domestic_tax: Option<(Currency, Money)>,
    /// The part that earlier credit notes have paid out.
    pub settled: Money,
    pub rounding: Money,
    pub payable: Money,
}

/// A charge, discount or credit, without tax.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvoiceLine {
    pub name: String,
    pub details: String,
    pub period: Option<Period>,
    /// The quantity, which has the sign of the amount, and the net unit price. `None` for a lump sum.
    pub units: Option<(Quantity, Rate)>,
    pub unit: String,
    pub amount: Money,
    /// Indexes into [`ItemizedInvoice::taxes`].
    pub taxes: Vec<usize>,
}

/// The tax at one rate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaxSubtotal {
    pub name: String,
    pub rate: Rate,
    pub base: Money,
    pub amount: Money,
}

impl ItemizedInvoice {
    pub fn of(invoice: &Invoice) -> Result<ItemizedInvoice, Error> {
        // A void reverses both the signs and the document type, so it shows the amounts of the bill that it cancels.
        let invoice = voided_bill(invoice).unwrap_or(invoice);
        let (body, sums) = (&invoice.body, summary(invoice)?);
        let unit = power_of_ten(SCALE - body.currency.minor_unit());
        let services = charges::by_service(invoice, &sums)?.into_iter();
        let mut charges = merge_adjustments(services.flat_map(|service| net_charges(invoice, service, unit)).collect());
        merge_cents(&mut charges, unit);
        if invoice.is_compact() {
            charges = merge_by_price(invoice, charges);
        }

        // Signs are reversed before rounding, so that a full credit note has the same cents as its invoice.
        let sign = if invoice.is_credit_note() { -1 } else { 1 };
        for charge in &mut charges {
            charge.amount *= sign;
            charge.quantity = charge.quantity.map(|quantity| Quantity(sign * quantity.0));
        }
        let settled = -sign * round(charges::unassigned_refunds(invoice)?.0, unit);
        let net_sums = sums.iter().filter(|sum| !sum.is_tax() && sum.kind != SumKind::Rounding);
        let amounts = round_together(&charges, net_sums.map(|sum| sign * sum.amount.0).sum::<i128>() + settled, unit);

        let taxes = subtotals(&sums, sign, &charges, &amounts);
        let (net, tax) = (amounts.iter().sum::<i128>(), taxes.iter().map(|tax| tax.amount.0).sum::<i128>());
        let period = span(charges.iter().filter_map(|charge| charge.period));
        let lines = charges.into_iter().zip(amounts).map(|(charge, amount)| line(charge, amount, &taxes, unit));
        Ok(ItemizedInvoice {
            lines: lines.collect(),
            taxes,
            period: period.unwrap_or(invoice.calendar.period(body.cycle)),
            net: Money(net),
            tax: Money(tax),
            domestic_tax: invoice.exchange().and_then(|exchange| domestic_tax(invoice, exchange, tax)),
            settled: Money(settled),
            rounding: Money(sign * body.payable.0 - net - tax + settled),
            payable: Money(sign * body.payable.0),
        })
    }

    /// The total with tax.
    pub fn gross(&self) -> Money {
        Money(self.net.0 + self.tax.0)
    }
}

/// Sorts charges as on the bill, with one line for each adjustment and tax rate.
fn merge_adjustments(mut charges: Vec<Charge>) -> Vec<Charge> {
    charges.sort_by_key(|charge| charge.position);
    let (mut merged, mut positions) = (Vec::<Charge>::new(), BTreeMap::new());
    for charge in charges {
        let key = charge.is_adjustment.then(|| (charge.name.clone(), charge.details.clone(), charge.taxes.clone()));
        let position = key.map_or(merged.len(), |key| *positions.entry(key).or_insert(merged.len()));
        match merged.get_mut(position) {
            Some(first) => first.amount += charge.amount,
            None => merged.push(charge),
        }
    }
    merged
}

/// A service without charges can have a cent of tax that a further bill rounds anew. That is no line of its own.
fn merge_cents(charges: &mut Vec<Charge>, unit: i128) {
    let is_cent = |charge: &mut Charge| charge.position == u32::MAX && charge.amount.abs() <= unit;
    for cent in Vec::from_iter(charges.extract_if(.., is_cent)) {
        match charges.iter_mut().filter(|charge| charge.taxes == cent.taxes).max_by_key(|charge| charge.amount.abs()) {
            Some(largest) => largest.amount += cent.amount,
            None => charges.push(cent),
        }
    }
}

/// Rounds the sum of each tax rate so that they add up to `net`, and then the charges within each sum.
fn round_together(charges: &[Charge], net: i128, unit: i128) -> Vec<i128> {
    let mut groups: BTreeMap<&[TaxKey], (Vec<usize>, Vec<i128>)> = BTreeMap::new();
    for (index, charge) in charges.iter().enumerate() {
        let (indexes, amounts) = groups.entry(&charge.taxes).or_default();
        indexes.push(index);
        amounts.push(charge.amount);
    }
    let sums: Vec<i128> = groups.values().map(|(_, amounts)| amounts.iter().sum()).collect();
    let exact: i128 = sums.iter().sum();
    let total = if (net - exact).abs() < unit && net % unit == 0 { net } else { round(exact, unit) };

    let mut rounded = vec![0; charges.len()];
    for ((indexes, amounts), sum) in groups.values().zip(in_steps(total, unit, &sums)) {
        indexes.iter().zip(in_steps(sum, unit, amounts)).for_each(|(index, amount)| rounded[*index] = amount);
    }
    rounded
}

fn round(amount: i128, step: i128) -> i128 {
    multiply_divide(amount, 1, step, Rounding::HalfUp).map_or(amount, |steps| steps * step)
}

/// The summary's taxes. If every line has one rate, each taxable amount is the sum of its rounded lines.
fn subtotals(sums: &[Sum], sign: i128, charges: &[Charge], amounts: &[i128]) -> Vec<TaxSubtotal> {
    let mut taxes: BTreeMap<TaxKey, (i128, i128)> = BTreeMap::new();
    for (charge, amount) in charges.iter().zip(amounts) {
        charge.taxes.iter().for_each(|key| taxes.entry(key.clone()).or_default().0 += amount);
    }
    let is_partition = charges.iter().all(|charge| charge.taxes.len() == 1);
    for sum in sums {
        let SumKind::Tax(name, rate) = &sum.kind else { continue };
        let billed = sign * sum.base.0;
        let (base, amount) = taxes.entry((name.clone(), *rate)).or_insert((billed, 0));
        (*base, *amount) = (if is_partition { *base } else { billed }, sign * sum.amount.0);
    }
    let subtotal = |((name, rate), (base, tax))| TaxSubtotal { name, rate, base: Money(base), amount: Money(tax) };
    taxes.into_iter().map(subtotal).collect()
}

fn line(charge: Charge, amount: i128, taxes: &[TaxSubtotal], unit: i128) -> InvoiceLine {
    let index = |(name, rate): &TaxKey| taxes.iter().position(|tax| (&tax.name, &tax.rate) == (name, rate));
    InvoiceLine {
        units: units(&charge, amount, unit),
        taxes: charge.taxes.iter().filter_map(index).collect(),
        amount: Money(amount),
        name: charge.name,
        details: charge.details,
        period: charge.period,
        unit: charge.unit,
    }
}

/// The bill's own price if it explains the amount. After packages, proration, conversion or included tax, the price is
/// the shortest decimal that does.
fn units(charge: &Charge, rounded: i128, unit: i128) -> Option<(Quantity, Rate)> {
    let quantity = charge.quantity.filter(|quantity| !quantity.is_zero())?;
    let quantity = if charge.amount == 0 { quantity } else { Quantity(quantity.0.abs() * charge.amount.signum()) };
    let cost = |price: &Rate| Money::of(quantity, *price).map(|cost| cost.0);
    let is_exact = |price: &Rate| price.0 >= 0 && cost(price).is_some_and(|cost| (cost - rounded).abs() < unit);
    let price = charge.price.filter(is_exact).or_else(|| {
        let exact = multiply_divide(rounded, Rate::ONE.0, quantity.0, Rounding::HalfUp).filter(|price| *price >= 0)?;
        let mut prices = (0..=RATE_SCALE).rev().map(|digits| Rate(round(exact, power_of_ten(digits))));
        prices.find(|price| cost(price).is_some_and(|cost| round(cost, unit) == rounded))
    });
    Some((quantity, price?))
}

fn domestic_tax(invoice: &Invoice, exchange: &Exchange, tax: i128) -> Option<(Currency, Money)> {
    let is_domestic =
        |currency| invoice.seller.issuer.country.as_deref().is_some_and(|own| is_currency_of(own, currency));
    let amount = Money(multiply_divide(tax, Rate::ONE.0, exchange.rate.0, Rounding::HalfUp)?);
    let amount = amount.round(exchange.from.minor_unit().min(2) as i32, Rounding::HalfUp)?;
    (tax != 0 && is_domestic(exchange.from) && !is_domestic(exchange.to)).then_some((exchange.from, amount))
}

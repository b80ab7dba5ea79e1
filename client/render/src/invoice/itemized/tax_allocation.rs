//! Finds the tax rates of each charge, and removes included tax from its amount. A bill has only a taxable amount for
//! each service and rate, so an assignment of rates is accepted only if it reproduces those amounts.

use std::collections::BTreeSet;

use reckoner_core::base::money::{Money, Rate, SCALE};
use reckoner_core::base::wide::{Rounding, multiply_divide, power_of_ten};
use reckoner_sdk::error::Error;

use super::charges::{Charge, Service, TaxKey, by_service, span};
use crate::invoice::issued::Invoice;
use crate::invoice::labels::corrected_numbers;
use crate::invoice::summary::Sum;

/// The taxes of each charge of a service.
type Assignment = Vec<Vec<TaxKey>>;

/// The net charges of a service, with their taxes. `unit` is the currency's minor unit.
pub fn net_charges(invoice: &Invoice, mut service: Service, unit: i128) -> Vec<Charge> {
    if let Some(assignment) = fitting_assignment(invoice, &service, unit) {
        return assign(service, assignment);
    }

    let gross: i128 = service.charges.iter().map(|charge| charge.amount).sum();
    let net = gross - service.included.values().sum::<i128>();
    let rest = net - service.taxes.values().map(|tax| tax.base).sum::<i128>();
    if rest.abs() <= tolerance(&service, unit) && !service.taxes.is_empty() {
        return match is_retaxed(invoice, &service) {
            true => with_retaxed_amounts(invoice, service, rest, unit),
            false => one_for_each_rate(&service, rest),
        };
    }

    // The rates overlap or leave a part untaxed, so the lines state none.
    service.charges.iter_mut().for_each(|charge| charge.taxes.clear());
    let included = service.included.iter().map(|(tax, amount)| {
        let name = format!("{}: {tax}, {}", service.name, invoice.word("in prices"));
        Charge { position: u32::MAX, name, amount: -amount, ..Charge::default() }
    });
    service.charges.into_iter().chain(included).collect()
}

/// The tax that each line of a bill includes, by the id of the line. Services whose rates are not known are left out.
pub fn included_taxes(invoice: &Invoice, sums: &[Sum]) -> Result<Vec<(u32, i128)>, Error> {
    let (unit, mut taxes) = (power_of_ten(SCALE - invoice.body.currency.minor_unit()), Vec::new());
    for service in by_service(invoice, sums)?.into_iter().filter(|service| !service.included.is_empty()) {
        let Some(assignment) = fitting_assignment(invoice, &service, unit) else { continue };
        let gross = Vec::from_iter(service.charges.iter().map(|charge| charge.amount));
        let nets = assign(service, assignment);
        taxes.extend(nets.iter().zip(gross).map(|(net, gross)| (net.position, gross - net.amount)));
    }
    Ok(taxes)
}

/// Credit notes and included taxes round the net amount and each taxable amount separately.
fn tolerance(service: &Service, unit: i128) -> i128 {
    unit * (service.taxes.len() as i128 + 1)
}

fn fitting_assignment(invoice: &Invoice, service: &Service, unit: i128) -> Option<Assignment> {
    let omits_zero = !invoice.body.rules().itemizes_taxes;
    candidates(service).into_iter().find(|taxes| fits(service, taxes, tolerance(service, unit), omits_zero))
}

/// The contract's rates; all of the service's rates on every charge; and earlier rates on proration credits.
fn candidates(service: &Service) -> [Assignment; 3] {
    let by_sign = |charge: &Charge| match charge.is_proration_credit {
        true => service.taxes.iter().filter(|(_, tax)| tax.base < 0).map(|(key, _)| key.clone()).collect(),
        false => charge.taxes.clone(),
    };
    [
        service.charges.iter().map(|charge| charge.taxes.clone()).collect(),
        vec![service.taxes.keys().cloned().collect(); service.charges.len()],
        service.charges.iter().map(by_sign).collect(),
    ]
}

/// `omits_zero`: the bill has no line for a tax that rounds to zero.
fn fits(service: &Service, assignment: &Assignment, tolerance: i128, omits_zero: bool) -> bool {
    let is_near = |one: i128, other: i128| (one - other).abs() <= tolerance;
    let is_included = |key: &TaxKey| service.included.contains_key(&key.0);
    let has_its_base = |key: &&TaxKey| {
        let taxed = || service.charges.iter().zip(assignment).filter(|(_, taxes)| taxes.contains(key));
        let gross: i128 = taxed().map(|(charge, _)| charge.amount).sum();
        match service.taxes.get(key) {
            None if omits_zero => Money(gross).share(key.1).is_some_and(|tax| is_near(tax.0, 0)),
            None => is_near(gross, 0),
            Some(tax) if is_included(key) => {
                let net = taxed().map(|(charge, taxes)| share(service, charge.amount, taxes, Rate::ONE)).sum();
                is_near(tax.base, net) || is_near(tax.base + tax.amount, gross)
            }
            Some(tax) => is_near(tax.base, gross),
        }
    };

    let assigned: BTreeSet<&TaxKey> = assignment.iter().flatten().collect();
    let included = service.taxes.iter().filter(|(key, _)| is_included(key)).map(|(_, tax)| tax.amount).sum();
    service.taxes.keys().all(|key| assigned.contains(key))
        && assigned.iter().all(has_its_base)
        && is_near(included, service.included.values().sum())
}

/// `rate` times the net part of a gross amount that has these taxes.
fn share(service: &Service, gross: i128, taxes: &[TaxKey], rate: Rate) -> i128 {
    let included = taxes.iter().filter(|(name, _)| service.included.contains_key(name)).map(|(_, rate)| rate.0);
    multiply_divide(gross, rate.0, Rate::ONE.0 + included.sum::<i128>(), Rounding::HalfUp).unwrap_or(gross)
}

fn assign(mut service: Service, assignment: Assignment) -> Vec<Charge> {
    let charges = std::mem::take(&mut service.charges).into_iter().zip(assignment);
    let mut charges: Vec<Charge> = charges.map(|(charge, taxes)| Charge { taxes, ..charge }).collect();
    let gross: Vec<i128> = charges.iter().map(|charge| charge.amount).collect();
    let assigned = BTreeSet::from_iter(charges.iter().flat_map(|charge| charge.taxes.clone()));
    for key in assigned.iter().filter(|(name, _)| service.included.contains_key(name)) {
        let mut rest = service.taxes.get(key).map_or(0, |tax| tax.amount);
        for (charge, gross) in charges.iter_mut().zip(&gross).filter(|(charge, _)| charge.taxes.contains(key)) {
            let part = share(&service, *gross, &charge.taxes, key.1);
            charge.amount -= part;
            rest -= part;
        }
        add_to_largest(charges.iter_mut().filter(|charge| charge.taxes.contains(key)), -rest);
    }
    charges
}

/// Whether a further bill takes earlier charges of a service from a rate that none of its own charges has.
fn is_retaxed(invoice: &Invoice, service: &Service) -> bool {
    let is_own_rate = |key: &TaxKey| service.charges.iter().any(|charge| charge.taxes.contains(key));
    let has_rate = |charge: &Charge| matches!(&charge.taxes[..], [key] if service.taxes.contains_key(key));
    invoice.body.difference.is_some()
        && service.taxes.iter().any(|(key, tax)| tax.base < 0 && !is_own_rate(key))
        && service.charges.iter().all(|charge| has_rate(charge) && !charge.is_proration_credit)
}

/// Keeps the bill's own charges, and adds a line for the amount of earlier bills that enters or leaves each rate.
fn with_retaxed_amounts(invoice: &Invoice, mut service: Service, rest: i128, unit: i128) -> Vec<Charge> {
    let mut charges = std::mem::take(&mut service.charges);
    charges.iter_mut().for_each(|charge| charge.amount = share(&service, charge.amount, &charge.taxes, Rate::ONE));
    let moved = service.taxes.iter().map(|(key, tax)| Charge {
        position: u32::MAX,
        name: service.name.clone(),
        details: earlier_bills(invoice),
        period: service.earlier_period,
        amount: tax.base
            - charges.iter().filter(|charge| charge.taxes[0] == *key).map(|charge| charge.amount).sum::<i128>(),
        taxes: vec![key.clone()],
        ..Charge::default()
    });
    let (moved, cents): (Vec<Charge>, Vec<Charge>) = moved.partition(|charge| charge.amount.abs() >= unit);
    charges.extend(moved);
    add_to_largest(charges.iter_mut(), rest + cents.iter().map(|charge| charge.amount).sum::<i128>());
    charges
}

fn earlier_bills(invoice: &Invoice) -> String {
    format!("{} {}", invoice.word("Corrects"), corrected_numbers(invoice).join(", ")).trim_end().to_owned()
}

/// Replaces a service's charges by its taxable amounts. Each line lists the products that it sums up.
fn one_for_each_rate(service: &Service, rest: i128) -> Vec<Charge> {
    let products: BTreeSet<&str> = service.charges.iter().map(|charge| charge.name.as_str()).collect();
    let sum = Charge {
        position: service.charges.first().map_or(u32::MAX, |charge| charge.position),
        name: service.name.clone(),
        details: Vec::from_iter(products).join("; "),
        period: span(service.charges.iter().filter_map(|charge| charge.period).chain(service.earlier_period)),
        ..Charge::default()
    };
    let taxes = service.taxes.iter();
    let mut charges: Vec<Charge> =
        taxes.map(|(key, tax)| Charge { amount: tax.base, taxes: vec![key.clone()], ..sum.clone() }).collect();
    add_to_largest(charges.iter_mut(), rest);
    charges
}

fn add_to_largest<'c>(charges: impl Iterator<Item = &'c mut Charge>, amount: i128) {
    if let Some(largest) = charges.max_by_key(|charge| charge.amount.abs()) {
        largest.amount += amount;
    }
}

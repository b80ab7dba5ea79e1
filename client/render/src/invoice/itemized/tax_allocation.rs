//! Finds the tax rates of each charge, and removes included tax from its amount. A bill has only a taxable amount for
//! each service and rate, so an assignment of rates is accepted only if it reproduces those amounts.

use std::collections::BTreeSet;

use reckoner_shard::base::money::{Money, Rate};
use reckoner_shard::base::wide::{Rounding, multiply_divide};
use reckoner_shard::billing::bill::FIRST_MACHINE;

use super::charges::{Charge, Service, TaxKey, span};
use crate::invoice::issued::Invoice;

/// The taxes of each charge of a service.
type Assignment = Vec<Vec<TaxKey>>;

/// The net charges of a service, with their taxes. `unit` is the currency's minor unit.
pub fn net_charges(invoice: &Invoice, mut service: Service, unit: i128) -> Vec<Charge> {
    // Credit notes and included taxes round the net amount and each taxable amount separately.
    let tolerance = unit * (service.taxes.len() as i128 + 1);
    let omits_zero = invoice.body.machine == FIRST_MACHINE;
    let fitting = candidates(&service).into_iter().find(|taxes| fits(&service, taxes, tolerance, omits_zero));
    if let Some(assignment) = fitting {
        return assign(service, assignment);
    }

    let gross: i128 = service.charges.iter().map(|charge| charge.amount).sum();
    let net = gross - service.included.values().sum::<i128>();
    let rest = net - service.taxes.values().map(|tax| tax.base).sum::<i128>();
    if rest.abs() <= tolerance && !service.taxes.is_empty() {
        return one_for_each_rate(&service, rest);
    }

    // The rates overlap or leave a part untaxed, so the lines state none.
    service.charges.iter_mut().for_each(|charge| charge.taxes.clear());
    let included = service.included.iter().map(|(tax, amount)| {
        let name = format!("{}: {tax}, {}", service.name, invoice.word("in prices"));
        Charge { position: u32::MAX, name, amount: -amount, ..Charge::default() }
    });
    service.charges.into_iter().chain(included).collect()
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
    for (key, tax) in service.taxes.iter().filter(|(key, _)| service.included.contains_key(&key.0)) {
        let mut rest = tax.amount;
        for (charge, gross) in charges.iter_mut().zip(&gross).filter(|(charge, _)| charge.taxes.contains(key)) {
            let part = share(&service, *gross, &charge.taxes, key.1);
            charge.amount -= part;
            rest -= part;
        }
        add_to_largest(charges.iter_mut().filter(|charge| charge.taxes.contains(key)), -rest);
    }
    charges
}

/// Replaces a service's charges by its taxable amounts. Each line lists the products that it sums up.
fn one_for_each_rate(service: &Service, rest: i128) -> Vec<Charge> {
    let products: BTreeSet<&str> = service.charges.iter().map(|charge| charge.name.as_str()).collect();
    let sum = Charge {
        position: service.charges.first().map_or(u32::MAX, |charge| charge.position),
        name: service.name.clone(),
        details: Vec::from_iter(products).join("; "),
        period: span(service.charges.iter().filter_map(|charge| charge.period)),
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

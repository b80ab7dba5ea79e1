//! Merges charges for the compact layout: one line for each price, and one for what credits and prepayments paid.

use std::collections::BTreeMap;

use reckoner_core::base::money::Quantity;

use super::charges::Charge;
use crate::invoice::issued::Invoice;

/// Fees come first and credits last. Only charges with the same tax rates are merged, so no taxable amount changes.
pub fn merge_by_price(invoice: &Invoice, mut charges: Vec<Charge>) -> Vec<Charge> {
    for charge in charges.iter_mut().filter(|charge| charge.is_drawdown) {
        let (name, taxes) = (invoice.word("Credits applied").to_owned(), std::mem::take(&mut charge.taxes));
        *charge = Charge { name, taxes, amount: charge.amount, is_drawdown: true, ..Charge::default() };
    }
    charges.iter_mut().filter(|charge| charge.is_fee).for_each(|fee| fee.unit.clear());
    charges.sort_by_key(|charge| (charge.is_drawdown, !charge.is_fee));

    let (mut merged, mut positions) = (Vec::<Charge>::new(), BTreeMap::new());
    for charge in charges {
        // The details of an adjustment are its percentage, which is its price.
        let percentage = charge.is_adjustment.then(|| charge.details.clone());
        let price = (charge.price, percentage, charge.quantity.is_some());
        let key = (charge.sku.clone(), charge.name.clone(), price, charge.period, charge.taxes.clone());
        let position = *positions.entry(key).or_insert(merged.len());
        match merged.get_mut(position) {
            Some(first) => add(first, &charge),
            None => merged.push(charge),
        }
    }

    // A correction can move units between series without changing their sum. An e-invoice needs a line for each tax.
    let is_empty = |charge: &Charge| charge.amount == 0 && charge.quantity.is_none_or(Quantity::is_zero);
    let mut shown = Vec::from_iter(merged.iter().filter(|charge| !is_empty(charge)).map(|charge| charge.taxes.clone()));
    shown.sort();
    merged.retain(|charge| !is_empty(charge) || shown.binary_search(&charge.taxes).is_err());
    merged
}

/// The sum keeps the details that both charges have, such as the model.
fn add(sum: &mut Charge, charge: &Charge) {
    sum.amount += charge.amount;
    sum.quantity = sum.quantity.zip(charge.quantity).and_then(|(one, other)| one.checked_add(other));
    let is_common = |detail: &&str| charge.details.split(", ").any(|other| other == *detail);
    sum.details = Vec::from_iter(sum.details.split(", ").filter(is_common)).join(", ");
}

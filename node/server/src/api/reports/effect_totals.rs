//! Adds up the effect of proposed documents: customers into a part, and parts into the whole.

use std::cmp::Reverse;

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_sdk::proto::{CurrencyEffect, EffectRow, EffectSummary};

use super::slots::{amount, entry_of, keep_first};

/// Adds one customer's rows. A customer that could not be priced has one row with a problem.
pub fn add_customer(sum: &mut EffectSummary, rows: Vec<EffectRow>, top: usize) {
    sum.customers += 1;
    for row in rows {
        if !row.problem.is_empty() {
            add(sum, EffectSummary { failed_customers: 1, failed: vec![row], ..EffectSummary::default() }, top);
            continue;
        }
        let difference = amount(&row.difference).0;
        let (currency, before, after) = (row.currency.clone(), row.before.clone(), row.after.clone());
        let (paying_more, paying_less) = (u64::from(difference > 0), u64::from(difference < 0));
        let changes = Vec::from_iter((difference != 0).then_some(row));
        add_currency(sum, CurrencyEffect { currency, before, after, paying_more, paying_less, changes }, top);
    }
}

/// Adds a part to the effect so far. The result does not depend on the order of the parts.
pub fn add(sum: &mut EffectSummary, part: EffectSummary, top: usize) {
    sum.slots += part.slots;
    sum.customers += part.customers;
    sum.failed_customers += part.failed_customers;
    keep_first(&mut sum.failed, part.failed, top, |own| own.customer.clone());
    part.currencies.into_iter().for_each(|more| add_currency(sum, more, top));
}

fn add_currency(sum: &mut EffectSummary, mut more: CurrencyEffect, top: usize) {
    let Ok(currency) = Currency::new(&more.currency) else { return };
    let own = entry_of(&mut sum.currencies, &more.currency, |own| &mut own.currency);
    own.before = Money(amount(&own.before).0 + amount(&more.before).0).digits(currency);
    own.after = Money(amount(&own.after).0 + amount(&more.after).0).digits(currency);
    own.paying_more += more.paying_more;
    own.paying_less += more.paying_less;

    // Most rows are too small for a full list, and are not worth sorting it.
    let size = |row: &EffectRow| amount(&row.difference).0.abs();
    let least = own.changes.get(top - 1).map_or(0, size);
    more.changes.retain(|row| size(row) >= least);
    keep_first(&mut own.changes, more.changes, top, |row| {
        (Reverse(size(row)), row.customer.clone(), row.payer.clone())
    });
}

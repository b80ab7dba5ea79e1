//! Taxes: each item by the first rate whose scope holds it; one line a payer, rate and service, at the minor unit.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::model::draft::{Draft, Item, in_scope};
use crate::model::exact::{Exact, whole};
use crate::model::rounding::payable_of;
use crate::model::series::{list, number};

pub fn apply(draft: &mut Draft<'_>, clause: &Value) {
    let is_of = |mechanism: &str, item: &Item| {
        let mut clauses = list(draft.contract, "clauses").iter();
        !item.is_usage && clauses.any(|own| own["mechanism"] == mechanism && own["id"] == item.sku)
    };
    let is_taxed = |(item, own): &(usize, &Item)| {
        // What comes back has the taxes of then.
        let grows = draft.returned.iter().any(|other| other.amount < whole(0) && other.service == own.sku);
        let is_returned = own.is_returned || is_of("commitment", own) && (draft.net(*item) < whole(0) || grows);
        !is_returned && !is_of("tax", own)
    };
    let charges = draft.items.iter().enumerate().filter(is_taxed).map(|(item, own)| (own, draft.net(item)));
    for (payer, service, tax) in by_service(draft.catalogue, clause, charges) {
        draft.charge_as(clause, &payer, &service, tax);
    }
}

/// Payer, service and amount of each tax on some charges.
pub fn by_service<'i>(
    catalogue: &Value,
    clause: &Value,
    charges: impl Iterator<Item = (&'i Item, Exact)>,
) -> Vec<(String, String, Exact)> {
    let (rates, mut bases) = (list(clause, "rates"), BTreeMap::<(String, usize, String), Exact>::new());
    for (own, amount) in charges {
        let Some(rate) = rates.iter().position(|rate| in_scope(&rate["scope"], own)) else { continue };
        *bases.entry((own.member.payer.clone(), rate, own.series.service.clone())).or_insert_with(|| whole(0)) +=
            amount;
    }
    let tax =
        |rate: usize, base: Exact| payable_of(catalogue, &(base * number(&rates[rate]["percent"], "0") / whole(100)));
    bases.into_iter().map(|((payer, rate, service), base)| (payer, service, tax(rate, base))).collect()
}

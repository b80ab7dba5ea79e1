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
    let mut bases: BTreeMap<(String, usize, String), Exact> = BTreeMap::new();
    for (item, own) in draft.items.iter().enumerate() {
        // What comes back has the taxes of then.
        let grows = draft.returned.iter().any(|other| other.amount < whole(0) && other.service == own.sku);
        let is_returned = own.is_returned || is_of("commitment", own) && (draft.net(item) < whole(0) || grows);
        if is_returned || is_of("tax", own) {
            continue;
        }
        let Some(rate) = list(clause, "rates").iter().position(|rate| in_scope(&rate["scope"], own)) else { continue };
        let key = (own.member.payer.clone(), rate, own.series.service.clone());
        *bases.entry(key).or_insert_with(|| whole(0)) += draft.net(item);
    }
    for ((payer, rate, service), base) in bases {
        let rate = &list(clause, "rates")[rate];
        let tax = payable_of(draft.catalogue, &(base * number(&rate["percent"], "0") / whole(100)));
        draft.charge_as(clause, &payer, &service, tax);
    }
}

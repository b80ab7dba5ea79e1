//! Credits, prepayments and fixed discounts do not pay the amounts that credit notes have returned.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::model::draft::{Draft, stage_of, stages_of};
use crate::model::exact::{Exact, Total as _, exact, rounded, whole};
use crate::model::rounding::SCALE;
use crate::model::series::{in_force, list, number};

/// The part of an item that a clause may take instead of `wanted`.
pub fn allowed(draft: &Draft<'_>, clause: &Value, item: usize, wanted: Exact) -> Exact {
    let (of, mut kept) = (&draft.items[item], whole(0));
    let charges = draft
        .credited
        .iter()
        .filter(|((payer, series, sku, _), _)| (payer, series, sku) == (&of.member.payer, &of.series, &of.sku));
    for ((.., fee), amount) in charges {
        let amount = before_later_discounts(draft, clause, item, amount.clone());
        kept += fee.as_ref().map_or(amount.clone(), |fee| amount.min(price_of_fee(draft, item, fee)).max(whole(0)));
    }
    let (most, cent) =
        (draft.net(item) - &kept, exact(if draft.catalogue["currency"] == "JPY" { "1" } else { "0.01" }));
    let most = if most < cent && most < kept { whole(0) } else { draft.usable(most) };
    if kept > whole(0) && &wanted - &most >= cent * whole(2) { most } else { wanted }
}

/// Divides an amount by the open amounts of some items, without giving any of them more than is allowed.
pub fn divided(draft: &Draft<'_>, clause: &Value, items: &[usize], amount: &Exact) -> Vec<Exact> {
    let mut full: BTreeMap<usize, Exact> = BTreeMap::new();
    loop {
        let weights = Vec::from_iter(
            items.iter().map(|item| if full.contains_key(item) { whole(0) } else { draft.net(*item).max(whole(0)) }),
        );
        let rest = (amount - full.values().total()).min(weights.iter().total());
        let (parts, count) = (Vec::from_iter(items.iter().zip(draft.divided(&rest, &weights))), full.len());
        for (item, part) in &parts {
            full.extend(
                Some(allowed(draft, clause, **item, part.clone()))
                    .filter(|most| most < part)
                    .map(|most| (**item, most)),
            );
        }
        if full.len() == count {
            return parts.into_iter().map(|(item, part)| full.get(item).cloned().unwrap_or(part)).collect();
        }
    }
}

/// One subscription's share of an item, before anything was drawn from a balance.
fn price_of_fee(draft: &Draft<'_>, item: usize, fee: &str) -> Exact {
    let listed = |prefix: &str| {
        draft.lines_of(item).filter(|line| line.origin.starts_with(prefix)).map(|line| &line.amount).total()
    };
    let credits = draft.lines_of(item).filter(|line| draft.is_by(line, &["credit"])).map(|line| &line.amount).total();
    let price =
        draft.net(item) - credits + draft.settled.iter().filter(|paid| paid.0 == item).map(|paid| &paid.2).total();
    if listed("fee:") > whole(0) { rounded(&(price * listed(fee) / listed("fee:")), SCALE) } else { price }
}

fn before_later_discounts(draft: &Draft<'_>, clause: &Value, item: usize, mut amount: Exact) -> Exact {
    for stage in stages_of(draft).into_iter().skip_while(|stage| *stage != stage_of(clause)).skip(1) {
        let is_discount =
            |other: &&Value| other["mechanism"] == "percent" && other["trigger"].is_null() && stage_of(other) == stage;
        for other in list(draft.contract, "clauses").iter().filter(is_discount) {
            let left = whole(1) - number(&other["percent"], "0") / whole(100);
            if in_force(other, draft.cycle) && draft.chosen(other, None).contains(&item) && left > whole(0) {
                amount = rounded(&(amount / left), SCALE);
            }
        }
    }
    amount
}

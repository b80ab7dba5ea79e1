//! A share off what is left of a payer's usage, or of what the stage began with, perhaps behind a trigger.

use std::collections::BTreeMap;

use serde_json::Value;

use super::commitment::{is_marketplace, year_of};
use super::year::percent_of_differences;
use crate::model::draft::{Draft, in_scope};
use crate::model::exact::{Exact, Total as _, exact, rounded, whole};
use crate::model::rounding::SCALE;
use crate::model::series::{number, text};

pub fn apply(draft: &mut Draft<'_>, clause: &Value) {
    // That of a commitment counts as long as something is committed.
    if clause["mechanism"] == "commitment" && year_of(draft, clause).is_none() {
        return;
    }
    let mut payers = draft.payers();
    payers.retain(|payer| !draft.is_unmet(clause, payer));
    for payer in &payers {
        percent_of_differences(draft, clause, Some(payer));
        let mut items = draft.chosen(clause, Some(payer));
        items.retain(|item| !is_marketplace(draft, clause, *item));

        // Percentages of a stage add up on what it began with; no more than is left is taken off.
        let of_stage = clause["base"] == "stage";
        let own = |item: &usize| if of_stage { draft.began[*item].clone() } else { draft.net(*item) };
        let bases: Vec<Exact> = items.iter().map(|item| own(item).max(whole(0))).collect();
        let off = rounded(&(bases.iter().total() * number(&clause["percent"], "0") / whole(100)), SCALE);
        if !of_stage {
            draft.take_off_like(clause, &items, &bases, off);
            continue;
        }
        let off = draft.line_of(off).min(draft.usable(bases.iter().total()));
        let parts = draft.divided(&off, &bases);

        // What is too much for one series comes off the others of its account and SKU.
        let mut groups: BTreeMap<(String, String), Vec<(usize, Exact)>> = BTreeMap::new();
        for ((item, part), _) in items.into_iter().zip(parts).zip(&bases).filter(|(_, base)| **base > whole(0)) {
            let own = &draft.items[item];
            groups.entry((own.series.account.clone(), own.sku.clone())).or_default().push((item, part));
        }
        for mut group in groups.into_values() {
            let left: Vec<Exact> = group.iter().map(|(item, _)| draft.net(*item).max(whole(0))).collect();
            if group.iter().zip(&left).any(|((_, part), left)| part > left) {
                let off = group.iter().map(|(_, part)| part).total().min(left.iter().total());
                group.iter_mut().zip(draft.divided(&off, &left)).for_each(|((_, part), other)| *part = other);
            }
            for ((item, part), left) in group.into_iter().zip(left) {
                draft.add(clause, item, None, -part.min(left));
            }
        }
    }
}

/// Only the first evaluation counts.
pub fn evaluate_trigger(draft: &mut Draft<'_>, clause: &Value) {
    for payer in draft.payers().into_iter().filter(|_| clause["trigger"].is_object()) {
        let is_met = is_triggered(draft, &clause["trigger"], &payer);
        draft.triggers.entry((text(&clause["id"], "").to_owned(), payer)).or_insert(is_met);
    }
}

fn is_triggered(draft: &Draft<'_>, trigger: &Value, payer: &str) -> bool {
    let everyone = text(&trigger["per"], "payer") == "customer";
    let counts = |item: &usize| {
        let item = &draft.items[*item];
        (everyone || item.member.payer == payer) && in_scope(&trigger["scope"], item)
    };
    let scope: Vec<usize> = (0..draft.items.len()).filter(counts).collect();
    let lines = scope.iter().flat_map(|item| draft.lines_of(*item));
    let prices = lines.filter(|line| !draft.is_by(line, &["credit", "prepayment"]));
    let (found, threshold) = match (&trigger["spend"], &trigger["quantity"]) {
        (Value::String(spend), _) => (prices.map(|line| &line.amount).total(), exact(spend)),
        (_, Value::String(units)) => (scope.iter().map(|item| &draft.items[*item].quantity).total(), exact(units)),
        _ => return true,
    };
    if text(&trigger["bound"], "lower") == "lower" { found >= threshold } else { found > threshold }
}

//! A clause's `year to date` amount below zero returns to the funders of the charges that left the clause's year.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::model::balance::{ahead, drawn_for_pool, name, of_payer, paid_by, parts, payment_of};
use crate::model::calendar::months;
use crate::model::draft::Draft;
use crate::model::exact::{Exact, Total as _, rounded, whole};
use crate::model::refunds::of;
use crate::model::rounding::SCALE;
use crate::model::series::{number, text};

/// The weights of money (`None`) and of each funder in the charges of one payer, or of all.
pub fn weights(draft: &Draft<'_>, clause: &str, payer: Option<&str>) -> BTreeMap<Option<String>, Exact> {
    let is_its = |by: &str| payer.is_none_or(|payer| payer == by);
    let has_steps = !draft.tallies.returned_of(clause, "year_to_date", |_, by| is_its(by)).is_zero();
    let mut weights: BTreeMap<Option<String>, Exact> = BTreeMap::new();
    for (tally, counted) in &draft.tallies.returned {
        let [_, names, time, by] = tally.split('/').collect::<Vec<_>>()[..] else { panic!("{tally}") };
        let names: Vec<&str> = names.split("%2F").collect();
        if names[1..3] != [clause, if has_steps { "year_to_date" } else { "spend" }] || !is_its(by) {
            continue;
        }
        let (charge_of, whose) = (if names.len() > 3 { payment_of } else { ahead }, format!("/{time}/{by}"));
        let payments = draft
            .balances
            .iter()
            .filter(|(name, paid)| charge_of(name) == Some(names[0]) && name.ends_with(&whose) && **paid > whole(0));
        let total: Exact = payments.clone().map(|(_, paid)| paid).total();
        for (name, paid) in payments {
            *weights.entry(paid_by(name)).or_default() += rounded(&(counted * paid / &total), SCALE);
        }
    }
    weights.retain(|_, weight| !weight.is_zero());
    weights
}

/// Refills the balance of the `next` clause. Before a tax and at the end (`Null`) it refills all that remain.
pub fn refill(draft: &mut Draft<'_>, next: &Value) {
    let mut funding = std::mem::take(&mut draft.funding);
    funding.sort_by_key(|(item, _)| draft.items[*item].member.payer.clone());
    for (item, weights) in &mut funding {
        let (payer, lowered) = (draft.items[*item].member.payer.clone(), draft.items[*item].sku.clone());
        let kind = if next["lasting"] == true { "discount" } else { text(&next["mechanism"], "") };
        let own = of_payer(&name(kind, text(&next["id"], "")), (next["per"] == "payer").then_some(&payer));
        let funders = weights.keys().flatten().filter(|funder| matches!(kind, "tax" | "") || **funder == own);
        for funder in funders.cloned().collect::<Vec<_>>() {
            let total: Exact = weights.values().total();
            let weight = weights.remove(&Some(funder.clone())).expect("it was listed");
            let share = draft.usable(rounded(&(-draft.net(*item) * weight / total), SCALE));
            let discount = draft.usable(rounded(&(&share * number(&next["percent"], "0") / whole(100)), SCALE));
            let back = (share - &discount).min(draft.usable(draft.used_before(&funder) + of(&draft.postings, &funder)));

            let cycle = months(draft.cycle);
            draft.add(&json!({ "id": parts(&funder).1 }), *item, None, &back + discount);
            draft.post(&drawn_for_pool(&lowered, &funder, (cycle, cycle + 1), &payer), -&back);
            draft.post(&funder, -back);
        }
    }
    draft.funding = funding;
}

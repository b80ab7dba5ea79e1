//! What is charged beside usage: percentages of spend, fixed fees, lines by agreement.

use std::collections::{BTreeMap, BTreeSet};

use num_traits::Signed as _;
use serde_json::Value;

use super::bands::shares;
use super::limits::{limit, of_now};
use super::year::percent_of_differences;
use crate::model::balance::name;
use crate::model::draft::Draft;
use crate::model::exact::{Exact, Total as _, rounded, whole};
use crate::model::rounding::{SCALE, is_by_line, payable_of};
use crate::model::series::{number, text};
use crate::model::year_bills::LadderPart;

/// What a percentage is taken of: the sum, and what each item brings to it.
type PercentBase = (Exact, Vec<(usize, Exact)>);

/// A percentage of what usage came to, by payer or by account, at least the minimum.
pub fn percent_fee(draft: &mut Draft<'_>, clause: &Value) {
    let list = text(&clause["base"], "net") == "list";
    if !list && clause["percent"].is_string() {
        percent_of_differences(draft, clause, None);
    }
    let mut bases: BTreeMap<(String, String), PercentBase> = BTreeMap::new();
    // What comes back was charged with its percentages then.
    for item in of_now(draft, &draft.chosen(clause, None)) {
        let own = &draft.items[item];
        let payer = own.member.payer.clone();
        let per_account = text(&clause["per"], "payer") == "account";
        let bearer = if per_account { own.series.account.clone() } else { bearer(draft, clause, &payer) };
        let public: Exact =
            draft.lines_of(item).filter(|line| !line.origin.starts_with("clause:")).map(|line| &line.amount).total();
        let amount = if list { public } else { draft.net(item) };
        let base = bases.entry((payer, bearer)).or_insert_with(|| (whole(0), Vec::new()));
        base.0 += &amount;
        base.1.push((item, amount));
    }

    // One percentage for each account is one of all that a payer's accounts came to, and then divided.
    let is_plain = text(&clause["per"], "payer") == "account"
        && clause["tiers"].as_array().is_none_or(Vec::is_empty)
        && number(&clause["minimum"], "0") == whole(0);
    if is_plain {
        bases.retain(|_, (base, _)| *base > whole(0));
        let payers: BTreeSet<String> = bases.keys().map(|(payer, _)| payer.clone()).collect();
        for payer in payers {
            let own: Vec<_> = bases.iter().filter(|((of, _), _)| *of == payer).collect();
            let weights: Vec<Exact> = own.iter().map(|(_, (base, _))| base.clone()).collect();
            let fee = rounded(&(weights.iter().total() * number(&clause["percent"], "0") / whole(100)), SCALE);
            let fee = if is_by_line(draft.catalogue) { payable_of(draft.catalogue, &fee) } else { fee };
            let parts = draft.divided(&fee, &weights);
            for (((_, account), (_, items)), part) in own.into_iter().zip(parts) {
                draft.charge_percentage(clause, account, (part.clone(), part), items);
            }
        }
        return;
    }

    // Otherwise each base goes through the tiers and meets the minimum by itself.
    for ((_, account), (base, items)) in bases {
        let mut fee = whole(0);
        let model = text(&clause["model"], "graduated");
        for (part, percent) in shares(&LadderPart::anew(&base), &base, clause, model, "upper") {
            fee += rounded(&(part * percent / whole(100)), SCALE);
        }
        // Tiers and what is missing of the minimum are one charge.
        let least = limit(draft, clause, "minimum").filter(|_| clause["waits"] != true);
        let least = least.unwrap_or_else(|| whole(0));
        draft.charge_percentage(clause, &account, (fee.clone().max(least), fee), &items);
    }
}

/// Who bears what a payer's bill is charged: the account that is named, where that payer pays for it, else the payer.
fn bearer(draft: &Draft<'_>, clause: &Value, payer: &str) -> String {
    let named = clause["account"].as_str().filter(|account| (draft.member)(account).payer == payer);
    named.unwrap_or(payer).to_owned()
}

/// A fixed fee, each cycle or once.
pub fn fee(draft: &mut Draft<'_>, clause: &Value) {
    let first = text(&clause["effective"], text(&draft.contract["effective"], ""));
    let balance = name("one_time_fee", text(&clause["id"], ""));
    if clause["once"] == true && (first != draft.cycle || draft.used_elsewhere(&balance) != whole(0)) {
        return;
    }
    let amount = rounded(&(number(&clause["amount"], "0") * number(&clause["quantity"], "1")), SCALE);
    let account = draft.bearer(clause);
    let charged = draft.charge(clause, &account, amount);
    if clause["once"] == true {
        draft.post(&balance, charged);
    }
}

/// A line by agreement, up or down: flat, or a share of what usage came to.
pub fn custom_line(draft: &mut Draft<'_>, clause: &Value) {
    if let Some(amount) = clause["amount"].as_str() {
        let account = draft.bearer(clause);
        draft.charge(clause, &account, crate::model::exact::exact(amount));
        return;
    }
    percent_of_differences(draft, clause, None);
    let share = number(&clause["percent"], "0") / whole(100);
    let items = of_now(draft, &draft.chosen(clause, None));
    let mut nets: BTreeMap<String, Vec<(usize, Exact)>> = BTreeMap::new();
    // What is below zero is apart, so that each item's part has its own sign.
    let mut itemised: BTreeMap<(String, bool), Vec<(usize, Exact)>> = BTreeMap::new();
    for item in items {
        let (net, payer) = (draft.net(item), draft.items[item].member.payer.clone());
        if clause["itemised"] == true {
            itemised.entry((payer, net < whole(0))).or_default().push((item, net));
        } else {
            nets.entry(payer).or_default().push((item, net));
        }
    }
    for own in itemised.into_values() {
        let part = rounded(&(own.iter().map(|(_, net)| net).total() * &share), SCALE);
        let part = if is_by_line(draft.catalogue) { payable_of(draft.catalogue, &part) } else { part };
        let weights: Vec<Exact> = own.iter().map(|(_, net)| net.abs()).collect();
        for ((item, _), part) in own.into_iter().zip(draft.divided(&part, &weights)) {
            draft.add(clause, item, None, part);
        }
    }
    for (payer, items) in nets {
        let account = bearer(draft, clause, &payer);
        let amount = rounded(&(items.iter().map(|(_, net)| net).total() * &share), SCALE);
        draft.charge_percentage(clause, &account, (amount.clone(), amount), &items);
    }
}

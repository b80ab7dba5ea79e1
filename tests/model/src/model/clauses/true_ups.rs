//! The true-ups of floors, and the later floors and prepayments that they count for.

use std::cmp::Reverse;

use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_terms::clauses::coverage::Coverage;
use reckoner_terms::contract::Contract;
use serde_json::{Value, json};

use crate::model::draft::{Draft, TrueUp, granularity, in_scope};
use crate::model::exact::whole;
use crate::model::series::{list, text};

/// Records that a clause has charged an account.
pub fn note<'d>(draft: &'d mut Draft<'_>, clause: &Value, account: &str) -> &'d mut TrueUp {
    let is_own = |item: &usize| {
        let item = &draft.items[*item];
        !item.is_usage && item.sku == text(&clause["id"], "") && item.series.account == account
    };
    let item = (0..draft.items.len()).find(is_own).expect("it was charged");
    let position = draft.true_ups.iter().position(|known| known.item == item).unwrap_or(draft.true_ups.len());
    if position == draft.true_ups.len() {
        draft.true_ups.push(TrueUp { item, floors: vec![clause.clone()], units: whole(0), shortfall: None });
    }
    &mut draft.true_ups[position]
}

pub fn narrowest_first(floors: &mut [&Value]) {
    floors.sort_by_key(|clause| {
        let scope = &clause["scope"];
        let services = if scope["service"].is_string() { 1 } else { list(scope, "service").len() };
        let is_of_all_payers = clause["mechanism"] != "minimum" || clause["per"] == "customer";
        let breadth = (Reverse(granularity(scope)), services, list(clause, "exclude").is_empty());
        (clause["quantity"].is_null(), breadth, is_of_all_payers)
    });
}

pub fn names_product(clause: &Value) -> bool {
    granularity(&clause["scope"])[..3] != [0; 3]
}

/// The fees of other clauses that a floor's scope names.
pub fn named_fees(draft: &Draft<'_>, clause: &Value, payer: Option<&str>) -> Vec<usize> {
    let is_fee = |item: &usize| {
        let is_of_fee = |line| draft.is_by(line, &["fee", "percent_fee", "custom_line"]);
        !draft.items[*item].is_usage && draft.lines_of(*item).next().is_some_and(is_of_fee)
    };
    draft.chosen_all(clause, payer).into_iter().filter(|item| names_product(clause) && is_fee(item)).collect()
}

/// The true-ups of one payer or of all that count for a floor, within a `coverage` that has a scope and exclusions.
pub fn count(draft: &mut Draft<'_>, (clause, coverage): (&Value, &Value), payer: Option<&str>) -> Vec<TrueUp> {
    let mut counted = Vec::new();
    for position in 0..draft.true_ups.len() {
        let true_up = &draft.true_ups[position];
        let is_of_payer = payer.is_none_or(|payer| draft.items[true_up.item].member.payer == payer);
        if is_of_payer && covers(draft, (clause, coverage), true_up.item, &true_up.floors) {
            counted.push(true_up.clone());
            draft.true_ups[position].floors.push(coverage.clone());
        }
    }
    counted
}

/// The items that a prepayment pays: the cycle's own shortfalls, or all others.
pub fn prepaid(draft: &Draft<'_>, clause: &Value, shortfalls: bool) -> Vec<usize> {
    let in_scope = draft.chosen_all(clause, None);
    let pays = |item: &usize| match draft.true_ups.iter().find(|true_up| true_up.item == *item) {
        None => !shortfalls && in_scope.contains(item),
        Some(TrueUp { shortfall, floors, .. }) => {
            shortfall.as_ref().map_or(!shortfalls, |(_, is_settled_here)| shortfalls && *is_settled_here)
                && covers(draft, (clause, clause), *item, &floors[..1])
        }
    };
    draft.chosen_all(&Value::Null, None).into_iter().filter(pays).collect()
}

fn covers(draft: &Draft<'_>, (clause, coverage): (&Value, &Value), item: usize, floors: &[Value]) -> bool {
    let item = &draft.items[item];
    item.sku != text(&clause["id"], "")
        && !list(clause, "exclude").iter().any(|scope| in_scope(scope, item))
        && (names_product(clause) && in_scope(&clause["scope"], item) || can_meet(draft, coverage, floors))
}

/// The model asks the engine whether scopes can meet. Tables and the laws check that answer.
pub fn can_meet(draft: &Draft<'_>, clause: &Value, others: &[Value]) -> bool {
    let as_credit = |(id, clause): (usize, &Value)| {
        let exclude = list(clause, "exclude").iter().chain(clause.get("marketplace"));
        let scope = clause.get("scope").cloned().unwrap_or(json!({}));
        json!({ "id": format!("c{id}"), "mechanism": "credit", "amount": "1", "scope": scope, "exclude": Vec::from_iter(exclude) })
    };
    let clauses = Vec::from_iter([clause].into_iter().chain(others).enumerate().map(as_credit));
    let document = json!({ "kind": "Contract", "customer": "any", "effective": draft.cycle, "clauses": clauses });
    let contract =
        Contract::read(&serde_json::from_str(&document.to_string()).expect("a contract")).expect("valid scopes");
    let catalogue = serde_json::from_str(&draft.catalogue.to_string()).expect("a catalogue");
    let coverages = Vec::from_iter(contract.clauses.iter().map(Coverage::of));
    coverages[0].can_meet(&coverages[1..], &Catalogue::compile(&catalogue).expect("a valid catalogue"))
}

//! Restating the same terms from any day changes no total.

use rand::seq::IteratorRandom as _;
use serde_json::json;

use crate::deal::{Deal, is_of, merged};
use crate::{Total, check};

#[test]
fn a_plan_version_with_the_same_terms() {
    // Versions that state a price alike share it, so this one gives the price another name.
    check(Total::Equal, |deal, rng| {
        let prices = Vec::from_iter(deal.plan_price().map(|price| merged(price, json!({ "name": "New" }))));
        Some([deal.with_version(deal.some_day(rng), json!({ "prices": prices }))?, deal])
    });
}

#[test]
fn a_switch_to_a_plan_with_the_same_terms() {
    check(Total::Equal, |deal, rng| {
        let deal = deal.without_introductory_discounts();
        Some([deal.with_switch(deal.some_day(rng), json!({}))?, deal])
    });
}

#[test]
fn a_successor_of_a_clause_with_the_same_terms() {
    check(Total::Equal, |deal, rng| {
        let position = deal.replaceable_clauses().choose(rng)?;
        Some([deal.with_successor(position, deal.some_day(rng), json!({})), deal])
    });
}

#[test]
fn a_dated_list_price_with_the_same_rates() {
    check(Total::Equal, |deal, rng| {
        let mut twin = deal.clone();
        let key = ["rate", "tiers"].into_iter().find(|key| !deal.prices[0][key].is_null())?;
        if !deal.has_days() || ["changes", "reached_by"].iter().any(|key| deal.prices[0][key].is_array()) {
            return None;
        }
        twin.prices[0]["changes"] = json!([{ "from": deal.some_day(rng), key: deal.prices[0][key] }]);
        Some([deal, twin])
    });
}

#[test]
fn lots_in_another_order() {
    check(Total::Equal, |deal, _| {
        let (lots, mut clauses): (Vec<_>, Vec<_>) =
            deal.clauses.iter().cloned().partition(|lot| lot["wallet"].is_string());
        // Prepayments with the same dates pay in the order of the file.
        clauses.retain(|clause| !is_of(clause, &["prepayment"]) || clause["id"] == "prepaid");
        let with = |lots: Vec<_>| Deal { clauses: [clauses.clone(), lots].concat(), ..deal.clone() };
        (lots.len() > 1).then(|| [with(lots.clone()), with(lots.into_iter().rev().collect())])
    });
}

#[test]
fn the_same_clauses_in_a_shared_contract() {
    check(Total::Equal, |deal, _| Some([Deal { is_shared: !deal.is_shared, ..deal.clone() }, deal]));
}

//! Restating the same terms from any day changes no total.

use rand::seq::IteratorRandom as _;
use serde_json::{Value, json};

use crate::deal::{merged, some_day};
use crate::{Total, check};

#[test]
fn a_plan_version_with_the_same_terms() {
    // Versions that state a price alike share it, so this one gives the price another name.
    check(Total::Equal, |deal, rng| {
        let is_by_unit = |price: &Value| {
            price["model"] == "per_unit" && price["maximum"].is_null() && price["round_units"].is_null()
        };
        let deal = if deal.plan_price().is_none_or(is_by_unit) { deal } else { deal.without_introductory_discounts() };
        let prices = Vec::from_iter(deal.plan_price().map(|price| merged(price, json!({ "name": "New" }))));
        Some([deal.with_version(some_day(rng), json!({ "prices": prices }))?, deal])
    });
}

#[test]
fn a_switch_to_a_plan_with_the_same_terms() {
    check(Total::Equal, |deal, rng| {
        let deal = deal.without_introductory_discounts();
        Some([deal.with_switch(some_day(rng), json!({}))?, deal])
    });
}

#[test]
fn a_successor_of_a_clause_with_the_same_terms() {
    check(Total::Equal, |deal, rng| {
        let is_total =
            |position: &usize| matches!(deal.clauses[*position]["mechanism"].as_str(), Some("credit" | "prepayment"));
        let position = (0..deal.clauses.len()).filter(|position| !is_total(position)).choose(rng)?;
        Some([deal.with_successor(position, some_day(rng), json!({})), deal])
    });
}

#[test]
fn a_dated_list_price_with_the_same_rates() {
    check(Total::Equal, |deal, rng| {
        let (mut twin, key) = (deal.clone(), if deal.prices[0]["rate"].is_null() { "tiers" } else { "rate" });
        twin.prices[0]["changes"] = json!([{ "from": some_day(rng), key: deal.prices[0][key] }]);
        Some([deal, twin])
    });
}

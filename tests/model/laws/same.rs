//! Restating the same terms from any day changes no total.

use rand::seq::IteratorRandom as _;
use serde_json::{Value, json};

use crate::deal::{is_total, merged, some_day};
use crate::{Total, check};

#[test]
fn a_plan_version_with_the_same_terms() {
    // Versions that state a price alike share it, so this one gives the price another name.
    check(Total::Equal, |deal, rng| {
        let is_by_unit = |price: &Value| {
            price["model"] == "per_unit" && ["minimum", "maximum", "round_units"].iter().all(|key| price[key].is_null())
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
        let position = (0..deal.clauses.len()).filter(|position| !is_total(&deal.clauses[*position])).choose(rng)?;
        Some([deal.with_successor(position, some_day(rng), json!({})), deal])
    });
}

#[test]
fn a_dated_list_price_with_the_same_rates() {
    check(Total::Equal, |deal, rng| {
        let mut twin = deal.clone();
        let key = ["rate", "tiers"].into_iter().find(|key| !deal.prices[0][key].is_null())?;
        twin.prices[0]["changes"] = json!([{ "from": some_day(rng), key: deal.prices[0][key] }]);
        Some([deal, twin])
    });
}

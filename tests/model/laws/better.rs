//! A term that is nowhere dearer never raises the total.

use rand::seq::IteratorRandom as _;
use reckoner_model::draw::words::one;
use serde_json::json;

use crate::deal::{cycle, is_of, scaled};
use crate::{Total, check};

#[test]
fn a_plan_version_with_a_better_term() {
    check(Total::NoHigher, |deal, rng| {
        let deal = deal.without_cliffs().without_private_rates_on_a_minimum();
        let (list, key, factor) = *one(
            rng,
            &[
                ("fees", "amount", "0.9"),
                ("prices", "rate", "0.9"),
                ("prices", "minimum", "0.5"),
                ("prices", "maximum", "0.9"),
                ("allowances", "units", "1.5"),
                ("discounts", "percent", "1.2"),
                ("discounts", "amount", "1.2"),
            ],
        );
        // Free units move a volume price down its tiers.
        let has_cliff = deal.plan_price().unwrap_or(&deal.prices[0])["model"] == "volume";
        let changes = json!({ list: scaled(&deal.plans.first()?[list], &[key], factor) });
        let twin = deal.with_version(deal.some_day(rng), changes).filter(|_| !has_cliff || list != "allowances")?;
        Some([deal, twin])
    });
}

#[test]
fn a_successor_of_a_clause_with_a_better_term() {
    check(Total::NoHigher, |deal, rng| {
        let deal = deal.without_cliffs();
        let position = deal.replaceable_clauses().choose(rng)?;
        let (keys, factor): (&[&str], _) = match deal.clauses[position]["mechanism"].as_str()? {
            "private_rate" | "minimum" | "maximum" | "percent_fee" | "fee" => {
                (&["rate", "amount", "percent", "minimum"], "0.9")
            }
            "percent" | "volume" | "fixed_discount" | "waiver" => (&["percent", "amount"], "1.2"),
            _ => return None,
        };
        let twin = deal.with_successor(position, deal.some_day(rng), scaled(&deal.clauses[position], keys, factor));
        Some([deal, twin])
    });
}

#[test]
fn a_further_credit() {
    check(Total::NoHigher, |mut deal, rng| {
        deal.clauses.retain(|clause| clause["credits_reduce"].is_null());
        if deal.clauses.iter().any(|clause| is_of(clause, &["commitment"])) {
            deal.clauses.retain(|clause| !is_of(clause, &["credit"]));
        }
        let credit = json!({ "mechanism": "credit", "amount": one(rng, &["20", "200"]), "effective": cycle(deal.some_day(rng)) });
        let twin = deal.with_clause(credit);
        Some([deal, twin])
    });
}

#[test]
fn a_higher_discount_behind_a_trigger_in_an_exclusive_group() {
    check(Total::NoHigher, |deal, rng| {
        let (deal, calls) = (deal.without_cliffs(), json!({ "sku": "calls" }));
        let twin = deal.with_clause(json!({
            "mechanism": "percent", "kind": "attribute", "scope": calls, "percent": "30", "exclusive_group": "best",
            "trigger": { "scope": calls, "spend": one(rng, &["200", "600"]) }, "effective": deal.some_day(rng),
        }));
        Some([deal, twin])
    });
}

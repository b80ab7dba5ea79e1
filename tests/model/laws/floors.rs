//! A promise is paid once, a prepayment changes only when it is paid, and less usage never costs more.

use rand::rngs::SmallRng;
use reckoner_model::draw::words::one;
use serde_json::{Value, json};

use crate::deal::{Deal, START, Usage, is_of, merged};
use crate::draw::floor;
use crate::{Total, check};

/// Adds a floor on everything that no deal reaches. Balances pay some floors and not others, so they are left out.
fn under_a_high_floor(mut deal: Deal, rng: &mut SmallRng) -> Deal {
    deal.clauses.retain(|clause| !is_of(clause, &["credit", "prepayment", "commitment"]));
    let floors = [floor("minimum", json!({ "amount": "50000" })), floor("commitment", json!({ "years": ["200000"] }))];
    deal.clauses.push(merged(one(rng, &floors), json!({ "id": "high" })));
    deal
}

#[test]
fn a_floor_within_a_higher_one() {
    check(Total::Equal, |deal, rng| {
        let deal = under_a_high_floor(deal, rng);
        let mut floors = vec![
            floor("minimum", json!({ "amount": "900" })),
            floor("usage_commitment", json!({ "amount": "900", "true_up": true })),
        ];
        if deal.clauses.last()?["years"].is_array() {
            floors.push(floor("commitment", json!({ "years": ["3000"] })));
        }
        let scope = one(rng, &[json!({}), json!({ "service": "calls" })]).clone();
        Some([deal.with_clause(merged(one(rng, &floors), json!({ "scope": scope }))), deal])
    });
}

#[test]
fn a_prepayment_at_par() {
    check(Total::Equal, |deal, rng| {
        // The unused part of a longer period returns to the balance when the contract ends.
        let is_monthly = |plan: &Value| plan["fees"][0]["period"] == "month" && plan["anchor"].is_null();
        let deal = Some(under_a_high_floor(deal, rng)).filter(|deal| deal.plans.iter().all(is_monthly))?;
        let amount = one(rng, &["300", "3000", "100000"]);
        Some([deal.with_clause(json!({ "mechanism": "prepayment", "amount": amount, "purchase": true })), deal])
    });
}

#[test]
fn a_renewal_that_commits_nothing_more() {
    check(Total::Equal, |deal, rng| Some([deal.with_renewal(deal.some_day(rng))?, deal]));
}

#[test]
fn less_usage() {
    check(Total::NoHigher, |deal, rng| {
        let mut deal = deal.without_cliffs();
        // More usage of a waiver's source waives more, and a floor counts its target before that.
        deal.clauses.retain(|clause| !is_of(clause, &["waiver"]) && clause["true_up_rate"].is_null());
        // A whole package counts towards a price's minimum, but a private rate charges only its used units.
        let has_minimum_of_lumps = |price: &Value| {
            price["minimum"].is_string() && (price["model"] == "package" || price["model"] == "stairstep")
        };
        if deal.prices.iter().chain(deal.plan_price()).any(has_minimum_of_lumps) {
            deal.clauses.retain(|clause| !is_of(clause, &["private_rate"]));
        }
        // A true-up shares a fixed discount with the usage, and so takes some of it from a fee's base.
        if deal.clauses.iter().any(|clause| is_of(clause, &["usage_commitment"])) {
            deal.clauses.retain(|clause| !is_of(clause, &["fixed_discount"]));
        }
        // One payer's true-up of a shared commitment counts towards no other payer's minimum.
        if deal.clauses.iter().any(|clause| clause["per"] == "payer" && is_of(clause, &["minimum"])) {
            deal.has_two_payers &= deal.clauses.iter().all(|clause| !is_of(clause, &["usage_commitment"]));
        }
        // Usage above a maximum is free, but still climbs the tiers of a year.
        if deal.clauses.iter().any(|clause| clause["period"] == "contract_year") {
            deal.clauses.retain(|clause| !is_of(clause, &["maximum"]));
        }
        // A plan's discount for part of a month meets a share of it.
        let starts_late = deal.subscription.iter().any(|subscription| subscription["from"] != json!(START));
        for plan in deal.plans.iter_mut().filter(|plan| starts_late || plan["trial_days"].is_number()) {
            plan["discounts"] = json!([]);
        }
        let is_rising = |price: &Value| {
            price["model"] != "volume" && ["payout", "prorate", "records"].iter().all(|key| price[key].is_null())
        };
        let mut more = Some(deal.clone()).filter(|deal| deal.prices.iter().chain(deal.plan_price()).all(is_rising))?;
        more.usage.push(Usage {
            day: deal.some_day(rng),
            quantity: *one(rng, &[1, 500, 4000]),
            ..*deal.usage.first()?
        });
        Some([more, deal])
    });
}

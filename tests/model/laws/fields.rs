//! Checks that the deals draw every field of a plan and of a clause, so that a new field meets the laws.

use std::collections::BTreeSet;

use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use reckoner_model::model::series::list;
use serde_json::Value;

use crate::deal::START;
use crate::draw;

fn keys(document: &Value) -> impl Iterator<Item = &String> {
    document.as_object().into_iter().flat_map(|fields| fields.keys())
}

#[test]
fn every_field_is_drawn() {
    let schemas =
        [include_str!("../../../client/schemas/plan.json"), include_str!("../../../client/schemas/contract.json")];
    let [plan, contract] = schemas.map(|text| serde_json::from_str::<Value>(text).unwrap());
    let lists = [("fees", "Fee"), ("allowances", "Allowance"), ("prices", "Price"), ("discounts", "Discount")];
    let mut missing = BTreeSet::from_iter(keys(&plan["properties"]).map(|key| format!("plan.{key}")));
    for (name, definition) in lists {
        let fields = &plan["$defs"][format!("{definition}Document")]["properties"];
        missing.extend(keys(fields).map(|key| format!("{name}.{key}")));
    }
    for clause in list(&contract["$defs"]["ClauseDocument"], "oneOf") {
        missing.extend(keys(&clause["properties"]).map(|key| format!("clauses.{key}")));
    }

    for deal in (0..2_000).map(|seed| draw::deal(&mut SmallRng::seed_from_u64(seed))) {
        // Successors have the dates.
        let twin = (!deal.clauses.is_empty()).then(|| deal.with_successor(0, START, Value::Null));
        let twins = Vec::from_iter(twin.into_iter().chain(deal.with_renewal(START)));
        let mut documents =
            Vec::from_iter(twins.iter().flat_map(|twin| &twin.clauses).map(|clause| ("clauses", clause)));
        documents.extend(deal.prices.iter().map(|price| ("prices", price)));
        for plan in deal.plans.iter().chain(deal.reservation.iter().map(|[plan, _]| plan)) {
            documents.push(("plan", plan));
            documents.extend(lists.iter().flat_map(|(name, _)| list(plan, name).iter().map(|entry| (*name, entry))));
        }
        for (name, document) in documents {
            keys(document).for_each(|key| _ = missing.remove(&format!("{name}.{key}")));
        }
    }
    assert!(missing.is_empty(), "no deal has {missing:?}");
}

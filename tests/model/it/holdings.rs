//! Random contracts keep their terms when they are split into a base and holdings, alone and with shared terms.

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use reckoner_bills::split::check_split;
use reckoner_core::base::rules::Rules;
use reckoner_core::parties::location::Location;
use reckoner_core::parties::residence::Residence;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_model::draw::{catalogue, contract, fees, hierarchy};
use reckoner_model::sample;
use reckoner_terms::document::ContractDocument;
use reckoner_terms::holdings::terms::SharedInputs;
use reckoner_terms::shared::basis::TermsBasis;
use serde_json::{Value, json};

const SEPTEMBER: u32 = 2026 * 12 + 8;

fn shared_terms(uses_states: bool) -> Value {
    let percent = |id| json!({ "id": id, "mechanism": "percent", "kind": "cross_service", "percent": "3" });
    let states = if uses_states { json!(["WA"]) } else { json!([]) };
    let rates = json!([
        { "name": "Sales tax", "countries": ["US"], "states": states, "percent": "6" },
        { "name": "VAT", "percent": "19" },
    ]);
    json!([
        { "kind": "SharedContract", "name": "gold", "catalogue": "random", "effective": "2026-09",
          "clauses": [percent("partner"), percent("clause1")] },
        { "kind": "TaxRates", "catalogue": "random", "effective": "2026-09", "rates": rates },
    ])
}

/// Lists some clauses as grants, wherever they stand, and tops some prepayments up.
fn add_grants(random: &mut SmallRng, contract: &mut Value) -> Vec<String> {
    let (mut granted, mut top_ups) = (Vec::new(), Vec::new());
    for clause in contract["clauses"].as_array().unwrap() {
        let (id, mechanism) = (clause["id"].as_str().unwrap(), clause["mechanism"].as_str().unwrap());
        if ["credit", "percent", "fixed_discount", "prepayment"].contains(&mechanism) && random.random_ratio(2, 3) {
            granted.push(id.to_owned());
        }
        if mechanism == "prepayment" && random.random() {
            top_ups.push(json!({ "id": format!("more-{id}"), "prepayment": id, "amount": "12.5" }));
        }
    }
    contract["grants"] = json!({ "clauses": granted, "top_ups": top_ups });
    granted
}

#[test]
fn a_split_contract_has_the_terms_of_the_whole() {
    let mut with_grants = 0;
    for seed in sample::seeds(10_000) {
        println!("seed {seed}");
        let random = &mut SmallRng::seed_from_u64(seed);
        let mut prices = catalogue::catalogue(random, "2026-09");
        (prices["fees"], prices["shared"]) = (fees::fees(random), shared_terms(random.random()));
        let accounts = hierarchy::hierarchy(random, "root", "2026-09");
        let mut deal = contract::deal(random, &accounts, SEPTEMBER, &prices);
        deal["subscriptions"] = fees::subscriptions(random, &prices, &accounts, SEPTEMBER);
        let mut granted = add_grants(random, &mut deal);
        with_grants += usize::from(!granted.is_empty());

        // The contract extends the shared one, was imported as a copy of it, or has nothing to do with it.
        let mut overrides = None;
        match random.random_range(0..3) {
            0 => deal["extends"] = json!("gold"),
            1 => {
                granted.push("clause0".to_owned());
                (deal["name"], overrides) = (json!("gold"), Some(granted));
            }
            _ => {}
        }
        if random.random_ratio(1, 4) {
            deal["bill_to"] = json!([{ "payer": "root", "country": "US", "state": "WA" }]);
        }
        let document: ContractDocument = serde_json::from_value(deal).unwrap();
        check_split(&document, None);

        let catalogue = &Catalogue::read(&serde_json::from_value(prices).unwrap()).unwrap();
        for (cycle, country, state) in
            [("2026-09", "US", "WA"), ("2026-09", "US", "OR"), ("2026-09", "", ""), ("2027-10", "DE", "")]
        {
            let (residence, location) = (Residence::new(Some(country), false), Location::new(state, "", ""));
            let basis = &TermsBasis { residence, location, overrides: overrides.clone(), bill_to: Vec::new() };
            let (first, cycle) = (document.effective, cycle.parse().unwrap());
            check_split(&document, Some(SharedInputs { first, cycle, catalogue, basis, rules: Rules::NEWEST }));
        }
    }
    assert!(with_grants > sample::seeds(10_000).count() / 4, "{with_grants} contracts have grants");
}

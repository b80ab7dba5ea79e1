//! Hints about clauses that an annual volume price or a prepayment bypasses.

use reckoner_core::pricing::catalogue::Catalogue;
use serde_json::{Value, json};

use super::of_contract;

/// The hints of a clause on a price of 1 a unit up to 100 units, and of `rate` above.
fn hints(clause: &Value, model: &str, period: &str, rate: &str) -> Vec<String> {
    hints_of(json!({"clauses": [clause]}), model, period, rate)
}

fn hints_of(mut contract: Value, model: &str, period: &str, rate: &str) -> Vec<String> {
    let catalogue = json!({
        "kind": "Catalogue", "name": "shop", "currency": "EUR", "effective": "2025-01",
        "meters": [{"id": "api", "service": "api", "usage_type": "units"}],
        "skus": [{"id": "api", "match": {"service": "api"}, "unit": "units", "price": "tiers"}],
        "prices": [{"id": "tiers", "model": model, "pool": {"split_by": ["payer"], "period": period},
            "tiers": [{"up_to": "100", "rate": "1"}, {"rate": rate}]}],
    });
    let catalogue = Catalogue::compile(&serde_json::from_value(catalogue).unwrap()).unwrap();
    (contract["kind"], contract["customer"], contract["effective"]) =
        (json!("Contract"), json!("acme"), json!("2025-01"));
    let hints = of_contract(&serde_json::from_value(contract).unwrap(), &catalogue);
    hints.into_iter().map(|hint| hint.message).collect()
}

#[test]
fn a_clause_gets_a_hint_only_where_repricing_earlier_months_bypasses_it() {
    let minimum = json!({"id": "floor", "mechanism": "minimum", "amount": "80"});
    let private_rate = json!({"id": "deal", "mechanism": "private_rate", "scope": {"service": "api"}, "rate": "0.4"});
    let with = |clause: &Value, key: &str, value: &str| {
        let mut clause = clause.clone();
        clause[key] = json!(value);
        clause
    };
    let waiver = json!({"id": "bundle", "mechanism": "waiver", "source": {"service": "web"},
        "target": {"service": "api"}, "source_units": "2", "target_units": "1"});
    for (clause, effect) in [
        (with(&minimum, "mechanism", "maximum"), "their maximum"),
        (minimum, "their true-ups"),
        (waiver, "their waived usage"),
        (with(&private_rate, "until", "2027-06"), "the dates"),
        (with(&private_rate, "effective", "2027-06"), "the dates"),
    ] {
        let found = hints(&clause, "volume", "contract_year", "2");
        assert!(found.len() == 1 && found[0].contains(effect), "{found:?}");
        assert_eq!(hints(&clause, "volume", "contract_year", "0.5"), [""; 0]);
        assert_eq!(hints(&clause, "graduated", "contract_year", "2"), [""; 0]);
        assert_eq!(hints(&clause, "volume", "cycle", "2"), [""; 0]);
    }
    for clause in [with(&private_rate, "until", "2028-01"), private_rate] {
        assert_eq!(hints(&clause, "volume", "contract_year", "2"), [""; 0]);
    }
}

#[test]
fn a_prepayment_beside_a_plan_and_an_early_end_get_hints() {
    let hints = |contract| hints_of(contract, "graduated", "cycle", "0.5");
    let wallet = json!({"id": "wallet", "mechanism": "prepayment", "amount": "1200"});
    let support = json!({"id": "support", "mechanism": "percent_fee", "percent": "10"});
    let commitment = json!({"id": "deal", "mechanism": "commitment", "years": ["1200", "900"], "on_end": "term"});
    let plan = json!({"id": "main", "plan": "pro", "from": "2025-01-01"});
    for (contract, effect) in [
        (json!({"clauses": [wallet], "subscriptions": [plan]}), "only the next cycle"),
        (json!({"clauses": [commitment], "until": "2025-07"}), "2025-06 bills up to 900.00"),
    ] {
        let found = hints(contract);
        assert!(found.len() == 1 && found[0].contains(effect), "{effect}: {found:?}");
    }
    assert_eq!(hints(json!({"clauses": [wallet, support, commitment]})), [""; 0]);
}

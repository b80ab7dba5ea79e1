//! Hints about clauses that an annual volume price bypasses.

use serde_json::{Value, json};

use super::of_contract;
use crate::pricing::catalogue::Catalogue;

/// The hints of a clause on a price of 1 a unit up to 100 units, and of `rate` above.
fn hints(clause: &Value, model: &str, period: &str, rate: &str) -> Vec<String> {
    let catalogue = json!({
        "kind": "Catalogue", "name": "shop", "currency": "EUR", "effective": "2025-01",
        "meters": [{"id": "api", "service": "api", "usage_type": "units"}],
        "skus": [{"id": "api", "match": {"service": "api"}, "unit": "units", "price": "tiers"}],
        "prices": [{"id": "tiers", "model": model, "pool": {"split_by": ["payer"], "period": period},
            "tiers": [{"up_to": "100", "rate": "1"}, {"rate": rate}]}],
    });
    let catalogue = Catalogue::compile(&serde_json::from_value(catalogue).unwrap()).unwrap();
    let contract = json!({"kind": "Contract", "customer": "acme", "effective": "2025-01", "clauses": [clause]});
    let hints = of_contract(&serde_json::from_value(contract).unwrap(), &catalogue);
    hints.into_iter().map(|hint| hint.message).collect()
}

#[test]
fn a_clause_gets_a_hint_only_where_repricing_earlier_months_bypasses_it() {
    let minimum = json!({"id": "floor", "mechanism": "minimum", "amount": "80"});
    let private_rate = json!({"id": "deal", "mechanism": "private_rate", "scope": {"service": "api"}, "rate": "0.4"});
    for (clause, harmful, harmless, effect) in
        [(minimum, "0.5", "2", "below the minimum"), (private_rate, "2", "0.5", "uses list rates")]
    {
        let found = hints(&clause, "volume", "contract_year", harmful);
        assert!(found.len() == 1 && found[0].contains(effect), "{found:?}");
        assert_eq!(hints(&clause, "volume", "contract_year", harmless), [""; 0]);
        assert_eq!(hints(&clause, "graduated", "contract_year", harmful), [""; 0]);
        assert_eq!(hints(&clause, "volume", "cycle", harmful), [""; 0]);
    }
}

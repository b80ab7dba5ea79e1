//! The catalogue and the clauses of these tests.

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub const SERVICES: [&str; 5] = ["api", "books", "tiered", "falling", "rising"];

/// `api` and `books` cost 0.10 a unit. The plans `year` and `large` cost 1 and 2 a day for each seat.
pub fn catalogue() -> Value {
    let plan = |(name, amount, period, included): (&str, &str, &str, &str)| {
        let mut plan = json!({ "kind": "Plan", "name": name, "catalogue": "app", "effective": "2025-01-01" });
        if period == "year" {
            plan["anchor"] = json!("start");
        }
        if amount != "0" {
            plan["fees"] =
                json!([{ "id": "seat", "amount": amount, "period": period, "in": "advance", "per_seat": true }]);
        }
        if included != "0" {
            plan["allowances"] = json!([{ "id": "api", "units": included, "keep_included": true }]);
        }
        plan
    };
    let plans = [
        ("free", "0", "month", "1000"),
        ("large", "730", "year", "0"),
        ("month", "31", "month", "0"),
        ("odd", "299.9", "year", "0"),
        ("pro", "62", "month", "3100"),
        ("team", "59.9", "month", "0"),
        ("year", "365", "year", "0"),
    ];
    let annual = |id, rate| {
        let pool = json!({ "split_by": ["payer"], "period": "contract_year" });
        json!({ "id": id, "model": "volume", "pool": pool, "tiers": [{ "up_to": "1000", "rate": "0.1" }, { "rate": rate }] })
    };
    json!({
        "kind": "Catalogue", "name": "app", "currency": "EUR", "effective": "2025-01", "plans": plans.map(plan),
        "rounding": { "tax": "per_rate" },
        "meters": SERVICES.map(|id| json!({ "id": id, "service": id, "usage_type": id, "bucket": "day" })),
        "skus": SERVICES.map(|id| json!({ "id": id, "match": { "service": id }, "unit": "units", "price": id })),
        "prices": [
            { "id": "api", "model": "per_unit", "rate": "0.1" },
            { "id": "books", "model": "per_unit", "rate": "0.1" },
            { "id": "tiered", "model": "graduated", "tiers": [{ "up_to": "1000", "rate": "0.097" }, { "rate": "0.065" }] },
            annual("falling", "0.05"),
            annual("rising", "0.2"),
        ],
    })
}

/// Books have 7 %.
pub fn vat(percent: &str) -> Value {
    let rates = json!([{ "name": "VAT", "scope": { "service": "books" }, "percent": "7" }, { "name": "VAT", "percent": percent }]);
    json!({ "id": "vat", "mechanism": "tax", "rates": rates })
}

pub fn wallet(amount: &str) -> Value {
    json!({ "id": "prepaid", "mechanism": "prepayment", "amount": amount, "purchase": true })
}

pub fn dollars() -> Value {
    let rates = json!([{ "effective": "2025-01-01", "rate": "1.08" }, { "effective": "2025-03-01", "rate": "1.17" }]);
    json!({ "id": "usd", "mechanism": "currency", "from": "EUR", "to": "USD", "rates": rates })
}

pub fn read<D: DeserializeOwned>(value: &Value) -> D {
    serde_json::from_str(&value.to_string()).unwrap()
}

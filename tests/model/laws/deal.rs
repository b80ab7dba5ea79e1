//! A deal as plain documents, the edits that make its twins, and the total of its bills.

use std::fmt;

use jiff::ToSpan as _;
use jiff::civil::{Date, date};
use rand::Rng as _;
use rand::rngs::SmallRng;
use reckoner_model::model::exact::{self, exact};
use reckoner_model::model::series::list;
use reckoner_shard::base::money::Money;
use reckoner_shard::machine::simulate::{Simulation, simulate};
use reckoner_shard::usage::record::UsageRecord;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub const START: Date = date(2026, 1, 1);
pub const MONTHS: i32 = 3;

/// One customer's documents and usage. Its contract ends after [`MONTHS`], so that every fee is settled.
#[derive(Clone)]
pub struct Deal {
    /// Of the catalogue, for the SKUs `calls` and `jobs`.
    pub prices: Vec<Value>,
    /// The first is the plan that the customer subscribes to.
    pub plans: Vec<Value>,
    pub subscription: Option<Value>,
    pub clauses: Vec<Value>,
    pub usage: Vec<Usage>,
}

#[derive(Clone, Copy, Debug)]
pub struct Usage {
    pub account: &'static str,
    pub sku: &'static str,
    pub day: Date,
    pub quantity: u32,
}

impl Deal {
    /// The exact sum of all bills.
    pub fn total(&self) -> Result<Money, String> {
        let ids = ["calls", "jobs"];
        let meters = ids.map(|id| json!({ "id": id, "service": id, "usage_type": id, "bucket": "day" }));
        let skus = ids.map(|id| json!({ "id": id, "match": { "service": id }, "unit": id, "price": id }));
        let catalogue = read(&json!({
            "kind": "Catalogue", "name": "app", "currency": "USD", "effective": cycle(START),
            "meters": meters, "skus": skus, "prices": self.prices, "plans": self.plans,
        }))?;
        let hierarchy = read(&json!({
            "kind": "Hierarchy", "customer": "acme", "catalogue": "app", "accounts": [{ "id": "lab" }],
            "cycles": { "first": cycle(START), "close": "manual" },
        }))?;
        let contract = read(&json!({
            "kind": "Contract", "customer": "acme", "effective": cycle(START), "until": cycle(START + MONTHS.months()),
            "clauses": self.clauses, "subscriptions": self.subscription.as_slice(),
        }))?;

        let mut billed = Vec::new();
        for month in (0..MONTHS).map(|month| START + month.months()) {
            let usage = self.usage.iter().enumerate().filter(|(_, usage)| usage.day.first_of_month() == month);
            let records: Vec<UsageRecord> = usage.map(record).collect::<Result<_, _>>()?;
            let result = simulate(&Simulation {
                catalogue: &catalogue,
                contract: Some(&contract),
                hierarchy: &hierarchy,
                records: &records,
                cycle: read(&json!(cycle(month)))?,
                billed: &billed,
                interim: false,
            });
            let result = result.map_err(|error| format!("{error:?}\n{self}"))?;
            assert_eq!(result.rows.counted, records.len());
            billed.extend(result.bodies);
        }
        Ok(Money(billed.iter().map(|bill| bill.total.0).sum()))
    }

    /// The plan with some `changes`, as a version for all subscribers from a day.
    pub fn with_version(&self, day: Date, changes: Value) -> Option<Deal> {
        let version = merged(&merged(self.plans.first()?, changes), json!({ "effective": day, "for": "all" }));
        Some(Deal { plans: [&self.plans[..], &[version]].concat(), ..self.clone() })
    }

    /// The plan with some `changes`, as another plan that the customer switches to on a day.
    pub fn with_switch(&self, day: Date, changes: Value) -> Option<Deal> {
        let mut deal = self.clone();
        deal.plans.push(merged(&merged(self.plans.first()?, changes), json!({ "name": "other" })));
        let changes = deal.subscription.as_mut()?["changes"].as_array_mut()?;
        changes.retain(|change| change["from"] != json!(day));
        changes.push(json!({ "from": day, "plan": "other", "settle": "time" }));
        changes.sort_by_key(|change| change["from"].to_string());
        (changes.len() > list(self.subscription.as_ref()?, "changes").len()).then_some(deal)
    }

    /// Ends a clause on a day, or at the start of its month if the clause needs that, and adds its successor.
    pub fn with_successor(&self, position: usize, day: Date, changes: Value) -> Deal {
        let clause = &self.clauses[position];
        let successor = merged(&merged(clause, changes), json!({ "id": "successor" }));
        let (end, start) = match clause["mechanism"].as_str() {
            Some("minimum" | "maximum") => {
                (json!({ "prorate": "days", "to": day }), json!({ "prorate": "days", "from": day }))
            }
            _ if clause["period"] == "contract_year" => {
                (json!({ "until": cycle(day) }), json!({ "effective": cycle(day), "starts": cycle(START) }))
            }
            Some("usage_commitment" | "fee" | "custom_line" | "tax" | "currency") => {
                (json!({ "until": cycle(day) }), json!({ "effective": cycle(day) }))
            }
            _ => (json!({ "until": day }), json!({ "effective": day })),
        };
        let mut deal = self.clone();
        deal.clauses.splice(position..=position, [merged(clause, end), merged(&successor, start)]);
        deal
    }

    pub fn with_clause(&self, clause: Value) -> Deal {
        Deal { clauses: [&self.clauses[..], &[merged(&clause, json!({ "id": "new" }))]].concat(), ..self.clone() }
    }

    /// Another plan grants a discount of some `months` again.
    pub fn without_introductory_discounts(mut self) -> Deal {
        for discounts in self.plans.iter_mut().filter_map(|plan| plan["discounts"].as_array_mut()) {
            discounts.retain(|discount| discount["months"].is_null());
        }
        self
    }

    /// Its documents and usage, and the documents that only its `twin` has.
    pub fn compared_with(&self, twin: &Deal) -> String {
        let (text, twin) = (self.to_string(), twin.to_string());
        let others = twin.lines().filter(|line| !text.contains(line));
        format!("{text}\nthe first twin:\n{}", Vec::from_iter(others).join("\n"))
    }

    pub fn plan_price(&self) -> Option<&Value> {
        list(self.plans.first()?, "prices").first()
    }
}

impl fmt::Display for Deal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut documents = self.prices.iter().chain(&self.plans).chain(&self.subscription).chain(&self.clauses);
        documents.try_for_each(|document| writeln!(out, "  {document}"))?;
        self.usage
            .iter()
            .try_for_each(|Usage { account, sku, day, quantity }| write!(out, " {account}/{sku}/{day}={quantity}"))
    }
}

fn record((id, usage): (usize, &Usage)) -> Result<UsageRecord, String> {
    read(&json!({
        "id": id.to_string(), "account": usage.account, "service": usage.sku, "usage_type": usage.sku,
        "quantity": usage.quantity.to_string(), "start": format!("{}T12:00:00Z", usage.day),
    }))
}

fn read<D: DeserializeOwned>(value: &Value) -> Result<D, String> {
    serde_json::from_str(&value.to_string()).map_err(|error| format!("{error}: {value}"))
}

/// Whether a clause is a total, which a successor would grant or charge again.
pub fn is_total(clause: &Value) -> bool {
    matches!(clause["mechanism"].as_str(), Some("credit" | "prepayment" | "commitment"))
        || ["lasting", "once", "carry_over"].iter().any(|key| clause[key] == true)
}

pub fn cycle(day: Date) -> String {
    day.strftime("%Y-%m").to_string()
}

/// A day after the first month.
pub fn some_day(rng: &mut SmallRng) -> Date {
    START + rng.random_range(1..MONTHS).months() + rng.random_range(0..28).days()
}

pub fn merged(document: &Value, changes: Value) -> Value {
    let fields = [document, &changes].into_iter().filter_map(Value::as_object).flatten();
    Value::Object(fields.map(|(key, value)| (key.clone(), value.clone())).collect())
}

/// A document whose numbers under some `keys` are multiplied by a factor, at any depth.
pub fn scaled(document: &Value, keys: &[&str], factor: &str) -> Value {
    let field = |(key, value): (&String, &Value)| match value.as_str().filter(|_| keys.contains(&key.as_str())) {
        Some(number) => (key.clone(), json!(exact::text(&(exact(number) * exact(factor))))),
        None => (key.clone(), scaled(value, keys, factor)),
    };
    match document {
        Value::Object(fields) => Value::Object(fields.iter().map(field).collect()),
        Value::Array(entries) => entries.iter().map(|entry| scaled(entry, keys, factor)).collect(),
        other => other.clone(),
    }
}

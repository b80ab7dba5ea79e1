//! A deal as plain documents, the edits that make its twins, and the total of its bills.

use std::fmt;

use jiff::ToSpan as _;
use jiff::civil::{Date, date};
use rand::Rng as _;
use rand::rngs::SmallRng;
use reckoner_core::base::money::Money;
use reckoner_core::usage::record::UsageRecord;
use reckoner_model::model::exact::{self, exact};
use reckoner_model::model::series::list;
use reckoner_shard::machine::simulate::{Simulation, simulate};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub const START: Date = date(2026, 1, 1);
pub const MONTHS: i32 = 3;
pub const SKUS: [&str; 2] = ["calls", "jobs"];

/// One customer's documents and usage. Its contract ends after [`MONTHS`], so that every fee is settled.
#[derive(Clone)]
pub struct Deal {
    /// Of the catalogue, for the SKUs `calls` and `jobs`.
    pub prices: Vec<Value>,
    /// The first is the plan that the customer subscribes to.
    pub plans: Vec<Value>,
    pub subscription: Option<Value>,
    /// A further plan, which covers `jobs`, and the subscription to it.
    pub reservation: Option<[Value; 2]>,
    pub clauses: Vec<Value>,
    pub usage: Vec<Usage>,
    /// Its cycles start this many days after the first of the month, and all its dates move with them.
    pub delay: i8,
    /// Whether account `lab` gets its own bills.
    pub has_two_payers: bool,
    /// Whether its percentages, fees and taxes come from a shared contract.
    pub is_shared: bool,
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
        let meters = SKUS.map(|id| self.meter(id));
        let skus = SKUS.map(|id| json!({ "id": id, "match": { "service": id }, "unit": id, "price": id }));
        let (shared, negotiated): (Vec<_>, Vec<_>) = self.clauses.iter().partition(|clause| {
            self.is_shared && is_of(clause, &["percent", "fixed_discount", "percent_fee", "fee", "custom_line", "tax"])
        });
        let with_reserved = |others: &[Value], part: usize| {
            Vec::from_iter(others.iter().chain(self.reservation.iter().map(|pair| &pair[part])).cloned())
        };
        let shared = json!({
            "kind": "SharedContract", "name": "standard", "catalogue": "app", "effective": cycle(START), "clauses": shared,
        });
        let catalogue = read(&self.delayed(&json!({
            "kind": "Catalogue", "name": "app", "currency": "USD", "effective": cycle(START),
            "meters": meters, "skus": skus, "prices": self.prices, "plans": with_reserved(&self.plans, 0), "shared": [shared],
        })))?;
        let payers = &["acme", "lab"][..1 + usize::from(self.has_two_payers)];
        let hierarchy = read(&json!({
            "kind": "Hierarchy", "customer": "acme", "catalogue": "app", "payers": payers,
            "accounts": [{ "id": "lab", "payer": payers.last() }],
            "cycles": { "first": cycle(START), "close": "manual", "day": 1 + self.delay },
        }))?;
        let lots = negotiated.iter().filter(|clause| clause["wallet"].is_string());
        let top_ups =
            Vec::from_iter(lots.map(|lot| json!({ "id": lot["id"], "prepayment": lot["id"], "amount": "300" })));
        let contract = read(&self.delayed(&json!({
            "kind": "Contract", "customer": "acme", "effective": cycle(START), "until": cycle(START + MONTHS.months()),
            "clauses": negotiated, "subscriptions": with_reserved(self.subscription.as_slice(), 1), "grants": { "top_ups": top_ups },
            "extends": self.is_shared.then_some("standard"),
        })))?;

        let mut billed = Vec::new();
        for month in (0..MONTHS).map(|month| START + month.months()) {
            let usage = self.usage.iter().enumerate().filter(|(_, usage)| usage.day.first_of_month() == month);
            let usage = usage.map(|(id, usage)| (id, Usage { day: usage.day + self.delay.days(), ..*usage }));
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

    fn delayed(&self, document: &Value) -> Value {
        match document {
            Value::Object(fields) => fields.iter().map(|(key, value)| (key.clone(), self.delayed(value))).collect(),
            Value::Array(entries) => entries.iter().map(|entry| self.delayed(entry)).collect(),
            other => read(other).map_or_else(|_| other.clone(), |day: Date| json!(day + self.delay.days())),
        }
    }

    /// A sum, unless its prices need a gauge or single records.
    fn meter(&self, id: &str) -> Value {
        let prices = || self.prices.iter().chain(self.plans.iter().flat_map(|plan| list(plan, "prices")));
        let has = |key: &str| prices().any(|price| price["id"] == id && !price[key].is_null());
        let kind = match (has("prorate"), has("records")) {
            (true, _) => json!({ "aggregation": "time_weighted", "level": { "carry": true } }),
            (_, true) => json!({ "keep_records": true }),
            _ if id == "jobs" && self.reservation.is_some() => json!({ "bucket": "hour" }),
            _ => json!({}),
        };
        merged(&kind, json!({ "id": id, "service": id, "usage_type": id }))
    }

    pub fn has_days(&self) -> bool {
        SKUS.iter().map(|sku| self.meter(sku)).all(|meter| meter["level"].is_null() && meter["keep_records"].is_null())
    }

    /// A day after the first month. Beside a meter without days, terms change only with the month.
    pub fn some_day(&self, rng: &mut SmallRng) -> Date {
        let day = START + rng.random_range(1..MONTHS).months() + rng.random_range(0..28).days();
        if self.has_days() { day } else { day.first_of_month() }
    }

    /// The plan with some `changes`, as a version for all subscribers from a day.
    pub fn with_version(&self, day: Date, changes: Value) -> Option<Deal> {
        let version = merged(&merged(self.plans.first()?, changes), json!({ "effective": day, "for": "all" }));
        Some(Deal { plans: [&self.plans[..], &[version]].concat(), ..self.clone() })
    }

    /// The plan with some `changes`, as another plan that the customer switches to on a day.
    pub fn with_switch(&self, day: Date, changes: Value) -> Option<Deal> {
        // A fixed term starts again with the other plan.
        let mut deal = Some(self.clone()).filter(|deal| deal.plans.iter().all(|plan| plan["months"].is_null()))?;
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

    /// Leaves out the terms under which a lower spend can cost more (BILLING.md).
    pub fn without_cliffs(mut self) -> Deal {
        let is_floor = |clause: &Value| is_of(clause, &["minimum", "usage_commitment", "commitment"]);
        let has_floor = self.clauses.iter().any(is_floor);
        let is_narrow = |clause: &Value| ["scope", "marketplace"].iter().any(|key| clause[key].is_object());
        let has_narrow_floor = self.clauses.iter().any(|clause| is_floor(clause) && is_narrow(clause));
        self.clauses.retain(|clause| {
            let is_cliff = clause["trigger"].is_object()
                || clause["model"] == "volume"
                || clause["bands"].is_array() && clause["model"].is_null();
            let is_shared = is_of(clause, &["volume", "fixed_discount", "maximum"]);
            let is_cliff = is_cliff || clause["discount_true_up"] == false;
            let is_balance = is_of(clause, &["credit", "prepayment"]) || clause["carry_over"] == true;
            !(is_cliff || has_floor && is_balance || has_narrow_floor && is_shared)
        });
        self
    }

    /// At another list rate, a minimum stands for another number of units at the private rate (BILLING.md).
    pub fn without_private_rates_on_a_minimum(mut self) -> Deal {
        if self.calls_prices().any(|price| price["minimum"].is_string()) {
            self.clauses.retain(|clause| !is_of(clause, &["private_rate"]));
        }
        self
    }

    /// Replaces the commitment with one of zero from the month of a `day`. `None` if that would change its terms.
    pub fn with_renewal(&self, day: Date) -> Option<Deal> {
        let position = self.clauses.iter().position(|clause| clause["mechanism"] == "commitment")?;
        let old = &self.clauses[position];
        let is_plain = old["years"][1].is_null() && ["marketplace", "prorate"].iter().all(|key| old[key].is_null());
        let renewal = json!({ "id": "renewal", "replaces": old["id"], "years": ["0"], "effective": cycle(day) });
        let mut deal = Some(self.clone()).filter(|_| is_plain)?;
        deal.clauses.splice(position..=position, [merged(old, json!({ "until": cycle(day) })), merged(old, renewal)]);
        Some(deal)
    }

    /// Leaves out the terms that look at only a share of a period's total (BILLING.md).
    pub fn without_shares(mut self) -> Deal {
        if !is_by_unit(&self.prices[1]) || self.prices[1]["free_units"].is_string() {
            self.reservation = None;
        }
        let is_by_account = |clause: &Value| {
            clause["sharing"] == false
                || clause["per"] == "account"
                || clause["mechanism"] == "waiver"
                || is_tiered_rate(clause)
        };
        let has_allowance = self.plans.iter().any(|plan| !list(plan, "allowances").is_empty());
        let has_account_pools = self.calls_prices().any(|price| price["pool"]["split_by"][0] == "account");
        if self.clauses.iter().any(is_by_account) || has_allowance && has_account_pools {
            self.usage.iter_mut().for_each(|usage| usage.account = "lab");
        }
        if has_allowance {
            let prices = self.plans.iter_mut().filter_map(|plan| plan["prices"].as_array_mut()).flatten();
            prices
                .chain(&mut self.prices[..1])
                .filter_map(Value::as_object_mut)
                .for_each(|price| _ = price.remove("changes"));
        }
        let has_lumps = |price: &Value| {
            let tiers = list(price, "tiers").iter();
            price["model"] == "package"
                || tiers.flat_map(|tier| ["flat", "block"].map(|key| &tier[key])).any(Value::is_string)
        };
        if self.calls_prices().any(has_lumps) {
            self.clauses.retain(|clause| !is_tiered_rate(clause));
        }
        if self.has_unit_price() {
            return self;
        }
        // The allowance of such a plan renews within the month.
        for plan in self.plans.iter_mut().filter(|plan| plan["anchor"] == "start") {
            let prices = plan["prices"].as_array_mut().into_iter().flatten().chain(&mut self.prices);
            prices.filter_map(Value::as_object_mut).for_each(|price| _ = price.remove("round_units"));
            if plan["months"].is_number() {
                plan["discounts"] = json!([]);
            }
        }
        self.without_introductory_discounts()
    }

    /// Whether each call costs the same.
    fn has_unit_price(&self) -> bool {
        self.calls_prices().all(is_by_unit)
    }

    fn calls_prices(&self) -> impl Iterator<Item = &Value> {
        self.plan_price().into_iter().chain(&self.prices[..1])
    }

    /// The positions of the clauses that can have a successor. No later term may look at a share of what they take off.
    pub fn replaceable_clauses(&self) -> impl Iterator<Item = usize> {
        let has = |test: &dyn Fn(&Value) -> bool| self.clauses.iter().any(test);
        let is_narrow = |clause: &Value| {
            !is_of(clause, &["private_rate", "usage_commitment"])
                && clause["kind"] != "service"
                && ["scope", "exclude", "marketplace", "trigger"].iter().any(|key| !clause[key].is_null())
        };
        let (has_waiver, has_tiers) = (has(&|clause| is_of(clause, &["waiver"])), has(&is_tiered_rate));
        let has_narrow_clause = has(&is_narrow);
        (0..self.clauses.len()).filter(move |position| match &self.clauses[*position] {
            clause if is_of(clause, &["waiver"]) => {
                self.has_unit_price() && !has_tiers && self.prices[0]["changes"].is_null()
            }
            clause if is_tiered_rate(clause) => !has_waiver,
            clause if is_of(clause, &["volume"]) => !has_narrow_clause,
            clause => !is_total(clause),
        })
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
        let plans = self.plans.iter().chain(&self.subscription).chain(self.reservation.iter().flatten());
        let mut documents = self.prices.iter().chain(plans).chain(&self.clauses);
        documents.try_for_each(|document| writeln!(out, "  {document}"))?;
        writeln!(out, "  delay {}, two payers {}, shared {}", self.delay, self.has_two_payers, self.is_shared)?;
        self.usage
            .iter()
            .try_for_each(|Usage { account, sku, day, quantity }| write!(out, " {account}/{sku}/{day}={quantity}"))
    }
}

fn record((id, usage): (usize, Usage)) -> Result<UsageRecord, String> {
    read(&json!({
        "id": id.to_string(), "account": usage.account, "service": usage.sku, "usage_type": usage.sku,
        "quantity": usage.quantity.to_string(), "start": format!("{}T12:00:00Z", usage.day),
    }))
}

fn read<D: DeserializeOwned>(value: &Value) -> Result<D, String> {
    serde_json::from_str(&value.to_string()).map_err(|error| format!("{error}: {value}"))
}

pub fn is_of(clause: &Value, mechanisms: &[&str]) -> bool {
    mechanisms.iter().any(|mechanism| clause["mechanism"] == *mechanism)
}

fn is_by_unit(price: &Value) -> bool {
    let keys = ["minimum", "maximum", "round_units", "per_record", "records"];
    price["model"] == "per_unit" && keys.iter().all(|key| price[key].is_null())
}

fn is_tiered_rate(clause: &Value) -> bool {
    is_of(clause, &["private_rate"]) && clause["tiers"].is_array()
}

/// Whether a clause is a total, which a successor would grant or charge again.
fn is_total(clause: &Value) -> bool {
    matches!(clause["mechanism"].as_str(), Some("credit" | "prepayment" | "commitment"))
        || ["lasting", "once", "carry_over"].iter().any(|key| clause[key] == true)
}

pub fn cycle(day: Date) -> String {
    day.strftime("%Y-%m").to_string()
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

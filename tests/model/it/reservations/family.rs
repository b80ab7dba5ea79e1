//! A customer with reservations as plain documents, and its bills for September 2026.

use std::collections::BTreeMap;

use jiff::ToSpan as _;
use reckoner_core::usage::record::UsageRecord;
use reckoner_model::model::exact::{self, Exact, exact};
use reckoner_rating::body::bill::{BillBody, LineKind, Source};
use reckoner_shard::machine::simulate::{Simulation, simulate};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Each account with its payer and its billing group.
pub const ACCOUNTS: [(&str, &str, Option<&str>); 5] = [
    ("a", "acme", Some("blue")),
    ("b", "acme", Some("blue")),
    ("c", "acme", Some("green")),
    ("d", "acme", None),
    ("e", "e", Some("blue")),
];

#[derive(Clone, Debug, Default)]
pub struct Family {
    /// By SKU.
    pub prices: Vec<(&'static str, Value)>,
    pub reservations: Vec<Reservation>,
    pub mode: Option<&'static str>,
    pub off: Vec<&'static str>,
    pub clauses: Vec<Value>,
    pub usage: Vec<Usage>,
    /// The `offsets` of its time zone, or none for UTC.
    pub offsets: Vec<Value>,
}

/// A plan of three months, and the subscription to it. Hours count from the start of September in UTC.
#[derive(Clone, Debug)]
pub struct Reservation {
    pub id: String,
    pub owner: &'static str,
    pub category: &'static str,
    pub priority: u32,
    pub per_hour: String,
    pub seats: u32,
    /// For one seat.
    pub hourly_fee: String,
    pub covers: Vec<(&'static str, &'static str)>,
    pub from: i64,
    pub to: Option<i64>,
}

#[derive(Clone, Debug)]
pub struct Usage {
    pub account: &'static str,
    pub sku: &'static str,
    pub hour: i64,
    pub quantity: String,
}

impl Reservation {
    /// A savings plan of account `a`, whose fee is its budget.
    pub fn spend(id: &str, per_hour: &str, covers: &[(&'static str, &'static str)]) -> Reservation {
        Reservation {
            id: id.to_owned(),
            owner: "a",
            category: "spend",
            priority: 0,
            per_hour: per_hour.to_owned(),
            seats: 1,
            hourly_fee: per_hour.to_owned(),
            covers: covers.to_vec(),
            from: 0,
            to: None,
        }
    }

    /// Free capacity of account `a`.
    pub fn capacity(id: &str, per_hour: &str, covers: &[(&'static str, &'static str)]) -> Reservation {
        Reservation { category: "usage", hourly_fee: "0".to_owned(), ..Reservation::spend(id, per_hour, covers) }
    }

    fn plan(&self) -> Value {
        let covers = Vec::from_iter(self.covers.iter().map(|(sku, rate)| json!({ "sku": sku, "rate": rate })));
        let daily_fee = exact::text(&(exact(&self.hourly_fee) * exact("24")));
        json!({
            "kind": "Plan", "name": self.id, "catalogue": "cloud", "effective": "2026-09-01", "months": 3,
            "fees": [{ "id": "recurring", "amount": daily_fee, "period": "day", "per_seat": true }],
            "reservation":
                { "category": self.category, "per_hour": self.per_hour, "priority": self.priority, "covers": covers },
        })
    }

    fn subscription(&self) -> Value {
        json!({
            "id": self.id, "plan": self.id, "account": self.owner, "seats": self.seats.to_string(),
            "from": time(self.from), "to": self.to.map(time),
        })
    }
}

impl Family {
    /// With a price for each unit of each SKU.
    pub fn at(rates: &[(&'static str, &str)]) -> Family {
        let prices = rates.iter().map(|(sku, rate)| (*sku, json!({ "model": "per_unit", "rate": rate })));
        Family { prices: prices.collect(), ..Family::default() }
    }

    pub fn using(mut self, hour: i64, usage: &[(&'static str, &'static str, &str)]) -> Family {
        let in_hour =
            |&(account, sku, quantity): &(_, _, &str)| Usage { account, sku, hour, quantity: quantity.into() };
        self.usage.extend(usage.iter().map(in_hour));
        self
    }

    pub fn with(&self, reservations: impl IntoIterator<Item = Reservation>) -> Family {
        Family { reservations: reservations.into_iter().collect(), ..self.clone() }
    }

    pub fn bills(&self) -> Vec<BillBody> {
        self.bills_after("2026-09", &[]).unwrap_or_else(|error| panic!("{error}\n{self:?}"))
    }

    /// The bills of a cycle, less those that are `billed`.
    pub fn bills_after(&self, cycle: &str, billed: &[BillBody]) -> Result<Vec<BillBody>, String> {
        let skus = self.prices.iter().map(|(sku, _)| *sku);
        let meter = |id| json!({ "id": id, "service": "compute", "usage_type": id, "bucket": "hour" });
        let sku = |id| json!({ "id": id, "match": { "usage_type": id }, "unit": "hours", "price": id });
        let mut prices = self.prices.clone();
        prices.iter_mut().for_each(|(sku, price)| price["id"] = json!(sku));
        let catalogue = read(&json!({
            "kind": "Catalogue", "name": "cloud", "currency": "USD", "effective": "2026-09",
            "meters": Vec::from_iter(skus.clone().map(meter)), "skus": Vec::from_iter(skus.map(sku)),
            "prices": Vec::from_iter(prices.into_iter().map(|(_, price)| price)),
            "plans": Vec::from_iter(self.reservations.iter().map(Reservation::plan)),
        }));
        let zone = self.offsets.first().map(|_| "Europe/Berlin");
        let hierarchy = read(&json!({
            "kind": "Hierarchy", "customer": "acme", "catalogue": "cloud", "payers": ["acme", "e"],
            "groups": ["blue", "green"],
            "accounts": ACCOUNTS.map(|(id, payer, group)| json!({ "id": id, "payer": payer, "group": group })),
            "cycles": { "first": "2026-09", "close": "manual", "zone": zone, "offsets": self.offsets },
        }));
        let contract = read(&json!({
            "kind": "Contract", "customer": "acme", "effective": "2026-09", "clauses": self.clauses,
            "subscriptions": Vec::from_iter(self.reservations.iter().map(Reservation::subscription)),
            "sharing": { "mode": self.mode.unwrap_or("open"), "off": self.off },
        }));
        let records = Vec::from_iter(self.usage.iter().enumerate().map(|(id, usage)| -> UsageRecord {
            read(&json!({
                "id": id.to_string(), "account": usage.account, "service": "compute", "usage_type": usage.sku,
                "quantity": usage.quantity, "start": time(usage.hour),
            }))
        }));
        let result = simulate(&Simulation {
            catalogue: &catalogue,
            contract: Some(&contract),
            hierarchy: &hierarchy,
            records: &records,
            cycle: cycle.parse().unwrap(),
            billed,
            interim: false,
        });
        let result = result.map_err(|error| format!("{error:?}"))?;
        assert_eq!(result.rows.counted, records.len(), "{:?}", result.rows);
        Ok(result.bodies)
    }
}

/// The sum of the lines of some kinds.
pub fn sum_of(bills: &[BillBody], kinds: &[LineKind]) -> Exact {
    let lines = bills.iter().flat_map(|bill| &bill.lines).filter(|line| kinds.contains(&line.kind()));
    twelfths(lines.map(|line| line.amount.0).sum())
}

/// The covered units by reservation, account and SKU.
pub fn covered_units(bills: &[BillBody]) -> BTreeMap<[String; 3], Exact> {
    let mut units = BTreeMap::<_, Exact>::new();
    for bill in bills {
        for line in bill.lines.iter().filter(|line| line.kind() == LineKind::Covered) {
            let (Source::Clause { clause, .. }, Some(item)) = (&line.source, bill.item(line)) else { unreachable!() };
            let key = [clause.to_string(), item.series.account.to_string(), item.sku.to_string()];
            *units.entry(key).or_default() += twelfths(line.quantity.unwrap().0);
        }
    }
    units.retain(|_, units| *units != Exact::ZERO);
    units
}

/// An amount or a quantity of the engine, which has 12 decimals.
pub fn twelfths(value: i128) -> Exact {
    exact::whole(value) / exact::ten_to(12)
}

fn time(hour: i64) -> String {
    ("2026-09-01T00:00:00Z".parse::<jiff::Timestamp>().unwrap() + hour.hours()).to_string()
}

fn read<D: DeserializeOwned>(value: &Value) -> D {
    serde_json::from_str(&value.to_string()).unwrap_or_else(|error| panic!("{error}: {value}"))
}

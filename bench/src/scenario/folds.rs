//! Claim: the time and memory of a bill grow with its series and clauses, and no faster: from 1,000 series to 1,000,000
//! under 400 clauses, where pools begin anew each hour, and under reservations. Only the fold is measured, without a
//! cluster.

use std::collections::BTreeMap;
use std::time::Instant;

use anyhow::{Result, anyhow, ensure};
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::problem::Problem;
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::series::SeriesKey;
use reckoner_rating::body::codec::encode;
use reckoner_rating::fold::fold;
use reckoner_rating::input::{Counter, FoldInput};
use reckoner_terms::contract::Contract;
use serde_json::{Value, json};

use crate::process;
use crate::report::{self, FoldRun};

/// What each account uses, each with a SKU and a meter of its own.
const METERS: u32 = 100;
/// Clauses of the contract: some for each meter, so that every series meets four of them and is looked at by all.
const CLAUSES: u32 = 400;
/// Hours of which each series of an hourly pool has a counter.
const HOURS: u16 = 720;

/// Each has a plan of its own. Together they can cover about half of the usage.
const RESERVATIONS: u32 = 100;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Terms {
    Monthly,
    HourlyPools,
    Reservations,
}

/// Folds hierarchies of each size, the smallest first, then one under hourly pools and one under reservations.
pub fn run(accounts: &[u32], hourly_accounts: u32, reserved_accounts: u32) -> Result<Vec<FoldRun>> {
    let mut runs = Vec::new();
    for accounts in accounts {
        runs.push(measure(*accounts, METERS, Terms::Monthly)?);
    }
    if hourly_accounts > 0 {
        runs.push(measure(hourly_accounts, 1, Terms::HourlyPools)?);
    }
    if reserved_accounts > 0 {
        runs.push(measure(reserved_accounts, METERS, Terms::Reservations)?);
    }
    Ok(runs)
}

fn measure(accounts: u32, meters: u32, terms: Terms) -> Result<FoldRun> {
    let (mut catalogue, mut contract) = (catalogue(meters, terms), contract(meters));
    if terms == Terms::Reservations {
        let reservations = (0..RESERVATIONS).map(|number| reservation(number, accounts));
        let (plans, subscriptions): (Vec<Value>, Vec<Value>) = reservations.unzip();
        (catalogue["plans"], contract["subscriptions"]) = (plans.into(), subscriptions.into());
    }
    let said = |problems: Vec<Problem>| anyhow!("{problems:?}");
    let catalogue = Catalogue::compile(&serde_json::from_value(catalogue)?).map_err(said)?;
    let contract = Contract::compile(&serde_json::from_value(contract)?, Some(&catalogue)).map_err(said)?;
    let hierarchy = Hierarchy::create(&serde_json::from_value(hierarchy(accounts))?);

    // Every account uses every meter, with one counter for the month or for each hour.
    let mut series = Vec::with_capacity((accounts * meters) as usize);
    for account in 0..accounts {
        for meter in 0..meters {
            let usage_type = usage_type(meter);
            series.push(SeriesKey::new(account_name(account).parse()?, "service", &usage_type, "", "", Vec::new()));
        }
    }
    let mut counters = Vec::new();
    for own in &series {
        let meter = catalogue
            .meter_of(&own.service, &own.usage_type, "", "", &own.attributes)
            .map_err(|why| anyhow!("{why}"))?;
        let buckets: Vec<Option<u16>> =
            if terms != Terms::Monthly { (0..HOURS).map(Some).collect() } else { vec![None] };
        let counted = counters.len();
        counters.extend(buckets.into_iter().map(|bucket| Counter {
            series: own,
            meter,
            bucket,
            value: if terms == Terms::Reservations {
                varying(counted + usize::from(bucket.unwrap_or(0)))
            } else {
                1_000
            },
            records: 1,
            observations: &[],
            days: &[],
        }));
    }

    let input = FoldInput {
        hierarchy: &hierarchy,
        cycle: cycle(),
        rules: Rules::NEWEST,
        catalogue: &catalogue,
        contract: Some(&contract),
        counters,
        balances: BTreeMap::new(),
        drawn_later: BTreeMap::new(),
        year_terms: &[],
        drawn: BTreeMap::new(),
        credited: Default::default(),
        interim: false,
        until: Timestamp::END,
        without_history: false,
        own_shortfalls: false,
        keeps_draws: false,
        overdrafts: Default::default(),
        settled: BTreeMap::new(),
    };

    // Only the fold is timed.
    let started = Instant::now();
    let bodies = fold(&input)?;
    let fold_ms = started.elapsed().as_secs_f64() * 1e3;
    ensure!(bodies.len() == 1, "{} bills of one payer", bodies.len());
    Ok(FoldRun {
        scenario: "fold".to_owned(),
        accounts,
        series: series.len() as u64,
        counters: input.counters.len() as u64,
        clauses: contract.clauses.len() as u32,
        lines: bodies[0].lines.len() as u64,
        body_bytes: encode(&bodies[0]).len() as u64,
        fold_ms,
        peak_rss_bytes: process::peak_rss_bytes(std::process::id()).unwrap_or(0),
        machine: process::machine(),
        commit: report::commit(),
    })
}

fn cycle() -> CycleId {
    CycleId::new(2024, 9).expect("a month of the calendar")
}

fn account_name(account: u32) -> String {
    format!("account-{account:05}")
}

fn usage_type(meter: u32) -> String {
    format!("units-{meter:02}")
}

/// From 0.5 to 1.5 units, in thousandths.
fn varying(counter: usize) -> i128 {
    500 + (counter * 7_919 % 1_001) as i128
}

/// A plan and its subscription. Half are capacity for ten SKUs, and half are savings plans for all of them.
fn reservation(number: u32, accounts: u32) -> (Value, Value) {
    let (name, is_spend) = (format!("reservation-{number}"), number % 2 == 1);
    let skus = (0..METERS).filter(|meter| is_spend || meter % 10 == number / 2 % 10);
    let rate = |meter: u32| if is_spend { format!("0.0{}", 20 + (meter + number) % 15) } else { "1".to_owned() };
    let covers = Vec::from_iter(skus.map(|meter| json!({"sku": usage_type(meter), "rate": rate(meter)})));
    let (category, per_hour) = if is_spend { ("spend", "0.0125") } else { ("usage", "0.5") };
    let plan = json!({
        "kind": "Plan", "name": name, "catalogue": "fold", "effective": "2024-09-01", "months": 12,
        "fees": [{"id": "recurring", "amount": "0.30", "period": "day", "per_seat": true}],
        "reservation": {"category": category, "per_hour": per_hour, "covers": covers},
    });
    let (owner, seats) = (account_name(number % accounts), accounts.to_string());
    (plan, json!({"id": name, "plan": name, "account": owner, "seats": seats, "from": "2024-09-01"}))
}

fn catalogue(meters: u32, terms: Terms) -> Value {
    let hourly = terms == Terms::HourlyPools;
    let (bucket, period) =
        (if terms == Terms::Monthly { "month" } else { "hour" }, if hourly { "hour" } else { "cycle" });
    // One slice a series, so that a million of them stay within the lines of a bill.
    let first = if hourly { "100" } else { "1000000000" };
    let meter = |meter| json!({"id": usage_type(meter), "service": "service", "usage_type": usage_type(meter), "scale": 3, "bucket": bucket});
    let sku = |meter| json!({"id": usage_type(meter), "match": {"usage_type": usage_type(meter)}, "unit": "unit", "price": "ladder"});
    json!({
        "kind": "Catalogue", "name": "fold", "currency": "USD", "effective": "2024-09",
        "meters": (0..meters).map(meter).collect::<Vec<_>>(),
        "skus": (0..meters).map(sku).collect::<Vec<_>>(),
        "prices": [{"id": "ladder", "model": "graduated", "pool": {"period": period},
            "tiers": [{"up_to": first, "rate": "0.09"}, {"up_to": "5000000000", "rate": "0.085"}, {"rate": "0.05"}]}],
    })
}

fn hierarchy(accounts: u32) -> Value {
    let account = |account| json!({"id": account_name(account)});
    json!({
        "kind": "Hierarchy", "customer": "payer", "catalogue": "fold", "accounts": (0..accounts).map(account).collect::<Vec<_>>(),
        "cycles": {"first": "2024-09", "close": "manual"},
    })
}

fn contract(meters: u32) -> Value {
    let clause = |clause: u32| {
        let (id, scope) = (format!("clause-{clause}"), json!({"usage_type": usage_type(clause % meters)}));
        match clause * 4 / CLAUSES {
            0 => {
                json!({"id": id, "mechanism": "private_rate", "scope": scope, "rate": "0.04", "exclusive_group": "rates"})
            }
            1 => json!({"id": id, "mechanism": "percent", "kind": "attribute", "percent": "1.5", "scope": scope}),
            2 => json!({"id": id, "mechanism": "volume", "model": "graduated", "scope": scope,
                "bands": [{"up_to": "1", "percent": "0"}, {"percent": "1"}]}),
            _ => json!({"id": id, "mechanism": "credit", "amount": "0.01", "scope": scope}),
        }
    };
    // One clause of a kind, where there is one meter only.
    let clauses = (0..CLAUSES).filter(|own| own % (CLAUSES / 4) < meters).map(clause);
    json!({"kind": "Contract", "customer": "payer", "effective": "2024-09", "clauses": clauses.collect::<Vec<_>>()})
}

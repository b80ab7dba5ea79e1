//! Measures customers who do everything through the HTTP API. They have 40 time zones and all billing days. Each one
//! signs up, gets a credit, upgrades, tops up and sends usage, and its cycle closes by itself.
//!
//! With `--history`, one customer instead tops up for five years, and is then compared with new customers.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::Args;
use reckoner_core::base::time::{CycleId, DAY, HOUR, Timestamp};
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{CreateTokenRequest, Grant, Role};
use reckoner_server::local;
use serde_json::{Value, json};

use super::events::measure;
use super::ingest::apply;
use crate::clock::ForwardClock;
use crate::nodes::Process;
use crate::process;

const CATALOGUE: &str = r#"
kind: Catalogue
name: list
currency: USD
effective: 2025-01
sign_up: { prepaid_expires_after: LIFETIME }
meters: [{ id: calls, service: api, usage_type: calls }]
skus: [{ id: calls, match: { service: api }, unit: calls, rate: "0.10" }]
---
kind: Plan
name: basic
catalogue: list
effective: 2025-01-01
fees: [{ id: base, amount: "100", period: month, in: advance }]
---
kind: Plan
name: pro
catalogue: list
effective: 2025-01-01
fees: [{ id: base, amount: "160", period: month, in: advance }]
---
kind: TaxRates
catalogue: list
effective: 2025-01
rates: [{ name: VAT, percent: "20" }]
"#;

const FIRST: &str = "2025-03";

const ZONES: &str = "Africa/Cairo Africa/Johannesburg Africa/Lagos Africa/Nairobi America/Anchorage America/Bogota \
    America/Chicago America/Denver America/Halifax America/Lima America/Los_Angeles America/Mexico_City \
    America/New_York America/Santiago America/Sao_Paulo America/Toronto Asia/Bangkok Asia/Dubai Asia/Jakarta \
    Asia/Jerusalem Asia/Kolkata Asia/Seoul Asia/Shanghai Asia/Singapore Asia/Tokyo Australia/Adelaide Australia/Perth \
    Australia/Sydney Europe/Amsterdam Europe/Athens Europe/Berlin Europe/Istanbul Europe/Lisbon Europe/London \
    Europe/Madrid Europe/Paris Europe/Rome Europe/Warsaw Pacific/Auckland Pacific/Honolulu";

const BATCH: u64 = 100;
const READS_MAX: u64 = 10_000;
const HISTORY_MONTHS: u64 = 60;

/// Longer than the interval at which a leader looks for due bills.
const QUIET: Duration = Duration::from_millis(1_200);

#[derive(Clone, Debug, Args)]
#[non_exhaustive]
pub struct Options {
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub customers: u64,
    /// Further months, each with two plan changes and four top-ups for every customer
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u64).range(0..=60))]
    pub months: u64,
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u64).range(1..))]
    pub connections: u64,
    /// Instead: give one customer so many top-ups over five years
    #[arg(long, value_name = "TOP_UPS", conflicts_with_all = ["customers", "months", "connections"])]
    pub history: Option<u64>,
    /// Instead: query one prepaid customer for each connection, with a usage event before each query
    #[arg(long, conflicts_with_all = ["customers", "months", "history"])]
    pub reads: bool,
    /// Time after which each top-up expires, such as '12 months'
    #[arg(long, value_name = "TIME", default_value = "never")]
    pub expires_after: String,
}

/// The method and path of a call, and its body.
type Call = (String, Value);

/// The total cost of one kind of work.
#[derive(Default)]
struct Cost {
    count: u64,
    cpu_seconds: f64,
    log_entries: u64,
}

/// One node, and what it has done so far.
struct Business {
    node: Process,
    client: Client,
    token: String,
    connections: u64,
    costs: Vec<(&'static str, Cost)>,
}

/// Prints a line for each kind of work.
pub async fn run(options: &Options) -> Result<()> {
    let (folder, first) = (tempfile::tempdir()?, FIRST.parse::<CycleId>()?);
    ForwardClock::set(&folder.path().join("node"), noon(first, 0)).await?;
    let node = Process::start(folder.path().join("node"), "127.0.0.1:0", &[])?;
    let client = Client::connect(std::slice::from_ref(&node.address), local::administrator()).await?;
    apply(&client, "catalogue", CATALOGUE.replace("LIFETIME", &options.expires_after)).await?;
    let grant = Some(Grant { roles: vec![Role::Billing.into(), Role::Producer.into()], ..Grant::default() });
    let request = CreateTokenRequest { name: "app".into(), grant, lifetime: "never".into(), ..Default::default() };
    let token = client.create_token(request).await?.text;
    let connections = if options.history.is_some() { 1 } else { options.connections };
    let mut business = Business { node, client, token, connections, costs: Vec::new() };

    println!("{}", process::machine());
    match options.history {
        Some(top_ups) => business.history(first, top_ups.div_ceil(HISTORY_MONTHS)).await?,
        None if options.reads => business.reads(noon(first, 0)).await?,
        None => business.months(first, options).await?,
    }
    println!("{:<28}{:>10}{:>10}{:>13}", "work", "count", "node µs", "log entries");
    for (name, Cost { count, cpu_seconds, log_entries }) in &business.costs {
        let [cpu, entries] = [cpu_seconds * 1e6, *log_entries as f64].map(|total| total / *count as f64);
        println!("{name:<28}{count:>10}{cpu:>10.0}{entries:>13.2}");
    }
    Ok(())
}

impl Business {
    async fn months(&mut self, first: CycleId, &Options { customers, months, .. }: &Options) -> Result<()> {
        let (zones, empty) = (Vec::from_iter(ZONES.split_whitespace()), self.node.memory_bytes()?);
        self.calls("sign-up", customers, &|n| sign_up(n, zones[n as usize % zones.len()], 1 + n % 31)).await?;
        self.calls("credit", customers, &|n| call("POST", n, "credits", json!({ "id": "welcome", "amount": 5 })))
            .await?;
        self.calls("plan change", customers, &|n| change_plan(n, "pro")).await?;
        self.calls("top-up", customers, &|n| top_up(n, 0)).await?;
        self.use_service(customers, noon(first, 0)).await?;
        for month in 0..=months {
            for step in 0..6 {
                let (id, now) = (month * 6 + step, noon(first, month * 30 + step * 5));
                match step {
                    _ if month == 0 => {}
                    1 => self.calls("later plan change", customers, &|n| change_plan(n, "basic")).await?,
                    4 => self.calls("later plan change", customers, &|n| change_plan(n, "pro")).await?,
                    _ => self.calls("later top-up", customers, &|n| top_up(n, id)).await?,
                }
                if month > 0 && step == 2 {
                    self.use_service(customers, now).await?;
                }
                self.advance(if month == 0 { "automatic close" } else { "later close" }, Timestamp(now.0 + 5 * DAY))
                    .await?;
            }
            let bytes = self.node.memory_bytes()?;
            let each = bytes.saturating_sub(empty) / customers;
            println!("month {month}: {} MiB of memory, {each} bytes more for each customer", bytes >> 20);
        }
        self.check_top_ups(customers - 1, 1 + months * 4).await
    }

    async fn use_service(&mut self, customers: u64, now: Timestamp) -> Result<()> {
        let batch = |n| usage(n * BATCH..customers.min((n + 1) * BATCH), now);
        self.calls("100 usage events", customers.div_ceil(BATCH), &batch).await?;
        self.calls("allowance", customers.min(READS_MAX), &|n| call("GET", n, "allowance", Value::Null)).await
    }

    /// A query costs the difference between an event with that query and an event alone.
    async fn reads(&mut self, now: Timestamp) -> Result<()> {
        let customers = self.connections;
        self.calls("sign-up", customers, &|n| sign_up(n, "Europe/Berlin", 1)).await?;
        self.calls("top-up", customers, &|n| top_up(n, 0)).await?;
        let count = READS_MAX.next_multiple_of(customers);
        let steps =
            [("event", None), ("event and allowance", Some("allowance")), ("event and estimate", Some("estimate"))];
        for (round, (name, query)) in (0..9).zip(steps.into_iter().cycle()) {
            // Each connection has one customer. An event's time is part of its id.
            let request = |number: u64| match (query, number % customers, number / customers) {
                (Some(path), n, turn) if turn % 2 == 1 => call("GET", n, path, Value::Null),
                (_, n, turn) => usage(n..n + 1, Timestamp(now.0 - (round * 2 * count + turn) as i64)),
            };
            let cost = self.cost(if query.is_some() { 2 * count } else { count }, &request).await?;
            self.add(name, &Cost { count, ..cost });
        }
        Ok(())
    }

    async fn history(&mut self, mut cycle: CycleId, monthly: u64) -> Result<()> {
        self.calls("sign-up", 1, &|_| sign_up(0, "UTC", 1)).await?;
        for month in 0..HISTORY_MONTHS - 1 {
            self.calls("top-up, earlier months", monthly, &|id| top_up(0, month * monthly + id)).await?;
            cycle = cycle.next();
            self.advance("automatic close", noon(cycle, 10)).await?;
        }
        self.calls("sign-up", monthly, &|n| sign_up(n + 1, "UTC", 1)).await?;
        self.calls("top-up, new customer", monthly, &|n| top_up(n + 1, 0)).await?;
        self.calls("top-up, old customer", monthly, &|id| top_up(0, HISTORY_MONTHS * monthly + id)).await?;
        for _ in 0..5 {
            for (n, name) in [(1, "allowance, new customer"), (0, "allowance, old customer")] {
                self.calls(name, 500, &|_| call("GET", n, "allowance", Value::Null)).await?;
            }
            for (n, name) in [(1, "plan change, new customer"), (0, "plan change, old customer")] {
                self.calls(name, 100, &|turn| change_plan(n, ["pro", "basic"][turn as usize % 2])).await?;
            }
        }
        let cancel = |_| call("POST", 0, "subscriptions/main", json!({ "action": "cancel" }));
        self.calls("cancellation", 1, &cancel).await?;
        self.check_top_ups(0, HISTORY_MONTHS * monthly).await
    }

    async fn calls(&mut self, name: &'static str, count: u64, call: &dyn Fn(u64) -> Call) -> Result<()> {
        let cost = self.cost(count, call).await?;
        self.add(name, &cost);
        Ok(())
    }

    async fn cost(&self, count: u64, call: &dyn Fn(u64) -> Call) -> Result<Cost> {
        let request = |number| {
            let (token, (line, body)) = (&self.token, call(number));
            let body = if body.is_null() { String::new() } else { body.to_string() };
            format!(
                "{line} HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer {token}\r\n\
                 content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
                body.len()
            )
        };
        let (nodes, before) = (std::slice::from_ref(&self.node), self.node.log_entries().await?);
        let (_, cpu_seconds) = measure(nodes, self.connections, count, &request, &Value::Null).await?;
        let log_entries = self.node.log_entries().await? - before;
        Ok(Cost { count, cpu_seconds, log_entries })
    }

    /// Moves the clock, waits until the node is idle, and counts the new bills.
    async fn advance(&mut self, name: &'static str, now: Timestamp) -> Result<()> {
        let bills = self.node.bills_issued().await?;
        let cpu = || process::cpu_seconds(self.node.pid()).unwrap_or_default();
        let (first, before) = (self.node.log_entries().await?, cpu());
        ForwardClock::set(&self.node.folder, now).await?;
        let (mut last, mut previous) = (first, None);
        let mut is_busy = false;
        // A batch of bills can take longer than the wait, and writes no entry meanwhile.
        while previous.replace(last) != Some(last) || is_busy {
            let earlier = cpu();
            tokio::time::sleep(QUIET).await;
            is_busy = cpu() - earlier > QUIET.as_secs_f64() / 2.0;
            last = self.node.log_entries().await?;
        }
        let count = self.node.bills_issued().await? - bills;
        let cost = Cost { count, cpu_seconds: cpu() - before, log_entries: last - first };
        self.add(name, &cost);
        Ok(())
    }

    fn add(&mut self, name: &'static str, cost: &Cost) {
        let position = self.costs.iter().position(|(known, _)| *known == name).unwrap_or(self.costs.len());
        self.costs.extend((position == self.costs.len()).then(|| (name, Cost::default())));
        let total = &mut self.costs[position].1;
        total.count += cost.count;
        total.cpu_seconds += cost.cpu_seconds;
        total.log_entries += cost.log_entries;
    }

    /// Each top-up of 10.00 has an invoice of 12.00.
    async fn check_top_ups(&self, customer: u64, expected: u64) -> Result<()> {
        let bills = self.client.list_bills(&format!("c{customer}").parse()?, None, None).await?;
        let found = bills.iter().filter(|bill| bill.kind == "purchase" && bill.payable == "12.00").count() as u64;
        ensure!(found == expected, "{expected} top-ups have {found} invoices");
        Ok(())
    }
}

fn noon(cycle: CycleId, days: u64) -> Timestamp {
    Timestamp(cycle.start().0 + days as i64 * DAY + 12 * HOUR)
}

fn sign_up(n: u64, zone: &str, day: u64) -> Call {
    let body = json!({
        "customer": format!("c{n}"), "name": format!("Company {n}"), "email": format!("c{n}@example.com"),
        "country": "GB", "plan": "basic", "zone": zone, "day": day,
    });
    ("POST /v1/signups".to_owned(), body)
}

fn change_plan(n: u64, plan: &str) -> Call {
    call("POST", n, "subscriptions/main", json!({ "action": "change", "plan": plan, "settle": "time" }))
}

fn top_up(n: u64, id: u64) -> Call {
    call("POST", n, "top-ups", json!({ "id": format!("order-{id}"), "amount": 10 }))
}

fn usage(customers: Range<u64>, at: Timestamp) -> Call {
    let row = |n: u64| {
        json!({
            "id": format!("{n}-{at}"), "account": format!("c{n}"), "service": "api", "usage_type": "calls",
            "quantity": 100 + n % 100, "start": at,
        })
    };
    ("POST /v1/usage".to_owned(), json!({ "producer": "app", "rows": Vec::from_iter(customers.map(row)) }))
}

fn call(method: &str, n: u64, path: &str, body: Value) -> Call {
    (format!("{method} /v1/customers/c{n}/{path}"), body)
}

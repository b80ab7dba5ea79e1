//! Measures authorizations over HTTP, in turns with single events. Each customer has signed up for a plan with an
//! allowance, tiers, a discount and a cap, and has bought a prepayment. Calls go to all customers in turn.

use anyhow::{Result, ensure};
use clap::Args;
use hdrhistogram::Histogram;
use reckoner_core::base::time::Timestamp;
use reckoner_runtime::clock::{Clock as _, SystemClock};
use reckoner_sdk::proto::{CreateTokenRequest, Grant, Role};
use serde_json::{Value, json};

use super::events::{measure, measure_each, start};
use super::ingest::{apply, producer_token};
use crate::process;

const CATALOGUE: &str = r#"
kind: Catalogue
name: ai
currency: USD
effective: 2025-01
meters: [{ id: images, service: ai, usage_type: images }]
skus: [{ id: images, match: { service: ai }, unit: image, rate: "0.20" }]
---
kind: Plan
name: pro
catalogue: ai
effective: 2025-01-01
allowances: [{ id: images, units: "100" }]
prices: [{ id: images, model: graduated, tiers: [{ up_to: "100", rate: "0.10" }, { rate: "0.05" }] }]
discounts: [{ id: ten, percent: "10", of: usage }]
features: { upscale: true, projects: 5 }
caps: [{ id: prepaid-only, unfunded: "0" }]
"#;

/// The calls of one step in one turn.
const CALLS: u64 = 20_000;

const ALLOWED: &str = r#""allowed":true"#;
const ACCEPTED: &str = r#""accepted":1"#;
const EVENTS: &str = "events?verdicts=problems";
const HOLD: &str = "authorizations?feature=upscale";

/// The name, the path, the prefix of the ids and a part of every response.
const STEPS: [(&str, &str, &str, &str); 6] = [
    ("event", EVENTS, "plain", ACCEPTED),
    ("hold", HOLD, "held", ALLOWED),
    ("event that settles it", EVENTS, "held", ACCEPTED),
    ("hold, with balances", HOLD, "read", ALLOWED),
    ("event that settles it", EVENTS, "read", ACCEPTED),
    ("decide and count", "authorizations?feature=upscale&count=true", "counted", ALLOWED),
];

#[derive(Clone, Debug, Args)]
#[non_exhaustive]
pub struct Options {
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub customers: u64,
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..))]
    pub connections: u64,
    /// Connections are spread over the nodes
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..))]
    pub nodes: u8,
    /// Turns that are measured, after one that fills the caches
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    pub turns: u64,
}

/// Prints a line for each kind of call.
pub async fn run(&Options { customers, connections, nodes, turns }: &Options) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let (nodes, client) = start(folder.path(), nodes).await?;
    apply(&client, "catalogue", CATALOGUE.to_owned()).await?;
    let grant = Some(Grant { roles: vec![Role::Billing.into(), Role::Producer.into()], ..Grant::default() });
    let request = CreateTokenRequest { name: "app".into(), grant, lifetime: "never".into(), ..Default::default() };
    let (app, gateway) = (client.create_token(request).await?.text, producer_token(&client).await?);
    let sign_up = |n| post("signups", &app, &json!({ "customer": format!("c{n}"), "plan": "pro" }).to_string());
    let top_up = |n| post(&format!("customers/c{n}/top-ups"), &app, r#"{"id":"first","amount":100000000}"#);
    for call in [&sign_up as &dyn Fn(u64) -> String, &top_up] {
        measure(&nodes, connections, customers, call, &Value::Null).await?;
    }

    let mut costs = vec![(0.0, 0.0, Histogram::<u64>::new(3)?); STEPS.len()];
    for turn in 0..=turns {
        let now = SystemClock.now();
        for ((_, path, prefix, expected), total) in STEPS.into_iter().zip(&mut costs) {
            let token = if prefix == "read" { &app } else { &gateway };
            let request = |n| post(path, token, &event(&format!("{prefix}-{turn}-{n}"), n % customers, now));
            let (seconds, cpu, waits) =
                measure_each(&nodes, (connections, CALLS), &request, &|body| body.contains(expected)).await?;
            if turn > 0 {
                *total = (total.0 + seconds, total.1 + cpu, waits + &total.2);
            }
        }
    }
    let counted: u64 = client.status().await?.shards.iter().map(|shard| shard.records).sum();
    ensure!(counted == 4 * CALLS * (turns + 1), "{counted} records are counted");

    println!("{}", process::machine());
    println!("{:<24}{:>10}{:>10}{:>10}{:>8}{:>8}", "call", "a second", "node µs", "x event", "p50 ms", "p99 ms");
    for ((name, ..), (seconds, cpu, waits)) in STEPS.into_iter().zip(&costs) {
        let [median, p99] = [0.5, 0.99].map(|quantile| waits.value_at_quantile(quantile) as f64 / 1e3);
        let (calls, ratio) = ((CALLS * turns) as f64, cpu / costs[0].1);
        println!("{name:<24}{:>10.0}{:>10.1}{ratio:>10.2}{median:>8.1}{p99:>8.1}", calls / seconds, cpu * 1e6 / calls);
    }
    Ok(())
}

fn event(id: &str, customer: u64, time: Timestamp) -> String {
    format!(
        r#"{{"specversion":"1.0","source":"gateway","id":"{id}","type":"images","subject":"c{customer}","time":"{time}","data":{{"quantity":30}}}}"#
    )
}

fn post(path: &str, token: &str, body: &str) -> String {
    format!(
        "POST /v1/{path} HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer {token}\r\n\
         content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    )
}

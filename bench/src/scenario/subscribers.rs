//! The customers of a bill run: their plans and their usage, those who switch, and those who ask for their allowance.

use std::fmt::Write as _;
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckoner_core::base::id::{AccountId, CatalogueName};
use reckoner_core::base::money::Money;
use reckoner_core::base::time::CycleId;
use reckoner_files::source::completion;
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{AllowanceRequest, ShowBillsRequest, SubscriptionRequest};
use reckoner_shard::machine::simulate::{Simulation, simulate};
use serde_json::{from_value, json};

pub const METERS: u32 = 8;
pub const PLANS: u32 = 20;

/// The first month, which is long over.
pub const FIRST: &str = "2024-09";

/// One customer in so many switches each month.
const SWITCH_EVERY: usize = 100;

/// Switches that are under way at once.
const CALLERS: usize = 64;

/// Bills of switches that are computed again: all that a million customers have.
const CHECKS_MAX: usize = 10_000;

/// Allowances that are asked for, one after the other.
const QUESTIONS: u32 = 2_000;

pub fn name(account: u32) -> String {
    format!("c{account:08}")
}

/// The day of the first month on which a customer begins.
pub fn first_day(account: u32) -> u32 {
    account / PLANS % 30 + 1
}

/// What a customer uses of a meter each month.
pub fn units(account: u32, meter: u32) -> u32 {
    50 * meter + account % 7
}

/// Even meters have 10 free units and cost 0.02; odd ones cost 0.09 up to 100 units and 0.05 beyond. Plan n costs
/// 30 a month, brings 10 more units of meter 2, and takes n + 1 percent off. Every bill is booked, on terms.
pub fn catalogue() -> String {
    let mut text = format!("kind: Catalogue\nname: bench\ncurrency: USD\neffective: {FIRST}\nmeters:\n");
    for meter in 0..METERS {
        let _ = writeln!(text, "- {{id: m{meter}, service: bench, usage_type: units-{meter}, scale: 3}}");
    }
    text.push_str("skus:\n");
    for meter in 0..METERS {
        let _ = writeln!(text, "- {{id: s{meter}, match: {{usage_type: units-{meter}}}, unit: unit, price: p{meter}}}");
    }
    text.push_str("prices:\n");
    for meter in 0..METERS {
        let tiers = "model: graduated, tiers: [{up_to: '100', rate: '0.09'}, {rate: '0.05'}]";
        let price = if meter % 2 == 0 { "model: per_unit, rate: '0.02', free_units: '10'" } else { tiers };
        let _ = writeln!(text, "- {{id: p{meter}, {price}}}");
    }
    text.push_str("terms: [{name: standard, retry: [3d, 15d], steps: [{id: reminded, after: 4d}]}]\n");
    for plan in 0..PLANS {
        let _ = writeln!(text, "---\nkind: Plan\nname: plan-{plan}\ncatalogue: bench\neffective: {FIRST}-01");
        text.push_str("fees: [{id: base, amount: '30', period: month}]\nallowances: [{id: s2, units: '10'}]\n");
        let _ = writeln!(text, "discounts: [{{id: deal, percent: '{}'}}]", plan + 1);
    }
    text
}

/// Each switch is a call of its own, as a web page would make it.
pub async fn switch(client: &Client, accounts: u32, month: u32) -> Result<()> {
    let cycle = (0..month).fold(FIRST.parse::<CycleId>()?, |cycle, _| cycle.next());
    let one = |account: u32| async move {
        let from = format!("{cycle}-{:02}", if month == 0 { switch_day(account) } else { 16 });
        let (id, action, settle) = ("main".to_owned(), "change".to_owned(), "time".to_owned());
        let (customer, plan) = (name(account), plan(account + 1));
        let request = SubscriptionRequest { customer, id, action, from, plan, settle, ..Default::default() };
        let reply = client.change_subscription(request).await?;
        ensure!(reply.verdict == "changed", "{} did not switch: {reply:?}", name(account));
        Ok(())
    };
    stream::iter(switchers(accounts, month)).map(one).buffer_unordered(CALLERS).try_collect().await
}

/// Compares bills of the first month with those that files come to, and answers how many.
pub async fn check_switches(client: &Client, accounts: u32) -> Result<usize> {
    let catalogue =
        &completion::newest_catalogue(client, &CatalogueName::new("bench")?).await?.context("no catalogue")?;
    for account in switchers(accounts, 0).take(CHECKS_MAX) {
        let (customer, day) = (name(account), |day: u32| format!("{FIRST}-{day:02}"));
        let change = json!({ "from": day(switch_day(account)), "plan": plan(account + 1), "settle": "time" });
        let own = json!({ "id": "main", "plan": plan(account), "from": day(first_day(account)), "changes": [change] });
        let contract = json!({ "kind": "Contract", "customer": customer, "effective": FIRST, "subscriptions": [own] });
        let cycles = json!({ "first": FIRST, "close": "manual" });
        let hierarchy = json!({ "kind": "Hierarchy", "customer": customer, "catalogue": "bench", "cycles": cycles });
        let record = |meter: u32| {
            from_value(json!({
                "id": meter.to_string(), "account": customer, "service": "bench", "start": day(1),
                "usage_type": format!("units-{meter}"), "quantity": units(account, meter).to_string(),
            }))
        };

        let (contract, hierarchy) = (Some(&from_value(contract)?), &from_value(hierarchy)?);
        let (records, cycle) = (&(0..METERS).map(record).collect::<Result<Vec<_>, _>>()?, FIRST.parse()?);
        let simulation = Simulation { catalogue, contract, hierarchy, records, cycle, billed: &[], interim: false };
        let wanted = simulate(&simulation)?.bodies.first().map(|body| body.total);
        let bills = client.bills(ShowBillsRequest { customer, cycle: FIRST.to_owned(), ..Default::default() }).await?;
        let billed = bills.bills.iter().flat_map(|bill| &bill.detail).find_map(|own| own.total.parse::<Money>().ok());
        ensure!(billed.is_some() && billed == wanted, "{} is billed {billed:?}, not {wanted:?}", name(account));
    }
    Ok(switchers(accounts, 0).take(CHECKS_MAX).count())
}

/// Tells how long customers all over the node wait for their allowance, from the call to the answer.
pub async fn time_allowances(client: &Client, accounts: u32, cycle: CycleId) -> Result<String> {
    let mut waits = Vec::new();
    for account in (0..accounts).step_by(accounts.div_ceil(QUESTIONS) as usize) {
        let request = AllowanceRequest { customer: name(account), cycle: cycle.to_string(), ..Default::default() };
        let begun = Instant::now();
        let reply = client.allowance(&AccountId::new(&request.customer)?, request).await?;
        waits.push(begun.elapsed());
        ensure!(!reply.allowances.is_empty(), "{} has no allowance", name(account));
    }
    waits.sort_unstable();
    let micros = |share: usize| waits[(waits.len() - 1) * share / 100].as_micros();
    Ok(format!("median {} µs, p99 {}", micros(50), micros(99)))
}

/// The first customers are looked at for other things.
fn switchers(accounts: u32, month: u32) -> impl Iterator<Item = u32> {
    (3 + month..accounts).step_by(SWITCH_EVERY)
}

fn switch_day(account: u32) -> u32 {
    first_day(account).max(16)
}

fn plan(account: u32) -> String {
    format!("plan-{}", account % PLANS)
}

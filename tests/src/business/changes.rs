//! Sends a cycle's changes through different nodes at once, together with some that must be rejected.

use std::time::Duration;

use futures::FutureExt as _;
use futures::future::try_join_all;
use rand::Rng as _;
use rand::rngs::SmallRng;
use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::base::time::CycleId;
use reckoner_files::source::completion;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::rpc::documents::PUT_CUSTOMER;
use reckoner_sdk::proto::{
    AddAccountRequest, GrantCreditRequest, JobReply, PutDocumentRequest, SetPriceRequest, ShowProfileRequest,
    SubmitRequest, UpdateProfileRequest,
};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::terms::{CATALOGUE, ENTERPRISE, FIRST_RATE, NUMBER_PREFIX, PRICE_DAY, Terms};
use crate::cluster::{self, Machine};
use crate::participants::imported_customers::insist;
use crate::push::document;
use crate::world::World;

/// The name of everything that only a rejected job has.
const GHOST: &str = "ghost";

const WAIT_MS: u32 = 1_000;

pub fn catalogue(name: &str, effective: CycleId) -> Value {
    let sku = |id| json!({ "id": id, "match": { "usage_type": id }, "unit": id, "rate": FIRST_RATE.to_string() });
    json!({
        "kind": "Catalogue", "name": name, "currency": "EUR", "effective": effective,
        "issuer": { "name": name, "numbering": { "invoices": { "pattern": format!("{NUMBER_PREFIX}{{n}}") } } },
        "meters": [
            { "id": "calls", "service": "api", "usage_type": "calls", "bucket": "day" },
            { "id": "storage", "service": "api", "usage_type": "storage" },
        ],
        "skus": [sku("calls"), sku("storage")],
    })
}

fn hierarchy(customer: &str, first: CycleId) -> Value {
    let cycles = json!({ "first": first, "close": "manual" });
    json!({ "kind": "Hierarchy", "customer": customer, "catalogue": CATALOGUE, "cycles": cycles })
}

fn plan(name: &str, terms: &Terms) -> Value {
    let fee = json!({ "id": "base", "amount": terms.fee.to_string(), "period": "month", "in": "arrears" });
    json!({ "kind": "Plan", "name": name, "catalogue": CATALOGUE, "effective": terms.day(1), "fees": [fee] })
}

pub async fn set_up(client: &Client, first: CycleId) -> turmoil::Result {
    submit(client, CATALOGUE.to_owned(), vec![catalogue(CATALOGUE, first), hierarchy(ENTERPRISE, first)], "done").await
}

pub async fn make_at_once(world: &World, terms: &Terms, random: &mut SmallRng) -> turmoil::Result {
    let [one, two, three] = &[0, 1, 2].map(|first| world.client_from(random.random(), first));
    let (cycle, too_early) = (terms.cycle, "2020-01".parse()?);
    let rates = [json!({ "name": "VAT", "percent": terms.tax_percent.to_string() })];
    let tax = json!({ "kind": "TaxRates", "catalogue": CATALOGUE, "effective": cycle, "rates": rates });
    let mut backdated = catalogue(CATALOGUE, too_early);
    backdated["skus"][0]["rate"] = "999".into();

    let changes = [
        set_price(one, "calls", terms.day(PRICE_DAY).date().to_string(), terms.call_rates[1]).boxed_local(),
        set_price(two, "storage", cycle.to_string(), terms.storage_rate).boxed_local(),
        submit(three, terms.name("tax"), vec![tax], "done").boxed_local(),
        submit(one, terms.name("plan"), vec![plan(&terms.name("plan"), terms)], "done").boxed_local(),
        set_grace(world, two, terms).boxed_local(),
        amend_enterprise(three, terms).boxed_local(),
        // Only the last document of each of these jobs is wrong.
        submit(two, terms.name("backdated"), vec![catalogue(GHOST, cycle), backdated], "refused").boxed_local(),
        submit(three, terms.name(GHOST), vec![plan(GHOST, terms), hierarchy(GHOST, too_early)], "refused")
            .boxed_local(),
    ];
    let delayed = changes.map(|change| sleep(Duration::from_millis(random.random_range(0..30))).then(|()| change));
    try_join_all(delayed).await.map(drop)
}

/// Repeats a request until its job has ended in the `expected` state.
async fn finish(expected: &str, call: impl AsyncFn() -> Result<JobReply, Error>) -> turmoil::Result {
    loop {
        match insist(&call).await? {
            reply if reply.state == expected => return Ok(()),
            reply if reply.state != "running" => return Err(format!("a job is not {expected}: {reply:?}").into()),
            _ => (),
        }
    }
}

pub async fn submit(client: &Client, job: String, documents: Vec<Value>, expected: &str) -> turmoil::Result {
    let documents = documents.iter().map(|json| document(json["kind"].as_str().unwrap_or_default(), json.clone()));
    let request = SubmitRequest { job, documents: documents.collect(), wait_ms: WAIT_MS, retroactive: false };
    finish(expected, async || client.submit(request.clone()).await).await
}

/// Applies a contract version that changes a closed cycle.
pub async fn backdate(client: &Client, job: String, contract: Value) -> turmoil::Result {
    let documents = vec![document("Contract", contract)];
    let request = SubmitRequest { job, documents, wait_ms: WAIT_MS, retroactive: true };
    finish("done", async || client.submit(request.clone()).await).await
}

async fn set_price(client: &Client, sku: &str, from: String, rate: i128) -> turmoil::Result {
    let (job, name, sku, rate) = (format!("{sku}-{from}"), CATALOGUE.to_owned(), sku.to_owned(), rate.to_string());
    let request = SetPriceRequest { name, sku, from, rate, job, wait_ms: WAIT_MS, ..SetPriceRequest::default() };
    finish("done", async || client.set_price(request.clone()).await).await
}

async fn set_grace(world: &World, client: &Client, terms: &Terms) -> turmoil::Result {
    let document = json!({ "cycles": { "grace": format!("{}h", terms.grace_hours) } });
    put_customer((world, client), ENTERPRISE.to_owned(), document, terms.name("grace")).await
}

/// The client library lacks this call of the HTTP API, so the nodes are tried in turn.
pub async fn put_customer(
    (world, client): (&World, &Client),
    customer: String,
    document: Value,
    job: String,
) -> turmoil::Result {
    let request = PutDocumentRequest { customer, text: document.to_string().into(), job, wait_ms: WAIT_MS };
    for machine in world.machines.iter().cycle() {
        let stub = client.routes().stub(&cluster::address(machine.number))?;
        match timeout(Duration::from_secs(5), stub.unary(PUT_CUSTOMER, request.clone())).await {
            Ok(Ok(reply)) if reply.verdict != "running" => break,
            Ok(Err(status)) if !Error::from_status(&status).retryable() => return Err(status.into()),
            _ => sleep(Duration::from_millis(100)).await,
        }
    }
    Ok(())
}

async fn amend_enterprise(client: &Client, terms: &Terms) -> turmoil::Result {
    let customer = || ENTERPRISE.to_owned();
    let (id, amount, effective) = (terms.name("credit"), terms.credit.to_string(), terms.cycle.to_string());
    let credit = GrantCreditRequest { customer: customer(), id, amount, effective, ..Default::default() };
    let account = AddAccountRequest { customer: customer(), id: terms.name("team"), ..Default::default() };
    let metadata = json!({ terms.name("note"): "kept" }).to_string().into();
    let profile = UpdateProfileRequest { customer: customer(), metadata, ..Default::default() };
    futures::try_join!(
        insist(async || client.add_account(account.clone()).await),
        insist(async || client.grant_credit(credit.clone()).await),
        insist(async || client.update_profile(profile.clone()).await),
    )?;
    Ok(())
}

/// Checks the changes that documents show directly. The bills show the prices and the credit.
pub async fn check_in_force(client: &Client, terms: &Terms) -> turmoil::Result {
    let (customer, name) = (ENTERPRISE.parse()?, CATALOGUE.parse()?);
    let tree =
        HierarchyDocument::from_json(&insist(async || client.documents(&customer, None).await).await?.hierarchy)?;
    let catalogue =
        insist(async || completion::newest_catalogue(client, &name).await).await?.ok_or("the catalogue is lost")?;
    let request = ShowProfileRequest { customer: ENTERPRISE.to_owned(), freshness: None };
    let metadata: Value =
        serde_json::from_slice(&insist(async || client.show_profile(request.clone()).await).await?.metadata)?;
    let changes = [
        ("account", tree.accounts.iter().any(|account| account.id.as_str() == terms.name("team"))),
        ("grace period", tree.cycles.grace.hours == terms.grace_hours),
        ("profile", metadata[terms.name("note")] == "kept"),
        ("plan", catalogue.plans.iter().any(|plan| plan.name == terms.name("plan"))),
        ("tax rate", catalogue.shared.iter().any(|rates| rates.effective == terms.cycle)),
    ];
    match changes.iter().find(|(_, is_in_force)| !is_in_force) {
        Some((change, _)) => Err(format!("the acknowledged {change} of {} is lost", terms.cycle).into()),
        None => Ok(()),
    }
}

pub async fn check_no_trace(world: &World, client: &Client) -> turmoil::Result {
    let shards = || world.machines.iter().filter_map(Machine::context).flat_map(|context| context.shards.all());
    if !world.comes_to(async || shards().all(|shard| !shard.leads() || shard.holds().is_empty())).await {
        return Err("a shard still has the hold of a job that has ended".into());
    }
    let versions = insist(async || client.list_catalogues(Some(GHOST)).await).await?.versions;
    let newest = insist(async || client.show_catalogue(CATALOGUE, None).await).await?.json;
    let accounts = insist(async || client.resolve(vec![GHOST.to_owned()], true).await).await?.accounts;
    if !versions.is_empty() || str::from_utf8(&newest)?.contains(GHOST) || !accounts[0].memberships.is_empty() {
        return Err("a rejected job has left a catalogue, a plan or a customer".into());
    }
    Ok(())
}

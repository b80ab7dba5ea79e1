//! Why a bill is what it is: the bill, the entries of catalogue and contract that its lines name, and what was counted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_cluster::peers::{blobs, history};
use reckoner_cluster::replica::actor::Read;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::shared_terms::SharedTerms;
use reckoner_rating::body::bill::{BillBody, Line, LineKind, Source};
use reckoner_rating::body::explain;
use reckoner_rating::invoicing::kind::Kind;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{ExplainEntry, ExplainReply, ExplainRequest, UsageBehind, Version};
use reckoner_terms::document::ContractDocument;
use serde_json::Value;

use super::issued::{self, IssuedBillRow};
use crate::api::wire;

/// Payers that a refusal names: all of a large hierarchy's do not fit an answer.
const PAYERS_NAMED: usize = 10;

/// Explains the issued bill where there is one, else the estimate.
pub async fn explain(context: &Arc<Context>, request: ExplainRequest) -> Result<ExplainReply, ApiError> {
    let form = request.form();
    let root = wire::account_in(&request.customer)?;
    let cycle = wire::cycle_in(&request.cycle)?;
    let (shard, read) = wire::read_of(context, &root, request.freshness).await?;
    let mut found = match (request.number.as_str(), cycle) {
        ("", None) | ("estimate", _) => Vec::new(),
        ("", Some(cycle)) => issued::of_cycle(context, &read.view, &root, cycle).await?,
        (number, _) => vec![issued::by_number(context, &read.view, &root, number).await?],
    };

    // A one-off invoice is explained by its number, so that it does not hide the cycle's estimate.
    if request.number.is_empty()
        && found.iter().all(|bill| matches!(bill.kind, Kind::Refund | Kind::Void | Kind::OneOff))
    {
        found.clear();
    }

    // Of several bills of a payer that of the close, else the latest.
    found.sort_by_key(|bill| {
        let is_aside = bill.is_voided || matches!(bill.kind, Kind::Refund | Kind::Void | Kind::OneOff);
        (is_aside, !matches!(bill.kind, Kind::Anniversary | Kind::Reissue), std::cmp::Reverse(bill.envelope.number))
    });
    let mut payers = BTreeSet::new();
    found.retain(|bill| payers.insert(bill.envelope.payer.clone()));
    let issued = choose(found, &root, &request.payer, |bill: &IssuedBillRow| bill.envelope.payer.as_str())?;
    let (body, bill) = match issued {
        Some(issued) => {
            let body = issued::body_of(context, &root, &issued).await?;
            let bill = issued::issued_with_profile(&read.view, &body, &issued, form);
            (body, bill)
        }
        None => {
            let estimates = issued::estimate(context, &read, &root, &request.payer, cycle).await?;
            let bodies: Vec<BillBody> =
                estimates.into_iter().filter(|(kind, _)| *kind != Kind::Shortfall).map(|(_, body)| body).collect();
            let body = choose(bodies, &root, &request.payer, |body: &BillBody| body.payer.as_str())?;
            let body = body.ok_or_else(|| {
                Refusal::new(Reason::NotFound, format!("customer '{root}' has no matching bill or usage to explain"))
            })?;
            let bill = issued::estimate_out(Kind::Anniversary, &body, form);
            (body, bill)
        }
    };
    let lines = lines_of(&body, request.line)?;
    let steps = request.line.and_then(|line| explain::explain(&body, line)).map(|own| own.steps);
    Ok(ExplainReply {
        why: steps.into_iter().flatten().map(|step| step.text).collect(),
        bill: Some(bill),
        entries: entries(context, &read, &body, &lines).await?,
        counters: counters(&body, &lines),
        position: Some(wire::position_out(shard, read.position, context.meta.state().epoch())),
    })
}

/// The one of a payer; without a payer the only one, or the root's own.
fn choose<T>(
    found: Vec<T>,
    root: &AccountId,
    payer: &str,
    payer_of: impl Fn(&T) -> &str,
) -> Result<Option<T>, Refusal> {
    if found.len() <= 1 && payer.is_empty() {
        return Ok(found.into_iter().next());
    }
    let wanted = if payer.is_empty() { root.as_str() } else { payer };
    let mut payers: Vec<String> = found.iter().take(PAYERS_NAMED).map(|one| payer_of(one).to_owned()).collect();
    payers.extend((found.len() > PAYERS_NAMED).then(|| format!("{} others", found.len() - PAYERS_NAMED)));
    let chosen = found.into_iter().find(|one| payer_of(one) == wanted);
    if chosen.is_none() && payer.is_empty() {
        let detail = format!("customer '{root}' has bills for several payers ({}); specify a payer", payers.join(", "));
        return Err(Refusal::new(Reason::NotFound, detail));
    }
    Ok(chosen)
}

/// The line that was asked for and all that it was derived from; or all lines.
fn lines_of(body: &BillBody, line: Option<u32>) -> Result<Vec<&Line>, Refusal> {
    let Some(id) = line else { return Ok(body.lines.iter().collect()) };
    let line = body.line(id).ok_or_else(|| {
        let detail = format!(
            "the bill has no line {id} (it has {} lines); show the bill to see its line numbers",
            body.lines.len()
        );
        Refusal::new(Reason::NotFound, detail)
    })?;
    let of_item = body.lines_of_item(line);
    let mut wanted: BTreeMap<u32, &Line> = BTreeMap::new();
    let mut next = vec![line];
    while let Some(line) = next.pop() {
        if wanted.insert(line.id, line).is_none() {
            next.extend(BillBody::sources(line, &of_item));
        }
    }
    Ok(wanted.into_values().collect())
}

/// The entries that the lines name, as they were written.
async fn entries(
    context: &Arc<Context>,
    read: &Read,
    body: &BillBody,
    lines: &[&Line],
) -> Result<Vec<ExplainEntry>, ApiError> {
    // Many lines can name the same entry; it is listed once.
    let mut named: BTreeMap<(&'static str, String), ()> = BTreeMap::new();
    for line in lines {
        match &line.source {
            // Today's fee and tax say nothing of what was paid once.
            Source::Fee { subscription, .. } if body.is_on_earlier_terms(line) => {
                named.insert(("subscription", subscription.to_string()), ());
            }
            Source::Clause { .. } if body.is_on_earlier_terms(line) => {}
            Source::FreeUnits { price } | Source::Price { price, .. } | Source::PricePart { price, .. } => {
                named.insert(("price", price.to_string()), ());
            }
            Source::FreePool { pool } => {
                named.insert(("price", pool.to_string()), ());
            }
            Source::Fee { fee, subscription, .. } => {
                named.insert(("fee", fee.to_string()), ());
                named.insert(("subscription", subscription.to_string()), ());
            }
            Source::Clause { clause, text, .. } if line.kind() == LineKind::Covered => {
                named.insert(("reservation", text.to_string()), ());
                named.insert(("subscription", clause.to_string()), ());
            }
            Source::Clause { clause, .. } => {
                named.insert(("clause", clause.to_string()), ());
            }
            Source::Rounding | Source::Refund { .. } => (),
        }
    }

    // The bill's hashes select the versions of catalogue and contract that priced it.
    let hash = body.catalogue.hash;
    let catalogue = blobs::blob(context, &hash).await.map_err(ApiError::unavailable)?;
    let known = read.view.catalogues.get(&body.catalogue.name);
    let version = known.and_then(|versions| versions.iter().find(|version| version.hash == hash));
    let catalogue = (
        Version {
            name: body.catalogue.name.to_string(),
            version: version.map_or(0, |version| version.version as u32),
            hash: hash.to_vec().into(),
        },
        parse(&catalogue)?,
    );
    let contract = match &body.contract {
        None => None,
        Some(contract) => {
            let mut versions = read.view.contracts(&body.root)?;
            if contract.own_hash().is_some_and(|hash| versions.iter().all(|version| version.hash != hash)) {
                let view = history::recalled(context, &read.view, &body.root, |carried| carried.until > body.cycle);
                versions = view.await?.contracts(&body.root)?;
            }
            let found = versions.iter().find(|version| version.hash == contract.hash);
            found.map(|version| {
                let out = Version {
                    name: body.root.to_string(),
                    version: version.version,
                    hash: version.hash.to_vec().into(),
                };
                parse(&version.json()).map(|document| (out, document))
            })
        }
    }
    .transpose()?;

    let shared = shared_clauses(body, &catalogue.1, contract.as_ref().map(|own| &own.1)).unwrap_or_default();

    // Prices and fees come from the catalogue, clauses and subscriptions from the contract.
    let mut entries = Vec::with_capacity(named.len());
    for ((kind, id), ()) in named {
        let of_plan = of_plan(&catalogue.1, kind, &id, body.cycle);
        let of_shared = || entry(&shared, &["clauses"], &id).filter(|_| kind == "clause");
        let of_catalogue = of_plan.or_else(of_shared).map(|json| (json, &catalogue.0));
        let found = match kind {
            _ if of_catalogue.is_some() => of_catalogue,
            "price" => entry(&catalogue.1, &["prices", "pools", "skus"], &id).map(|json| (json, &catalogue.0)),
            "fee" => entry(&catalogue.1, &["fees"], &id).map(|json| (json, &catalogue.0)),
            _ => {
                let lists = [if kind == "clause" { "clauses" } else { "subscriptions" }, "subscriptions"];
                contract.as_ref().and_then(|(out, document)| {
                    // The fees of a plan are numbered behind the id of their subscription.
                    let numbered = || entry(document, &["subscriptions"], id.rsplit_once('/')?.0);
                    Some((entry(document, &lists, &id).or_else(numbered)?, out))
                })
            }
        };
        if let Some((json, version)) = found {
            entries.push(ExplainEntry { kind: kind.to_owned(), id, version: Some(version.clone()), json });
        }
    }
    Ok(entries)
}

/// The clauses that a bill took from the shared terms of its catalogue, as a document.
fn shared_clauses(body: &BillBody, catalogue: &Value, contract: Option<&Value>) -> Option<Value> {
    let shared: Vec<SharedTerms> = serde_json::from_value(catalogue.get("shared")?.clone()).ok()?;
    let own = contract.and_then(|own| ContractDocument::from_json(own.to_string().as_bytes()).ok());
    let mut merged = body.merged_contract(own.as_ref(), &shared).ok()??;
    merged.clauses.retain(|clause| own.as_ref().is_none_or(|own| !own.clauses.contains(clause)));
    parse(&merged.canonical()).ok()
}

fn parse(json: &[u8]) -> Result<Value, ApiError> {
    serde_json::from_slice(json)
        .map_err(|error| ApiError::Broken { message: format!("a stored document cannot be read: {error}") })
}

/// The entry with an id in one of a document's lists.
fn entry(document: &Value, lists: &[&str], id: &str) -> Option<String> {
    let all = lists.iter().filter_map(|list| document.get(list)?.as_array()).flatten();
    all.into_iter().find(|entry| entry.get("id").and_then(Value::as_str) == Some(id)).map(Value::to_string)
}

/// A part of a plan, `pro/base`, as each version has it that may have begun by the end of a cycle.
fn of_plan(catalogue: &Value, kind: &str, id: &str, cycle: CycleId) -> Option<String> {
    let (name, id) = if kind == "reservation" { (id, "") } else { id.split_once('/')? };
    let lists: &[&str] = match kind {
        "price" => &["prices", "allowances"],
        "fee" => &["fees"],
        "clause" => &["discounts"],
        _ => &[],
    };
    let has_begun = |plan: &&Value| plan["effective"].as_str().is_some_and(|day| *day < *cycle.next().to_string());
    let versions = catalogue["plans"].as_array()?.iter().filter(|plan| plan["name"] == name).filter(has_begun);
    let parts = versions.filter_map(|plan| {
        let own = |list: &&str| {
            Some(((*list).to_owned(), plan[list].as_array()?.iter().find(|own| own["id"] == id)?.clone()))
        };
        let mut parts: serde_json::Map<String, Value> = lists.iter().filter_map(own).collect();
        parts.extend((kind == "reservation").then(|| (kind.to_owned(), plan[kind].clone())));
        (!parts.is_empty()).then(|| Some((plan["effective"].as_str()?.get(..10)?.to_owned(), Value::Object(parts))))?
    });
    Some(parts.collect::<serde_json::Map<_, _>>())
        .filter(|all| !all.is_empty())
        .map(|all| Value::Object(all).to_string())
}

/// What was counted behind each line.
fn counters(body: &BillBody, lines: &[&Line]) -> Vec<UsageBehind> {
    let behind = |line: &&Line| {
        let item = body.item(line)?;
        let meter = item.meter.as_ref()?;
        Some(UsageBehind {
            line: line.id,
            account: item.series.account.to_string(),
            service: item.series.service.clone(),
            usage_type: item.series.usage_type.clone(),
            operation: item.series.operation.clone(),
            region: item.series.region.clone(),
            meter: meter.to_string(),
            quantity: item.counted.to_string(),
            records: item.counted.records,
        })
    };
    lines.iter().filter_map(behind).collect()
}

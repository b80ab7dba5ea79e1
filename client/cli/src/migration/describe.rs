//! `cluster describe`: everything that should be the same in two partitions, as JSON without secrets or customers.

use std::collections::BTreeMap;

use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{DescribeRequest, ListEndpointsRequest};
use serde_json::{Map, Value, json};

use crate::admin::access::{comparable_grant, valid_grants};
use crate::output::Out;
use crate::{Exit, Globals};

pub const KIND: &str = "ClusterDescription";

/// The beginnings of the names of tokens that belong to one sign-in or to one customer.
const TEMPORARY_TOKENS: [&str; 3] = ["env-", "console-", "link-"];

/// Runs `cluster describe`.
pub async fn run(globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    let node = client.describe(DescribeRequest {}).await?;
    let mut grants = valid_grants(&client).await?;
    grants.retain(|name, _| !TEMPORARY_TOKENS.iter().any(|prefix| name.starts_with(prefix)));
    let mut endpoints = client.list_endpoints(ListEndpointsRequest {}).await?.endpoints;
    endpoints.retain(|own| own.customer.is_empty());
    endpoints.sort_by(|one, other| one.name.cmp(&other.name));
    endpoints.iter_mut().for_each(|own| own.types.sort());

    let tokens = grants.iter().map(|(name, grant)| {
        let mut token = comparable_grant(name, grant);
        token.get_mut("customers").into_iter().for_each(|names| *names = json!("restricted"));
        token
    });
    out.json(&json!({
        "kind": KIND,
        "version": node.version,
        "machine": node.machine,
        "settings": parse(&node.settings)?,
        "catalogues": catalogues(&client, &jiff::Timestamp::now().strftime("%F").to_string()).await?,
        "tokens": Vec::from_iter(tokens),
        "endpoints": Vec::from_iter(endpoints.iter().map(|own| json!({ "id": own.name, "types": own.types }))),
    }));
    Ok(Exit::Ok)
}

fn parse(json: &[u8]) -> Result<Map<String, Value>, Error> {
    serde_json::from_slice(json)
        .map_err(|error| Error::invalid(format!("cannot read what the cluster returned: {error}")))
}

/// The id of the version in effect is the bare name, because partitions are built at different times. A future version
/// is `NAME@EFFECTIVE`.
fn id_of(name: &str, effective: &str, today: &str) -> String {
    let day = effective.split('T').next().unwrap_or(effective);
    if day > today { format!("{name}@{day}") } else { name.to_owned() }
}

async fn catalogues(client: &Client, today: &str) -> Result<Vec<Value>, Error> {
    let listed = client.list_catalogues(None).await?.versions;
    let mut versions: Vec<_> = listed.into_iter().filter_map(|row| Some((row.effective, row.version?))).collect();
    versions.sort_by_key(|(effective, own)| (effective.clone(), own.version));
    let chosen: BTreeMap<_, _> =
        versions.iter().map(|(effective, own)| (id_of(&own.name, effective, today), own)).collect();

    let mut all = Vec::new();
    for (id, version) in chosen {
        let mut catalogue = parse(&client.show_catalogue(&version.name, Some(version.version)).await?.json)?;
        for list in ["plans", "shared"] {
            let entries = catalogue.remove(list).and_then(|own| serde_json::from_value(own).ok());
            catalogue.insert(list.to_owned(), current_and_future(entries.unwrap_or_default(), today).into());
        }
        all.push(with_id(catalogue, &id));
    }
    Ok(all)
}

/// Of plans or shared terms.
fn current_and_future(mut entries: Vec<Map<String, Value>>, today: &str) -> Vec<Value> {
    let text = |entry: &Map<String, Value>, key: &str| entry.get(key).and_then(Value::as_str).map(str::to_owned);
    entries.sort_by_key(|entry| text(entry, "effective"));
    let by_id = entries.into_iter().map(|entry| {
        let name = text(&entry, "name").or_else(|| text(&entry, "kind")).unwrap_or_default();
        (id_of(&name, &text(&entry, "effective").unwrap_or_default(), today), entry)
    });
    by_id.collect::<BTreeMap<_, _>>().into_iter().map(|(id, entry)| with_id(entry, &id)).collect()
}

fn with_id(mut document: Map<String, Value>, id: &str) -> Value {
    document.retain(|key, _| !["name", "effective", "catalogue"].contains(&key.as_str()));
    document.insert("id".to_owned(), id.into());
    document.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_current_and_future_versions_are_described() {
        let plan = |effective: &str, amount: u32| json!({ "name": "team", "effective": effective, "amount": amount });
        let plans = json!([plan("2026-12-01T00:00:00Z", 3), plan("2026-01", 1), plan("2026-11-05T00:00:00Z", 2)]);
        assert_eq!(
            current_and_future(serde_json::from_value(plans).unwrap(), "2026-11-05"),
            [json!({ "id": "team", "amount": 2 }), json!({ "id": "team@2026-12-01", "amount": 3 })]
        );
    }
}

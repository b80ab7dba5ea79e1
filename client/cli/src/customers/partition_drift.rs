//! Finds how a cluster differs from its `Partition` document. Whatever the document does not name is ignored.

use std::collections::BTreeSet;

use reckoner_files::compare::{Change, changes};
use reckoner_files::customer_rows::{self, ImportOptions};
use reckoner_files::documents::partition::{EndpointDocument, PartitionDocument};
use reckoner_files::documents::{Document, SourceDocument};
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{Endpoint, ListEndpointsRequest};
use serde_json::{Value, json};

use crate::admin::access::{comparable_grant, valid_grants};
use crate::advice::{IMPORT_WITH_OPTIONS, error_without_options};
use crate::compare::cluster::unknown_accounts;

/// The cluster's value, if it has one, and the document's.
pub struct Entry {
    pub current: Option<Value>,
    pub wanted: Value,
}

impl Entry {
    pub fn differs(&self) -> bool {
        self.current.as_ref().is_some_and(|own| *own != self.wanted)
    }
}

/// The lists are in the document's order.
pub struct Drift {
    pub shards: Option<Entry>,
    pub tokens: Vec<Entry>,
    /// Each with whether its delivery is paused.
    pub endpoints: Vec<(Entry, bool)>,
    imports: Vec<Entry>,
}

impl Drift {
    pub async fn of(partition: &PartitionDocument, client: &Client) -> Result<Drift, Error> {
        let shards = client.refresh_routes().await?.ranges.iter().map(|own| own.shard).collect::<BTreeSet<_>>().len();
        let shards = partition.shards.map(|wanted| Entry { current: Some(json!(shards)), wanted: json!(wanted) });

        // Each list needs its own role, so it is only fetched if the document has entries for it.
        let grants = if partition.tokens.is_empty() { Default::default() } else { valid_grants(client).await? };
        let tokens = partition.tokens.iter().map(|own| Entry {
            current: grants.get(&own.name).map(|grant| comparable_grant(&own.name, grant)),
            wanted: comparable_grant(&own.name, &own.grant()),
        });
        let listed = match partition.endpoints.is_empty() {
            true => Vec::new(),
            false => client.list_endpoints(ListEndpointsRequest {}).await?.endpoints,
        };
        let endpoints = partition.endpoints.iter().map(|EndpointDocument { name, url, types, customer }| {
            let known = listed.iter().find(|own| own.name == *name);
            let current =
                known.map(|Endpoint { url, types, customer, .. }| comparable_endpoint(name, url, types, customer));
            let entry = Entry { current, wanted: comparable_endpoint(name, url, types, customer) };
            (entry, known.is_some_and(|own| own.state == "off"))
        });
        Ok(Drift { shards, tokens: tokens.collect(), endpoints: endpoints.collect(), imports: Vec::new() })
    }

    /// Also counts the customers of each import that the cluster has.
    pub async fn with_imports(mut self, partition: &PartitionDocument, client: &Client) -> Result<Drift, Error> {
        let failed = |error| error_without_options(error, IMPORT_WITH_OPTIONS);
        for import in &partition.imports {
            let options = ImportOptions::default();
            let input = options.open(&import.file).map_err(failed)?;
            let rows = customer_rows::customers(&input, &options, &mut Vec::new()).map_err(failed)?;
            let names: Vec<String> = rows.map(|(_, row)| row.map(|own| own.customer).unwrap_or_default()).collect();
            let existing =
                names.len() - unknown_accounts(client, &Vec::from_iter(names.iter().map(String::as_str))).await?.len();
            let entry = |customers: usize| json!({ "id": input.name, "customers": customers });
            self.imports.push(Entry { current: Some(entry(existing)), wanted: entry(names.len()) });
        }
        Ok(self)
    }

    /// From the cluster to the document.
    pub fn changes(&self) -> Vec<Change> {
        let side = |value: fn(&Entry) -> Option<&Value>| {
            json!({
                "shards": self.shards.as_ref().and_then(value),
                "tokens": Vec::from_iter(self.tokens.iter().filter_map(value)),
                "endpoints": Vec::from_iter(self.endpoints.iter().filter_map(|(own, _)| value(own))),
                "imports": Vec::from_iter(self.imports.iter().filter_map(value)),
            })
        };
        changes(&side(|own| own.current.as_ref()), &side(|own| Some(&own.wanted)))
    }
}

/// The cluster never returns a URL's query, since it can hold a secret.
fn comparable_endpoint(name: &str, url: &str, types: &[String], customer: &str) -> Value {
    let url = url.split('?').next().unwrap_or(url).trim_end_matches('/');
    json!({ "id": name, "url": url, "types": BTreeSet::from_iter(types), "customer": customer })
}

/// Keeps only the last of the versions that take effect in the same month, and puts versions into the order of time.
pub fn drop_superseded(documents: &mut Vec<SourceDocument>) {
    let effective = |own: &SourceDocument| match &own.document {
        Document::Catalogue(own) => Some(own.effective),
        Document::Contract(own) => Some(own.effective),
        _ => None,
    };
    let mut later = BTreeSet::new();
    documents.reverse();
    documents.retain(|own| {
        effective(own).is_none_or(|month| later.insert((own.document.kind(), own.document.name().to_owned(), month)))
    });
    documents.reverse();
    documents.sort_by_key(effective);
}

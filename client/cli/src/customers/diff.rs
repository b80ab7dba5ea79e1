//! `diff`: what applying files would change in the cluster, field by field. Nothing is applied.

use std::collections::BTreeSet;

use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::time::CycleId;
use reckoner_files::compare::{Change, changes};
use reckoner_files::documents::{Document, Folder, SourceDocument, expand, partition, read_folder};
use reckoner_files::effect::with_grants;
use reckoner_files::source::completion;
use reckoner_files::source::finding::Finding;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use reckoner_terms::document::ContractDocument;
use serde::Serialize;
use serde_json::Value;

use super::counterparts::{complete, found};
use super::documents::Files;
use super::partition_drift::{Drift, drop_superseded};
use super::preview;
use crate::output::Out;
use crate::{Exit, Globals};

/// What `diff -o json` prints.
#[derive(Serialize)]
struct DiffReport {
    differs: bool,
    documents: Vec<Row>,
}

/// One document of the files against the cluster.
#[derive(Serialize)]
struct Row {
    kind: &'static str,
    name: String,
    file: String,
    state: State,
    /// What of the cluster it was compared with.
    #[serde(skip_serializing_if = "Option::is_none")]
    against: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    changes: Vec<Change>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum State {
    Same,
    Differs,
    /// The cluster has no version that begins with its cycle.
    NewVersion,
    New,
}

/// What the cluster has of a document.
struct CurrentDocument {
    against: String,
    value: Value,
    /// It is the version that the file states, not one before it.
    own: bool,
}

/// Runs `diff`. Exits with 2 if something differs, and with 1 if `apply` would reject the files.
pub async fn run(files: &Files, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let Folder { mut documents, partition, findings } = read_folder(&expand(&files.files)?)?;
    out.findings(&findings);
    if findings.iter().any(|finding| finding.is_error()) {
        return Err(Error::invalid("the files have errors; fix the errors above first"));
    }
    let client = globals.connect().await?;
    if partition.is_some() {
        drop_superseded(&mut documents);
    }
    let (mut rows, missing) = compare(&documents, &findings, &client, out).await?;
    let checked =
        preview::check(if partition.is_some() || missing.is_empty() { &missing } else { &documents }, &client).await;
    checked.iter().flatten().for_each(|warning| out.warn(warning));
    if let Some(own) = partition {
        let changes = Drift::of(&own, &client).await?.with_imports(&own, &client).await?.changes();
        let state = if changes.is_empty() { State::Same } else { State::Differs };
        rows.push(Row { kind: partition::KIND, name: own.name, file: own.file, state, against: None, changes });
    }
    let differs = rows.iter().any(|row| row.state != State::Same);
    let exit = if differs { Exit::Differences } else { Exit::Ok };
    if out.is_json() {
        out.json(&DiffReport { differs, documents: rows });
        return checked.map(|_| exit);
    }
    for row in &rows {
        let against = row.against.as_ref().map_or_else(String::new, |against| format!(" ({against})"));
        let state = match row.state {
            State::Same => "same as in the cluster".to_owned(),
            State::Differs => format!("{} fields differ", row.changes.len()),
            State::NewVersion => {
                format!("a new version, {} fields differ from the previous version", row.changes.len())
            }
            State::New => "not in the cluster".to_owned(),
        };
        out.line(&format!("{} {}: {state}{against}", row.kind, row.name));
        for change in &row.changes {
            out.line(&format!("  {change}"));
        }
    }
    checked?;
    if differs {
        out.next("run 'reckoner apply' with the same files");
    }
    Ok(exit)
}

/// What a document speaks of in the cluster's hierarchy: a partial one only of its own accounts.
fn spoken_of(document: &HierarchyDocument, known: &[u8]) -> Vec<u8> {
    let Some(mut whole) = HierarchyDocument::from_json(known).ok().filter(|_| document.partial) else {
        return known.to_vec();
    };
    let named: BTreeSet<_> = document.accounts.iter().map(|row| &row.id).collect();
    whole.accounts.retain(|row| named.contains(&row.id));
    Hierarchy::create(&whole).document(None).canonical()
}

/// A document in the cluster's form: without defaults, and with the fields that it keeps by omitting them.
fn as_stored(document: &HierarchyDocument, known: Option<&[u8]>) -> HierarchyDocument {
    let mut own = Hierarchy::create(document).document(None);
    if let Some(known) = known.and_then(|json| HierarchyDocument::from_json(json).ok()) {
        own.wave = if document.wave.is_none() { known.wave } else { own.wave };
        own.cycles.live_from = own.cycles.live_from.or(known.cycles.live_from);
    }
    own
}

/// The documents that the cluster lacks.
pub(super) async fn missing(
    documents: &[SourceDocument],
    findings: &[Finding],
    client: &Client,
    out: &Out,
) -> Result<Vec<SourceDocument>, Error> {
    Ok(compare(documents, findings, client, out).await?.1)
}

/// A row for each document as the cluster would store it, and the documents of the rows that differ.
async fn compare(
    documents: &[SourceDocument],
    findings: &[Finding],
    client: &Client,
    out: &Out,
) -> Result<(Vec<Row>, Vec<SourceDocument>), Error> {
    let mut completed = documents.to_vec();
    complete(&mut completed, findings, client, out).await?;
    completion::complete_customers(client, &mut completed).await?;
    let mut merged = preview::merged_catalogues(documents, client).await?;
    let (mut rows, mut missing) = (Vec::new(), Vec::new());
    for placed in &completed {
        let file = &placed.source.name;
        let row = match (&placed.document, &mut merged) {
            (Document::Catalogue(stated), Some(merged)) => {
                match merged
                    .iter()
                    .position(|version| (&version.name, version.effective) == (&stated.name, stated.effective))
                {
                    Some(at) => row(&Document::Catalogue(merged.remove(at).into()), file, client).await?,
                    None => {
                        Row { state: State::Same, changes: Vec::new(), ..row(&placed.document, file, client).await? }
                    }
                }
            }
            (document, _) => row(document, file, client).await?,
        };
        missing.extend((row.state != State::Same && row.kind != "Catalogue").then(|| placed.clone()));
        rows.push(row);
    }

    // A change can also reach versions that no file states.
    for version in merged.into_iter().flatten() {
        let of_catalogue = rows.iter().find(|row| row.kind == "Catalogue" && row.name == version.name.as_str());
        let file = of_catalogue.map(|row| row.file.clone()).unwrap_or_default();
        rows.extend(
            Some(row(&Document::Catalogue(version.into()), &file, client).await?)
                .filter(|row| row.state != State::Same),
        );
    }
    let differs =
        |name: &str| rows.iter().any(|row| row.kind == "Catalogue" && row.name == name && row.state != State::Same);
    missing.splice(
        ..0,
        documents.iter().filter(|placed| preview::catalogue_of(&placed.document).is_some_and(differs)).cloned(),
    );
    Ok((rows, missing))
}

async fn row(stated: &Document, file: &str, client: &Client) -> Result<Row, Error> {
    let (known, own) = match stated {
        Document::Catalogue(document) => {
            let known = catalogue(client, document.name.as_str(), document.effective).await?;
            (known, serde_json::to_value(document))
        }
        Document::Hierarchy(document) => {
            let reply = found(client.recent_documents(&document.root).await)?;
            let known = reply.map(|reply| spoken_of(document, &reply.hierarchy));
            let own = as_stored(document, known.as_deref());
            (
                known.map(|json| known_json(&json, "as it stands".to_owned(), true)).transpose()?,
                serde_json::to_value(own),
            )
        }
        Document::Contract(document) => {
            let reply = found(client.documents(&document.root, None).await)?;
            let versions = reply.map(|reply| reply.contracts).unwrap_or_default();
            let known = contract(&versions, document.effective)?;
            let stored =
                known.as_ref().and_then(|own| ContractDocument::from_json(own.value.to_string().as_bytes()).ok());
            (known, serde_json::to_value(with_grants(ContractDocument::clone(document), stored.as_ref())?))
        }
        Document::Shared(document) => (None, serde_json::to_value(document)),
        Document::Plan(document) => (None, serde_json::to_value(document)),
    };
    let own = own.expect("a document of strings is always JSON");
    let (state, against, changes) = match known {
        None => (State::New, None, Vec::new()),
        Some(known) => {
            let changes = changes(&known.value, &own);
            let state = match (known.own, changes.is_empty()) {
                (true, true) => State::Same,
                (true, false) => State::Differs,
                (false, _) => State::NewVersion,
            };
            (state, Some(known.against), changes)
        }
    };
    let (kind, name) = (stated.kind(), stated.name().to_owned());
    Ok(Row { kind, name, file: file.to_owned(), state, against, changes })
}

fn known_json(json: &[u8], against: String, own: bool) -> Result<CurrentDocument, Error> {
    let value = serde_json::from_slice(json);
    let value =
        value.map_err(|error| Error::invalid(format!("cannot read the document returned by the cluster: {error}")))?;
    Ok(CurrentDocument { against, value, own })
}

/// The newest version that begins with the cycle, else the newest that begins before it.
fn nearest<V>(versions: Vec<(CycleId, u32, V)>, effective: CycleId) -> Option<(CycleId, u32, V)> {
    versions.into_iter().filter(|(from, ..)| *from <= effective).max_by_key(|(from, number, _)| (*from, *number))
}

async fn catalogue(client: &Client, name: &str, effective: CycleId) -> Result<Option<CurrentDocument>, Error> {
    let reply = client.list_catalogues(Some(name)).await?;
    let versions = reply.versions.iter().filter_map(|row| {
        let version = row.version.as_ref()?;
        Some((row.effective.parse().ok()?, version.version, ()))
    });
    let Some((from, number, ())) = nearest(versions.collect(), effective) else { return Ok(None) };
    let reply = client.show_catalogue(name, Some(number)).await?;
    known_json(&reply.json, format!("version {number}, effective {from}"), from == effective).map(Some)
}

fn contract(versions: &[proto::ContractText], effective: CycleId) -> Result<Option<CurrentDocument>, Error> {
    let versions = versions.iter().filter_map(|row| {
        let version = row.version.as_ref()?;
        // A version that only changes plans governs from a later cycle than its document says.
        Some((ContractDocument::from_json(&row.json).ok()?.effective, version.version, row))
    });
    let Some((from, number, row)) = nearest(versions.collect(), effective) else { return Ok(None) };
    known_json(&row.json, format!("version {number}, effective {from}"), from == effective).map(Some)
}

//! Turns the documents of a request into complete versions, which name the ETag that they were merged with.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use reckoner_core::base::id::{AccountId, CatalogueName};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_core::pricing::document::plan::PlanDocument;
use reckoner_core::pricing::shared_terms::SharedTerms;
use reckoner_files::documents::{Document as Typed, JOB_DOCUMENTS_MAX};
use reckoner_files::source::catalogue_history::{CatalogueHistory, Parts};
use reckoner_files::source::completion;
use reckoner_files::source::omitted::customer::{repeats_replaced, versions_request};
use reckoner_files::source::omitted::notes::Notes;
use reckoner_files::source::stated_keys::StatedKeys;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::JobDocument;
use reckoner_sdk::proto::Document;
use reckoner_terms::document::{ClauseDocument, ContractDocument};

use super::catalogue_versions::hash_of;
use super::checking::on_worker;
use super::job::{self, Content};
use super::opening::job_document;
use super::opening::restore_lost;
use crate::peers::{blobs, calls};
use crate::routing::context::Context;
use crate::routing::shard_facts;

/// How many customers of a request are read at the same time.
const READS_AT_ONCE: usize = 16;

/// The documents of a request that belong to one catalogue.
#[derive(Default)]
struct CatalogueChange {
    versions: Vec<(CatalogueDocument, StatedKeys)>,
    parts: Parts,
    part_keys: StatedKeys,
    /// The position in the request of each document, with its first cycle.
    positions: Vec<(usize, CycleId)>,
}

/// Whether documents of a kind are stored in a catalogue.
pub fn changes_catalogue(kind: &str) -> bool {
    ["Catalogue", "Plan", "SharedContract", "TaxRates"].contains(&kind)
}

/// The complete documents for a request, and a sentence for each term that they keep. `month` is the running cycle.
pub async fn documents(
    context: &Arc<Context>,
    sent: &[Document],
    month: CycleId,
) -> Result<(Vec<JobDocument>, Vec<String>), ApiError> {
    let notes = Arc::new(Mutex::new(Notes::default()));
    let (mut merged, mut changes) = (Vec::new(), BTreeMap::<CatalogueName, CatalogueChange>::new());
    for (position, document) in sent.iter().enumerate() {
        // A job with too many documents is rejected when it is parsed.
        if !changes_catalogue(&document.kind) || sent.len() > JOB_DOCUMENTS_MAX {
            merged.push(job_document(position, document.clone()));
            continue;
        }
        let keys = keys_of(document);
        let invalid = |error| Refusal::new(Reason::InvalidDocument, format!("{}: {error}", document.source));
        if document.kind == "Catalogue" {
            let mut parsed = job::parse(vec![document.clone()])?;
            restore_lost(context, &parsed).await?;
            let Content::Catalogue(version) = parsed.remove(0).content else { unreachable!("its kind says so") };
            let change = changes.entry(version.name.clone()).or_default();
            change.positions.push((position, version.effective));
            change.versions.push((version, keys));
        } else if document.kind == "Plan" {
            let plan: PlanDocument = serde_json::from_slice(&document.json).map_err(invalid)?;
            let change = changes.entry(plan.catalogue.clone()).or_default();
            change.positions.push((position, plan.effective.cycle()));
            change.parts.plans.push(plan);
            change.part_keys.0.extend(keys.0);
        } else {
            let terms: SharedTerms = serde_json::from_slice(&document.json).map_err(invalid)?;
            let change = changes.entry(terms.catalogue.clone()).or_default();
            change.positions.push((position, terms.effective));
            change.parts.shared.push(terms);
            change.part_keys.0.extend(keys.0);
        }
    }

    if sent.len() <= JOB_DOCUMENTS_MAX {
        let kept = complete_customers(context, sent, &mut merged).await?;
        kept.check()?;
        *notes.lock() = kept;
    }

    for (name, CatalogueChange { mut versions, mut parts, part_keys, positions }) in changes {
        versions.sort_by_key(|(version, _)| version.effective);
        let (from, notes) = (versions.first().map_or(month, |(version, _)| version.effective), notes.clone());
        let merge = move |history: &mut CatalogueHistory| {
            let notes = &mut *notes.lock();
            for (mut version, keys) in versions {
                history.complete(&mut version, &keys, notes);
                history.put_version(version);
            }
            history.complete_parts((&mut parts.plans, &mut parts.shared), &part_keys, notes);
            history.put_parts(parts);
            notes.check()
        };
        for (effective, version) in edit(context, &name, (from, month), merge).await? {
            let (position, _) = *positions.iter().rfind(|(_, cycle)| *cycle == effective).unwrap_or(&positions[0]);
            merged.push(JobDocument { position: position as u32, source: sent[position].source.clone(), ..version });
        }
    }
    let kept = std::mem::take(&mut notes.lock().kept);
    Ok((merged, kept.into_iter().collect()))
}

fn keys_of(document: &Document) -> StatedKeys {
    StatedKeys(document.stated_keys.iter().cloned().collect())
}

/// Gives the hierarchies and contracts among `documents` the keys that they omit in `sent`.
pub async fn complete_customers(
    context: &Context,
    sent: &[Document],
    documents: &mut Vec<JobDocument>,
) -> Result<Notes, ApiError> {
    let mut by_customer = BTreeMap::<AccountId, Vec<_>>::new();
    for document in documents.iter_mut() {
        let keys = keys_of(&sent[document.position as usize]);
        let is_open = !keys.0.is_empty() && !changes_catalogue(&document.kind);
        // The job rejects a document that cannot be read.
        let (root, content) = match is_open.then(|| job::content_of(&document.kind, &document.json)) {
            Some(Ok(Content::Hierarchy(hierarchy))) => (hierarchy.root.clone(), Typed::Hierarchy(hierarchy.into())),
            Some(Ok(Content::Contract(contract))) => (contract.root.clone(), Typed::Contract(contract.into())),
            _ => continue,
        };
        by_customer.entry(root).or_default().push((content, keys, document));
    }

    let mut notes = Notes::default();
    let requests = by_customer
        .iter()
        .map(|(root, documents)| versions_request(root, documents.iter().map(|(content, ..)| content)));
    let reads =
        stream::iter(Vec::from_iter(requests)).map(|request| completion::customer_versions(&context.client, request));
    let mut stored = reads.buffered(READS_AT_ONCE);
    let mut repeated = BTreeSet::new();
    for mut of_customer in by_customer.into_values() {
        let read = stored.next().await.expect("each customer is read");
        let (mut versions, etag) = read.map_err(ApiError::of_client)?;
        of_customer.sort_by_key(|(content, ..)| content.effective());
        let (stored, last, mut is_merged) = (versions.contracts.clone(), of_customer.len() - 1, false);
        let backdated = backdated_clauses(of_customer.iter().map(|(content, ..)| content));
        for (at, (content, keys, document)) in of_customer.iter_mut().enumerate() {
            if versions.complete(content, keys, &mut notes) {
                (document.json, is_merged) = (content.canonical().into(), true);
            }
            // A folder has a contract with all its amendments, and can be applied again.
            if at < last && matches!(content, Typed::Contract(contract) if is_repeated(contract, &stored, &backdated)) {
                repeated.insert(document.position);
            }
        }
        of_customer.retain(|(.., document)| !repeated.contains(&document.position));
        // The first document changes the ETag for the others.
        if is_merged {
            of_customer[0].2.etags = etag;
        }
    }
    documents.retain(|document| !repeated.contains(&document.position));
    Ok(notes)
}

/// The ids of the clauses that start before their contract version, each with that version's first cycle.
fn backdated_clauses<'d>(documents: impl Iterator<Item = &'d Typed>) -> Vec<(CycleId, String)> {
    let mut backdated = Vec::new();
    for document in documents {
        let Typed::Contract(contract) = document else { continue };
        let headings = contract.clauses.iter().map(ClauseDocument::heading);
        let early = headings.filter(|clause| clause.effective.is_some_and(|start| start.first() < contract.effective));
        backdated.extend(early.map(|clause| (contract.effective, clause.id.to_owned())));
    }
    backdated
}

/// Whether a contract only repeats a replaced version. A retroactive amendment has copied the `backdated` clauses of
/// later versions into that one, and applying the same files again must not take them out.
fn is_repeated(contract: &ContractDocument, stored: &[ContractDocument], backdated: &[(CycleId, String)]) -> bool {
    let is_copy = |clause: &ClauseDocument| {
        backdated.iter().any(|(version, id)| *version > contract.effective && id == clause.id())
            && contract.clauses.iter().all(|listed| listed.id() != clause.id())
    };
    let mut stored = stored.to_vec();
    stored.iter_mut().for_each(|version| version.clauses.retain(|clause| !is_copy(clause)));
    repeats_replaced(contract, &stored)
}

/// Edits a catalogue's versions from the cycle before `from`, and returns those that changed, by first cycle. If none
/// did, it returns the newest, so that the job reports it as unchanged.
pub async fn edit(
    context: &Arc<Context>,
    name: &CatalogueName,
    (from, month): (CycleId, CycleId),
    change: impl FnOnce(&mut CatalogueHistory) -> Result<(), Refusal> + Send + 'static,
) -> Result<BTreeMap<CycleId, JobDocument>, ApiError> {
    calls::latest_map(context).await?;
    let state = context.meta.state();
    let (etags, source) = (state.catalogue_etag(name.as_str()), format!("catalogue {name}"));
    let rows = state.catalogues().iter().filter(|row| row.name == name.as_str());
    let rows = BTreeMap::from_iter(rows.map(|row| (row.effective, row)));
    let usage = match !rows.is_empty() {
        true => Some(shard_facts::catalogue_use(context, name).await?),
        false => None,
    };

    let from = usage.map_or(from, |usage| from.min(usage.closed_until.cycle())).previous().ordinal();
    let mut stored = Vec::new();
    for (_, row) in rows.range(rows.range(..=from).next_back().map_or(0, |(first, _)| *first)..) {
        let unreadable = |why| ApiError::unavailable(format!("{source}: {why}"));
        stored.push((blobs::blob(context, &hash_of(row)?).await.map_err(unreadable)?, row.price_changes.clone()));
    }
    let name = name.clone();
    on_worker(context, move || {
        let read = stored.iter().map(|(json, price_changes)| {
            CatalogueDocument::with_price_changes(json, price_changes).map(|version| (version.effective, version))
        });
        let before: BTreeMap<_, _> =
            read.collect::<Result<_, _>>().map_err(|error| ApiError::unavailable(format!("{source}: {error}")))?;
        let mut history = CatalogueHistory { versions: before.clone(), month, usage };
        change(&mut history)?;
        let newest = history.at(CycleId::LAST).ok_or_else(|| unknown_catalogue(&name))?;
        let mut changed =
            Vec::from_iter(history.versions.values().filter(|new| before.get(&new.effective) != Some(new)));
        if changed.is_empty() {
            changed.push(newest);
        }
        let document = |version: &CatalogueDocument| {
            let (kind, json) = ("Catalogue".to_owned(), version.canonical().into());
            let (source, etags, price_changes) = (source.clone(), etags.clone(), version.price_changes_json().into());
            (version.effective, JobDocument { kind, json, source, etags, price_changes, ..JobDocument::default() })
        };
        Ok(changed.into_iter().map(document).collect())
    })
    .await?
}

fn unknown_catalogue(name: &CatalogueName) -> Refusal {
    Refusal::new(Reason::UnknownCatalogue, format!("there is no catalogue '{name}'; apply the catalogue first"))
}

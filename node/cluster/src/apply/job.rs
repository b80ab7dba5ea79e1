//! An apply job before it runs: documents are read and checked, all of them and against each other, and only then do
//! they become steps. What a step does is in [`super::step`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use reckoner_core::account::directory::{Membership, belongs_to};
use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::account::transfer::AccountTransferDocument;
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::{AccountId, ShardId};
use reckoner_core::base::problem::{Problem, Severity};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, Period, Timestamp};
use reckoner_core::placement::{ShardMap, slot_of};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_files::documents::JOB_DOCUMENTS_MAX;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use reckoner_terms::checks::rising_tiers;
use reckoner_terms::document::ContractDocument;

use super::catalogue_check;
use super::catalogue_versions::{CatalogueVersions, NewVersion, compiled, hash_of};
use super::checking::{PROBLEMS_MAX, on_worker, unknown};
use crate::metadata::command::{DocumentRow, JobRow, StepKind, StepRow, StepState};
use crate::peers::calls;
use crate::routing::context::Context;
use crate::routing::directory;
use crate::store::content::Hash;

/// The kind of a document that moves an account.
pub const ACCOUNT_MOVE: &str = "AccountMove";

/// Bytes of one canonical document: two entries that carry one fit a message between peers.
pub const DOCUMENT_BYTES_MAX: usize = reckoner_files::documents::DOCUMENT_BYTES_MAX;

/// A document as its own type.
pub enum Content {
    Catalogue(CatalogueDocument),
    Hierarchy(HierarchyDocument),
    Contract(ContractDocument),
    Transfer(AccountTransferDocument),
}

/// A document that was read.
pub struct ParsedDocument {
    /// Its place in the request.
    pub position: usize,
    /// What the caller calls it.
    pub source: String,
    pub content: Content,
    /// Canonical JSON, the same bytes for the same content.
    pub bytes: Bytes,
    pub hash: Hash,
    /// Of a catalogue version: the prices that calls have set, as JSON.
    pub price_changes: Bytes,
    /// Of a contract: it may change closed cycles.
    pub retroactive: bool,
}

impl ParsedDocument {
    fn kind(&self) -> &'static str {
        match self.content {
            Content::Catalogue(_) => "Catalogue",
            Content::Hierarchy(_) => "Hierarchy",
            Content::Contract(_) => "Contract",
            Content::Transfer(_) => ACCOUNT_MOVE,
        }
    }

    /// What a person calls it.
    pub fn name(&self) -> String {
        match &self.content {
            Content::Catalogue(document) => format!("catalogue {}", document.name),
            Content::Hierarchy(document) => format!("hierarchy {}", document.root),
            Content::Contract(document) => format!("contract of {}", document.root),
            Content::Transfer(transfer) => {
                format!("account {} from {} to {}", transfer.account, transfer.from, transfer.to)
            }
        }
    }

    /// Catalogues first, then hierarchies, then contracts: each may name what comes before it.
    fn rank(&self) -> usize {
        match self.content {
            Content::Catalogue(_) => 0,
            Content::Hierarchy(_) => 1,
            Content::Contract(_) => 2,
            Content::Transfer(_) => 3,
        }
    }
}

/// Reads one canonical document of a stated kind.
pub fn content_of(kind: &str, json: &[u8]) -> Result<Content, String> {
    let words = |error: serde_json::Error| error.to_string();
    match kind {
        "Catalogue" => CatalogueDocument::from_json(json).map(Content::Catalogue).map_err(words),
        "Hierarchy" => HierarchyDocument::from_json(json).map(Content::Hierarchy).map_err(words),
        "Contract" => ContractDocument::from_json(json).map(Content::Contract).map_err(words),
        ACCOUNT_MOVE => serde_json::from_slice(json).map(Content::Transfer).map_err(words),
        other => Err(format!("unknown document kind '{other}'; use Catalogue, Hierarchy, Contract or {ACCOUNT_MOVE}")),
    }
}

/// Reads the documents of a request and sorts them into the order in which they are applied.
pub fn parse(documents: Vec<proto::Document>) -> Result<Vec<ParsedDocument>, Refusal> {
    if documents.is_empty() || documents.len() > JOB_DOCUMENTS_MAX {
        let detail = format!("the job has {} documents; a job must have 1 to {JOB_DOCUMENTS_MAX}", documents.len());
        return Err(Refusal::new(Reason::LimitReached, detail));
    }
    let mut parsed = Vec::with_capacity(documents.len());
    for (position, document) in documents.into_iter().enumerate() {
        let source = if document.source.is_empty() { format!("document {position}") } else { document.source };
        let invalid = |why: String| Refusal::new(Reason::InvalidDocument, format!("{source}: {why}"));
        let content = content_of(&document.kind, &document.json).map_err(invalid)?;
        let canonical = match &content {
            Content::Catalogue(document) => Ok(document.canonical()),
            Content::Hierarchy(document) => Ok(document.canonical()),
            Content::Contract(document) => Ok(document.canonical()),
            Content::Transfer(transfer) => serde_json::to_vec(transfer),
        };
        let bytes = Bytes::from(canonical.map_err(|error| invalid(error.to_string()))?);
        if bytes.len() > DOCUMENT_BYTES_MAX {
            let detail = format!(
                "{source}: the document has {} bytes, but the limit is {DOCUMENT_BYTES_MAX}; split it",
                bytes.len()
            );
            return Err(Refusal::new(Reason::LimitReached, detail));
        }
        let hash = *blake3::hash(&bytes).as_bytes();
        let (price_changes, retroactive) = Default::default();
        parsed.push(ParsedDocument { position, source, content, bytes, hash, price_changes, retroactive });
    }
    parsed.sort_by_key(|document| (document.rank(), document.position));
    Ok(parsed)
}

/// Checks every document by itself and against the others and what is known. Nothing is applied where one is wrong.
pub async fn check(context: &Arc<Context>, documents: &[ParsedDocument]) -> Result<(), ApiError> {
    check_against(context, documents, &mut CatalogueVersions::registered(context)).await.map(drop)
}

/// Adds the catalogue documents to `catalogues`, and returns them in their order.
pub(super) async fn check_against(
    context: &Arc<Context>,
    documents: &[ParsedDocument],
    catalogues: &mut CatalogueVersions<'_>,
) -> Result<Vec<NewVersion>, ApiError> {
    let (mut found, mut versions) = (Vec::new(), Vec::new());
    let mut hierarchies: BTreeMap<String, String> = BTreeMap::new();
    let mut claimed = BTreeMap::new();
    for document in documents {
        let problems = match &document.content {
            Content::Catalogue(catalogue) => {
                let (version, problems) = catalogue_check::check(context, catalogue, catalogues).await?;
                versions.extend(version);
                problems
            }
            Content::Hierarchy(hierarchy) => {
                hierarchies.insert(hierarchy.root.to_string(), hierarchy.catalogue.to_string());
                let mut problems = hierarchy.check();
                problems.extend(check_members(context, hierarchy, &mut claimed).await?);
                if catalogues.at(hierarchy.catalogue.as_str(), CycleId::LAST).await?.is_none() {
                    problems.push(unknown(
                        "catalogue",
                        format!("catalogue '{}' does not exist", hierarchy.catalogue),
                        "apply it first, or include it in the same job",
                    ));
                }
                problems
            }
            Content::Contract(contract) => check_contract(context, contract, &hierarchies, catalogues).await?,
            Content::Transfer(transfer) => check_transfer(context, transfer).await?,
        };
        let errors = problems.into_iter().filter(|problem| problem.severity == Severity::Error);
        found.extend(errors.map(|problem| format!("{}: {problem}", document.source)));
    }
    if found.is_empty() {
        return Ok(versions);
    }
    let more = found.len().saturating_sub(PROBLEMS_MAX);
    found.truncate(PROBLEMS_MAX);
    if more > 0 {
        found.push(format!("and {more} more"));
    }
    Err(Refusal::new(Reason::InvalidDocument, found.join("\n")).into())
}

/// The newest version of a catalogue; `None` where the cluster has none of that name.
pub async fn newest_catalogue(context: &Arc<Context>, name: &str) -> Result<Option<Arc<Catalogue>>, ApiError> {
    // It may have been applied a moment ago, through another node.
    if context.meta.state().catalogue(name).is_none() {
        calls::latest_map(context).await?;
    }
    let Some(hash) = context.meta.state().catalogue(name).map(hash_of).transpose()? else { return Ok(None) };
    compiled(context, &hash).await.map(Some)
}

/// Accounts that belong to another hierarchy at a time at which this one names them: of this job, or by the directory
/// as this node knows it. The directory's own slots decide in the end; here the answer comes before anything is
/// applied.
async fn check_members(
    context: &Arc<Context>,
    hierarchy: &HierarchyDocument,
    claimed: &mut BTreeMap<String, Vec<Membership>>,
) -> Result<Vec<Problem>, ApiError> {
    let members = members(hierarchy);
    let ids =
        members.keys().map(|account| AccountId::new(account).map_err(|error| ApiError::invalid(error.to_string())));
    let ids: Vec<AccountId> = ids.collect::<Result<_, _>>()?;
    let mut problems = Vec::new();
    // What a replica that lags takes for a conflict may be settled already: it is asked afresh before that is said.
    for fresh in [false, true] {
        problems.clear();
        let known = directory::memberships(context, &ids, fresh).await?;
        for ((account, periods), known) in members.iter().zip(&known) {
            let of_job = claimed.get(account).into_iter().flatten();
            let other = known.iter().chain(of_job).find(|membership| {
                membership.root != hierarchy.root && periods.iter().any(|period| period.overlaps(&membership.period))
            });
            let Some(other) = other else { continue };
            problems.push(unknown(
                "accounts",
                format!(
                    "account '{account}' {} during a period in which this hierarchy also lists it",
                    belongs_to(&other.root)
                ),
                "end the account's membership in the other hierarchy first, or set `from` and `until` on the account \
                 so that it belongs to only one hierarchy at a time",
            ));
        }
        if problems.is_empty() {
            break;
        }
    }
    if problems.is_empty() {
        problems = check_payers(context, hierarchy).await?;
    }
    for (account, periods) in members {
        let own = periods.into_iter().map(|period| Membership { root: hierarchy.root.clone(), period });
        claimed.entry(account).or_default().extend(own);
    }
    Ok(problems)
}

/// Payers that have been payers of another customer. Each customer numbers its payers' bills from 1, so two bills
/// would have one number.
async fn check_payers(context: &Arc<Context>, hierarchy: &HierarchyDocument) -> Result<Vec<Problem>, ApiError> {
    let (payers, mut problems) = (hierarchy.payers(), Vec::new());
    for (payer, known) in payers.iter().zip(directory::memberships(context, &payers, false).await?) {
        for other in known.iter().map(|own| &own.root).filter(|root| **root != hierarchy.root) {
            let request =
                proto::ListPayersRequest { customer: other.to_string(), payer: payer.to_string(), freshness: None };
            match context.client.list_payers(request).await {
                Err(Error::Refused { .. }) => continue,
                Err(error) => return Err(ApiError::unavailable(error.to_string())),
                Ok(_) => (),
            }
            let message = format!(
                "payer '{payer}' {} as a payer; two customers cannot share a payer name, because the name is part of \
                 bill numbers",
                belongs_to(other)
            );
            problems.push(unknown("payers", message, "give this payer another name"));
            break;
        }
    }
    Ok(problems)
}

/// A hierarchy as its document tells it.
fn tree_of(json: &[u8]) -> Result<Hierarchy, ApiError> {
    let document = HierarchyDocument::from_json(json)
        .map_err(|error| ApiError::unavailable(format!("a stored hierarchy document cannot be read: {error}")))?;
    Ok(Hierarchy::create(&document))
}

async fn check_contract(
    context: &Arc<Context>,
    contract: &ContractDocument,
    hierarchies: &BTreeMap<String, String>,
    catalogues: &CatalogueVersions<'_>,
) -> Result<Vec<Problem>, ApiError> {
    let root = contract.root.as_str();
    let mut hierarchy = None;
    let catalogue = match hierarchies.get(root) {
        Some(catalogue) => Some(catalogue.clone()),
        None => {
            // From whichever node has it.
            let known = match context.client.recent_documents(&contract.root).await {
                Ok(known) => Some(known),
                Err(Error::Refused { code, .. }) if code == Reason::UnknownCustomer.code() => None,
                Err(error) => return Err(ApiError::unavailable(error.to_string())),
            };
            hierarchy = known.map(|known| tree_of(&known.hierarchy)).transpose()?;
            hierarchy.as_ref().map(|hierarchy| hierarchy.catalogue.to_string())
        }
    };
    let Some(catalogue) = catalogue else {
        let message = format!("customer '{root}' has no hierarchy");
        return Ok(vec![unknown("customer", message, "apply it first, or include it in the same job")]);
    };
    let compiled = catalogues.at(&catalogue, CycleId::LAST).await?;
    let own = contract.clone();
    let profile = super::recipient::profile_for(context, &contract.root, compiled.as_deref()).await?;
    on_worker(context, move || {
        let rising = compiled.as_ref().map(|catalogue| rising_tiers::check(&own, catalogue)).unwrap_or_default();
        [super::recipient::check_contract(own, &profile, compiled.as_deref(), hierarchy.as_ref()), rising].concat()
    })
    .await
}

/// Whether the directory has the account where the way begins. Dates and what they would leave behind are for the
/// roots' shards to say.
async fn check_transfer(context: &Arc<Context>, transfer: &AccountTransferDocument) -> Result<Vec<Problem>, ApiError> {
    let known = directory::memberships(context, std::slice::from_ref(&transfer.account), true).await?;
    let owner = known.iter().flatten().find(|own| own.period.contains(transfer.at)).map(|own| &own.root);
    let message = match owner {
        Some(root) if *root == transfer.from && transfer.from != transfer.to => return Ok(Vec::new()),
        Some(root) => {
            format!(
                "account '{}' {} at {}, not to '{}'",
                transfer.account,
                belongs_to(root),
                transfer.at,
                transfer.from
            )
        }
        None => format!("account '{}' does not belong to any customer at {}", transfer.account, transfer.at),
    };
    let help = format!(
        "find the customer that owns account '{}' on the date of the move, then move the account from that customer",
        transfer.account
    );
    Ok(vec![unknown("from", message, &help)])
}

/// The steps of a job, in their order, under the shard map of now.
pub fn plan(id: &str, documents: &[ParsedDocument], map: &ShardMap) -> JobRow {
    let rows = documents.iter().map(|document| DocumentRow {
        kind: document.kind().to_owned(),
        hash: Bytes::copy_from_slice(&document.hash),
        position: document.position as u32,
        price_changes: document.price_changes.clone(),
        retroactive: document.retroactive,
    });

    // Every document is staged first; its kind decides which steps follow, and on which shards.
    let mut steps = Vec::new();
    for (index, document) in documents.iter().enumerate() {
        let name = document.name();
        let mut step = |kind: StepKind, verb: &str, shard: Option<ShardId>| {
            steps.push(StepRow {
                kind: kind as i32,
                name: format!("{verb} {name}"),
                shard: shard.map(|shard| shard.0),
                document: index as u32,
                state: StepState::Waiting as i32,
                ..StepRow::default()
            });
        };

        step(StepKind::Stage, "stage", None);
        match &document.content {
            Content::Catalogue(_) => {
                step(StepKind::Register, "register", None);
                map.shards().into_iter().for_each(|shard| step(StepKind::Activate, "activate", Some(shard)));
            }
            Content::Hierarchy(hierarchy) => {
                step(StepKind::Hierarchy, "put", Some(map.shard_of(slot_of(hierarchy.root.as_str()))));
                let shards: BTreeSet<ShardId> =
                    members(hierarchy).into_keys().map(|account| map.shard_of(slot_of(&account))).collect();
                shards.into_iter().for_each(|shard| step(StepKind::Directory, "list accounts of", Some(shard)));
            }
            Content::Contract(contract) => {
                step(StepKind::Contract, "put", Some(map.shard_of(slot_of(contract.root.as_str()))));
            }
            Content::Transfer(transfer) => {
                step(StepKind::TransferAccount, "move", Some(map.shard_of(slot_of(transfer.from.as_str()))));
            }
        }
    }

    // A price list is in force for all its customers or for none.
    if let Some(first) = steps.iter().position(|step: &StepRow| step.kind() == StepKind::Register) {
        let name = "ask all shards about the catalogues".to_owned();
        steps.push(StepRow { kind: StepKind::Hold as i32, name, ..steps[first].clone() });
    }

    // Kind by kind, so that steps of a kind can go together: everything is on disk before anything is put.
    steps.sort_by_key(|step| step.kind);
    JobRow { id: id.to_owned(), documents: rows.collect(), steps, ..JobRow::default() }
}

/// Every account that a document speaks of, with its periods of membership. A whole one speaks of root and payers too.
pub fn members(hierarchy: &HierarchyDocument) -> BTreeMap<String, Vec<Period>> {
    let always = Period { from: Timestamp(i64::MIN), until: Timestamp(i64::MAX) };
    let mut members: BTreeMap<String, Vec<Period>> = BTreeMap::new();
    for account in &hierarchy.accounts {
        members.entry(account.id.to_string()).or_default().push(account.period());
    }
    for account in hierarchy.payers().iter().chain([&hierarchy.root]).filter(|_| !hierarchy.partial) {
        members.entry(account.to_string()).or_insert_with(|| vec![always]);
    }
    members
}

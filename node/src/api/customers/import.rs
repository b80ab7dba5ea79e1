//! Customers that come as rows. There is no job: each row goes to the shard of its customer, which has the last word on
//! it, and the same rows again change nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use reckoner_client::files::finding::Source;
use reckoner_client::files::standard::{self, IMPORT_ROWS_MAX};
use reckoner_client::proto::{CustomerRow, ImportRequest, SignUpReply, SignUpVerdict};
use reckoner_shard::account::document::{Close, Grace};
use reckoner_shard::account::tree::Hierarchy;
use reckoner_shard::base::id::{AccountId, CatalogueName, ShardId};
use reckoner_shard::base::problem::Problem;
use reckoner_shard::base::refusal::{Reason, Refusal};
use reckoner_shard::base::time::{CycleId, DAY, Timestamp};
use reckoner_shard::contract::document::ContractDocument;
use reckoner_shard::machine::command::{Command, CommandOutcome, Done, Enrolment};
use reckoner_shard::machine::enrolment::ENROLMENTS_MAX;
use reckoner_shard::placement::slot_of;
use reckoner_shard::pricing::catalogue::Catalogue;

use super::texts;
use crate::apply::job;
use crate::base::error::{ApiError, refusal_out};
use crate::gate::caller::{self, Caller};
use crate::gate::grant::allows;
use crate::routing::context::Context;
use crate::routing::shard_client;

/// Bytes of the standard contracts of one call.
const CONTRACTS_BYTES_MAX: usize = 1 << 20;

/// Pairs of a catalogue and a contract in one call: each is checked, which may take a second.
const TERMS_MAX: usize = 256;

/// How far ahead a customer may begin: its first cycle never changes, so a mistyped year would take its name for good.
const AHEAD_MAX_NS: i64 = 366 * DAY;

/// Whether a customer was created, or why its row is refused.
type Verdict = Result<bool, Refusal>;

/// Catalogue and contract by their names; the contract's is empty for none.
type Terms<'r> = (&'r str, &'r str);

/// Customers of one shard by their terms and first cycle: the position of each row, its name and its day.
type Groups<'r> = BTreeMap<(Terms<'r>, CycleId), Vec<(usize, AccountId, u8)>>;

/// Creates the customer of each row. A row that is refused holds no other up.
pub async fn run(context: &Arc<Context>, caller: &Caller, request: ImportRequest) -> Result<SignUpReply, ApiError> {
    admit(context, caller, &request)?;
    let (close, grace) = cycles_of(&request)?;
    let contracts = contracts_of(context, request.contracts.clone()).await?;
    let canonical: Vec<Vec<u8>> = contracts.values().map(ContractDocument::canonical).collect();
    super::newer_fields::check(context, &Vec::from_iter(canonical.iter().map(Vec::as_slice))).await?;
    let map =
        context.meta.map().ok_or_else(|| ApiError::unavailable("the cluster is still being initialised; try again"))?;

    let latest = Timestamp(caller::now(context).0.saturating_add(AHEAD_MAX_NS));

    // Rows are sorted by shard, and each of their terms is checked once.
    let mut verdicts: Vec<Verdict> = vec![Ok(true); request.rows.len()];
    let mut shards: BTreeMap<ShardId, Groups<'_>> = BTreeMap::new();
    let mut checked: BTreeMap<Terms<'_>, Result<Enrolment, Refusal>> = BTreeMap::new();
    for (at, row) in request.rows.iter().enumerate() {
        let terms = (or(&row.catalogue, &request.catalogue), row.contract.as_str());
        if !checked.contains_key(&terms) && checked.len() < TERMS_MAX {
            checked.insert(terms, enrolment_of(context, terms, &contracts, (close, grace)).await?);
        }
        let too_many = || {
            invalid(format!(
                "the request uses more than {TERMS_MAX} combinations of catalogue and contract; \
                 split it into smaller requests"
            ))
        };
        let customer = customer_of(caller, row, &request, latest).and_then(|customer| {
            checked.get(&terms).ok_or_else(too_many)?.as_ref().map(|_| customer).map_err(Refusal::clone)
        });
        match customer {
            Ok((name, first, day)) => {
                let groups = shards.entry(map.shard_of(slot_of(name.as_str()))).or_default();
                groups.entry((terms, first)).or_default().push((at, name, day));
            }
            Err(refusal) => verdicts[at] = Err(refusal),
        }
    }

    let enrolled = try_join_all(shards.into_iter().map(|(shard, groups)| enrol(context, shard, groups, &checked)));
    for (at, verdict) in enrolled.await?.into_iter().flatten() {
        verdicts[at] = verdict.map_err(|own| Refusal::new(own.reason, caller.hide_others(&own.detail)));
    }
    let refused = verdicts.iter().filter(|verdict| verdict.is_err()).count() as u32;
    let customers = (1..).zip(request.rows).zip(verdicts).map(|((line, row), verdict)| {
        let word = verdict.as_ref().map_or("refused", |is_new| if *is_new { "created" } else { "same" });
        let refusal = verdict.as_ref().err().map(refusal_out);
        SignUpVerdict { line, customer: row.customer, verdict: word.to_owned(), refusal }
    });
    Ok(SignUpReply { customers: customers.collect(), refused })
}

/// What concerns the call as a whole: its size, the caller's grant, the room on disks and in memory.
fn admit(context: &Context, caller: &Caller, request: &ImportRequest) -> Result<(), ApiError> {
    let bytes: usize = request.contracts.iter().map(String::len).sum();
    if request.rows.len() > IMPORT_ROWS_MAX || bytes > CONTRACTS_BYTES_MAX {
        let detail = format!(
            "an import request is limited to {IMPORT_ROWS_MAX} rows and {CONTRACTS_BYTES_MAX} bytes of contracts; \
             split it into smaller requests"
        );
        return Err(Refusal::new(Reason::BatchTooLarge, detail).into());
    }
    let kinds = &caller.grant().documents;
    if !allows(kinds, "Hierarchy") || (!request.contracts.is_empty() && !allows(kinds, "Contract")) {
        return Err(ApiError::forbidden(format!(
            "{} may apply only documents of kind {}",
            caller.name(),
            kinds.join(", ")
        )));
    }
    if context.admission.memory_is_short() {
        let message = format!("node {} has exceeded its memory limit; add nodes, or try again later", context.node);
        return Err(ApiError::rate_limited(message, Duration::from_secs(1)));
    }
    Ok(context.disks.admit(|| context.voters())?)
}

fn cycles_of(request: &ImportRequest) -> Result<(Close, Grace), ApiError> {
    let close = match request.close.as_str() {
        "" | "automatic" => Close::Automatic,
        "manual" => Close::Manual,
        other => {
            return Err(ApiError::invalid(format!(
                "'{other:.32}' is not a valid value for `close`; use `automatic` or `manual`"
            )));
        }
    };
    let grace = Some(&request.grace).filter(|own| !own.is_empty()).map_or(Ok(Grace::default()), |own| own.parse());
    Ok((close, grace.map_err(|error| ApiError::invalid(format!("{error:.200}")))?))
}

async fn contracts_of(context: &Context, texts: Vec<String>) -> Result<BTreeMap<String, ContractDocument>, ApiError> {
    let all = texts.concat();
    let _room = texts::room(context, all.as_bytes())?;
    let source = |(at, text)| Arc::new(Source { name: format!("contracts[{at}]"), text });
    let sources: Vec<Arc<Source>> = texts.into_iter().enumerate().map(source).collect();
    texts::on_worker(context, move || standard::read_all(&sources).map_err(|findings| texts::refusal(&findings))).await
}

/// An enrolment on these terms that has no customers yet, or why nobody can have them.
async fn enrolment_of(
    context: &Arc<Context>,
    (catalogue, contract): Terms<'_>,
    contracts: &BTreeMap<String, ContractDocument>,
    (close, grace): (Close, Grace),
) -> Result<Result<Enrolment, Refusal>, ApiError> {
    let compiled = job::newest_catalogue(context, catalogue).await?;
    let (Ok(catalogue), Some(compiled)) = (CatalogueName::new(catalogue), compiled) else {
        let detail = format!("catalogue '{catalogue:.128}' does not exist; use a name from 'catalogue list'");
        return Ok(Err(Refusal::new(Reason::UnknownCatalogue, detail)));
    };
    let enrolment = Enrolment { catalogue, close, grace, contract: None, first: CycleId::FIRST, customers: Vec::new() };
    if contract.is_empty() {
        return Ok(Ok(enrolment));
    }
    let Some(document) = contracts.get(contract).cloned() else {
        let known: Vec<&str> = contracts.keys().map(String::as_str).collect();
        let detail = format!(
            "the row refers to contract '{contract:.128}', which the import request does not include; the request \
             includes the contracts [{:.200}]",
            known.join(", ")
        );
        return Ok(Err(Refusal::new(Reason::NotFound, detail)));
    };
    texts::on_worker(context, move || Ok(with_contract(enrolment, &document, &compiled))).await
}

fn with_contract(
    enrolment: Enrolment,
    document: &ContractDocument,
    catalogue: &Catalogue,
) -> Result<Enrolment, Refusal> {
    let hierarchy =
        Hierarchy::single(&document.root, &catalogue.name, CycleId::FIRST, enrolment.close, enrolment.grace);
    if let Some(problem) = document.check(Some(catalogue), Some(&hierarchy)).into_iter().find(Problem::is_error) {
        let name = document.name.as_deref().unwrap_or_default();
        return Err(Refusal::new(Reason::InvalidDocument, format!("contract '{name}': {problem}")));
    }
    Ok(Enrolment { contract: Some(document.canonical()), ..enrolment })
}

/// Name, first cycle and first day of a row's customer.
fn customer_of(
    caller: &Caller,
    row: &CustomerRow,
    request: &ImportRequest,
    latest: Timestamp,
) -> Result<(AccountId, CycleId, u8), Refusal> {
    let name = AccountId::new(&row.customer).map_err(|error| invalid(format!("customer: {error}")))?;
    caller.check_customer(&row.customer)?;
    let text = or(&row.since, &request.since);
    let since = text.parse().ok().filter(|since: &Timestamp| since.0 % DAY == 0 && since.check_range("since").is_ok());
    let since = since.ok_or_else(|| {
        invalid(format!(
            "'{text:.40}' is not a valid value for `since`; use the customer's start date, such as 2026-09-18"
        ))
    })?;
    if since > latest {
        return Err(invalid(format!(
            "the start date {text} (`since`) is more than a year in the future; check the year"
        )));
    }
    Ok((name, since.cycle(), ((since.0 - since.cycle().start().0) / DAY + 1) as u8))
}

/// Enrols the customers of one shard; the verdicts of those that were not created.
async fn enrol(
    context: &Arc<Context>,
    shard: ShardId,
    groups: Groups<'_>,
    checked: &BTreeMap<Terms<'_>, Result<Enrolment, Refusal>>,
) -> Result<Vec<(usize, Verdict)>, ApiError> {
    let (groups, mut verdicts) = (Vec::from_iter(groups), Vec::new());
    for part in groups.chunks(ENROLMENTS_MAX) {
        let mut commands = Vec::new();
        for ((terms, first), rows) in part {
            let customers = rows.iter().map(|(_, name, day)| (name.clone(), *day)).collect();
            commands.push(Command::Enrol(Enrolment { first: *first, customers, ..checked[terms].clone()? }));
        }
        for ((_, rows), outcome) in part.iter().zip(shard_client::execute(context, shard, &commands).await?.0) {
            match outcome {
                CommandOutcome::Done(Done::Enrolled { same, refused }) => {
                    verdicts.extend(same.into_iter().map(|at| (rows[at as usize].0, Ok(false))));
                    verdicts.extend(refused.into_iter().map(|(at, refusal)| (rows[at as usize].0, Err(refusal))));
                }
                CommandOutcome::Refused(refusal) => {
                    verdicts.extend(rows.iter().map(|row| (row.0, Err(refusal.clone()))))
                }
                other => {
                    return Err(ApiError::unavailable(format!(
                        "unexpected response from the shard to a customer import: {other:?}"
                    )));
                }
            }
        }
    }

    // A slot that moves or a catalogue that changes is no verdict on a row: the caller sends them all again.
    match verdicts.iter().find_map(|(_, verdict)| verdict.as_ref().err().filter(|own| own.reason.heals())) {
        Some(refusal) => Err(ApiError::unavailable(refusal.detail.clone())),
        None => Ok(verdicts),
    }
}

fn or<'t>(own: &'t str, default: &'t str) -> &'t str {
    if own.is_empty() { default } else { own }
}

fn invalid(detail: String) -> Refusal {
    Refusal::new(Reason::InvalidValue, detail)
}

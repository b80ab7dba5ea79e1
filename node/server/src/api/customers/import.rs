//! Customers that come as rows. There is no job: each row goes to the shard of its customer, which has the last word on
//! it, and the same rows again change nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use prost::Message as _;
use reckoner_cluster::apply::upgrade;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::shard_client;
use reckoner_core::account::document::{Close, Grace};
use reckoner_core::base::id::{AccountId, ShardId};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::Feature;
use reckoner_core::base::time::CycleId;
use reckoner_core::parties::profile::{CustomerProfile, ProfileChange};
use reckoner_core::placement::slot_of;
use reckoner_files::documents::standard::IMPORT_ROWS_MAX;
use reckoner_runtime::error::{ApiError, refusal_out};
use reckoner_sdk::proto::{
    CreateCustomerRequest, CustomerRow, ImportCustomersRequest, ImportRequest, SignUpReply, SignUpVerdict,
};
use reckoner_sdk::wire::profiles::{IMPORT_BYTES_MAX, sign_up_fields};
use reckoner_shard::machine::command::{Command, CommandOutcome, Done, Enrolment, SignUpDates};
use reckoner_shard::machine::customers::enrolment::ENROLMENTS_MAX;

use super::import_dates::{DateReader, RowDates};
use super::import_terms::{Terms, TermsTable};
use crate::access::caller::{self, Caller};
use crate::access::grant::allows;

/// Bytes of the standard contracts of one call.
const CONTRACTS_BYTES_MAX: usize = 1 << 20;

/// Whether a customer was created, or why its row is refused.
type Verdict = Result<bool, Refusal>;

/// A valid row.
struct NewCustomer {
    /// Its position in the request.
    at: usize,
    name: AccountId,
    start: RowDates,
    fields: ProfileChange,
}

/// Customers of one shard, by the position of their terms and by their first cycle and time zone.
type Groups = BTreeMap<(usize, CycleId, Option<String>), Vec<NewCustomer>>;

/// Signs one customer up. Returns whether it is new.
pub async fn one(context: &Arc<Context>, caller: &Caller, row: CreateCustomerRequest) -> Result<bool, ApiError> {
    let mut request = ImportCustomersRequest::default();
    request.rows.push(row);
    Ok(create(context, caller, &request, true).await?.remove(0)?)
}

/// Imports rows without profiles or plans.
pub async fn run(context: &Arc<Context>, caller: &Caller, request: ImportRequest) -> Result<SignUpReply, ApiError> {
    let ImportRequest { catalogue, since, close, grace, contracts, rows } = request;
    let rows = rows.into_iter().map(|CustomerRow { customer, since, contract, catalogue }| CreateCustomerRequest {
        customer,
        since,
        contract,
        catalogue,
        ..CreateCustomerRequest::default()
    });
    many(context, caller, ImportCustomersRequest { catalogue, since, close, grace, contracts, rows: rows.collect() })
        .await
}

/// Creates the customer of each row. A row that is refused holds no other up.
pub async fn many(
    context: &Arc<Context>,
    caller: &Caller,
    request: ImportCustomersRequest,
) -> Result<SignUpReply, ApiError> {
    let verdicts = create(context, caller, &request, false).await?;
    let refused = verdicts.iter().filter(|verdict| verdict.is_err()).count() as u32;
    let customers = (1..).zip(request.rows).zip(verdicts).map(|((line, row), verdict)| {
        let word = verdict.as_ref().map_or("refused", |is_new| if *is_new { "created" } else { "same" });
        let refusal = verdict.as_ref().err().map(refusal_out);
        SignUpVerdict { line, customer: row.customer, verdict: word.to_owned(), refusal }
    });
    Ok(SignUpReply { customers: customers.collect(), refused })
}

async fn create(
    context: &Arc<Context>,
    caller: &Caller,
    request: &ImportCustomersRequest,
    is_single: bool,
) -> Result<Vec<Verdict>, ApiError> {
    admit(context, caller, request)?;
    let (mut table, map) = (TermsTable::new(context, &request.contracts).await?, shard_client::map(context)?);
    let dates = DateReader::new(caller::now(context), is_single);
    let has_plan_months = upgrade::is_supported(context, Feature::PlanMonths).await;

    // Rows are sorted by shard, and each of their terms is checked once.
    let mut verdicts: Vec<Verdict> = vec![Ok(true); request.rows.len()];
    let mut shards: BTreeMap<ShardId, Groups> = BTreeMap::new();
    for (at, row) in request.rows.iter().enumerate() {
        let checked = async {
            let name = AccountId::new(&row.customer).map_err(|error| invalid(format!("customer: {error}")))?;
            caller.check_customer(&row.customer)?;
            let (fields, terms) = (sign_up_fields(row)?, terms_of(row, request)?);
            let (profile, catalogue) = (CustomerProfile::default().changed(&fields)?, table.catalogue(terms).await?);
            let start = dates.read(row, or(&row.since, &request.since), &catalogue)?;
            let by_plan_month = has_plan_months && (start.needs_plan_months || !row.contract.is_empty());
            let terms = table.position_of(Terms { by_plan_month, ..terms }, catalogue, start.first, profile).await?;
            Ok(((terms, start.first, start.zone.zone().map(str::to_owned)), NewCustomer { at, name, start, fields }))
        };
        match checked.await {
            Ok((group, customer)) => {
                let groups = shards.entry(map.shard_of(slot_of(customer.name.as_str()))).or_default();
                groups.entry(group).or_default().push(customer);
            }
            Err(ApiError::Refused(refusal)) if !refusal.reason.heals() => verdicts[at] = Err(refusal),
            Err(error) => return Err(error),
        }
    }

    let is_start_implied = is_single && request.rows[0].since.is_empty();
    table.enrolments.iter_mut().for_each(|enrolment| enrolment.is_start_implied = is_start_implied);
    let enrolled = shards.into_iter().map(|(shard, groups)| enrol((context, caller), shard, groups, &table.enrolments));
    for (at, verdict) in try_join_all(enrolled).await?.into_iter().flatten() {
        verdicts[at] = verdict.map_err(|own| Refusal::new(own.reason, caller.hide_others(&own.detail)));
    }
    Ok(verdicts)
}

fn has_dates(rows: &[NewCustomer]) -> bool {
    rows.iter().any(|row| row.start.dates != SignUpDates::default())
}

fn has_profiles(rows: &[NewCustomer]) -> bool {
    rows.iter().any(|row| row.fields != ProfileChange::default())
}

/// Rejects a token that is restricted to other kinds of document.
pub fn check_kind(caller: &Caller, kind: &str) -> Result<(), ApiError> {
    let kinds = &caller.grant().documents;
    if allows(kinds, kind) {
        return Ok(());
    }
    Err(ApiError::forbidden(format!("{} may apply only documents of kind {}", caller.name(), kinds.join(", "))))
}

/// What concerns the call as a whole: its size, the caller's grant, the room on disks and in memory.
fn admit(context: &Context, caller: &Caller, request: &ImportCustomersRequest) -> Result<(), ApiError> {
    let bytes: usize = request.contracts.iter().map(String::len).sum();
    if request.rows.len() > IMPORT_ROWS_MAX || bytes > CONTRACTS_BYTES_MAX {
        let detail = format!(
            "an import request is limited to {IMPORT_ROWS_MAX} rows and {CONTRACTS_BYTES_MAX} bytes of contracts; \
             split it into smaller requests"
        );
        return Err(Refusal::new(Reason::BatchTooLarge, detail).into());
    }
    if request.rows.iter().map(CreateCustomerRequest::encoded_len).sum::<usize>() > IMPORT_BYTES_MAX {
        let detail = format!("the rows exceed the limit of {IMPORT_BYTES_MAX} bytes; split them into several requests");
        return Err(Refusal::new(Reason::BatchTooLarge, detail).into());
    }
    cycles_of(&request.close, &request.grace).map_err(|refusal| ApiError::invalid(refusal.detail))?;
    check_kind(caller, "Hierarchy")?;
    if !request.contracts.is_empty() || request.rows.iter().any(|row| !row.plan.is_empty() || !row.contract.is_empty())
    {
        check_kind(caller, "Contract")?;
    }
    if context.admission.memory_is_short() {
        let message = format!("node {} has exceeded its memory limit; add nodes, or try again later", context.node);
        return Err(ApiError::rate_limited(message, Duration::from_secs(1)));
    }
    Ok(context.disks.admit(|| context.voters())?)
}

fn terms_of<'r>(row: &'r CreateCustomerRequest, request: &'r ImportCustomersRequest) -> Result<Terms<'r>, Refusal> {
    let cycles = cycles_of(or(&row.close, &request.close), or(&row.grace, &request.grace))?;
    let catalogue = or(&row.catalogue, &request.catalogue);
    Ok(Terms {
        catalogue,
        contract: &row.contract,
        plan: &row.plan,
        seats: &row.seats,
        at_once: row.at_once,
        by_plan_month: false,
        wave: row.wave.trim(),
        cycles,
    })
}

fn cycles_of(close: &str, grace: &str) -> Result<(Close, Grace), Refusal> {
    let close = match close {
        "" | "automatic" => Close::Automatic,
        "manual" => Close::Manual,
        other => {
            return Err(invalid(format!(
                "'{other:.32}' is not a valid value for `close`; use `automatic` or `manual`"
            )));
        }
    };
    let grace = Some(grace).filter(|own| !own.is_empty()).map_or(Ok(Grace::default()), |own| own.parse());
    Ok((close, grace.map_err(|error| invalid(format!("{error:.200}")))?))
}

/// Enrols the customers of one shard; the verdicts of those that were not created.
async fn enrol(
    (context, caller): (&Arc<Context>, &Caller),
    shard: ShardId,
    groups: Groups,
    enrolments: &[Enrolment],
) -> Result<Vec<(usize, Verdict)>, ApiError> {
    let (groups, mut verdicts) = (Vec::from_iter(groups), Vec::new());
    for part in groups.chunks(ENROLMENTS_MAX) {
        let mut commands = Vec::new();
        for ((terms, first, _), rows) in part {
            let customers = rows.iter().map(|row| (row.name.clone(), row.start.day)).collect();
            let profiles =
                if has_profiles(rows) { rows.iter().map(|row| row.fields.clone()).collect() } else { Vec::new() };
            let command = Command::Enrol(Enrolment {
                first: *first,
                customers,
                profiles,
                zone: rows[0].start.zone.clone(),
                dates: if has_dates(rows) { rows.iter().map(|row| row.start.dates).collect() } else { Vec::new() },
                ..enrolments[*terms].clone()
            });
            commands.push(caller.audited(&rows[0].name, command));
        }
        for ((_, rows), outcome) in part.iter().zip(shard_client::execute(context, shard, &commands).await?.0) {
            match outcome {
                CommandOutcome::Done(Done::Enrolled { same, refused }) => {
                    verdicts.extend(same.into_iter().map(|at| (rows[at as usize].at, Ok(false))));
                    verdicts.extend(refused.into_iter().map(|(at, refusal)| (rows[at as usize].at, Err(refusal))));
                }
                CommandOutcome::Refused(refusal) => {
                    verdicts.extend(rows.iter().map(|row| (row.at, Err(refusal.clone()))))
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

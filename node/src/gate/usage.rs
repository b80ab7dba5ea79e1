//! Rows of usage at the gate: under whose name, how many, and of which customers. gRPC and HTTP both come here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_client::proto::Position;
use reckoner_shard::base::id::AccountId;
use reckoner_shard::base::refusal::{Reason, Refusal};
use reckoner_shard::base::time::{Period, Timestamp};
use reckoner_shard::machine::command::Verdict;

use super::caller::Caller;
use crate::base::error::ApiError;
use crate::routing::context::Context;
use crate::routing::directory;
use crate::routing::rows::{self, Row};

/// Admits so many rows of one call, which may be of several producers, by their number and the caller's rate.
pub fn admit(caller: &Caller, rows: usize) -> Result<(), ApiError> {
    rows::check_count(rows)?;
    caller.take_records(rows as u32)
}

/// Counts admitted rows of one producer as far as the caller may send them, and answers a verdict for each. `bytes` is
/// their size.
pub async fn push(
    context: &Arc<Context>,
    caller: &Caller,
    (producer, epoch): (&str, Option<u64>),
    mut rows: Vec<Row>,
    bytes: usize,
) -> Result<(Vec<Verdict>, Vec<Position>), ApiError> {
    caller.check_producer(producer)?;
    if epoch.is_some() {
        caller.check_numbering()?;
    }
    let _permit = context.admission_of_rows.admit(rows.len() as u32, bytes, None)?;
    if caller.is_confined() {
        refuse_foreign(context, caller, &mut rows).await?;
    }
    rows::push(context, producer, epoch, &rows).await
}

/// What a caller is told of an account that is nobody's, or somebody else's.
pub fn unknown_account(account: &str, at: Timestamp) -> Refusal {
    Refusal::new(
        Reason::UnknownAccount,
        format!("account '{account}' does not belong to any known customer at {at}; create the account first"),
    )
}

/// The directory is asked afresh: a cache would let a former owner send usage for an account that has moved.
async fn refuse_foreign(context: &Arc<Context>, caller: &Caller, rows: &mut [Row]) -> Result<(), ApiError> {
    let accounts: BTreeSet<&AccountId> =
        rows.iter().flat_map(|row| &row.record).map(|record| &record.account).collect();
    let accounts: Vec<AccountId> = accounts.into_iter().cloned().collect();
    let known = directory::memberships(context, &accounts, true).await?;
    let known: BTreeMap<_, _> = accounts.iter().zip(known).collect();
    for row in rows {
        let Ok(record) = &row.record else { continue };
        let until = record.end.unwrap_or(record.start).max(Timestamp(record.start.0.saturating_add(1)));
        let time = Period { from: record.start, until };
        let mut owners = known[&record.account].iter().filter(|own| own.period.overlaps(&time)).peekable();
        if owners.peek().is_none() || !owners.all(|own| caller.may_see(own.root.as_str())) {
            row.record = Err(unknown_account(record.account.as_str(), record.start));
        }
    }
    Ok(())
}

//! The offboarding service, which ends, deletes and erases customers. Each call applies one command and then does
//! follow-up work that is safe to repeat, so repeating an interrupted call completes it.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_cluster::background::archive::erasure;
use reckoner_cluster::background::receivables::provider_book::change_tables;
use reckoner_cluster::metadata::access_rows::{Change, TokenIds};
use reckoner_cluster::metadata::commerce::CommerceChange;
use reckoner_cluster::replica::commitments;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::shard_client;
use reckoner_core::base::id::{AccountId, ShardId};
use reckoner_core::base::money::Money;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_core::base::wide::Rounding;
use reckoner_core::placement::slot_of;
use reckoner_ledger::day::Day;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::rpc::offboarding::Offboarding;
use reckoner_sdk::proto::{
    DeleteCustomerRequest, EndCustomerReply, EndCustomerRequest, EraseCustomerRequest, Grant, RemovalReply,
};
use reckoner_sdk::task;
use reckoner_shard::machine::command::{COMMANDS_MAX, Command, CommandOutcome, Done};
use reckoner_shard::machine::offboarding::request::{OffboardingAction, OffboardingRequest};
use reckoner_shard::machine::query::View;
use tokio::time::{Instant, sleep};
use tonic::{Request, Response, Status};

use super::retained_data;
use crate::access::audit;
use crate::access::caller::{self, Caller};
use crate::api::admin::access::{AccessService, is_link};
use crate::api::invoicing::bills::deadline_of;
use crate::api::invoicing::{close, issued};
use crate::api::wire;

/// Serves the calls of `offboarding.proto`.
pub struct OffboardingService(pub Arc<Context>);

impl Offboarding for OffboardingService {
    async fn end(&self, request: Request<EndCustomerRequest>) -> Result<Response<EndCustomerReply>, Status> {
        let (deadline, request) = (deadline_of(request.metadata()), request.into_inner());
        let (root, action) = (wire::account_in(&request.customer)?, action_in(&request)?);
        if request.confirm != Some(true) {
            check_no_commitment_is_due(&self.0, &root, action, request.confirm.is_none()).await?;
        }
        Ok(Response::new(end(&self.0, &root, action, deadline).await?))
    }

    async fn delete(&self, request: Request<DeleteCustomerRequest>) -> Result<Response<RemovalReply>, Status> {
        let (deadline, (caller, request)) = (deadline_of(request.metadata()), caller::split(request)?);
        Ok(Response::new(remove(&self.0, &caller, &request.customer, OffboardingAction::Delete, deadline).await?))
    }

    async fn erase(&self, request: Request<EraseCustomerRequest>) -> Result<Response<RemovalReply>, Status> {
        let (deadline, (caller, request)) = (deadline_of(request.metadata()), caller::split(request)?);
        Ok(Response::new(remove(&self.0, &caller, &request.customer, OffboardingAction::Erase, deadline).await?))
    }
}

fn action_in(request: &EndCustomerRequest) -> Result<OffboardingAction, ApiError> {
    match (request.on.as_str(), request.withdraw) {
        ("", false) => Ok(OffboardingAction::EndNow),
        ("", true) => Ok(OffboardingAction::WithdrawEnd),
        (_, true) => Err(ApiError::invalid("`on` and `withdraw` cannot be combined; to move an end, send only `on`")),
        (on, false) => {
            let day = on.parse::<Timestamp>().ok().filter(|at| at.0 % DAY == 0);
            let invalid =
                || ApiError::invalid(format!("'{on:.40}' is not a valid end date; use a date such as 2026-12-11"));
            Ok(OffboardingAction::EndOn(Day::of(day.ok_or_else(invalid)?)))
        }
    }
}

async fn view_of(context: &Arc<Context>, root: &AccountId) -> Result<Arc<View>, ApiError> {
    Ok(wire::read_of(context, root, None).await?.1.view)
}

/// Rejects an end that would make a commitment charge more than it does if the customer stays. A running year is
/// owed in any case, so a caller that `accepts_running_year` is stopped only by later ones.
async fn check_no_commitment_is_due(
    context: &Arc<Context>,
    root: &AccountId,
    action: OffboardingAction,
    accepts_running_year: bool,
) -> Result<(), ApiError> {
    let view = view_of(context, root).await?;
    if !view.root(root)?.may_have_commitment() {
        return Ok(());
    }
    let Some((last, day)) = view.new_end(root, action, view.stamp.max(caller::now(context)))? else { return Ok(()) };
    if !view.is_committed_in(root, last)? {
        return Ok(());
    }
    let (currency, charges) = commitments::early_end(context, (&view, root), (last, day)).await?;
    if charges.values().all(|charge| accepts_running_year && charge.remaining_years.is_zero()) {
        return Ok(());
    }

    let digits =
        |amount: Money| amount.round(currency.minor_unit() as i32, Rounding::HalfUp).unwrap_or(amount).digits(currency);
    let total = digits(Money(charges.values().map(|charge| charge.total().0).sum()));
    let parts = Vec::from_iter(charges.iter().map(|(clause, charge)| {
        let (shortfall, years) = (digits(charge.shortfall), digits(charge.remaining_years));
        format!("commitment {clause} charges {shortfall} for the running year and {years} for the remaining years")
    }));
    let detail = format!(
        "ending customer '{root}' on {} makes {total} {currency} due before prepayments and tax, if no more usage \
         arrives: {}; nothing was changed; to end the customer, repeat the request with `confirm`",
        day.date(),
        parts.join(", and ")
    );
    Err(Refusal::new(Reason::ConfirmationRequired, detail).with_next_step(NextStep::ConfirmEnd).into())
}

/// Applies the action once the bills that are being computed for the customer are issued.
async fn execute(
    context: &Arc<Context>,
    root: &AccountId,
    action: OffboardingAction,
    deadline: Instant,
) -> Result<Done, ApiError> {
    let command = [Command::Offboard(OffboardingRequest { root: root.clone(), action })];
    loop {
        let (_, mut outcomes, _) = shard_client::execute_in(context, slot_of(root.as_str()), &command).await?;
        match outcomes.pop().ok_or_else(|| ApiError::unavailable("the shard returned no result"))? {
            CommandOutcome::Done(done) => return Ok(done),
            CommandOutcome::Refused(own) if own.reason == Reason::CloseOldestFirst && Instant::now() < deadline => {
                sleep(close::LOOK_INTERVAL).await;
            }
            CommandOutcome::Refused(refusal) => return Err(refusal.into()),
        }
    }
}

async fn end(
    context: &Arc<Context>,
    root: &AccountId,
    action: OffboardingAction,
    deadline: Instant,
) -> Result<EndCustomerReply, ApiError> {
    let open = view_of(context, root).await?.cycles(root)?.open;
    execute(context, root, action, deadline).await?;
    let view = view_of(context, root).await?;
    let cycles = view.cycles(root)?;
    if let OffboardingAction::EndOn(day) = action {
        check_end_date(&view, root, day)?;
    }
    let Some((day, last)) = cycles.ends_on.zip(cycles.last()) else {
        return Ok(EndCustomerReply { state: "active".to_owned(), ..EndCustomerReply::default() });
    };
    let reply = |state: &str, bills| EndCustomerReply {
        state: state.to_owned(),
        ends_on: day.date().to_string(),
        last_cycle: last.to_string(),
        bills,
    };
    if action != OffboardingAction::EndNow && !cycles.has_ended() && cycles.calendar.local(view.stamp) < day {
        return Ok(reply("scheduled", Vec::new()));
    }

    let mut bills = Vec::new();
    for cycle in (open.min(last).ordinal()..=last.ordinal()).filter_map(CycleId::from_ordinal) {
        let closed = close::one(context, root, cycle, deadline).await.map_err(|error| match error {
            ApiError::Refused(refusal) if refusal.reason == Reason::Unbillable => {
                let detail =
                    format!("the customer ends on {}, but its final bill waits: {}", day.date(), refusal.detail);
                Refusal::new(refusal.reason, detail).into()
            }
            other => other,
        });
        if closed?.state != "issued" {
            return Ok(reply("closing", bills));
        }
        for bill in issued::of_cycle(context, &*view_of(context, root).await?, root, cycle).await? {
            bills.push(issued::summary(context, root, &bill).await?);
        }
    }
    check_end_date(&*view_of(context, root).await?, root, Day::of(day))?;
    Ok(reply("ended", bills))
}

fn check_end_date(view: &View, root: &AccountId, day: Day) -> Result<(), Refusal> {
    if view.cycles(root)?.ends_on.map(Day::of) == Some(day) {
        return Ok(());
    }
    let detail = format!("another request changed the end date of customer '{root}' at the same time; check its date");
    Err(Refusal::new(Reason::VersionConflict, detail))
}

/// Deletes or erases a customer.
async fn remove(
    context: &Arc<Context>,
    caller: &Caller,
    customer: &str,
    action: OffboardingAction,
    deadline: Instant,
) -> Result<RemovalReply, ApiError> {
    let root = wire::account_in(customer)?;
    let is_deletion = action == OffboardingAction::Delete;
    if is_deletion {
        check_no_charges(context, &root).await?;
        tokens_of(context, customer).await?;
    }
    let done = execute(context, &root, action, deadline).await?;
    if is_deletion {
        // The next customer of this name must not inherit access, even if the caller hangs up now.
        let revoked = task::spawn(revoke_access(context.clone(), customer.to_owned())).await;
        revoked.map_err(|error| ApiError::unavailable(error.to_string()))??;
    }
    let links = AccessService(context.clone()).revoke_links_of(caller, customer).await?.len() as u32;
    let view = view_of(context, &root).await?;
    release_accounts(context, &view, &root).await?;
    if action == OffboardingAction::Erase {
        erasure::expedite(context, &root).await;
    }

    let verdict = match action {
        _ if done == Done::Unchanged && links == 0 => "same",
        OffboardingAction::Delete => "deleted",
        _ => "erased",
    };
    let payment_methods = if let Done::Count(count) = done { count } else { 0 };
    let remains = retained_data::list(context, &view, &root);
    Ok(RemovalReply { verdict: verdict.to_owned(), payment_methods, links, remains })
}

/// Rejects the deletion of a customer whose fees or minimums are not billed yet. The shard checks usage and bills.
async fn check_no_charges(context: &Arc<Context>, root: &AccountId) -> Result<(), ApiError> {
    let read = wire::read_of(context, root, None).await?.1;
    let Ok(cycles) = read.view.cycles(root) else { return Ok(()) };
    let now = caller::now(context);
    for cycle in cycles.counting(now).filter(|cycle| *cycle <= cycles.calendar.cycle_at(now)) {
        let estimates = issued::estimate(context, &read, root, "", Some(cycle)).await?;
        if estimates.iter().any(|(_, bill)| bill.payable > Money::ZERO) {
            let detail = format!(
                "customer '{root}' cannot be deleted, because it has unbilled charges in {cycle}; end it, and then \
                 erase its personal data"
            );
            return Err(Refusal::new(Reason::InUse, detail).with_next_step(NextStep::EndCustomer).into());
        }
    }
    Ok(())
}

/// The ids of the tokens that name a customer. Rejects one that other customers need too.
async fn tokens_of(context: &Arc<Context>, customer: &str) -> Result<Vec<String>, ApiError> {
    let names = |grant: &Grant| !is_link(grant) && grant.customers.iter().any(|name| name == customer);
    let tokens = AccessService(context.clone()).live(names).await?;
    if let Some(shared) =
        tokens.iter().find(|token| token.grant.as_ref().is_some_and(|grant| grant.customers.len() > 1))
    {
        let detail = format!(
            "customer '{customer}' cannot be deleted, because token '{}' names it with other customers and would reach \
             the next customer of this name; replace that token first",
            shared.name
        );
        return Err(Refusal::new(Reason::InUse, detail).into());
    }
    Ok(tokens.into_iter().map(|token| token.id).collect())
}

/// Revokes the tokens and removes the webhook endpoints of a deleted customer.
async fn revoke_access(context: Arc<Context>, customer: String) -> Result<(), ApiError> {
    let ids = tokens_of(&context, &customer).await?;
    if !ids.is_empty() {
        audit::change(&context, Change::Revoke(TokenIds { ids })).await?;
    }
    let state = context.meta.state();
    for (name, _) in state.commerce().endpoints.iter().filter(|(_, endpoint)| endpoint.customer == customer) {
        change_tables(&context, &CommerceChange::RemoveEndpoint(name.clone())).await?;
    }
    Ok(())
}

/// Removes the accounts of a deleted customer from the directory, which is spread over all shards.
async fn release_accounts(context: &Arc<Context>, view: &View, root: &AccountId) -> Result<(), ApiError> {
    let accounts = view.slot(slot_of(root.as_str())).map(|data| data.deleted_accounts(root)).unwrap_or_default();
    let mut by_shard: BTreeMap<ShardId, Vec<Command>> = BTreeMap::new();
    for account in accounts.into_iter().filter(|account| *account != root) {
        let command = Command::PutDirectory { account: account.clone(), root: root.clone(), periods: Vec::new() };
        by_shard.entry(shard_client::shard_of(context, slot_of(account.as_str()))?).or_default().push(command);
    }
    for (shard, commands) in by_shard {
        for entry in commands.chunks(COMMANDS_MAX) {
            for outcome in shard_client::execute(context, shard, entry).await?.0 {
                // A conflict means that the account was released before and is now a customer of its own.
                if let CommandOutcome::Refused(refusal) = outcome
                    && refusal.reason != Reason::VersionConflict
                {
                    return Err(refusal.into());
                }
            }
        }
    }
    Ok(())
}

//! Making bills on demand: the close of a cycle of one hierarchy, interim bills and corrections.
//! The steps after the first are the cycle clock's; here they are only waited for, so repeating a call is
//! harmless and goes on where the last one was.

use std::sync::Arc;
use std::time::Duration;

use reckoner_cluster::apply::upgrade::is_behind;
use reckoner_cluster::metadata::numbering::PAUSED;
use reckoner_cluster::replica::actor::Read;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::recall;
use reckoner_cluster::routing::shard_client::{self, Freshness};
use reckoner_core::base::id::{AccountId, ShardId};
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::CycleId;
use reckoner_core::placement::slot_of;
use reckoner_raft::machine::Position;
use reckoner_rating::invoicing::cycle::{BillingRun, Late, Status};
use reckoner_rating::invoicing::kind::{Cause, CreditedUsage, Kind};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{CloseReply, Freshness as WireFreshness};
use reckoner_shard::machine::command::{Command, CommandOutcome, Done};
use reckoner_shard::machine::query::View;
use tokio::time::{Instant, sleep};

use super::{issued, numbers};
use crate::api::wire;

/// How often a waiting call looks; a fold of a small hierarchy takes less.
pub(in crate::api) const LOOK_INTERVAL: Duration = Duration::from_millis(5);

/// How often a refund checks whether its shard has switched to a newer machine version.
const UPGRADE_INTERVAL: Duration = Duration::from_millis(100);

/// Closes a cycle of one hierarchy and waits for its bills until `deadline`.
pub async fn one(
    context: &Arc<Context>,
    root: &AccountId,
    cycle: CycleId,
    deadline: Instant,
) -> Result<CloseReply, ApiError> {
    let slot = slot_of(root.as_str());
    let read = shard_client::read(context, shard_client::shard_of(context, slot)?, Some(slot), Freshness::AtLeast(0));
    let cut = Command::cut(read.await?.view.machine, root.clone(), cycle, true);
    made(context, root, cycle, &cut, deadline).await
}

/// Bills what is known of a cycle and has no bill yet, and waits for the bills until `deadline`.
pub async fn extra(
    context: &Arc<Context>,
    root: &AccountId,
    (cycle, credit_notes): (CycleId, &str),
    deadline: Instant,
) -> Result<CloseReply, ApiError> {
    let cause = match credit_notes {
        "" => Cause::Asked,
        "same" => Cause::Decided(CreditedUsage::Same),
        "separate" => Cause::Decided(CreditedUsage::Separate),
        _ => return Err(ApiError::invalid("`credit_notes` must be `same` or `separate`")),
    };
    if cause != Cause::Asked
        && !Rules::of(read_upgraded(context, root, deadline).await?.view.machine).holds_credited_usage
    {
        return Err(ApiError::invalid("`credit_notes` needs every node to run this release; finish the upgrade first"));
    }
    let run = Command::StartBillingRun { root: root.clone(), cycle, cause };
    match made(context, root, cycle, &run, deadline).await {
        // Nothing is left to bill. A call that is repeated after its answer was lost must not look like a failure.
        Err(ApiError::Refused(refusal)) if refusal.reason == Reason::CycleClosed => {
            Ok(CloseReply { state: "issued".to_owned(), ..CloseReply::default() })
        }
        made => made,
    }
}

/// Reads a customer. Right after an upgrade its shard is about to switch to newer rules, and a credit note cannot be
/// corrected, so the read waits for that.
pub(in crate::api) async fn read_upgraded(
    context: &Arc<Context>,
    root: &AccountId,
    deadline: Instant,
) -> Result<Read, ApiError> {
    let slot = slot_of(root.as_str());
    let shard = shard_client::shard_of(context, slot)?;
    let mut read = shard_client::read(context, shard, Some(slot), Freshness::Linearizable).await?;
    while is_behind(context, read.view.machine).await {
        if Instant::now() + UPGRADE_INTERVAL >= deadline {
            return Err(ApiError::unavailable("the shard is being upgraded, so nothing was issued; try again"));
        }
        sleep(UPGRADE_INTERVAL).await;
        read = shard_client::read(context, shard, Some(slot), Freshness::Linearizable).await?;
    }
    Ok(read)
}

/// Proposes a cut or a billing run, and waits for its bills until `deadline`.
pub(super) async fn made(
    context: &Arc<Context>,
    root: &AccountId,
    cycle: CycleId,
    command: &Command,
    deadline: Instant,
) -> Result<CloseReply, ApiError> {
    // The command is repeated while its cycle has to be recalled into memory or other bills are ahead of it.
    let slot = slot_of(root.as_str());
    let (mut command, mut was_busy) = (command.clone(), true);
    let (mut read, index, ended_grace) = loop {
        let (shard, outcomes, position) =
            shard_client::execute_in(context, slot, std::slice::from_ref(&command)).await?;
        let read = read_on(context, root, (shard, position)).await?;
        match outcomes.into_iter().next() {
            Some(CommandOutcome::Done(Done::Cut { index, ended_grace, .. })) => break (read, index, ended_grace),
            // It is closed, and has left memory.
            Some(CommandOutcome::Done(Done::Unchanged)) => break (read, 0, false),
            Some(CommandOutcome::Refused(refusal))
                if refusal.reason == Reason::ResourceExhausted && Instant::now() < deadline =>
            {
                match command {
                    // The shard has been upgraded meanwhile.
                    Command::Cut { .. } | Command::CutDue { .. } => {
                        command = Command::cut(read.2.machine, root.clone(), cycle, true)
                    }
                    _ => recall::recall(context, root, cycle).await?,
                }
            }
            Some(CommandOutcome::Refused(refusal)) => {
                // Other bills of the hierarchy are on their way: their turn is a matter of moments, and may just have
                // come.
                let may_wait = refusal.reason == Reason::CloseOldestFirst && Instant::now() < deadline;
                let is_busy = is_busy(&read.2, root);
                if !may_wait || !(is_busy || was_busy) {
                    return Err(refusal.into());
                }
                was_busy = is_busy;
                sleep(LOOK_INTERVAL).await;
            }
            other => {
                return Err(ApiError::unavailable(format!(
                    "unexpected response from the shard to {command:?}: {other:?}"
                )));
            }
        }
    };

    // The cycle clock drives the remaining steps; this call only polls for the bills.
    let run = matches!(command, Command::StartBillingRun { .. }).then_some(index);
    loop {
        let (shard, position, view) = &read;
        let out = |state: &str, bills| CloseReply {
            state: state.to_owned(),
            bills,
            unpriced_series: view.unpriced_series(root, cycle),
            grace_until_ns: grace_end(view, root, cycle).filter(|_| ended_grace),
            position: Some(wire::position_out(*shard, *position, context.meta.state().epoch())),
            returned_to_prepayment: None,
        };

        let is_made = match run {
            None => view.cycle_status(root, cycle)? == Status::Issued,
            Some(index) => view.cycles(root)?.run.as_ref().is_none_or(|running| running.index != index),
        };
        // What was cut is taken back where its bills cannot be made.
        view.cycles(root)?.check_billable(cycle, view.stamp)?;
        // Shortfall bills and corrections that follow from these bills are waited for too, as long as there is time.
        let cycles = view.cycles(root)?;
        let is_due =
            |(own, late): (&CycleId, &Late)| late.due && *own < cycles.open && !cycles.is_unbillable(*own, view.stamp);
        let follows = |run: &BillingRun| matches!(run.cause, Cause::Late | Cause::Shortfall);
        let has_more =
            cycles.late.iter().any(is_due) || cycles.run.as_ref().is_some_and(follows) || view.owes_shortfall(root)?;
        // A correction whose cycle cannot be loaded would keep the caller waiting in vain.
        let is_stuck = match cycles.late.iter().find(|late| is_due(*late)) {
            Some((due, _)) if is_made && cycles.is_stored(*due) => recall::recall(context, root, *due).await.is_err(),
            _ => false,
        };
        if is_made && (!has_more || is_stuck || Instant::now() >= deadline) {
            let mut summaries = Vec::new();
            let mut bills = issued::of_cycle(context, view, root, cycle).await?;
            bills.retain(|bill| bill.run == run || (run.is_none() && bill.kind == Kind::Shortfall));
            let later =
                cycles.off_cycle.iter().map(|own| &own.run).filter(|own| own.cycle > cycle && own.cause == Cause::Late);
            let asked = cycles
                .off_cycle_of(cycle)
                .map(|own| &own.run)
                .find(|own| Some(own.index) == run && own.cause.takes_late_usage());
            for follower in later.filter(|own| asked.is_some_and(|asked| (own.at, own.index) > (asked.at, asked.index)))
            {
                let all = issued::of_cycle(context, view, root, follower.cycle).await?;
                bills.extend(all.into_iter().filter(|bill| bill.run == Some(follower.index)));
            }
            for bill in &bills {
                summaries.push(issued::summary(context, root, bill).await?);
            }
            return Ok(out("issued", summaries));
        }

        // A timeout is not an error, since the close continues without the caller.
        if Instant::now() >= deadline {
            if numbers::is_blocking(context) {
                return Err(ApiError::unavailable(PAUSED));
            }
            return Ok(out("closing", Vec::new()));
        }
        sleep(LOOK_INTERVAL).await;
        read = read_on(context, root, (read.0, read.1)).await?;
    }
}

/// A read of a hierarchy that sees what an earlier one saw, in whatever shard it is by now.
async fn read_on(
    context: &Arc<Context>,
    root: &AccountId,
    (shard, seen): (ShardId, Position),
) -> Result<(ShardId, Position, Arc<View>), ApiError> {
    let at_least = Some(wire::position_out(shard, seen, context.meta.state().epoch()));
    let (now, read) = wire::read_of(context, root, Some(WireFreshness { at_least })).await?;
    let position = if now == shard { read.position.max(seen) } else { read.position };
    Ok((now, position, read.view))
}

/// Whether bills of the hierarchy are on their way, or the counters of a cycle out of memory.
fn is_busy(view: &View, root: &AccountId) -> bool {
    view.is_busy(root).unwrap_or(false)
}

fn grace_end(view: &View, root: &AccountId, cycle: CycleId) -> Option<i64> {
    let hierarchy = view.hierarchy(root).ok()?;
    Some(hierarchy.calendar.instants(cycle).until.0.saturating_add(hierarchy.grace.nanoseconds()))
}

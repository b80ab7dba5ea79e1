//! Advances the clock of a test node day by day, and waits each day until the background loops have nothing left to do.

use std::sync::Arc;
use std::time::Duration;

use reckoner_cluster::background::receivables::provider_book;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{DAY, Timestamp};
use reckoner_runtime::clock::Clock as _;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::test_clock::{TestClock, TimedLoop};
use reckoner_sdk::proto::rpc::test_clock::TestClock as TestClockCalls;
use reckoner_sdk::proto::{AdvanceTestClockRequest, ShowTestClockRequest, TestClockReply};
use reckoner_shard::machine::command::Command;
use tokio::time::{Instant, sleep};
use tonic::{Request, Response, Status};

use crate::api::invoicing::bills::deadline_of;

/// After this, a call answers that it is still running.
const PATIENCE: Duration = Duration::from_secs(20);

const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The clock cannot go back, so a mistyped year is rejected.
const DAYS_MAX: i64 = 5 * 366;

pub struct TestClockService(pub Arc<Context>);

impl TestClockCalls for TestClockService {
    async fn show(&self, _request: Request<ShowTestClockRequest>) -> Result<Response<TestClockReply>, Status> {
        Ok(Response::new(reply(&self.0, clock_of(&self.0)?, true)))
    }

    async fn advance(&self, request: Request<AdvanceTestClockRequest>) -> Result<Response<TestClockReply>, Status> {
        let (clock, deadline) = (clock_of(&self.0)?, deadline_of(request.metadata()).min(Instant::now() + PATIENCE));
        let _turn = clock.advancing.lock().await;
        let to = target_of(&request.get_ref().to, clock.now())?;
        let is_done = advance(&self.0, clock, to, deadline).await?;
        Ok(Response::new(reply(&self.0, clock, is_done)))
    }
}

fn clock_of(context: &Context) -> Result<&TestClock, ApiError> {
    let detail =
        "this node has no test clock; only a node with the setting `test_clock` and a new data directory has one";
    context.test_clock.as_deref().ok_or_else(|| Refusal::new(Reason::NotFound, detail).into())
}

fn target_of(text: &str, now: Timestamp) -> Result<Timestamp, ApiError> {
    if text.is_empty() {
        return Ok(now);
    }
    let to: Timestamp = text.parse().map_err(|why| ApiError::invalid(format!("to: {why}")))?;
    // The clock keeps running, so a repeated call names a time that has just passed.
    if to.0 < now.0 - DAY {
        return Err(ApiError::invalid(format!("to: the test clock is already at {}, and cannot go back", now.date())));
    }
    if to.0 > now.0 + DAYS_MAX * DAY {
        return Err(ApiError::invalid(format!("to: one call advances at most five years from {}", now.date())));
    }
    Ok(to)
}

/// Stops at each midnight, so that every bill, payment attempt and reminder gets its own day. Returns true at
/// the target.
async fn advance(
    context: &Arc<Context>,
    clock: &TestClock,
    to: Timestamp,
    deadline: Instant,
) -> Result<bool, ApiError> {
    loop {
        if !wait_until_idle(context, clock, deadline).await {
            return Ok(false);
        }
        let now = clock.now();
        if now >= to {
            break;
        }
        let midnight = Timestamp((now.0.div_euclid(DAY) + 1) * DAY);
        let unwritten = |error| ApiError::unavailable(format!("the test clock cannot be saved: {error}"));
        clock.jump(midnight.min(to)).map_err(unwritten)?;
    }
    // Some reads take their time from a shard's latest entry.
    for shard in context.shards.all() {
        shard.command(&[Command::Tick]).await.map_err(|error| ApiError::of_group(error, shard.id().0, 0))?;
    }
    Ok(true)
}

/// One loop can make work for another that has just reported, so all must be idle in two rounds in a row.
async fn wait_until_idle(context: &Arc<Context>, clock: &TestClock, deadline: Instant) -> bool {
    loop {
        let busy_checks = clock.busy_checks();
        let has_notices = read_provider_notices(context).await;
        if !(run_round(context, clock, deadline).await && run_round(context, clock, deadline).await) {
            return false;
        }
        if !has_notices && clock.busy_checks() == busy_checks {
            return true;
        }
    }
}

/// Returns whether there were any. A provider that is down does not hold the clock up, so a test can simulate one.
async fn read_provider_notices(context: &Arc<Context>) -> bool {
    let after = context.meta.state().commerce().book_read;
    provider_book::read_page(context, after).await.is_ok_and(|progress| progress.has_more)
}

/// Wakes the loops until each has been idle once. Returns false at the deadline.
async fn run_round(context: &Context, clock: &TestClock, deadline: Instant) -> bool {
    clock.begin_round();
    while Instant::now() < deadline {
        let shards = context.shards.all();
        let mut is_idle = !shards.is_empty() && shards.len() >= context.meta.state().replicas().len();
        for shard in shards {
            for (timed_loop, wake) in [(TimedLoop::Billing, shard.wake()), (TimedLoop::Collection, &context.books_wake)]
            {
                if !clock.was_idle(shard.id(), timed_loop) {
                    is_idle = false;
                    wake.notify_one();
                }
            }
        }
        if is_idle {
            return true;
        }
        sleep(POLL_INTERVAL).await;
    }
    false
}

fn reply(context: &Context, clock: &TestClock, is_done: bool) -> TestClockReply {
    let mut reply = TestClockReply {
        now_ns: clock.now().0,
        state: if is_done { "done" } else { "running" }.to_owned(),
        payment_provider: context.config.payment_provider.clone().unwrap_or_default(),
        ..Default::default()
    };
    if !is_done {
        let mut reasons = context.shards.all().into_iter().map(|shard| shard.waiting_bills().load().reason.clone());
        reply.waiting_for = reasons.find(|reason| !reason.is_empty()).unwrap_or_default();
    }
    reply
}

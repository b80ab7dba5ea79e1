//! Moves the audit log out of the cluster metadata, and removes it when its retention ends.
//!
//! Every node builds the next page from its own copy of the metadata and stores it. The metadata group's leader seals
//! the page once a majority of the voters has it. A node that missed a page fetches it from the others.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::time::{DAY, Timestamp};
use reckoner_core::content::ContentId;
use tokio::time::{Instant, sleep};

use crate::background::moves::rebalancer;
use crate::metadata::access_rows::{AccessChange, AuditPageRow, Change, ExpireAudit};
use crate::metadata::command::Command;
use crate::peers::{calls, clock_sync, contents};
use crate::routing::context::Context;

const INTERVAL: Duration = Duration::from_millis(500);

/// The pause after a failure.
const RETRY: Duration = Duration::from_secs(5);

/// Between two checks that all pages are on this disk. Each check also verifies one page.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// An expired page is deleted by the second sweep, so a backup that has listed it can still read it.
const SWEEP_INTERVAL: Duration = Duration::from_secs(3_600);

/// Runs for as long as the node does.
pub async fn run(context: Weak<Context>) {
    let now = Instant::now();
    let mut archive = Archive { fetched_through: 0, checks: 0, checked_at: now, swept_at: now };
    let mut pause = INTERVAL;
    loop {
        sleep(pause).await;
        let Some(context) = context.upgrade() else { return };
        let Some(result) = context.stopping.run_until_cancelled(archive.look(&context)).await else { return };
        pause = result.unwrap_or_else(|reason| {
            tracing::warn!(reason, "could not archive the audit log; retrying");
            RETRY
        });
    }
}

struct Archive {
    /// The last entry of the newest page that this node has looked for.
    fetched_through: u64,
    checks: usize,
    checked_at: Instant,
    swept_at: Instant,
}

impl Archive {
    /// Returns the pause before the next look.
    async fn look(&mut self, context: &Arc<Context>) -> Result<Duration, String> {
        self.fetch(context).await;
        if self.swept_at.elapsed() >= SWEEP_INTERVAL {
            self.swept_at = Instant::now();
            sweep(context).await?;
        }
        // Expiry comes first, because it frees a disk that is too full for the next page.
        if context.meta.leads() {
            expire(context).await?;
        }
        if context.meta.state().access().log().next_page_length().is_some() {
            seal(context).await?;
        }
        Ok(INTERVAL)
    }

    /// Fetches the pages that were sealed since the last look, and at each check any that are missing or damaged.
    async fn fetch(&mut self, context: &Arc<Context>) {
        let state = context.meta.state();
        let all = state.access().log().pages_after(0);
        if !all.is_empty() && self.checked_at.elapsed() >= CHECK_INTERVAL {
            (self.fetched_through, self.checks, self.checked_at) = (0, self.checks + 1, Instant::now());
            // Reading repairs a damaged page. One that stays damaged counts as missing below.
            let _ = contents::read(context, all[self.checks % all.len()].content()).await;
        }
        let pages = state.access().log().pages_after(self.fetched_through);
        let Some(newest) = pages.last() else { return };
        let wanted: Vec<ContentId> = pages.iter().map(AuditPageRow::content).collect();
        let missing = contents::bring(context, wanted).await.len();
        if missing > 0 {
            tracing::warn!(missing, "no reachable node has a copy of some pages of the audit log");
        }
        self.fetched_through = newest.last;
    }
}

async fn seal(context: &Arc<Context>) -> Result<(), String> {
    let state = context.meta.state();
    if !state.access().log().is_retained() {
        return if context.meta.leads() { propose(context, Change::RetainAudit(())).await } else { Ok(()) };
    }
    let Some((page, bytes)) = state.access().log().next_page() else { return Ok(()) };
    let id = page.content();
    contents::in_store(context, move |bills| {
        if !bills.missing(&[id])?.is_empty() {
            bills.put(vec![(id, bytes)])?;
        }
        bills.flush()
    })
    .await?;
    if !context.meta.leads() {
        return Ok(());
    }

    let (voters, mut copies) = (voters(context), 0);
    for voter in &voters {
        let Some(address) = state.address(*voter) else { continue };
        if *voter == context.node || contents::is_at(context, address, id).await {
            copies += 1;
        }
        if copies * 2 > voters.len() {
            return propose(context, Change::SealAudit(page)).await;
        }
    }
    Ok(())
}

async fn expire(context: &Arc<Context>) -> Result<(), String> {
    let (state, retention_days) = (context.meta.state(), context.config.audit_retention_days);
    let expired_at = |now: Timestamp| state.access().log().last_entry_before(cutoff(now, retention_days)?);
    if expired_at(context.clock.now()).is_none() {
        return Ok(());
    }
    // One wrong clock must not erase the log.
    let voters = voters(context);
    let reading = clock_sync::read_closely(context, &voters).await;
    let Some(now) = reading.filter(|reading| reading.is_trusted).map(|reading| reading.now) else { return Ok(()) };
    let Some(through) = expired_at(now) else { return Ok(()) };
    let at_ns = now.0 - now.0 % 1_000_000;
    propose(context, Change::ExpireAudit(ExpireAudit { through, at_ns, retention_days })).await
}

/// Entries from before this time have expired. `None` if they are kept forever.
fn cutoff(now: Timestamp, retention_days: u32) -> Option<Timestamp> {
    (retention_days > 0).then(|| Timestamp(now.0.saturating_sub(i64::from(retention_days).saturating_mul(DAY))))
}

/// Deletes the files of expired pages.
async fn sweep(context: &Arc<Context>) -> Result<(), String> {
    // A node that lags does not know all pages that it stores, so it waits for the next sweep.
    if calls::latest_map(context).await.is_err() {
        return Ok(());
    }
    let state = context.meta.state();
    let next = state.access().log().next_page().map(|(page, _)| page.content());
    let needed: BTreeSet<Hash> = state.access().contents().into_iter().chain(next).map(|id| id.hash).collect();
    let deleted = contents::in_store(context, move |bills| bills.sweep_audit_pages(&needed)).await?;
    if deleted > 0 {
        tracing::info!(deleted, "deleted expired pages of the audit log");
    }
    Ok(())
}

fn voters(context: &Context) -> BTreeSet<u64> {
    context.meta.group().status().voters.iter().map(|node| node.0).collect()
}

async fn propose(context: &Arc<Context>, change: Change) -> Result<(), String> {
    let proposed = rebalancer::propose(context, Command::Access(AccessChange { change: Some(change) })).await;
    proposed.map(drop).map_err(|error| error.words().1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_retention_of_zero_or_of_centuries_expires_nothing() {
        let now = Timestamp(100 * DAY);
        assert_eq!([0, 30].map(|days| cutoff(now, days)), [None, Some(Timestamp(70 * DAY))]);
        assert!(cutoff(now, u32::MAX).unwrap() < Timestamp::FIRST);
    }
}

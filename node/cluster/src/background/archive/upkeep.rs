//! The loop on the leader of the metadata group that copies, erases and deletes the files of the usage archive.
//!
//! It does one of these at a time, so a copy cannot bring back what an erasure has removed.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::FutureExt as _;
use tokio::time::{Instant, sleep};

use super::{copy, erasure, location, retention};
use crate::metadata::usage_archive::ArchiveSetting;
use crate::routing::context::Context;
use crate::store::usage_archive::UpkeepState;

const INTERVAL: Duration = Duration::from_millis(250);

/// The pause after a failure doubles from the first value up to the second.
const RETRY_DELAYS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// Late usage can bring a deleted cycle's folder back, so the cycles are listed this often.
const RETENTION_INTERVAL: Duration = Duration::from_secs(3_600);

/// When a kind of work may run next.
#[derive(Default)]
struct Timer {
    due_at: Option<Instant>,
    delay: Duration,
}

impl Timer {
    fn is_due(&self) -> bool {
        self.due_at.is_none_or(|at| at <= Instant::now())
    }

    fn schedule(&mut self, has_failed: bool, after_success: Duration) {
        self.delay = if has_failed { (self.delay * 2).clamp(RETRY_DELAYS.0, RETRY_DELAYS.1) } else { Duration::ZERO };
        self.due_at = Some(Instant::now() + if has_failed { self.delay } else { after_success });
    }
}

/// The timers for one version of the setting.
#[derive(Default)]
struct Schedule {
    version: u64,
    copy: Timer,
    erasure: Timer,
    retention: Timer,
    /// The oldest cycle that retention kept at its latest run.
    first_kept: Option<u32>,
}

pub async fn run(context: &Weak<Context>) {
    let mut schedule = Schedule::default();
    while let Some(context) = context.upgrade() {
        let setting = location::own_setting(&context).ok().filter(|_| context.meta.leads());
        let version = setting.as_ref().map_or(0, |setting| setting.version);
        if version != schedule.version {
            schedule = Schedule { version, ..Schedule::default() };
            *context.usage_archive.upkeep.lock() = UpkeepState::default();
        }
        if let Some(setting) = setting {
            tokio::select! {
                biased;
                () = schedule.work(&context, &setting) => (),
                () = superseded(&context, version) => (),
            }
        }
        drop(context);
        sleep(INTERVAL).await;
    }
}

/// Returns when this node has lost the leadership, or the operator has changed the setting.
async fn superseded(context: &Context, version: u64) {
    while context.meta.leads() && context.meta.state().usage_archive().is_some_and(|now| now.version == version) {
        sleep(INTERVAL).await;
    }
}

impl Schedule {
    async fn work(&mut self, context: &Arc<Context>, setting: &ArchiveSetting) {
        let shared = &context.usage_archive;
        if !setting.pending_copies.is_empty() && self.copy.is_due() {
            let has_failed = !copy::run_all(context, setting).await;
            self.copy.schedule(has_failed, Duration::ZERO);
            // The copy may have brought expired cycles.
            self.retention = Timer::default();
        }

        if self.erasure.is_due() && shared.erasure_requests.notified().now_or_never().is_some() {
            let failure = erasure::run(context, setting).await.err();
            failure.iter().for_each(|reason| tracing::warn!(reason, "could not erase usage properties; retrying"));
            self.erasure.schedule(failure.is_some(), Duration::ZERO);
            shared.upkeep.lock().erasure_failure = failure;
        }

        let first_kept = retention::first_kept(context.clock.now().cycle(), setting.keep_months);
        if let Some(cycle) = first_kept.filter(|_| self.retention.is_due() || first_kept != self.first_kept) {
            let obstacle = retention::run(context, setting, cycle).await.err();
            self.retention.schedule(obstacle.is_some(), RETENTION_INTERVAL);
            (self.first_kept, shared.upkeep.lock().retention_obstacle) = (first_kept, obstacle);
        }
    }
}

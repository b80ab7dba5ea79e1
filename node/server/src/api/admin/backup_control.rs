//! The backups service: reports and starts scheduled backups, and pauses jobs while a backup makes its snapshots.

use std::sync::Arc;
use std::time::Duration;

use reckoner_cluster::peers::calls;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_raft::error::Error;
use reckoner_runtime::clock::{Clock as _, SystemClock};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::rpc::backups::Backups;
use reckoner_sdk::proto::{BackupReply, BackupSchedule, PauseJobsRequest, ShowBackupsRequest, StartBackupRequest};
use tokio::time::{Instant, sleep};
use tonic::{Request, Response, Status};

use super::backup;

/// How long one call waits for the running jobs and slot moves.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

const DRAIN_INTERVAL: Duration = Duration::from_millis(5);

pub(crate) struct BackupsService(pub Arc<Context>);

impl Backups for BackupsService {
    async fn show(&self, _: Request<ShowBackupsRequest>) -> Result<Response<BackupSchedule>, Status> {
        check_leader(&self.0)?;
        Ok(Response::new(schedule(&self.0)))
    }

    async fn start(&self, _: Request<StartBackupRequest>) -> Result<Response<BackupSchedule>, Status> {
        check_leader(&self.0)?;
        if self.0.backups.location.is_none() {
            let detail = format!(
                "node {} has no `backup_to` setting; set it to a folder or a bucket on every node, and restart them",
                self.0.node
            );
            return Err(ApiError::from(Refusal::new(Reason::NotFound, detail)).into());
        }
        // The reply's time has to precede the backup's.
        let mut reply = schedule(&self.0);
        (self.0.backups.progress.lock().is_requested, reply.running) = (true, true);
        Ok(Response::new(reply))
    }

    async fn pause_jobs(&self, request: Request<PauseJobsRequest>) -> Result<Response<BackupReply>, Status> {
        check_leader(&self.0)?;
        if request.get_ref().end {
            self.0.turns.end_pause();
            return Ok(Response::new(BackupReply::default()));
        }
        Ok(Response::new(pause(&self.0).await?))
    }
}

/// Redirects the caller to the leader of the metadata group.
pub(super) fn check_leader(context: &Context) -> Result<(), ApiError> {
    if context.meta.leads() {
        return Ok(());
    }
    let leader = context.meta.group().status().leader.filter(|(node, _)| node.0 != context.node);
    Err(ApiError::of_group(Error::NotLeader { leader }, 0, context.meta.state().epoch()))
}

fn schedule(context: &Context) -> BackupSchedule {
    let (progress, mut reply) = (context.backups.progress.lock().clone(), BackupSchedule::default());
    reply.location = context.backups.location.as_ref().map(ToString::to_string).unwrap_or_default();
    (reply.now_ns, reply.running) = (SystemClock.now().0, progress.is_requested || progress.is_running);
    reply.last = progress.last;
    if let Some((at, error)) = progress.failure {
        (reply.failed_at_ns, reply.error) = (Some(at), error);
    }
    reply
}

async fn pause(context: &Arc<Context>) -> Result<BackupReply, ApiError> {
    // A job that cannot proceed prevents the backup anyway, so other jobs are not kept waiting for it.
    let state = context.meta.state();
    if !state.jobs().iter().any(|job| !job.ended() && context.waits.of(&job.id).is_some()) {
        context.turns.pause();
    }
    calls::latest_map(context).await?;

    let deadline = Instant::now() + DRAIN_TIMEOUT;
    loop {
        // A job keeps its turn until the metadata has it, so this order misses none.
        let is_opening = context.turns.is_awaited();
        let state = context.meta.state();
        let busy = backup::work_in_progress(&state).or(is_opening.then(|| "a job is being checked".to_owned()));
        if busy.is_none() || Instant::now() >= deadline {
            return Ok(BackupReply { busy: busy.unwrap_or_default(), ..backup::layout(context, &state)? });
        }
        sleep(DRAIN_INTERVAL).await;
    }
}

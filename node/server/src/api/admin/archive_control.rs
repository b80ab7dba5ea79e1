//! The service that sets, shows and stops the usage archive.

use std::sync::Arc;

use futures::future::join_all;
use reckoner_cluster::background::archive::outboxes;
use reckoner_cluster::background::archive::setting::{self, SettingChange};
use reckoner_cluster::peers::calls;
use reckoner_cluster::routing::context::Context;
use reckoner_runtime::internal::OutboxRequest;
use reckoner_sdk::proto::rpc::usage_archive::UsageArchive;
use reckoner_sdk::proto::{ArchiveStatus, SetArchiveRequest, ShowArchiveRequest, StopArchiveRequest};
use tonic::{Request, Response, Status};

use super::backup_control::check_leader;
use super::warnings;

pub(crate) struct UsageArchiveService(pub Arc<Context>);

impl UsageArchive for UsageArchiveService {
    async fn show(&self, _: Request<ShowArchiveRequest>) -> Result<Response<ArchiveStatus>, Status> {
        check_leader(&self.0)?;
        calls::latest_map(&self.0).await?;
        Ok(Response::new(status(&self.0).await))
    }

    async fn set(&self, request: Request<SetArchiveRequest>) -> Result<Response<ArchiveStatus>, Status> {
        check_leader(&self.0)?;
        let change = setting::set(&self.0, request.get_ref()).await?;
        Ok(Response::new(status_after(&self.0, change).await))
    }

    async fn stop(&self, _: Request<StopArchiveRequest>) -> Result<Response<ArchiveStatus>, Status> {
        check_leader(&self.0)?;
        let change = setting::stop(&self.0).await?;
        Ok(Response::new(status_after(&self.0, change).await))
    }
}

async fn status_after(context: &Arc<Context>, change: SettingChange) -> ArchiveStatus {
    let mut status = status(context).await;
    status.changed = change.is_changed;
    status.warnings.extend(change.warning);
    status
}

async fn status(context: &Arc<Context>) -> ArchiveStatus {
    let (state, mut status) = (context.meta.state(), ArchiveStatus::default());
    let Some(setting) = state.usage_archive() else { return status };
    (status.location, status.recording) = (setting.location.clone(), setting.is_recording);
    (status.keep_months, status.inherited) = (setting.keep_months, !setting.belongs_to(context.cluster));
    for source in &setting.pending_copies {
        let mut copy = context.usage_archive.upkeep.lock().copies.get(source).cloned().unwrap_or_default();
        copy.source = source.clone();
        status.copies.push(copy);
    }

    let shards = outboxes::all_shards(context).into_iter();
    let outboxes = join_all(shards.map(|shard| outboxes::ask(context, shard, OutboxRequest::default())));
    let (outboxes, reports) = tokio::join!(outboxes, warnings::collect_reports(context));
    status.warnings = warnings::of_archive(context, &reports);
    for outbox in outboxes {
        match outbox {
            Ok(outbox) => {
                status.waiting_rows += outbox.waiting_rows;
                status.waiting_since_ns = status.waiting_since_ns.into_iter().chain(outbox.waiting_since_ns).min();
                status.published_rows += outbox.published_rows;
                status.pending_erasures += outbox.erasures.len() as u64;
            }
            Err(why) => status.warnings.push(format!("the numbers of rows are incomplete: {why}")),
        }
    }
    status
}

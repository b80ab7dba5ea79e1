//! The documents service: jobs that apply catalogues, hierarchies and contracts, and the calls that read them back.

use std::sync::Arc;
use std::time::Duration;

use reckoner_client::proto::documents_client::DocumentsClient;
use reckoner_client::proto::documents_server::Documents;
use reckoner_client::proto::{
    ApplyReply, ApplyRequest, BlobReply, BlobRequest, DocumentsReply, DocumentsRequest, JobReply, JobRequest, JobStep,
    ListAccountsReply, ListAccountsRequest, ListCataloguesReply, ListCataloguesRequest, ShowAccountReply,
    ShowAccountRequest, ShowCatalogueReply, ShowCatalogueRequest,
};
use reckoner_shard::base::refusal::{Reason, Refusal};
use tokio::time::{Instant, timeout};
use tonic::{Request, Response, Status, async_trait};

use super::accounts::AccountReader;
use super::catalogue::CatalogueReader;
use crate::apply::job;
use crate::base::error::{ApiError, refusal_out};
use crate::peers::blobs;
use crate::peers::calls::{self};
use crate::peers::channel::PeerChannel;
use crate::routing::context::Context;
use crate::store::content::Hash;
use crate::tables::command::{Command, JobRow, OpenJob, StepState};

/// The longest that a job is waited for in one call.
const JOB_WAIT_MAX: Duration = Duration::from_secs(50);

/// How long a forwarded call may take.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a job waits for slots on their way: as long as they may take.
const MOVES_PATIENCE: Duration = Duration::from_secs(12);

/// Longest id of a job, in bytes.
const JOB_ID_BYTES_MAX: usize = 128;

/// The service of documents.
pub struct DocumentsService(pub Arc<Context>);

impl DocumentsService {
    /// The meta group's leader, when it is another node.
    fn meta_elsewhere(&self) -> Result<Option<DocumentsClient<PeerChannel>>, ApiError> {
        if self.0.meta.leads() {
            return Ok(None);
        }
        let (_, address) = self
            .0
            .meta
            .leader()
            .filter(|(node, _)| *node != self.0.node)
            .ok_or_else(|| ApiError::unavailable("nobody leads the meta group now; try again"))?;
        let client = DocumentsClient::new(calls::channel(&self.0, &address)?)
            .max_decoding_message_size(calls::MESSAGE_BYTES_MAX)
            .max_encoding_message_size(calls::MESSAGE_BYTES_MAX);
        Ok(Some(client))
    }

    /// Opens a job here, on the meta group's leader: everything is checked before anything is kept.
    async fn open_job(&self, request: ApplyRequest) -> Result<ApplyReply, ApiError> {
        let context = &self.0;
        let id = request.job;
        if id.is_empty() || id.len() > JOB_ID_BYTES_MAX {
            return Err(ApiError::invalid(format!("a job's id has 1 to {JOB_ID_BYTES_MAX} bytes; choose one")));
        }
        let documents = job::parse(request.documents)?;
        let _turn = context.turns.wait();
        // A leader of late may not have applied yet what one before it recorded.
        calls::latest_map(context).await?;
        self.no_moves().await?;
        let map = context.meta.map().ok_or_else(|| ApiError::unavailable("the cluster is being founded; try again"))?;
        let state = context.meta.state();
        if state.job(&id).is_none() {
            // The document of a price list that the cluster has may have been lost: here it is again.
            let is_known = |hash: &Hash| state.catalogues().iter().any(|row| row.hash == hash.as_slice());
            for document in documents.iter().filter(|document| is_known(&document.hash)) {
                blobs::keep(context, document.hash, document.bytes.clone()).await?;
            }
            job::check(context, &documents).await?;
        }
        for document in &documents {
            blobs::keep(context, document.hash, document.bytes.clone()).await?;
        }
        let command = Command::OpenJob(OpenJob { job: Some(job::plan(&id, &documents, &map)) });
        let outcome = context.meta.propose(command).await;
        let outcome = outcome.map_err(|error| ApiError::of_group(error, 0, map.epoch))?;
        if let Some(reason) = Reason::from_number(outcome.refusal as u8) {
            return Err(Refusal::new(reason, outcome.detail).into());
        }
        Ok(ApplyReply { job: id })
    }

    /// Waits until no slot is on its way: the steps of a job go to the shards that have the slots now.
    async fn no_moves(&self) -> Result<(), ApiError> {
        let mut seen = self.0.meta.watch();
        let settled = timeout(MOVES_PATIENCE, seen.wait_for(|state| state.moves().is_empty())).await;
        let late = || ApiError::unavailable("slots are on their way between shards; try again");
        settled.map_err(|_| late())?.map(|_| ()).map_err(|_| late())
    }

    fn job_out(&self, job: &JobRow) -> JobReply {
        let next = job.next_step();
        let waits = self.0.waits.of(&job.id);
        let steps: Vec<JobStep> = job
            .steps
            .iter()
            .enumerate()
            .map(|(at, step)| {
                let refused = Reason::from_number(step.refusal as u8);
                let waiting = if Some(at) == next { waits.clone().unwrap_or_default() } else { String::new() };
                JobStep {
                    name: step.name.clone(),
                    state: state_word(step.state()).to_owned(),
                    detail: if step.state() == StepState::Waiting { waiting } else { step.detail.clone() },
                    refusal: refused.map(|reason| refusal_out(&Refusal::new(reason, step.detail.clone()))),
                    shard: step.shard,
                    document: job.documents.get(step.document as usize).map(|document| document.position),
                }
            })
            .collect();
        let refused = job.steps.iter().any(|step| step.state() == StepState::Refused);
        let state = match (next, refused) {
            (Some(_), _) => "running",
            (None, true) => "refused",
            (None, false) => "done",
        };
        JobReply { state: state.to_owned(), steps }
    }
}

#[async_trait]
impl Documents for DocumentsService {
    async fn apply(&self, request: Request<ApplyRequest>) -> Result<Response<ApplyReply>, Status> {
        if let Some(mut leader) = self.meta_elsewhere()? {
            let mut forwarded = Request::new(request.into_inner());
            forwarded.set_timeout(FORWARD_TIMEOUT);
            return leader.apply(forwarded).await;
        }
        let voters = || self.0.meta.group().status().voters.iter().map(|node| node.0).collect();
        self.0.disks.admit(voters).map_err(ApiError::from)?;
        Ok(Response::new(self.open_job(request.into_inner()).await?))
    }

    async fn job(&self, request: Request<JobRequest>) -> Result<Response<JobReply>, Status> {
        let request = request.into_inner();
        if let Some(mut leader) = self.meta_elsewhere()? {
            return leader.job(request).await;
        }
        // A job that was opened under the leader before is no unknown one.
        calls::latest_map(&self.0).await?;
        let deadline = Instant::now() + Duration::from_millis(request.wait_ms.into()).min(JOB_WAIT_MAX);
        let mut seen = self.0.meta.watch();
        loop {
            let state = seen.borrow_and_update().clone();
            let Some(job) = state.job(&request.job) else {
                let detail = format!("there is no job '{}', or it ended long ago", request.job);
                return Err(ApiError::Refused(Refusal::new(Reason::NotFound, detail)).into());
            };
            let left = deadline.saturating_duration_since(Instant::now());
            // Nothing changes any more on a node whose meta group has stopped.
            if job.ended() || left.is_zero() || !matches!(timeout(left, seen.changed()).await, Ok(Ok(()))) {
                let state = self.0.meta.state();
                let job = state.job(&request.job).unwrap_or(job);
                return Ok(Response::new(self.job_out(job)));
            }
        }
    }

    async fn list_accounts(
        &self,
        request: Request<ListAccountsRequest>,
    ) -> Result<Response<ListAccountsReply>, Status> {
        Ok(Response::new(AccountReader(&self.0).list(request.into_inner()).await?))
    }

    async fn show_account(&self, request: Request<ShowAccountRequest>) -> Result<Response<ShowAccountReply>, Status> {
        Ok(Response::new(AccountReader(&self.0).show(request.into_inner()).await?))
    }

    async fn show_documents(&self, request: Request<DocumentsRequest>) -> Result<Response<DocumentsReply>, Status> {
        Ok(Response::new(AccountReader(&self.0).documents(request.into_inner()).await?))
    }

    async fn list_catalogues(
        &self,
        request: Request<ListCataloguesRequest>,
    ) -> Result<Response<ListCataloguesReply>, Status> {
        Ok(Response::new(CatalogueReader(&self.0).list(request.into_inner()).await?))
    }

    async fn show_catalogue(
        &self,
        request: Request<ShowCatalogueRequest>,
    ) -> Result<Response<ShowCatalogueReply>, Status> {
        Ok(Response::new(CatalogueReader(&self.0).show(request.into_inner()).await?))
    }

    async fn blob(&self, request: Request<BlobRequest>) -> Result<Response<BlobReply>, Status> {
        Ok(Response::new(CatalogueReader(&self.0).blob(request.into_inner()).await?))
    }
}

fn state_word(state: StepState) -> &'static str {
    match state {
        StepState::Waiting => "waiting",
        StepState::Done => "done",
        StepState::Refused => "refused",
    }
}

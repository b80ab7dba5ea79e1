//! The documents service: jobs that apply catalogues, hierarchies and contracts, and the calls that read them back.

use std::sync::Arc;

use reckoner_cluster::routing::context::Context;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::rpc::documents::Documents;
use reckoner_sdk::proto::{
    ApplyReply, ApplyRequest, ApplyTextRequest, BlobReply, BlobRequest, DocumentsReply, DocumentsRequest, EffectReply,
    EffectRequest, ImportRequest, JobReply, JobRequest, ListAccountsReply, ListAccountsRequest, ListCataloguesReply,
    ListCataloguesRequest, ListJobsReply, ListJobsRequest, MoveAccountRequest, PutCatalogueRequest, PutContractRequest,
    PutCustomerReply, PutDocumentRequest, ShowAccountReply, ShowAccountRequest, ShowCatalogueReply,
    ShowCatalogueRequest, SignUpReply, SignUpRequest, SubmitRequest,
};
use tonic::{Request, Response, Status};

use super::accounts::AccountReader;
use super::catalogue::CatalogueReader;
use super::{changes, creation, import, jobs, sign_up, texts};
use crate::access::caller::{self, Caller};
use crate::api::invoicing::overview;

/// The service of documents.
pub struct DocumentsService(pub Arc<Context>);

impl DocumentsService {
    async fn run(&self, caller: &Caller, request: SubmitRequest) -> Result<JobReply, ApiError> {
        jobs::unless_refused(changes::submit(&self.0, caller, request).await?)
    }
}

impl Documents for DocumentsService {
    async fn apply(&self, request: Request<ApplyRequest>) -> Result<Response<ApplyReply>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(jobs::start(&self.0, &caller, request).await?))
    }

    async fn apply_text(&self, request: Request<ApplyTextRequest>) -> Result<Response<JobReply>, Status> {
        let (caller, ApplyTextRequest { text, job, wait_ms, retroactive }) = caller::split_conditional(request)?;
        let _room = texts::room(&self.0, &text)?;
        let documents = texts::all(&self.0, text).await?.stated;
        Ok(Response::new(self.run(&caller, SubmitRequest { job, documents, wait_ms, retroactive }).await?))
    }

    async fn effect(&self, request: Request<EffectRequest>) -> Result<Response<EffectReply>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(overview::effect(&self.0, &caller, request).await?))
    }

    async fn list_jobs(&self, _request: Request<ListJobsRequest>) -> Result<Response<ListJobsReply>, Status> {
        Ok(Response::new(jobs::list(&self.0).await?))
    }

    async fn put_catalogue(&self, request: Request<PutCatalogueRequest>) -> Result<Response<JobReply>, Status> {
        let (caller, PutCatalogueRequest { name, text, job, wait_ms }) = caller::split_conditional(request)?;
        let _room = texts::room(&self.0, &text)?;
        let documents = texts::one(&self.0, text, "Catalogue", "name", name).await?.stated;
        Ok(Response::new(self.run(&caller, SubmitRequest { job, documents, wait_ms, retroactive: false }).await?))
    }

    async fn put_contract(&self, request: Request<PutContractRequest>) -> Result<Response<JobReply>, Status> {
        let (caller, PutContractRequest { customer, text, job, wait_ms, retroactive }) =
            caller::split_conditional(request)?;
        let _room = texts::room(&self.0, &text)?;
        let documents = texts::one(&self.0, text, "Contract", "customer", customer).await?.stated;
        Ok(Response::new(self.run(&caller, SubmitRequest { job, documents, wait_ms, retroactive }).await?))
    }

    async fn put_customer(&self, request: Request<PutDocumentRequest>) -> Result<Response<PutCustomerReply>, Status> {
        let (caller, request) = caller::split_conditional(request)?;
        let _room = texts::room(&self.0, &request.text)?;
        Ok(Response::new(sign_up::one(&self.0, &caller, request).await?))
    }

    async fn sign_up(&self, request: Request<SignUpRequest>) -> Result<Response<SignUpReply>, Status> {
        let (caller, request) = caller::split(request)?;
        let _room = texts::room(&self.0, &request.text)?;
        Ok(Response::new(sign_up::many(&self.0, &caller, request).await?))
    }

    async fn import(&self, request: Request<ImportRequest>) -> Result<Response<SignUpReply>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(import::run(&self.0, &caller, request).await?))
    }

    async fn move_account(&self, request: Request<MoveAccountRequest>) -> Result<Response<JobReply>, Status> {
        let (caller, request) = caller::split(request)?;
        if let Some(document) = texts::transfer(&self.0, &caller, &request).await? {
            let (job, documents, wait_ms) = (request.job.clone(), vec![document], request.wait_ms);
            let result = self.run(&caller, SubmitRequest { job, documents, wait_ms, retroactive: false }).await;
            // A simultaneous request may have made the same move.
            if result.is_ok() || !matches!(texts::transfer(&self.0, &caller, &request).await, Ok(None)) {
                return Ok(Response::new(result?));
            }
        }
        Ok(Response::new(JobReply { state: "done".to_owned(), job: request.job, ..JobReply::default() }))
    }

    async fn job(&self, request: Request<JobRequest>) -> Result<Response<JobReply>, Status> {
        let (caller, request) = caller::split(request)?;
        let job = request.job.clone();
        Ok(Response::new(match jobs::wait(&self.0, &caller, request).await {
            Err(ApiError::Refused(unknown)) => {
                creation::job_status(&self.0, &caller, &job).await?.ok_or(ApiError::Refused(unknown))?
            }
            reply => reply?,
        }))
    }

    async fn list_accounts(
        &self,
        request: Request<ListAccountsRequest>,
    ) -> Result<Response<ListAccountsReply>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(AccountReader(&self.0).list(&caller, request).await?))
    }

    async fn show_account(&self, request: Request<ShowAccountRequest>) -> Result<Response<ShowAccountReply>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(AccountReader(&self.0).show(&caller, request).await?))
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

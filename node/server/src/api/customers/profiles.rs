//! The profiles service: sign-ups, profile changes and customer search.

use std::sync::Arc;

use reckoner_cluster::apply::{job, recipient};
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::shard_client;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::problem::Problem;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::parties::profile::{CustomerProfile, ProfileChange};
use reckoner_core::placement::slot_of;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::rpc::profiles::Profiles;
use reckoner_sdk::proto::{
    self, CreateCustomerRequest, ImportCustomersRequest, ListAccountsReply, ListAccountsRequest, ProfileReply,
    SearchCustomersRequest, ShowProfileRequest, SignUpReply, UpdateProfileRequest,
};
use reckoner_sdk::wire::profiles::{change_in, profile_out, sign_up_fields};
use reckoner_shard::machine::command::{Command, CommandOutcome, Done};
use reckoner_shard::machine::customers::etags;
use reckoner_shard::machine::query::View;
use tonic::{Request, Response, Status};

use super::accounts::AccountReader;
use super::{import, texts};
use crate::access::caller::{self, Caller};
use crate::api::wire;

/// Each word of a query is compared with every customer.
const QUERY_BYTES_MAX: usize = 300;

pub struct ProfilesService(pub Arc<Context>);

impl Profiles for ProfilesService {
    async fn create(&self, request: Request<CreateCustomerRequest>) -> Result<Response<ProfileReply>, Status> {
        let (caller, row) = caller::split(request)?;
        let root = wire::account_in(&row.customer)?;
        let profile = sign_up_fields(&row).and_then(|fields| CustomerProfile::default().changed(&fields));
        let is_new = import::one(&self.0, &caller, row).await?;
        Ok(Response::new(match profile.ok().filter(|_| is_new) {
            Some(profile) => ProfileReply {
                verdict: "created".to_owned(),
                profile: Some(profile_out(&root, profile)),
                warnings: Vec::new(),
            },
            None => self.reply(&root, "same").await?,
        }))
    }

    async fn import(&self, request: Request<ImportCustomersRequest>) -> Result<Response<SignUpReply>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(import::many(&self.0, &caller, request).await?))
    }

    async fn show(&self, request: Request<ShowProfileRequest>) -> Result<Response<proto::CustomerProfile>, Status> {
        let ShowProfileRequest { customer, freshness } = request.into_inner();
        let root = wire::account_in(&customer)?;
        let (_, read) = wire::read_of(&self.0, &root, freshness).await?;
        let profile = read.view.profile(&root).map_err(ApiError::from)?;
        let etag = Some(etags::of_profile(&profile));
        Ok(Response::new(proto::CustomerProfile { etag, ..profile_out(&root, profile) }))
    }

    async fn update(&self, request: Request<UpdateProfileRequest>) -> Result<Response<ProfileReply>, Status> {
        let (caller, request) = caller::split_conditional(request)?;
        Ok(Response::new(self.change(&caller, request).await?))
    }

    async fn search(&self, request: Request<SearchCustomersRequest>) -> Result<Response<ListAccountsReply>, Status> {
        let (caller, SearchCustomersRequest { query, page_size, page_token }) = caller::split(request)?;
        if query.len() > QUERY_BYTES_MAX {
            return Err(ApiError::invalid(format!("`query` exceeds {QUERY_BYTES_MAX} bytes; use fewer words")).into());
        }
        let page = ListAccountsRequest { page_size, page_token, ..ListAccountsRequest::default() };
        Ok(Response::new(AccountReader(&self.0).search(&caller, page, &query).await?))
    }
}

impl ProfilesService {
    pub(in crate::api) async fn change(
        &self,
        caller: &Caller,
        request: UpdateProfileRequest,
    ) -> Result<ProfileReply, ApiError> {
        import::check_kind(caller, "Hierarchy")?;
        let (root, change) = (wire::account_in(&request.customer)?, change_in(request)?);
        let (_, read) = wire::read_of(&self.0, &root, None).await?;
        let before = read.view.profile(&root)?;
        if !caller.if_match().is_empty() && !etags::matches(caller.if_match(), &etags::of_profile(&before)) {
            return Err(etags::mismatch(&format!("the profile of customer '{root}'")).into());
        }
        if change.email.as_ref().is_some_and(|email| *email != before.email) {
            caller.check_may_send_links(&self.0, "change a customer's email address")?;
        }
        self.check_change(&read.view, &root, &change).await?;

        let command =
            Command::UpdateProfile { root: root.clone(), change: change.into() }.if_match(&root, caller.if_match());
        let (_, mut outcomes, _) = shard_client::execute_in(&self.0, slot_of(root.as_str()), &[command]).await?;
        let mut reply = match outcomes.pop() {
            Some(CommandOutcome::Refused(refusal)) => return Err(refusal.into()),
            Some(CommandOutcome::Done(Done::Unchanged)) => self.reply(&root, "same").await?,
            _ => self.reply(&root, "changed").await?,
        };
        if read.view.hierarchy(&root)?.payers().iter().any(|payer| *payer != root) {
            reply.warnings.push(format!(
                "the profile appears only on bills whose payer is '{root}'; set the details of other payers in the \
                 contract's `bill_to`"
            ));
        }
        Ok(reply)
    }

    /// Rejects invalid values, and the removal of a detail that the customer's e-invoices need.
    async fn check_change(&self, view: &View, root: &AccountId, change: &ProfileChange) -> Result<(), ApiError> {
        let (before, hierarchy, contracts) = (view.profile(root)?, view.hierarchy(root)?, view.contracts(root)?);
        let after = before.changed(change)?;
        let catalogue = job::newest_catalogue(&self.0, hierarchy.catalogue.as_str()).await?;
        let Some(catalogue) = catalogue.filter(|catalogue| catalogue.e_invoice_issuer.is_some()) else { return Ok(()) };
        texts::on_worker(&self.0, move || {
            let contract = contracts.last().and_then(|version| version.document().ok());
            let error_with = |profile| {
                let problems =
                    recipient::check_contract(contract.clone()?, profile, Some(&catalogue), Some(&hierarchy));
                problems.into_iter().find(Problem::is_error)
            };
            // An incomplete profile can be completed in steps.
            let Some(problem) = error_with(&after).filter(|_| error_with(&before).is_none()) else { return Ok(()) };
            Err(Refusal::new(Reason::InvalidValue, Problem { path: Vec::new(), ..problem }.to_string()))
        })
        .await
    }

    /// Reads through the client, because a redirect would make the caller repeat a request that has taken effect.
    async fn reply(&self, root: &AccountId, verdict: &str) -> Result<ProfileReply, ApiError> {
        let request = ShowProfileRequest { customer: root.to_string(), freshness: None };
        let profile = self.0.client.show_profile(request).await.map_err(ApiError::of_client)?;
        Ok(ProfileReply {
            verdict: verdict.to_owned(),
            profile: Some(proto::CustomerProfile { etag: None, ..profile }),
            warnings: Vec::new(),
        })
    }
}

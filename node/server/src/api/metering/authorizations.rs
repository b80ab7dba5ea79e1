//! The service that authorizes usage and releases holds.

use std::sync::Arc;

use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::rows::{self, Row};
use reckoner_cluster::routing::shard_client;
use reckoner_cluster::routing::usage::{properties, routes};
use reckoner_core::base::time::{SECOND, Timestamp};
use reckoner_core::usage::record::check_ids;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::rpc::authorizations::Authorizations;
use reckoner_sdk::proto::{
    AuthorizeReply, AuthorizeRequest, CycleTotalsReply, CycleTotalsRequest, ReleaseAuthorizationReply,
    ReleaseAuthorizationRequest,
};
use reckoner_shard::machine::authorization::call::{TIME_TOLERANCE, TTL_SECONDS_MAX};
use reckoner_shard::machine::authorization::change::{HoldAction, HoldChange};
use reckoner_shard::machine::command::{Command, CommandOutcome, Done};
use tonic::{Request, Response, Status};

use crate::access::authorization::authorize;
use crate::access::caller::{self, Caller};
use crate::access::usage::unknown_account;
use crate::api::invoicing::allowance;
use crate::api::wire;

pub struct AuthorizationsService(pub Arc<Context>);

impl Authorizations for AuthorizationsService {
    async fn authorize(&self, request: Request<AuthorizeRequest>) -> Result<Response<AuthorizeReply>, Status> {
        let (caller, request) = caller::split(request)?;
        rows::check_count(request.rows.len()).map_err(ApiError::from)?;
        let is_archived = properties::are_kept(&self.0);
        let rows = Vec::from_iter(request.rows.iter().map(|row| Row::of_wire(row.clone(), is_archived)));
        let producer = rows::producer_in(if rows.is_empty() { "unused" } else { &request.producer })?;
        let ((mut records, buffer), bytes) = (rows::list_of(&rows).of(producer), prost::Message::encoded_len(&request));
        Ok(Response::new(authorize(&self.0, &caller, &request, (&mut records, buffer, bytes)).await?))
    }

    async fn release(
        &self,
        request: Request<ReleaseAuthorizationRequest>,
    ) -> Result<Response<ReleaseAuthorizationReply>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(release(&self.0, &caller, request).await?))
    }

    async fn totals(&self, request: Request<CycleTotalsRequest>) -> Result<Response<CycleTotalsReply>, Status> {
        Ok(Response::new(allowance::totals(&self.0, request.into_inner()).await?))
    }
}

async fn release(
    context: &Arc<Context>,
    caller: &Caller,
    request: ReleaseAuthorizationRequest,
) -> Result<ReleaseAuthorizationReply, ApiError> {
    let (account, producer) = (wire::account_in(&request.account)?, rows::producer_in(&request.source)?);
    check_ids(&request.id, None)?;
    caller.check_producer(&request.source)?;
    caller.take_records(1)?;

    // An account that has just moved can have a hold with its former customer.
    let (route, now) =
        (routes::look_up(context, &[account.as_str()], true).await?.pop().flatten(), caller::now(context));
    let oldest = Timestamp(now.0 - i64::from(TTL_SECONDS_MAX) * SECOND - TIME_TOLERANCE);
    let destinations = route.iter().flat_map(|route| route.destinations());
    let destinations =
        Vec::from_iter(destinations.filter(|to| oldest < to.period.until && caller.may_see(to.customer.as_str())));
    if destinations.is_empty() {
        return Err(unknown_account(account.as_str(), now).into());
    }
    let mut reply = ReleaseAuthorizationReply::default();
    for destination in destinations {
        let action = HoldAction::Release { producer: producer.clone(), id: request.id.clone() };
        let command = Command::ChangeHolds(Box::new(HoldChange { root: destination.customer.clone(), action }));
        match shard_client::execute_in(context, destination.slot, &[command]).await?.1.pop() {
            Some(CommandOutcome::Refused(refusal)) => return Err(refusal.into()),
            outcome => reply.released |= outcome == Some(CommandOutcome::Done(Done::Changed)),
        }
    }
    Ok(reply)
}

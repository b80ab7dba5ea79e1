//! The self-service API. Each call checks the caller's link first, and then the catalogue.

use std::sync::Arc;

use reckoner_cluster::routing::context::Context;
use reckoner_core::base::money::Money;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::rpc::self_service::SelfService;
use reckoner_sdk::proto::{
    AcceptOfferRequest, BuyCreditsRequest, ChoosePlanRequest, CreateSessionRequest, CustomerSession, GrantReply,
    ListChoicesRequest, SelfServiceChoices, SelfServiceReply, SetAddressRequest, SubscriptionReply,
    UpdateProfileRequest,
};
use reckoner_terms::changes::grant_request::GrantRequest;
use reckoner_terms::changes::request::ChangeRequest;
use tonic::{Request, Response, Status};

use super::choices::Storefront;
use super::permission::Permission;
use super::{plans, sessions};
use crate::access::caller::{self, Caller};
use crate::api::customers::grants::{AmendmentsService, id_in};
use crate::api::customers::profiles::ProfilesService;

/// Keeps a customer from using up the id of one of the operator's own top-ups.
const TOP_UP_PREFIX: &str = "self-";

type Reply<T> = Result<Response<T>, Status>;

pub struct SelfServiceApi(pub Arc<Context>);

impl SelfServiceApi {
    async fn storefront(&self, caller: &Caller, needed: Permission, customer: &str) -> Result<Storefront, ApiError> {
        needed.check(caller)?;
        Storefront::read(&self.0, customer).await
    }
}

impl SelfService for SelfServiceApi {
    async fn create_session(&self, request: Request<CreateSessionRequest>) -> Reply<CustomerSession> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(sessions::create(&self.0, &caller, request).await?))
    }

    async fn list_choices(&self, request: Request<ListChoicesRequest>) -> Reply<SelfServiceChoices> {
        let (caller, request) = caller::split(request)?;
        let store = Storefront::read(&self.0, &request.customer).await?;
        Ok(Response::new(store.choices(&self.0, &caller).await?))
    }

    async fn buy_credits(&self, request: Request<BuyCreditsRequest>) -> Reply<GrantReply> {
        let (caller, BuyCreditsRequest { customer, id, amount, .. }) = caller::split(request)?;
        let catalogue = self.storefront(&caller, Permission::Credits, &customer).await?.catalogue;
        let offered = amount.parse::<Money>().ok().filter(|amount| catalogue.self_service.credits.contains(amount));
        let problem = || format!("a credit of {amount:.40} {} is not for sale", catalogue.currency);
        let amount = offered.ok_or_else(|| Permission::Credits.not_offered(&problem()))?;

        let id = id_in(format!("{TOP_UP_PREFIX}{}", id_in(id)?))?;
        let top_up = GrantRequest::TopUp { id, prepayment: None, amount, is_automatic: false, expires_after: None };
        let top_up = ChangeRequest::Grant(top_up);
        let reply = AmendmentsService(self.0.clone()).change(&caller, &customer, (top_up, true)).await?;
        Ok(reply.map(|reply| GrantReply { warnings: Vec::new(), ..reply }))
    }

    async fn preview_plan(&self, request: Request<ChoosePlanRequest>) -> Reply<SubscriptionReply> {
        let (caller, choice) = caller::split(request)?;
        Ok(Response::new(Box::pin(plans::preview(&self.0, &caller, &choice)).await?))
    }

    async fn change_plan(&self, request: Request<ChoosePlanRequest>) -> Reply<SubscriptionReply> {
        let (caller, choice) = caller::split(request)?;
        Ok(Response::new(Box::pin(plans::change(&self.0, &caller, &choice)).await?))
    }

    async fn accept_offer(&self, request: Request<AcceptOfferRequest>) -> Reply<SelfServiceReply> {
        let (caller, AcceptOfferRequest { customer, service, .. }) = caller::split(request)?;
        let catalogue = self.storefront(&caller, Permission::Offers, &customer).await?.catalogue;
        if !catalogue.self_service.offers.contains_key(&service) {
            return Err(Permission::Offers.not_offered(&format!("service '{service:.128}' is not available")).into());
        }
        let agreement = ChangeRequest::Agreement { service };
        let reply = AmendmentsService(self.0.clone()).change(&caller, &customer, (agreement, false)).await?;
        Ok(reply_of(reply.into_inner().verdict))
    }

    async fn set_address(&self, request: Request<SetAddressRequest>) -> Reply<SelfServiceReply> {
        let (caller, SetAddressRequest { customer, lines, city, postal_code, state, .. }) = caller::split(request)?;
        let storefront = self.storefront(&caller, Permission::Address, &customer).await?;
        if !storefront.catalogue.self_service.address {
            return Err(Permission::Address.not_offered("customers cannot edit their address").into());
        }
        let address: Vec<String> =
            lines.iter().map(|line| line.trim().to_owned()).filter(|line| !line.is_empty()).collect();
        if address.is_empty() {
            return Err(ApiError::invalid("the address is empty; set `lines` to the lines of the address").into());
        }
        let mut update = UpdateProfileRequest::default();
        if postal_code.is_some() || state.is_some() {
            // They need a country, which may so far be only in the contract.
            update.country = Some(storefront.address(&self.0).await?.country);
        }
        (update.customer, update.address) = (customer, address);
        (update.city, update.postal_code, update.state) = (city, postal_code, state);
        Ok(reply_of(ProfilesService(self.0.clone()).change(&caller, update).await?.verdict))
    }
}

fn reply_of(verdict: String) -> Response<SelfServiceReply> {
    let reply = SelfServiceReply { verdict };
    Response::new(reply)
}

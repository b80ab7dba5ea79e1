//! The collection service: hosted pages, mandates with an address, and failed email.

use std::sync::Arc;

use reckoner_cluster::routing::context::Context;
use reckoner_ledger::action::PayerAction;
use reckoner_ledger::cash::instrument::{Means, PostalAddress};
use reckoner_ledger::day::Day;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::rpc::collection::Collection;
use reckoner_sdk::proto::*;
use tonic::{Request, Response, Status};

use super::payments::{PaymentsService, means_in, name_in};
use super::{checkouts, failed_mail};
use crate::access::caller;

/// The service of payment methods and email.
pub struct CollectionService(pub Arc<Context>);

type Reply<T> = Result<Response<T>, Status>;

impl Collection for CollectionService {
    async fn get_collection_settings(&self, _: Request<CollectionSettingsRequest>) -> Reply<CollectionSettings> {
        let (provider, mail) = (self.0.provider.as_ref(), self.0.mailer.is_some());
        let checkout = provider.is_some_and(|own| own.hosted_pages().is_some());
        Ok(Response::new(CollectionSettings { cards: provider.is_some(), checkout, mail }))
    }

    async fn create_checkout(&self, request: Request<CreateCheckoutRequest>) -> Reply<Checkout> {
        Ok(Response::new(checkouts::create(&self.0, request.into_inner()).await?))
    }

    async fn complete_checkout(&self, request: Request<CompleteCheckoutRequest>) -> Reply<Checkout> {
        Ok(Response::new(checkouts::complete(&self.0, request.into_inner()).await?))
    }

    async fn put_mandate(&self, request: Request<PutMandateRequest>) -> Reply<PayerReply> {
        let (caller, own) = caller::split(request)?;
        let PutMandateRequest { customer, payer, name, iban, holder, mandate, signed, street, postcode, town, country } =
            own;
        let debit =
            PutInstrumentRequest { kind: "debit".to_owned(), iban, holder, mandate, signed, ..Default::default() };
        let mut means = means_in(&debit)?;
        if let Means::Account(account) = &mut means {
            let [street, postcode, town, country] =
                [street, postcode, town, country.to_ascii_uppercase()].map(|own| own.trim().into());
            account.address = Some(PostalAddress { street, postcode, town, country });
        }
        means.check(Day::of(caller::now(&self.0)).plus(1)).map_err(ApiError::invalid)?;
        let action = PayerAction::PutInstrument { name: name_in("name", &name)?, means };
        PaymentsService(self.0.clone()).change(&caller, (&customer, &payer), action).await
    }

    async fn list_failed_mail(&self, request: Request<ListFailedMailRequest>) -> Reply<ListFailedMailReply> {
        Ok(Response::new(failed_mail::list(&self.0, &request.into_inner().page_token).await?))
    }

    async fn retry_mail(&self, request: Request<MailRequest>) -> Reply<MailReply> {
        let (caller, request) = caller::split(request)?;
        caller.check_may_send_links(&self.0, "resend an email")?;
        Ok(Response::new(failed_mail::retry(&self.0, &request.event).await?))
    }

    async fn dismiss_mail(&self, request: Request<MailRequest>) -> Reply<MailReply> {
        Ok(Response::new(failed_mail::dismiss(&self.0, &request.into_inner().event).await?))
    }
}

//! The calls for sign-ups, profiles and customer search.

use reckoner_shard::machine::enrolment::NEEDS_UPGRADE;

use super::Client;
use super::calls::{calls, target_of};
use crate::error::Error;
use crate::proto;
use crate::proto::rpc::profiles::{CREATE_V2, IMPORT_V2};

calls! {
    profiles:
    /// Creates a customer with its profile and plan. Idempotent.
    create_customer = CREATE(CreateCustomerRequest) -> ProfileReply at customer;
    /// Creates up to 10,000 customers with their profiles and plans. Idempotent.
    import_customers = IMPORT(ImportCustomersRequest) -> SignUpReply;
    /// A customer's current profile.
    show_profile = SHOW(ShowProfileRequest) -> CustomerProfile at customer;
    /// Changes the fields of a profile that the request sets.
    update_profile = UPDATE(UpdateProfileRequest) -> ProfileReply at customer;
    /// A page of the customers that match a query, ignoring case and accents.
    search_customers = SEARCH(SearchCustomersRequest) -> ListAccountsReply;
}

impl Client {
    /// [`Client::create_customer`] with a time zone, a billing day, a trial or an immediate invoice.
    pub async fn create_customer_v2(
        &self,
        request: proto::CreateCustomerRequestV2,
    ) -> Result<proto::ProfileReply, Error> {
        match request.released() {
            Some(released) => self.create_customer(released).await,
            None => self.ask(target_of(Some(&request.customer)), CREATE_V2, request).await.map_err(needs_upgrade),
        }
    }

    /// [`Client::import_customers`] for rows with those fields.
    pub async fn import_customers_v2(
        &self,
        request: proto::ImportCustomersRequestV2,
    ) -> Result<proto::SignUpReply, Error> {
        match request.released() {
            Some(released) => self.import_customers(released).await,
            None => self.ask(target_of(None), IMPORT_V2, request).await.map_err(needs_upgrade),
        }
    }
}

fn needs_upgrade(error: Error) -> Error {
    if error.is_unimplemented() { Error::invalid(NEEDS_UPGRADE) } else { error }
}

//! The calls for sign-ups, profiles and customer search.

use super::Client;
use super::calls::calls;
use crate::error::Error;
use crate::proto;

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

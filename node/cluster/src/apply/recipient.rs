//! Validates a contract together with the customer's profile, which supplies buyer details for e-invoices.

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::problem::Problem;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::rules::Rules;
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::parties::profile::CustomerProfile;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::ShowProfileRequest;
use reckoner_sdk::wire::profiles::profile_in;
use reckoner_terms::document::ContractDocument;

use crate::routing::context::Context;

/// The problems of a contract for a customer with this profile.
pub fn check_contract(
    mut contract: ContractDocument,
    profile: &CustomerProfile,
    catalogue: Option<&Catalogue>,
    hierarchy: Option<&Hierarchy>,
) -> Vec<Problem> {
    if !profile.is_empty() && hierarchy.is_none_or(|tree| tree.payers().contains(&tree.root)) {
        let recipient = profile.recipient(BillToDocument::of(&contract.bill_to, &contract.root));
        let payer = Some(contract.root.clone());
        match contract.bill_to.iter_mut().find(|entry| entry.payer == payer) {
            Some(entry) => *entry = recipient,
            None => contract.bill_to.push(BillToDocument { payer, ..recipient }),
        }
    }
    contract.check_for(profile.residence(Rules::NEWEST), catalogue, hierarchy)
}

/// The profile to validate with. It is empty for a new customer, and if the catalogue issues no e-invoices.
pub async fn profile_for(
    context: &Context,
    customer: &AccountId,
    catalogue: Option<&Catalogue>,
) -> Result<CustomerProfile, ApiError> {
    if catalogue.is_none_or(|catalogue| catalogue.e_invoice_issuer.is_none()) {
        return Ok(CustomerProfile::default());
    }
    match context.client.show_profile(ShowProfileRequest { customer: customer.to_string(), freshness: None }).await {
        Ok(profile) => Ok(profile_in(profile)?),
        Err(error) if error.reason() == Some(Reason::UnknownCustomer) => Ok(CustomerProfile::default()),
        Err(error) => Err(ApiError::of_client(error)),
    }
}

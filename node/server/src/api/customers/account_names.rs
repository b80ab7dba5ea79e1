//! Limits the names that a token for some customers can give to new accounts. Names are unique across all customers, so
//! such a token could otherwise take a name that another customer needs.

use std::collections::BTreeSet;
use std::sync::Arc;

use reckoner_cluster::apply::job::{self, Content};
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::directory;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::JobDocument;

use crate::access::caller::Caller;

/// Rejects a hierarchy that adds an account under a name outside the caller's reach.
pub(super) async fn check(context: &Arc<Context>, caller: &Caller, documents: &[JobDocument]) -> Result<(), ApiError> {
    if !caller.is_confined() {
        return Ok(());
    }
    for document in documents.iter().filter(|document| document.kind == "Hierarchy") {
        let Ok(Content::Hierarchy(hierarchy)) = job::content_of(&document.kind, &document.json) else { continue };
        let root = hierarchy.root.as_str();
        let names = BTreeSet::from_iter(hierarchy.accounts.iter().map(|row| &row.id).chain(&hierarchy.payers));
        let is_foreign = |name: &&AccountId| !caller.may_see(name.as_str()) && !is_under(root, name.as_str());
        let foreign = Vec::from_iter(names.into_iter().filter(is_foreign).cloned());

        // An account that one of the caller's customers already has keeps its name.
        for (name, owners) in foreign.iter().zip(directory::memberships(context, &foreign, true).await?) {
            if !owners.iter().any(|owner| caller.may_see(owner.root.as_str())) {
                let detail = format!(
                    "this token is restricted to specific customers, so it cannot take the account name '{name}', \
                     which another customer may need; start the name with '{root}-', or use an unrestricted token"
                );
                return Err(Refusal::new(Reason::InvalidDocument, detail).into());
            }
        }
    }
    Ok(())
}

/// Whether a name is the customer's id, a separator and anything else.
fn is_under(customer: &str, name: &str) -> bool {
    name.strip_prefix(customer).is_some_and(|rest| rest.starts_with(|letter: char| !letter.is_alphanumeric()))
}

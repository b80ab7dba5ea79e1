//! Limits what a customer's link gets from the usage archive, and what it learns about the operator's installation.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use reckoner_cluster::background::archive;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::Role;

use crate::access::caller::Caller;
use crate::access::rates::Rate;

/// The name in a link's `allow`.
pub(in crate::api) const PERMISSION: &str = "records";

/// The queries of all links of one customer, in an hour and on one node. Each can add a small file to the archive.
const QUERIES_MAX: u32 = 120;

/// The customers whose queries are counted. Beyond that, the counts start again.
const CUSTOMERS_MAX: usize = 10_000;

/// Replaces the warnings that name shards and locations.
pub(super) const INCOMPLETE: &str = "some records may be missing at the moment; try again later";

const UNAVAILABLE: &str =
    "the records cannot be read at the moment; try again later, or contact the sender of this link";

pub(super) fn is_link(caller: &Caller) -> bool {
    caller.grant().roles.contains(&Role::Customer.into())
}

/// Whether a link allows records, and the cluster has some.
pub(super) fn check(context: &Context, caller: &Caller) -> Result<(), ApiError> {
    if !caller.token().allow.iter().any(|name| name == PERMISSION) {
        return Err(ApiError::forbidden(format!(
            "this link does not allow viewing usage records; ask for a link that allows `{PERMISSION}`"
        )));
    }
    if context.meta.state().usage_archive().is_none() {
        let detail = "individual usage records are not kept; see the usage totals instead";
        return Err(Refusal::new(Reason::NotFound, detail).into());
    }
    archive::open(context).map(drop).map_err(|_| Refusal::new(Reason::PreconditionFailed, UNAVAILABLE).into())
}

/// Keeps an error about the request. Any other one goes to the log, because it can name nodes, shards and locations.
pub(super) fn redact(error: ApiError) -> ApiError {
    let redacted = match &error {
        ApiError::Invalid { .. } | ApiError::Unavailable { reason: "RATE_LIMITED", .. } => return error,
        ApiError::Refused(refusal) => match refusal.reason {
            Reason::NotFound | Reason::InvalidValue | Reason::UnknownCustomer | Reason::CycleNotOpen => return error,
            reason => Refusal::new(reason, UNAVAILABLE).into(),
        },
        ApiError::Elsewhere { reason, redirect, .. } => {
            return ApiError::Elsewhere { reason, message: UNAVAILABLE.to_owned(), redirect: redirect.clone() };
        }
        // Nodes and clients retry a transient error at once, which would use up the customer's queries.
        _ => Refusal::new(Reason::PreconditionFailed, UNAVAILABLE).into(),
    };
    tracing::info!("a customer's link cannot read its records: {}", error.words().1);
    redacted
}

/// The limits that all links of a customer share, because each visit brings a new link.
#[derive(Default)]
pub(super) struct Quotas(Mutex<BTreeMap<String, Arc<Quota>>>);

pub(super) struct Quota {
    queries: Rate,
    /// Held during a query, so that a customer occupies at most one worker.
    pub turn: tokio::sync::Mutex<()>,
}

impl Quotas {
    /// Counts a query.
    pub fn take(&self, customer: &str) -> Result<Arc<Quota>, ApiError> {
        let mut quotas = self.0.lock();
        if quotas.len() >= CUSTOMERS_MAX {
            quotas.clear();
        }
        let new = || Quota { queries: Rate::within(Duration::from_secs(3_600), QUERIES_MAX), turn: Default::default() };
        let quota = quotas.entry(customer.to_owned()).or_insert_with(|| Arc::new(new()));
        quota.queries.take(1).map_err(|wait| {
            let message = format!(
                "a customer's links are limited to {QUERIES_MAX} queries of records per hour; try again in a minute"
            );
            ApiError::rate_limited(message, wait)
        })?;
        Ok(quota.clone())
    }
}

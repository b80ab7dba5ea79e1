//! The calls that authorize usage, and a helper that holds, works and settles.

use std::time::Duration;

use reckoner_core::usage::record::UsageRecord;

use super::Client;
use super::calls::{calls, target_of};
use crate::error::Error;
use crate::proto::{self, AuthorizeReply, VerdictKind};
use crate::wire::usage::row_with_properties;

const TIMEOUT_DEFAULT: Duration = Duration::from_secs(5);

calls! {
    authorizations:
    /// Releases the hold of a record that will not be reported. Idempotent.
    release_authorization = RELEASE(ReleaseAuthorizationRequest) -> ReleaseAuthorizationReply;
    /// The totals and balances of an open cycle, without bill lines.
    cycle_totals = TOTALS(CycleTotalsRequest) -> CycleTotalsReply at customer;
}

/// The usage that some work is expected to cause.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Authorization {
    pub producer: String,
    /// With their ids, the current time and their highest quantities.
    pub records: Vec<UsageRecord>,
    /// A JSON object that the usage archive keeps with each record. Empty for none.
    pub properties: String,
    /// A feature that the account must have.
    pub feature: Option<String>,
    /// The seconds until the holds expire. Defaults to 60.
    pub ttl: Option<u32>,
    /// How long to wait for a decision. Defaults to 5 seconds.
    pub timeout: Duration,
    pub on_unavailable: OnUnavailable,
}

/// The behaviour when the cluster gives no decision in time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum OnUnavailable {
    /// The work does not run.
    #[default]
    Fail,
    /// The work runs, and its usage can exceed a cap.
    Allow,
}

/// The ways in which [`Client::with_authorization`] can fail. `T` and `E` are those of the work's result.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AuthorizationError<T, E> {
    /// The work did not run.
    #[error("the authorization was denied: {}", .0.detail())]
    Denied(Box<AuthorizeReply>),
    /// The call was invalid or got no decision. The work did not run.
    #[error(transparent)]
    Undecided(Error),
    /// The work failed. Its holds are released, or else they expire.
    #[error("{0}")]
    Work(E),
    /// The work succeeded, but its usage may not be counted. Send the `records` again under the same producer.
    #[error("the usage could not be reported: {error}")]
    Unreported { value: T, records: Vec<UsageRecord>, error: Error },
}

impl Authorization {
    pub fn new(producer: impl Into<String>, records: Vec<UsageRecord>) -> Authorization {
        let (properties, feature, ttl, on_unavailable) = Default::default();
        Authorization {
            producer: producer.into(),
            records,
            properties,
            feature,
            ttl,
            timeout: TIMEOUT_DEFAULT,
            on_unavailable,
        }
    }

    /// The request for [`Client::authorize`].
    pub fn request(&self) -> proto::AuthorizeRequest {
        proto::AuthorizeRequest {
            producer: self.producer.clone(),
            rows: rows(&self.records, &self.properties),
            feature: self.feature.clone().unwrap_or_default(),
            ttl: self.ttl,
            ..Default::default()
        }
    }
}

impl Client {
    /// Asks whether some usage is allowed, and holds or counts it if it is. A denial is a reply, not an error.
    pub async fn authorize(&self, request: proto::AuthorizeRequest) -> Result<AuthorizeReply, Error> {
        // Any node answers, but most accounts are their own customers, so this one mostly leads the shard.
        let target = target_of(Some(request.rows.first().map_or(&request.account, |row| &row.account)));
        self.ask(target, proto::rpc::authorizations::AUTHORIZE, request).await
    }

    /// Holds the usage, runs the `work` and reports the records as the work has left them. A record whose quantity is
    /// then zero is released, and so are all if the work fails. If the future is dropped, the holds expire.
    pub async fn with_authorization<T, E>(
        &self,
        authorization: Authorization,
        work: impl AsyncFnOnce(&mut [UsageRecord]) -> Result<T, E>,
    ) -> Result<T, AuthorizationError<T, E>> {
        let impatient = self.with_deadline(authorization.timeout);
        match impatient.authorize(authorization.request()).await {
            Ok(reply) if reply.allowed => {}
            Ok(reply) => return Err(AuthorizationError::Denied(Box::new(reply))),
            Err(Error::Unavailable { .. }) if authorization.on_unavailable == OnUnavailable::Allow => {}
            Err(error) => return Err(AuthorizationError::Undecided(error)),
        }

        let Authorization { producer, mut records, properties, .. } = authorization;
        let result = work(&mut records).await;
        let is_ok = result.is_ok();
        let (records, unused): (Vec<_>, Vec<_>) =
            records.into_iter().partition(|record| is_ok && !record.quantity.is_zero());
        let reported = self.report(&producer, &records, &properties).await;
        for record in unused {
            let request = proto::ReleaseAuthorizationRequest {
                account: record.account.to_string(),
                source: producer.clone(),
                id: record.id,
            };
            if let Err(error) = impatient.release_authorization(request).await {
                tracing::warn!(%error, "could not release a hold; it will expire");
                break;
            }
        }
        match (result.map_err(AuthorizationError::Work)?, reported) {
            (value, Ok(())) => Ok(value),
            (value, Err(error)) => Err(AuthorizationError::Unreported { value, records, error }),
        }
    }

    async fn report(&self, producer: &str, records: &[UsageRecord], properties: &str) -> Result<(), Error> {
        if records.is_empty() {
            return Ok(());
        }
        let request = proto::PushRowsRequest {
            producer: producer.to_owned(),
            rows: rows(records, properties),
            ..Default::default()
        };
        self.push_rows(request).await?.verdicts.into_iter().try_for_each(|verdict| {
            match (verdict.kind(), verdict.refusal) {
                (_, None) => Ok(()),
                (VerdictKind::Retry, Some(refusal)) => Err(Error::unavailable(refusal.detail)),
                (_, Some(refusal)) => Err(Error::refused(refusal.reason, refusal.detail)),
            }
        })
    }
}

fn rows(records: &[UsageRecord], properties: &str) -> Vec<proto::UsageRow> {
    records.iter().map(|record| row_with_properties(record, 0, properties)).collect()
}

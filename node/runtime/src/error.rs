//! From what went wrong inside to what a caller is told: the only such table. ErrorInfo carries the stable reason,
//! RetryInfo says when sending again helps, and a redirect names shard, leader and map epoch.

use std::collections::HashMap;
use std::time::Duration;

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_raft::error::Error;
use reckoner_sdk::error::{
    Error as ClientError, META_LEADER_ADDRESS, META_LEADER_NODE, META_MAP_EPOCH, META_NEXT_STEP, META_SHARD,
    NOT_LEADER, WRONG_SHARD, reason_of,
};
use reckoner_sdk::proto::{self, ERROR_DOMAIN, Failure, Redirect};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use crate::admission::Full;

/// When to come back after nobody could lead: a part of an election, or a leadership transfer.
pub const UNAVAILABLE_RETRY: Duration = Duration::from_millis(100);

/// The only words for a node that goes down.
pub const STOPPING: &str = "STOPPING";

/// Every error of a service.
#[derive(Clone, Debug)]
pub enum ApiError {
    /// The domain says no.
    Refused(Refusal),
    /// Another node should have been asked.
    Elsewhere { reason: &'static str, message: String, redirect: Redirect },
    /// Nothing happened; it may go better later.
    Unavailable { reason: &'static str, message: String, retry_after: Duration },
    /// It may or may not have happened; repeating is safe.
    Unknown { message: String },
    /// This node cannot serve it any more.
    Broken { message: String },
    /// The caller's message makes no sense.
    Invalid { message: String },
    /// The node says no, and the domain was not asked.
    Denied { code: Code, reason: &'static str, message: String },
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        ApiError::Refused(refusal)
    }
}

impl From<Full> for ApiError {
    fn from(full: Full) -> Self {
        ApiError::Unavailable {
            reason: "RESOURCE_EXHAUSTED",
            message: format!("{}; retry after {:?}", full.message(), full.retry_after),
            retry_after: full.retry_after,
        }
    }
}

impl ApiError {
    /// A request that cannot be read: what, why, what next.
    pub fn invalid(message: impl Into<String>) -> ApiError {
        ApiError::Invalid { message: message.into() }
    }

    /// Nobody knows who the caller is.
    pub fn unauthenticated(message: impl Into<String>) -> ApiError {
        ApiError::Denied { code: Code::Unauthenticated, reason: "UNAUTHENTICATED", message: message.into() }
    }

    /// The caller is known and may not do this.
    pub fn forbidden(message: impl Into<String>) -> ApiError {
        ApiError::Denied { code: Code::PermissionDenied, reason: "FORBIDDEN", message: message.into() }
    }

    /// The caller has used up what it may do in a second.
    pub fn rate_limited(message: String, retry_after: Duration) -> ApiError {
        ApiError::Unavailable { reason: "RATE_LIMITED", message, retry_after }
    }

    /// The node cannot tell whether a token is valid now.
    pub fn access_unsure(message: String) -> ApiError {
        ApiError::Unavailable { reason: "ACCESS_UNSURE", message, retry_after: UNAVAILABLE_RETRY }
    }

    /// Counters cannot tell usage by such windows.
    pub fn window_too_fine(message: String) -> ApiError {
        ApiError::Denied { code: Code::InvalidArgument, reason: "WINDOW_TOO_FINE", message }
    }

    /// What the client library says, where this node is the client.
    pub fn of_client(error: ClientError) -> ApiError {
        match error {
            ClientError::Refused { code, detail, next_step } => match reason_of(&code) {
                Some(reason) => Refusal { reason, detail, next_step }.into(),
                None => ApiError::unavailable(format!("{code}: {detail}")),
            },
            ClientError::Invalid { message } => ApiError::Invalid { message },
            ClientError::Unavailable { message, unknown: true, .. } => ApiError::Unknown { message },
            ClientError::Unavailable { message, .. } => ApiError::unavailable(message),
        }
    }

    /// The stable code and the sentence that a caller is told.
    pub fn words(&self) -> (String, String) {
        let told = ErrorReply::of(self.clone());
        (told.reason, told.message)
    }

    /// Nobody can do it now.
    pub fn unavailable(message: impl Into<String>) -> ApiError {
        ApiError::Unavailable { reason: "UNAVAILABLE", message: message.into(), retry_after: UNAVAILABLE_RETRY }
    }

    /// What a group answered instead of doing it.
    pub fn of_group(error: Error, shard: u32, map_epoch: u64) -> ApiError {
        match error {
            Error::NotLeader { leader } => {
                let message = error_words(&Error::NotLeader { leader: leader.clone() });
                ApiError::not_leader(message, shard, leader.map(|(node, address)| (node.0, address)), map_epoch)
            }
            Error::Unavailable { .. } => ApiError::unavailable(error_words(&error)),
            Error::Unknown { .. } => ApiError::Unknown { message: error_words(&error) },
            Error::TooLarge { bytes, bytes_max } => ApiError::Refused(Refusal::new(
                Reason::BatchTooLarge,
                format!(
                    "the request is too large: it needs a log entry of {bytes} bytes, but the limit is {bytes_max}; \
                     split the request"
                ),
            )),
            Error::Stopped { .. }
            | Error::Storage { .. }
            | Error::StateLost { .. }
            | Error::LogDamaged { .. }
            | Error::Membership { .. } => ApiError::Broken { message: error_words(&error) },
        }
    }

    /// Somebody else leads, or nobody yet.
    pub fn not_leader(message: String, shard: u32, leader: Option<(u64, String)>, map_epoch: u64) -> ApiError {
        let (leader_node, leader_address) = leader.unwrap_or_default();
        let redirect = Redirect { shard, leader_node, leader_address, map_epoch };
        ApiError::Elsewhere { reason: NOT_LEADER, message, redirect }
    }

    /// The slots belong to another shard, or this node does not host the shard.
    pub fn wrong_shard(message: String, redirect: Redirect) -> ApiError {
        ApiError::Elsewhere { reason: WRONG_SHARD, message, redirect }
    }

    /// As the end of a call.
    pub fn status(self) -> Status {
        let next_step = if let ApiError::Refused(refusal) = &self { refusal.next_step } else { None };
        let told = ErrorReply::of(self);
        let mut metadata = told.redirect.as_ref().map(metadata).unwrap_or_default();
        metadata.extend(next_step.map(|step| (META_NEXT_STEP.to_owned(), step.name())));
        let mut details = ErrorDetails::with_error_info(told.reason, ERROR_DOMAIN, metadata);
        if let Some(after) = told.retry_after {
            details.set_retry_info(Some(after));
        }
        Status::with_error_details(told.code, shortened(told.message), details)
    }

    /// As an answer inside a stream, which goes on.
    pub fn failure(self) -> Failure {
        let told = ErrorReply::of(self);
        Failure {
            retryable: told.retry_after.is_some() || told.redirect.is_some(),
            retry_after_ms: told.retry_after.map_or(0, |after| u32::try_from(after.as_millis()).unwrap_or(u32::MAX)),
            reason: told.reason,
            message: told.message,
            redirect: told.redirect,
        }
    }
}

impl From<ApiError> for Status {
    fn from(error: ApiError) -> Status {
        error.status()
    }
}

/// A refusal as a message of its own.
pub fn refusal_out(refusal: &Refusal) -> proto::Refusal {
    proto::Refusal { reason: refusal.reason.code(), detail: refusal.detail.clone() }
}

/// What a caller is told.
struct ErrorReply {
    code: Code,
    reason: String,
    message: String,
    retry_after: Option<Duration>,
    redirect: Option<Redirect>,
}

impl ErrorReply {
    fn of(error: ApiError) -> ErrorReply {
        match error {
            // A refusal invites a retry only if its reason can heal.
            ApiError::Refused(refusal) => ErrorReply {
                code: code_of(refusal.reason),
                reason: refusal.reason.code(),
                message: refusal.detail,
                retry_after: refusal.reason.heals().then_some(UNAVAILABLE_RETRY),
                redirect: None,
            },

            // These errors are transient: the caller retries, here or at another node.
            ApiError::Elsewhere { reason, message, redirect } => ErrorReply {
                code: Code::Unavailable,
                reason: reason.to_owned(),
                message,
                // Without an address there is only waiting.
                retry_after: redirect.leader_address.is_empty().then_some(UNAVAILABLE_RETRY),
                redirect: Some(redirect),
            },
            ApiError::Unavailable { reason, message, retry_after } => ErrorReply {
                code: if matches!(reason, "RESOURCE_EXHAUSTED" | "RATE_LIMITED") {
                    Code::ResourceExhausted
                } else {
                    Code::Unavailable
                },
                reason: reason.to_owned(),
                message,
                retry_after: Some(retry_after),
                redirect: None,
            },
            ApiError::Unknown { message } => ErrorReply {
                code: Code::Unavailable,
                reason: "OUTCOME_UNKNOWN".to_owned(),
                message,
                retry_after: Some(UNAVAILABLE_RETRY),
                redirect: None,
            },
            ApiError::Broken { message } => ErrorReply {
                code: Code::Unavailable,
                reason: "REPLICA_STOPPED".to_owned(),
                message,
                retry_after: Some(UNAVAILABLE_RETRY),
                redirect: None,
            },

            // An invalid request would fail again.
            ApiError::Denied { code, reason, message } => {
                ErrorReply { code, reason: reason.to_owned(), message, retry_after: None, redirect: None }
            }
            ApiError::Invalid { message } => ErrorReply {
                code: Code::InvalidArgument,
                reason: "INVALID_REQUEST".to_owned(),
                message,
                retry_after: None,
                redirect: None,
            },
        }
    }
}

/// A status travels in headers, of which gRPC's clients take 8 KiB. Its message stands there twice, and escaped it may
/// take three times its bytes. A long one repeats what the caller has sent, so its middle goes.
fn shortened(message: String) -> String {
    const HEAD_BYTES: usize = 1_300;
    const TAIL_BYTES: usize = 400;
    if message.len() <= HEAD_BYTES + TAIL_BYTES {
        return message;
    }
    let (head, tail) =
        (message.floor_char_boundary(HEAD_BYTES), message.ceil_char_boundary(message.len() - TAIL_BYTES));
    format!("{} ... {}", &message[..head], &message[tail..])
}

fn error_words(error: &Error) -> String {
    error.to_string()
}

fn metadata(redirect: &Redirect) -> HashMap<String, String> {
    let mut metadata = HashMap::from([
        (META_SHARD.to_owned(), redirect.shard.to_string()),
        (META_MAP_EPOCH.to_owned(), redirect.map_epoch.to_string()),
    ]);
    if !redirect.leader_address.is_empty() {
        metadata.insert(META_LEADER_NODE.to_owned(), redirect.leader_node.to_string());
        metadata.insert(META_LEADER_ADDRESS.to_owned(), redirect.leader_address.clone());
    }
    metadata
}

/// The gRPC code that comes nearest; callers go by the reason.
fn code_of(reason: Reason) -> Code {
    match reason {
        Reason::UnknownAccount | Reason::UnknownCustomer | Reason::UnknownCatalogue | Reason::NotFound => {
            Code::NotFound
        }
        Reason::UnknownMeter
        | Reason::UnknownAttribute
        | Reason::InvalidValue
        | Reason::QuantityTooFine
        | Reason::QuantityTooLarge
        | Reason::NegativeQuantity
        | Reason::Malformed
        | Reason::BatchTooLarge
        | Reason::InvalidDocument => Code::InvalidArgument,
        Reason::IdReused | Reason::VersionConflict => Code::AlreadyExists,
        Reason::BillLost => Code::DataLoss,
        Reason::SeriesLimit | Reason::LimitReached | Reason::ResourceExhausted => Code::ResourceExhausted,
        Reason::OutOfOrder | Reason::StaleSeries => Code::Aborted,
        Reason::Moving | Reason::SlotMoving | Reason::WrongShard | Reason::CatalogueChanging => Code::Unavailable,
        Reason::TooEarly
        | Reason::TooFarAhead
        | Reason::CorrectionTooLarge
        | Reason::NumberTooOld
        | Reason::UnknownEpoch
        | Reason::IdTooOld
        | Reason::StaleEpoch
        | Reason::ProducerKind
        | Reason::ProducerMismatch
        | Reason::CycleRunning
        | Reason::CycleClosed
        | Reason::CycleNotOpen
        | Reason::EffectiveTooEarly
        | Reason::CloseOldestFirst
        | Reason::HierarchyHalted
        | Reason::Unbillable
        | Reason::PreconditionFailed
        | Reason::ConfirmationRequired
        | Reason::InUse => Code::FailedPrecondition,
    }
}

#[cfg(test)]
mod tests {
    use reckoner_raft::types::NodeId;
    use reckoner_sdk::error::Error as Seen;

    use super::*;
    use crate::admission::Scarce;

    fn seen(error: ApiError) -> (Seen, Seen) {
        (Seen::from_status(&error.clone().status()), Seen::from_failure(error.failure()))
    }

    #[test]
    fn a_client_reads_what_was_meant() {
        let check = |error: ApiError, retryable: bool, unknown: bool| {
            let (status, failure) = seen(error);
            assert_eq!((status.retryable(), status.outcome_unknown()), (retryable, unknown), "{status:?}");
            assert_eq!(failure.retryable(), retryable, "{failure:?}");
        };
        check(Refusal::new(Reason::CycleRunning, "it runs").into(), false, false);
        check(Refusal::new(Reason::StaleSeries, "define again").into(), true, false);
        check(Full { scarce: Scarce::Room, retry_after: Duration::from_millis(5) }.into(), true, false);
        check(ApiError::of_group(Error::Unknown { reason: "late".into() }, 1, 1), true, true);
        check(ApiError::of_group(Error::TooLarge { bytes: 9, bytes_max: 8 }, 1, 1), false, false);
        check(ApiError::invalid("what"), false, false);
    }

    #[test]
    fn a_status_fits_the_headers_of_any_client_whatever_it_repeats() {
        for echo in ["x", " ", "é", "😀"] {
            let status = ApiError::invalid(format!("'{}' is no cycle; write 2024-09", echo.repeat(7_000))).status();
            assert!(status.message().ends_with("' is no cycle; write 2024-09"));
            let response = status.into_http::<()>();
            let bytes: usize =
                response.headers().iter().map(|(name, value)| name.as_str().len() + value.len() + 32).sum();
            assert!(bytes < 8 << 10, "{bytes} with {echo}");
        }
    }

    #[test]
    fn a_redirect_arrives_whole() {
        let leader = Some((NodeId(2), "10.0.0.2:7400".to_owned()));
        let error = ApiError::of_group(Error::NotLeader { leader }, 3, 7);
        let (status, failure) = seen(error);
        for seen in [status, failure] {
            let Seen::Unavailable { redirect: Some(redirect), .. } = seen else { panic!("{seen:?}") };
            assert_eq!((redirect.shard, redirect.leader_node, redirect.map_epoch), (3, 2, 7));
            assert_eq!(redirect.leader_address, "10.0.0.2:7400");
        }
    }
}

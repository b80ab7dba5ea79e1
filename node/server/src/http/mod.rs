//! JSON under `/v1`. A request becomes the message of a gRPC call, passes the same gate, and is carried out by the same
//! service; only usage and streams of changes have code of their own. [`router::answer`] is the place to begin.

mod accept;
mod authorizations;
mod aws_marketplace;
mod aws_request;
mod body;
mod changes;
mod cloud_events;
pub mod console;
mod events;
mod forward;
mod idempotency;
mod next_step;
mod paging;
pub mod problem;
pub mod router;
mod row_options;
mod sign_in;
mod transcode;
mod usage;
#[cfg(test)]
mod vectors_test;
mod verdicts;

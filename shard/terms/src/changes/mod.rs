//! The everyday changes to a customer: subscription changes, grants and top-ups.

mod grant_edits;
pub mod grant_request;
pub mod grants;
pub(crate) mod inheritance;
pub mod invoiced;
pub mod past_grants;
pub mod request;
pub mod subscription_edits;

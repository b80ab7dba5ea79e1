//! The everyday changes to a customer: subscription changes, grants and top-ups.

mod grant_edits;
pub mod request;
pub(crate) mod subscription_edits;

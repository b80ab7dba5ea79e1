//! Calls for documents, accounts, sign-ups and subscriptions.

pub mod accounts;
pub mod catalogue;
pub mod documents;
mod import;
mod import_terms;
mod jobs;
mod newer_fields;
pub(super) mod profiles;
mod sign_up;
pub(super) mod subscriptions;
pub(super) mod texts;

//! Calls for documents, accounts, sign-ups and subscriptions.

mod account_names;
pub mod accounts;
pub(super) mod amendment;
pub mod catalogue;
pub(super) mod changes;
mod creation;
pub mod documents;
pub(super) mod grants;
mod import;
mod import_dates;
mod import_terms;
mod jobs;
pub(super) mod migration;
mod new_account;
pub(super) mod offboarding;
pub(super) mod plans;
pub(super) mod profiles;
mod retained_data;
mod retroactive;
mod sign_up;
pub(super) mod subscriptions;
pub(super) mod texts;

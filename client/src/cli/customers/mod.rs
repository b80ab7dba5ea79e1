//! Commands for documents, catalogues, accounts and subscriptions.

pub mod accounts;
pub(super) mod accounts_import;
mod accounts_move;
pub mod catalogue;
mod counterparts;
pub mod diff;
pub mod documents;
pub(super) mod group;
pub mod import;
mod profiles;
pub mod schema;
pub mod subscriptions;

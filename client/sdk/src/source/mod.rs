//! Documents with their positions in a file, as [`Client::complete_plans`](crate::client::Client::complete_plans)
//! takes them. The crate `reckoner-files` parses and checks the files.

mod any_document;
#[doc(hidden)]
pub mod catalogue_history;
pub mod document;
pub mod finding;
pub mod node;
#[doc(hidden)]
pub mod omitted;
#[doc(hidden)]
pub mod stated_keys;

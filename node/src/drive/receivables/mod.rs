//! Loops that collect payments, evaluate alert rules and deliver webhooks.

pub mod bookkeeper;
mod errands;
pub(crate) mod provider_book;
mod watcher;
pub(crate) mod webhooks;

//! Payment providers, bank files, email, webhooks and identity providers. The caller decides what is due, and passes
//! in the time.

mod addresses;
pub mod bank;
pub mod https;
pub mod mail;
pub mod oidc;
pub mod pacer;
pub mod provider;
pub mod sandbox;
pub mod sandbox_book;
mod sandbox_page;
pub mod stripe;
pub mod webhook;

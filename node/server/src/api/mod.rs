//! The services: each takes calls from the wire, asks, and answers on the wire. Health and metrics are among them.

mod accounting;
pub mod admin;
pub mod customers;
pub mod invoicing;
pub mod metering;
mod receivables;
mod reports;
mod self_service;

pub mod guard;
mod pages;
pub mod server;
#[cfg(test)]
mod services_test;
#[cfg(test)]
mod strangers_test;
mod wire;

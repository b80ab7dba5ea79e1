//! The calls with which a customer changes its own account. They narrow a request and pass it to the usual handler.

mod choices;
mod permission;
mod plans;
pub(super) mod service;
mod sessions;

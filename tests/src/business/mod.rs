//! In a run with whole nodes: a business lives through three billing cycles during the storm.
//!
//! In each cycle, several administrators change its documents at once ([`changes`]), and then customers sign up, use
//! the service and are billed ([`billing`]). Every acknowledged change must be in force, no rejected one may leave a
//! trace, and the bills must match the arithmetic of [`terms`]. Add a new replicated command to one of these steps.

pub(crate) mod actor;
mod billing;
mod changes;
mod keyed_calls;
pub(crate) mod prepaid;
pub(crate) mod terms;
mod wallet;

//! Applies subscription changes, grants and top-ups, each as one log entry.

mod auto_top_up;
mod creation;
mod execution;
pub mod expiry_events;
mod grant_dates;
pub mod proposal;
mod purchases;
mod revision;
mod subscription_events;
mod top_up_invoice;
mod wallet_refunds;

#[cfg(test)]
pub(super) mod grants_test;
#[cfg(test)]
mod histories_test;
#[cfg(test)]
mod lots_test;
#[cfg(test)]
pub(super) mod subscriptions_test;

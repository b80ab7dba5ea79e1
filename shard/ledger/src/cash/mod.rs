//! Payments, payment methods, collection, dunning and cash refunds.

pub mod checkout;
pub(crate) mod collection;
pub mod instrument;
mod mandates;
mod merchant_failures;
mod notices;
mod past_settlement;
mod payback;
pub mod payment;
mod payout;
mod provider_changes;
mod purchase;
pub mod reference;
mod reports;
mod requested_refund;
pub mod rounding;
pub mod settlement;
mod taken_in;
mod void;

#[cfg(test)]
mod checkout_test;
#[cfg(test)]
mod collection_test;
#[cfg(test)]
mod payback_test;
#[cfg(test)]
mod provider_changes_test;
#[cfg(test)]
mod purchase_test;
#[cfg(test)]
mod reports_test;
#[cfg(test)]
mod taken_in_test;
#[cfg(test)]
mod void_test;

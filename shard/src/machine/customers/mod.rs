//! Stores customers: hierarchies, enrolment, contracts and catalogue versions.

pub mod amendment;
pub(super) mod automatic_bills;
pub(super) mod catalogue_holds;
pub mod catalogues;
mod contract_history;
pub(super) mod contract_version;
mod corrected_contract;
pub mod enrolment;
pub mod etags;
pub mod hierarchies;
pub mod profiles;
mod retroactive;
pub(super) mod reused_ids;
mod shared_terms;
mod sign_up_start;
pub(super) mod timing_warnings;
mod unbilled_terms;
pub(super) mod versions;
mod waves;

#[cfg(test)]
mod changes_test;
#[cfg(test)]
mod documents_test;
#[cfg(test)]
mod unbilled_terms_test;
#[cfg(test)]
mod work_measure_test;

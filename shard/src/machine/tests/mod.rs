//! Tests that span several subjects of the state machine, and the test shard they share.

mod amendments_test;
mod charges_test;
mod commitments_test;
mod credit_notes_test;
mod dependents_test;
mod equivalence_test;
mod extremes_test;
mod imported_test;
mod injected_bugs_test;
mod kinds_test;
mod machine_test;
mod measure_test;
mod numbering_test;
mod one_close_test;
mod plan_returns_test;
#[path = "../../../../tests/support/processor_time.rs"]
pub(super) mod processor_time;
mod profiles_test;
mod refused_charges_test;
mod returns_test;
mod sales_tax_test;
mod shared_terms_test;
#[path = "../../../../tests/support/skip.rs"]
mod skip;
pub mod support;
mod takeover_test;
mod trials_test;
mod voids_test;
mod waves_test;
mod year_returns_test;

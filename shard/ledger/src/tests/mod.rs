//! Tests that follow a payer through many steps, and the test payer they share.

mod histories_test;
mod mistakes_test;
mod stories_test;
pub(crate) mod test_payer;

//! The clock of a node that was started with `--test-clock`.

use super::Client;
use super::calls::calls;
use crate::error::Error;
use crate::proto;

calls! {
    test_clock:
    /// Returns the time of the test clock.
    show_test_clock = SHOW(ShowTestClockRequest) -> TestClockReply;
    /// Moves the test clock forward. Repeat the call while the reply's state is `running`.
    advance_test_clock = ADVANCE(AdvanceTestClockRequest) -> TestClockReply;
}

//! A page of payments that have left memory. Which may leave, and what needs them back, is in `stored_payments.rs`.

use serde::{Deserialize, Serialize};

use crate::cash::payment::Payment;
use crate::day::Day;
use crate::ledger::{Item, MEMORY_DAYS};

/// A payment that has ended stays in memory for so many days at least: card schemes count refusals over 30.
pub const RECENT_DAYS: i32 = 35;

/// Names a page within its slot: the day on which it was made, in UTC, and its number among those of that day.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PageId(pub Day, pub u32);

impl PageId {
    /// From this day on the page has nothing that the books remember.
    pub fn ends_on(self) -> Day {
        self.0.plus(MEMORY_DAYS)
    }
}

/// What a page has of one payer. No payment or item in memory names any of these, nor the other way round.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredPayments {
    /// Oldest first, and older than all in memory.
    pub payments: Vec<Payment>,
    pub items: Vec<Item>,
}

impl StoredPayments {
    /// Adds those of a later page.
    pub fn append(&mut self, later: StoredPayments) {
        self.payments.extend(later.payments);
        self.items.extend(later.items);
    }
}

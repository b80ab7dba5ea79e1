//! Tells the bills that a ledger never had from those that it has settled and forgotten. Before machine version 4, a
//! bill entered the ledger only under a collection policy, so the payment of an older bill may be unknown.

use crate::ledger::ItemKey;
use crate::payer::Payer;

impl Payer {
    /// Whether the bill at this position was issued before the first one that entered the ledger.
    pub fn predates_ledger(&self, number: u64) -> bool {
        self.count_unbooked_bills().is_none_or(|count| number <= count)
    }

    /// `None` if no bill has entered the ledger yet. A ledger that had lost items before it recorded the count is
    /// taken to have had all bills.
    pub(crate) fn count_unbooked_bills(&self) -> Option<u64> {
        let has_lost_items = !self.pages.is_empty() || self.payments.len() < self.payment_count as usize;
        let numbers = self.ledger.items().iter().filter_map(|item| match item.key {
            ItemKey::Bill(number) | ItemKey::Credit(number) => Some(number),
            _ => None,
        });
        let before_first = || numbers.min().map(|first| first.saturating_sub(1));
        self.extension.unbooked_bills.or(has_lost_items.then_some(0)).or_else(before_first)
    }
}

//! An event of the feed with the facts that accounting needs.

use std::sync::Arc;

use reckoner_core::base::id::{Currency, Slot};
use reckoner_core::base::money::Money;
use reckoner_ledger::day::Day;
use reckoner_ledger::journal::RECEIVABLE;
use reckoner_ledger::ledger::ItemKey;
use reckoner_ledger::notify::event::{Event, EventKind};
use reckoner_rating::body::bill::bill_number;

/// An event that moves money, issues a bill or changes its open amount.
#[derive(Clone, Debug)]
pub struct Entry {
    pub slot: Slot,
    /// The generation and the number in the event's id.
    pub id: (i64, u64),
    pub event: Event,
    /// The invoice's date, the value date, or else the customer's day on which it was recorded.
    pub date: Day,
    /// The first day that was not locked when it was recorded.
    pub first_open_day: Day,
    /// Set for a bill with a number from the issuer's series, if the report shows numbers.
    pub invoice_number: Option<Arc<str>>,
    /// The value date of the change that it is a part of. For an imported balance, that is the due date.
    pub value_date: Option<Day>,
}

/// How much of a bill has been read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BillDetail {
    /// Its lines, its seller and the bill that it credits.
    Lines,
    /// Also its contract and its recipient.
    Terms,
    /// Also the bills that it amends.
    History,
}

impl Entry {
    pub fn is_relevant(event: &Event) -> bool {
        matches!(event.kind, EventKind::BillIssued { .. } | EventKind::Banked { .. })
            || open_amount(event).is_some()
            || event.journal_entry().is_some_and(|posting| !posting.amount.is_zero())
    }

    /// The day on which it is booked.
    pub fn day(&self) -> Day {
        self.date.max(self.first_open_day)
    }

    pub fn event_id(&self) -> String {
        format!("evt_{}_{}_{}", self.slot, self.id.0, self.id.1)
    }

    pub fn customer(&self) -> &str {
        self.event.customer.as_ref().map_or("", |customer| customer.as_str())
    }

    pub fn payer(&self) -> &str {
        self.event.payer.as_ref().map_or("", |payer| payer.as_str())
    }

    /// The id of the bill that it issues.
    pub fn bill_id(&self) -> Option<String> {
        let EventKind::BillIssued { number, .. } = self.event.kind else { return None };
        Some(bill_number(self.event.payer.as_ref()?, number))
    }

    /// The number on the invoice that it issues, or the name of the balance that it imports.
    pub fn document(&self) -> Option<String> {
        match (&self.event.kind, &self.invoice_number) {
            (EventKind::Opening { name, .. }, _) => Some(name.to_string()),
            (_, Some(number)) => Some(number.to_string()),
            _ => self.bill_id(),
        }
    }

    /// The amount by which it raises the payer's debt.
    pub fn receivable(&self) -> Option<(Money, Currency)> {
        let posting = self.event.journal_entry()?;
        match (posting.debit, posting.credit) {
            (RECEIVABLE, _) => Some((posting.amount, posting.currency)),
            (_, RECEIVABLE) => Some((-posting.amount, posting.currency)),
            _ => None,
        }
    }

    /// The item whose open amount it changes, with the new amount.
    pub fn open_amount(&self) -> Option<(&ItemKey, Money)> {
        open_amount(&self.event)
    }
}

fn open_amount(event: &Event) -> Option<(&ItemKey, Money)> {
    match &event.kind {
        EventKind::BillSettled { item, .. } => Some((item, Money::ZERO)),
        EventKind::BillOpened { item, open, .. } | EventKind::BillChanged { item, open, .. } => Some((item, *open)),
        _ => None,
    }
}

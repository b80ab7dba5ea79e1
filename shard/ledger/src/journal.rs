//! What an event does to the accounts. No posting is stored, so none can be forgotten or differ between replicas. Each
//! event moves one amount between two accounts, so the journal sums to zero by its form.

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;

use crate::cash::payment::{Direction, PaymentState, Route};
use crate::notify::event::{Event, EventKind};

/// What all payers owe. Its balance is the sum of theirs.
pub const RECEIVABLE: &str = "Assets:Receivable";
/// Money on our bank account that is not placed yet.
const BANK_CLEARING: &str = "Assets:Clearing:Bank";
const CHARGES: &str = "Expenses:PaymentCharges";

/// An amount that one account gains and another loses; it may be below zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JournalEntry {
    pub debit: &'static str,
    pub credit: &'static str,
    pub amount: Money,
    pub currency: Currency,
}

impl Event {
    /// `None` where it moves no money.
    pub fn journal_entry(&self) -> Option<JournalEntry> {
        let (debit, credit, amount, currency) = match self.kind {
            EventKind::BillIssued { payable, currency, due: Some(_), .. } => {
                (RECEIVABLE, "Income:Sales", payable, currency)
            }
            EventKind::WriteOff { amount, currency, is_charge, .. } => {
                (if is_charge { CHARGES } else { "Expenses:BadDebt" }, RECEIVABLE, amount, currency)
            }
            EventKind::Opening { amount, currency, .. } => (RECEIVABLE, "Equity:Opening", amount, currency),
            EventKind::Payment(ref own) => match (own.direction, own.state) {
                (Direction::In, PaymentState::Received) | (Direction::Out, PaymentState::Returned) => {
                    (clearing(own.route), RECEIVABLE, own.amount, own.currency)
                }
                (Direction::In, PaymentState::Returned) | (Direction::Out, PaymentState::Received) => {
                    (RECEIVABLE, clearing(own.route), own.amount, own.currency)
                }
                _ => return None,
            },
            EventKind::Withheld { amount, currency, .. } => (RECEIVABLE, clearing(Route::Provider), amount, currency),
            EventKind::Fee { route, amount, currency, .. } => (CHARGES, clearing(route), amount, currency),
            EventKind::Banked { route: route @ Route::Hand, amount, currency, .. } => {
                (BANK_CLEARING, clearing(route), amount, currency)
            }
            EventKind::BankEntry { amount, currency, .. } => ("Assets:Bank", BANK_CLEARING, amount, currency),
            EventKind::BankEntryPlaced { amount, currency, is_providers, is_undone, .. } => {
                let amount = if is_undone { -amount } else { amount };
                (BANK_CLEARING, if is_providers { clearing(Route::Provider) } else { "Equity:Other" }, amount, currency)
            }
            _ => return None,
        };
        Some(JournalEntry { debit, credit, amount, currency })
    }
}

/// The account that holds the money of a payment.
pub fn clearing(route: Route) -> &'static str {
    match route {
        Route::Provider => "Assets:Clearing:Provider",
        Route::Bank => BANK_CLEARING,
        Route::Hand => "Assets:Cash",
    }
}

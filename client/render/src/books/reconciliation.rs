//! Rolls balances forward through a period by the journal, and takes their closing values from the subledgers.

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_ledger::journal::RECEIVABLE;
use reckoner_ledger::notify::event::EventKind;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{BalanceRollForward, BooksSum};

use super::entry::Entry;
use super::period::{DayRange, month_of};
use super::revenue::RevenueShare;
use super::sums::{Sums, parsed};
use super::transactions::{self, Account, DEFERRED, Purpose, Transaction, UNBILLED, booking_month};
use crate::export::journal::BillPostings;
use crate::invoice::issued::Invoice;
use crate::invoice::summary::{SumKind, summary};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Balance {
    Receivables,
    Deferred,
    Unbilled,
    Prepayments,
    Tax,
}

/// In the order of [`Balance`].
const NAMES: [&str; 5] = ["receivables", "deferred_revenue", "unbilled_revenue", "prepayments", "tax"];

#[derive(Clone, Copy)]
enum Column {
    Opening,
    Invoiced,
    Paid,
    Earned,
    Other,
    Closing,
}

/// Assets and liabilities are both positive here.
pub(super) struct Reconciliation {
    period: DayRange,
    sums: Sums<(Currency, Balance), 6>,
}

impl Reconciliation {
    pub fn new(period: DayRange) -> Reconciliation {
        Reconciliation { period, sums: Sums::default() }
    }

    pub fn add_bill(
        &mut self,
        entry: &Entry,
        (invoice, postings): (&Invoice, &BillPostings),
        shares: &[RevenueShare<'_>],
    ) -> Result<(), Error> {
        for transaction in transactions::of_bill(entry, (invoice, postings), Some(shares), None) {
            self.add_transaction(
                &transaction,
                if transaction.purpose != Purpose::Entry { Column::Earned } else { Column::Invoiced },
            );
        }

        let is_invoiced = entry.day() <= self.period.last;
        for share in shares {
            if is_invoiced != (booking_month(entry, share) <= month_of(self.period.last)) {
                self.close(
                    share.currency,
                    if is_invoiced { Balance::Deferred } else { Balance::Unbilled },
                    share.amount.0,
                );
            }
        }
        if is_invoiced {
            let tax = summary(invoice)?.iter().filter(|sum| sum.is_tax()).map(|sum| sum.amount.0).sum();
            self.close(invoice.body.currency, Balance::Tax, tax);
            for (kind, amount, currency) in &postings.sums {
                if matches!(kind, SumKind::Prepayment | SumKind::Prepaid) {
                    self.close(*currency, Balance::Prepayments, -amount.0);
                }
            }
        }
        Ok(())
    }

    /// The ledger shows the present, so entries after the period are taken off its balance.
    pub fn add_entry(&mut self, entry: &Entry) {
        if let Some((amount, currency)) = entry.receivable().filter(|_| entry.day() > self.period.last) {
            self.close(currency, Balance::Receivables, -amount.0);
        }
        let column = match entry.event.kind {
            EventKind::BillIssued { .. } => return,
            EventKind::Payment(_) | EventKind::Withheld { .. } => Column::Paid,
            _ => Column::Other,
        };
        transactions::of_payment(entry, entry.day()).inspect(|transaction| self.add_transaction(transaction, column));
    }

    pub fn add_ledger_balance(&mut self, amount: Money, currency: Currency) {
        self.close(currency, Balance::Receivables, amount.0);
    }

    pub fn into_rows(self) -> Vec<BooksSum> {
        self.sums.into_rows(|(currency, balance)| vec![currency.to_string(), NAMES[balance as usize].to_owned()])
    }

    fn add_transaction(&mut self, transaction: &Transaction, column: Column) {
        for posting in transaction.postings.iter().filter(|_| transaction.day <= self.period.last) {
            let (balance, sign, column) = match &posting.account {
                Account::Fixed(RECEIVABLE) => (Balance::Receivables, 1, column),
                Account::Fixed(UNBILLED) => (Balance::Unbilled, 1, column),
                Account::Fixed(DEFERRED) => (Balance::Deferred, -1, column),
                Account::OfBill(SumKind::Tax(..), _) => (Balance::Tax, -1, column),
                Account::OfBill(SumKind::Prepayment, _) => (Balance::Prepayments, -1, column),
                Account::OfBill(SumKind::Prepaid, _) => (Balance::Prepayments, -1, Column::Earned),
                _ => continue,
            };
            let column = if transaction.day < self.period.first { Column::Opening } else { column };
            self.sums.add_at((posting.currency, balance), column as usize, sign * posting.amount.0);
        }
    }

    fn close(&mut self, currency: Currency, balance: Balance, amount: i128) {
        self.sums.add_at((currency, balance), Column::Closing as usize, amount);
    }
}

/// All five balances of each currency that has an amount.
pub(super) fn roll_forwards(sums: &Sums<[String; 2], 6>) -> Result<Vec<BalanceRollForward>, Error> {
    let mut codes = Vec::from_iter(sums.0.iter().filter(|(_, amounts)| **amounts != [0; 6]).map(|([code, _], _)| code));
    codes.dedup();
    let mut rows = Vec::new();
    for (code, balance) in codes.into_iter().flat_map(|code| NAMES.map(|name| (code.clone(), name.to_owned()))) {
        let (currency, amounts) =
            (parsed(&code)?, sums.0.get(&[code.clone(), balance.clone()]).copied().unwrap_or_default());
        let difference = Money(amounts[..5].iter().sum::<i128>() - amounts[5]).digits(currency);
        let [opening, invoiced, paid, earned, other, closing] = amounts.map(|sum| Money(sum).digits(currency));
        rows.push(BalanceRollForward {
            currency: code,
            balance,
            opening,
            invoiced,
            paid,
            earned,
            other,
            closing,
            difference,
        });
    }
    Ok(rows)
}

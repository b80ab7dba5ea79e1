//! Turns transactions into the rows of a journal's part, or adds them up by day.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_ledger::day::Day;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{BooksSum, JournalTransaction, TransactionPosting};

use super::entry::Entry;
use super::exchange::RateSource;
use super::journal_file::JournalOptions;
use super::sums::Sums;
use super::transactions::{self, Account, Purpose, Transaction};
use crate::invoice::issued::Invoice;

pub(super) struct JournalSums {
    pub options: JournalOptions,
    /// Without an account: the number of transactions.
    totals: Sums<(Day, Currency, Option<Account>), 1>,
    names: BTreeMap<Account, String>,
}

impl JournalSums {
    pub fn new(options: JournalOptions) -> JournalSums {
        JournalSums { options, totals: Sums::default(), names: BTreeMap::new() }
    }

    pub fn into_rows(self) -> Vec<BooksSum> {
        self.totals.into_rows(|(day, currency, account)| {
            let name = account.map(|account| account.name().into()).unwrap_or_default();
            vec![day.to_string(), currency.to_string(), name]
        })
    }

    /// Returns the transaction's row, unless the journal has only totals. `reference` has the invoices of a payment.
    pub fn add(
        &mut self,
        entry: &Entry,
        mut transaction: Transaction,
        bill: Option<&Invoice>,
        reference: &str,
    ) -> Result<Option<JournalTransaction>, Error> {
        let options = &self.options;
        transaction.check_balance(entry)?;
        transaction
            .postings
            .retain(|posting| options.only_currency.is_none_or(|only| only == posting.original_currency()));
        if let Some(conversion) = &options.conversion {
            transaction.convert(conversion, bill.map_or(RateSource::of_day(entry.date), RateSource::of_bill))?;
        }
        if !options.is_as_recorded {
            transaction.merge();
        }
        let Transaction { day, purpose, postings } = transaction;
        if options.by_day || postings.is_empty() {
            let currencies = BTreeSet::from_iter(postings.iter().map(|posting| posting.currency));
            currencies.into_iter().for_each(|currency| self.totals.add((day, currency, None), [Money::ONE.0]));
            for posting in postings {
                self.totals.add((day, posting.currency, Some(posting.account)), [posting.amount.0]);
            }
            return Ok(None);
        }

        let mut id = entry.event_id();
        let _ = match purpose {
            Purpose::Entry => Ok(()),
            Purpose::Revenue(month) => write!(id, "/{month}"),
            Purpose::ExchangeDifference(currency) => write!(id, "/{currency}"),
        };
        let mut tags = Vec::with_capacity(4);
        tags.extend([id, entry.customer().to_owned(), entry.payer().to_owned()]);
        let text = if options.is_as_recorded {
            entry.event.text()
        } else {
            transactions::description(entry, purpose, tags.push_mut(entry.document().unwrap_or(reference.to_owned())))
        };
        let postings = postings.into_iter().map(|posting| TransactionPosting {
            account: self.names.entry(posting.account).or_insert_with_key(|account| account.name().into()).clone(),
            amount: posting.amount.digits(posting.currency),
            currency: posting.currency.to_string(),
            original_amount: posting.original.map(|(amount, currency)| amount.digits(currency)).unwrap_or_default(),
            original_currency: posting.original.map(|(_, currency)| currency.to_string()).unwrap_or_default(),
        });
        let (at_ns, slot, number) = (entry.event.at.0, entry.slot.0.into(), entry.id.1);
        Ok(Some(JournalTransaction {
            day: day.0.cast_unsigned(),
            at_ns,
            slot,
            number,
            text,
            tags,
            postings: postings.collect(),
        }))
    }
}

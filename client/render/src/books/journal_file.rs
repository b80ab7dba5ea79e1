//! Writes the journal of a period for an ERP, for hledger or for beancount. The same entries give the same bytes.

use std::collections::BTreeMap;

use futures::TryStreamExt as _;
use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_ledger::day::Day;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{AccountMapping, BooksPartReply, ErpJournalRequest, JournalTransaction, TransactionPosting};
use reckoner_sdk::task::Offload;

use super::exchange::Conversion;
use super::journal_text::{Format, JournalText};
use super::reports::Books;
use super::sums::{Sums, count, parsed};
use crate::export::dataset::Dataset;
use crate::invoice::issued::Invoice;

const ACCOUNT_BYTES_MAX: usize = 100;

/// The unmapped accounts that an error lists.
const UNMAPPED_MAX: usize = 100;

const BEANCOUNT_ROOTS: [&str; 5] = ["Assets:", "Liabilities:", "Equity:", "Income:", "Expenses:"];

/// The options that decide a journal's transactions.
pub(super) struct JournalOptions {
    /// The journal of `journal export`: only bills in the ledger, and payments on the day in UTC of their recording.
    pub is_as_recorded: bool,
    pub by_day: bool,
    pub when_earned: bool,
    pub conversion: Option<Conversion>,
    pub only_currency: Option<Currency>,
}

/// The company's own accounts.
struct ChartOfAccounts {
    /// Empty if the journal keeps Reckoner's accounts.
    mapping: BTreeMap<String, String>,
    /// Each account that the journal has used so far, with its match.
    used: BTreeMap<String, Option<String>>,
}

impl JournalOptions {
    pub fn new(request: &ErpJournalRequest, is_as_recorded: bool) -> Result<JournalOptions, Error> {
        let currency = |code: &str| {
            let read = |code: &str| code.parse().map_err(|why| Error::invalid(format!("{why}")));
            Some(code).filter(|code| !code.is_empty()).map(read).transpose()
        };
        if request.currency.is_empty() && !request.rates.is_empty() {
            return Err(Error::invalid("exchange rates need the currency to convert to; set it with --currency"));
        }
        Ok(JournalOptions {
            is_as_recorded,
            by_day: choice("by", &request.by, &["payer", "total"])? == 1,
            when_earned: choice("revenue", &request.revenue, &["earned", "billed"])? == 0 && !is_as_recorded,
            conversion: currency(&request.currency)?.map(|to| Conversion::new(to, &request.rates)).transpose()?,
            only_currency: currency(&request.only_currency)?,
        })
    }

    /// Whether the journal has amounts in this currency, and converts them.
    pub fn converts_from(&self, currency: Currency) -> bool {
        self.conversion.as_ref().is_some_and(|conversion| conversion.currency != currency)
            && self.only_currency.is_none_or(|only| only == currency)
    }

    /// Whether it converts a bill, or the prepayment that the bill draws on.
    pub fn converts(&self, invoice: &Invoice) -> bool {
        let liabilities = invoice.body.balances.iter().filter_map(|posting| Some(posting.key.valued()?.1));
        liabilities.chain([invoice.body.currency]).any(|from| self.converts_from(from))
    }

    fn tags(&self) -> &'static [&'static str] {
        match (self.by_day, self.is_as_recorded) {
            (true, _) => &["events"],
            (false, true) => &["event", "customer", "payer"],
            (false, false) => &["event", "customer", "payer", "invoice"],
        }
    }
}

/// The position of a value among its options. The first is the default.
fn choice(field: &str, value: &str, options: &[&str]) -> Result<usize, Error> {
    options.iter().position(|option| value.is_empty() || *option == value).ok_or_else(|| {
        Error::invalid(format!("'{value:.40}' is not a valid value for `{field}`; use {}", options.join(" or ")))
    })
}

impl Books {
    /// The text of the journal. The request's own period is ignored.
    pub async fn journal(&self, request: &ErpJournalRequest, offload: &Offload) -> Result<String, Error> {
        self.write_journal(request, false, offload).await
    }

    pub(crate) async fn write_journal(
        &self,
        request: &ErpJournalRequest,
        is_as_recorded: bool,
        offload: &Offload,
    ) -> Result<String, Error> {
        let options = JournalOptions::new(request, is_as_recorded)?;
        let dialects = [None, Some(Dataset::Hledger), Some(Dataset::Beancount)];
        let dialect = dialects[choice("format", &request.format, &["csv", "hledger", "beancount"])?];
        let mut chart = ChartOfAccounts::new(&request.accounts, dialect)?;
        let mut part = self.request(if is_as_recorded { "recorded_journal" } else { "journal" });
        part.journal.insert(request.clone()).accounts.clear();

        let format = match dialect {
            Some(dialect) => Format::Ledger(dialect),
            None if is_as_recorded => Format::SignedCsv,
            None => Format::ErpCsv { by_day: options.by_day },
        };
        let mut text = JournalText::new(format, options.tags());
        if options.by_day {
            text.add(&daily_totals(self.sums_of(part).await?, &mut chart, is_as_recorded)?);
        } else {
            let command = if is_as_recorded { "journal export" } else { "books journal" };
            let next = format!("a shorter period, daily totals, or 'reckoner {command}'");
            let mut parts = self.parts(part);
            while let Some(BooksPartReply { mut transactions, .. }) = parts.try_next().await? {
                self.check_row_count(text.transaction_count() + transactions.len(), &next)?;
                let add = move || {
                    let postings = transactions.iter_mut().flat_map(|row| &mut row.postings);
                    chart.rename(postings.map(|posting| &mut posting.account));
                    text.add(&transactions);
                    Ok((chart, text))
                };
                (chart, text) = offload.run(add).await?;
            }
        }
        chart.check_complete()?;
        offload.run(move || Ok(text.finish())).await
    }
}

impl ChartOfAccounts {
    fn new(rows: &[AccountMapping], dialect: Option<Dataset>) -> Result<ChartOfAccounts, Error> {
        let mut chart = BTreeMap::new();
        for row in rows {
            let (account, number) = (row.account.trim().trim_end_matches([':', '*']), row.number.trim());
            let invalid =
                |why: &str| Error::invalid(format!("cannot map account '{account:.80}' to '{number:.80}': {why}"));
            let has_gap = |letter: char| letter.is_control() || letter.is_whitespace() && letter != ' ';
            if account.is_empty() || !(1..=ACCOUNT_BYTES_MAX).contains(&number.len()) || number.contains(has_gap) {
                return Err(invalid(&format!("give both, each as one line of at most {ACCOUNT_BYTES_MAX} bytes")));
            }
            if dialect.is_some() && (number.contains("  ") || number.starts_with([';', '*', '!', '(', '['])) {
                return Err(invalid("a plain-text ledger would misread this name; choose another, or use csv"));
            }
            let is_for_beancount = BEANCOUNT_ROOTS.iter().any(|root| number.starts_with(root)) && !number.contains(' ');
            if dialect == Some(Dataset::Beancount) && !is_for_beancount {
                return Err(invalid("beancount needs a name such as Income:8400; rename it, or use csv"));
            }
            if chart.insert(account.to_lowercase(), number.to_owned()).is_some_and(|other| other != number) {
                return Err(invalid("another row maps it differently; remove one"));
            }
        }
        Ok(ChartOfAccounts { mapping: chart, used: BTreeMap::new() })
    }

    /// Replaces each name by that of its longest match, if it has one.
    fn rename<'n>(&mut self, names: impl Iterator<Item = &'n mut String>) {
        for name in names.take_while(|_| !self.mapping.is_empty()) {
            if !self.used.contains_key(name) {
                let lower = name.to_lowercase();
                let mut parents = std::iter::successors(Some(&*lower), |name| Some(name.rsplit_once(':')?.0));
                self.used.insert(name.clone(), parents.find_map(|parent| self.mapping.get(parent)).cloned());
            }
            self.used[name].as_ref().inspect(|number| name.clone_from(number));
        }
    }

    /// Lists all used accounts that have no match.
    fn check_complete(&self) -> Result<(), Error> {
        let unmapped =
            Vec::from_iter(self.used.iter().filter(|(_, number)| number.is_none()).map(|(name, _)| name.as_str()));
        match unmapped.len() {
            0 => Ok(()),
            count => Err(Error::invalid(format!(
                "no journal was written, because the account mapping lacks {count} of its accounts: {}; add a row for \
                 each, or for a parent such as Income:Sales",
                unmapped[..count.min(UNMAPPED_MAX)].join(", ")
            ))),
        }
    }
}

/// One transaction for each day and currency. A key without an account has the number of transactions.
fn daily_totals(
    sums: Sums<[String; 3], 1>,
    chart: &mut ChartOfAccounts,
    with_zeros: bool,
) -> Result<Vec<JournalTransaction>, Error> {
    let (mut rows, mut sums) = (Vec::from_iter(sums.0), Sums::default());
    chart.rename(rows.iter_mut().map(|([.., account], _)| account).filter(|account| !account.is_empty()));
    rows.into_iter().for_each(|(key, amounts)| sums.add(key, amounts));

    let mut days: Vec<JournalTransaction> = Vec::new();
    for ([day, currency, account], [sum]) in sums.0 {
        if account.is_empty() {
            let (text, tags) = (format!("total of the day in {currency}"), vec![count(sum).to_string()]);
            days.push(JournalTransaction {
                day: parsed::<Day>(&day)?.0.cast_unsigned(),
                text,
                tags,
                ..JournalTransaction::default()
            });
        } else if let Some(total) = days.last_mut().filter(|_| with_zeros || sum != 0) {
            let amount = Money(sum).digits(parsed(&currency)?);
            total.postings.push(TransactionPosting { account, amount, currency, ..TransactionPosting::default() });
        }
    }
    days.retain(|total| !total.postings.is_empty());
    Ok(days)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::books::journal_text::tests::lines;

    fn chart(rows: &[(&str, &str)], dialect: Option<Dataset>) -> Result<ChartOfAccounts, Error> {
        let row = |(account, number): &(&str, &str)| {
            let mut row = AccountMapping::default();
            (row.account, row.number) = ((*account).to_owned(), (*number).to_owned());
            row
        };
        ChartOfAccounts::new(&Vec::from_iter(rows.iter().map(row)), dialect)
    }

    #[test]
    fn the_longest_match_maps_an_account_and_all_unmapped_ones_are_named() {
        let mut chart =
            chart(&[("income:sales", "8400"), ("Income:Sales:Api", "8410"), ("Assets:*", "1400")], None).unwrap();
        let mut names = ["Income:Sales:Api", "Income:Sales:Apis", "Assets:Receivable"].map(str::to_owned);
        chart.rename(names.iter_mut());
        chart.check_complete().unwrap();
        assert_eq!(names, ["8410", "8400", "1400"]);
        for name in ["Income:Salesman", "Equity:Other"] {
            chart.rename([name.to_owned()].iter_mut());
        }
        let error = chart.check_complete().unwrap_err();
        assert!(error.to_string().contains("2 of its accounts: Equity:Other, Income:Salesman"), "{error}");
    }

    #[test]
    fn a_mapping_that_would_be_misread_is_rejected() {
        assert!(chart(&[("Income", "1"), ("income", "2")], None).is_err());
        assert!(chart(&[("Income", "")], None).is_err());
        assert!(chart(&[("Income", "a\nb")], None).is_err());
        assert!(chart(&[("Income", "8400  Sales")], Some(Dataset::Hledger)).is_err());
        assert!(chart(&[("Income", "8400")], Some(Dataset::Beancount)).is_err());
    }

    #[test]
    fn totals_are_by_day_and_mapped_account() {
        let mut sums = Sums::default();
        for (day, account, units) in
            [(1, "", 2), (1, "Assets:Bank", 5), (1, "Assets:Cash", 2), (1, "Income", -7), (2, "", 1), (2, "Income", 0)]
        {
            sums.add([format!("2026-01-0{day}"), "EUR".to_owned(), account.to_owned()], [units * Money::ONE.0]);
        }
        let days =
            daily_totals(sums, &mut chart(&[("Assets", "1200"), ("Income", "8400")], None).unwrap(), false).unwrap();
        let expected = [
            "2026-01-01 * () total of the day in EUR",
            "; events: 2",
            "1200 7.00 EUR",
            "8400 -7.00 EUR",
            "account 1200",
        ];
        assert_eq!(lines(Format::Ledger(Dataset::Hledger), &["events"], &days)[..5], expected);
    }
}

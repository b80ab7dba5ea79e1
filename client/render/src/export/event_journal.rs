//! The journal of some days as it was recorded: each event that moves money is one transaction. A bill has the date of
//! its invoice, and any other event the day in UTC of its recording.

use std::str::FromStr;

use clap::ValueEnum;
use jiff::civil::Date;
use reckoner_core::base::time::Timestamp;
use reckoner_ledger::day::Day;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::ErpJournalRequest;
use reckoner_sdk::task::Offload;

use crate::books::period::DayRange;
use crate::books::reports::Books;

/// Which journal to write.
#[derive(Clone, Copy, Debug)]
pub struct JournalRequest {
    /// The first day.
    pub from: Date,
    /// The first day that is left out.
    pub until: Date,
    pub dialect: Dialect,
    pub by: JournalDetail,
    /// The memory is a node's, so a journal by payer that grows too long is refused.
    pub is_bounded: bool,
}

/// The program that reads the journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Dialect {
    Beancount,
    Hledger,
    Csv,
}

/// What one transaction stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum JournalDetail {
    /// One transaction per event, tagged with its payer
    Payer,
    /// One transaction per day and currency
    Total,
}

/// The text of the journal. A day that has not ended gives what it has so far.
pub async fn journal(client: Client, offload: Offload, request: JournalRequest) -> Result<String, Error> {
    let JournalRequest { from, until, dialect, by, is_bounded } = request;
    if until <= from {
        return Err(Error::invalid(format!(
            "the date range from {from} until {until} is empty; set `until` to a later day than `from` (the `until` \
             day is not included)"
        )));
    }
    let day = |date| Timestamp::of_date(date).map(Day::of).map_err(|why| Error::invalid(why.to_string()));
    let books = Books::without_locks(&client, DayRange { first: day(from)?, last: day(until)?.plus(-1) });

    let mut options = ErpJournalRequest::default();
    (options.format, options.by) = (name_of(&dialect), name_of(&by));
    if is_bounded { books.bounded() } else { books }.write_journal(&options, true, &offload).await
}

fn name_of(value: &impl ValueEnum) -> String {
    value.to_possible_value().map(|name| name.get_name().to_owned()).unwrap_or_default()
}

impl FromStr for Dialect {
    type Err = String;

    fn from_str(word: &str) -> Result<Dialect, String> {
        ValueEnum::from_str(word, false).map_err(|_| "expected beancount, hledger or csv".to_owned())
    }
}

impl FromStr for JournalDetail {
    type Err = String;

    fn from_str(word: &str) -> Result<JournalDetail, String> {
        ValueEnum::from_str(word, false).map_err(|_| "expected payer or total".to_owned())
    }
}

//! The journal of some days: each event that moves money is one transaction of double entry. The same days give the
//! same bytes. How a bill's income is divided over accounts is `journal`'s.

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use clap::ValueEnum;
use futures::{StreamExt as _, TryStreamExt as _};
use jiff::civil::Date;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{Event, JournalPosting, ListEventsReply, ListEventsRequest, ShowBillsRequest};
use reckoner_sdk::task::Offload;
use reckoner_shard::base::id::{AccountId, Currency};
use reckoner_shard::base::money::{Money, SCALE, checked_sum, parse_scaled};
use reckoner_shard::base::time::Timestamp;
use serde::Deserialize;

use super::dataset::Dataset;
use super::journal::{declarations, income_split, posting_line, quoted};
use super::table::defused;
use crate::invoice::fetch::InvoiceReader;

/// Bills that are read at once.
const BILLS_AT_ONCE: usize = 32;

/// Transactions of one journal by payer, which is sorted in memory: some 100 MB.
const TRANSACTIONS_MAX: usize = 100_000;

/// The one posting in which the feed has all income of a bill.
const SALES: &str = "Income:Sales";

/// Which journal to write.
#[derive(Clone, Copy, Debug)]
pub struct JournalRequest {
    /// The first day, in UTC.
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

struct Transaction {
    /// That of [`Event::order`].
    order: (i64, Option<u32>, u64),
    day: Date,
    text: String,
    /// The values of [`JournalDetail::tags`]; empty where it has none.
    tags: Vec<String>,
    postings: Vec<Posting>,
}

struct Posting {
    account: String,
    amount: Money,
    currency: Currency,
}

/// The transactions that have been read. Totals keep no more than their sums, however many events there are.
#[derive(Default)]
struct Journal {
    by_payer: Vec<Transaction>,
    /// The count of events, and their sums by account.
    totals: BTreeMap<(Date, Currency), (u64, BTreeMap<String, Money>)>,
}

/// What the journal reads of an event's `data`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct EventData {
    payer: String,
    number: String,
    cycle: String,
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

    let mut days = ListEventsRequest { from: from.to_string(), until: until.to_string(), ..Default::default() };
    let (reader, mut journal) = (InvoiceReader::new(client.clone(), offload), Journal::default());
    loop {
        let ListEventsReply { mut events, next_page_token } = client.list_all_events(days.clone()).await?;
        events.retain(|event| !event.postings.is_empty());
        if is_bounded && journal.by_payer.len() + events.len() > TRANSACTIONS_MAX && by == JournalDetail::Payer {
            let next = "request fewer days, request daily totals instead of individual transactions, or use 'reckoner \
                        journal export'";
            return Err(Error::invalid(format!(
                "the date range has more than {TRANSACTIONS_MAX} transactions; {next}"
            )));
        }
        let mut reads = futures::stream::iter(events).map(|event| read(&reader, event)).buffered(BILLS_AT_ONCE);
        while let Some(transaction) = reads.try_next().await? {
            journal.add(transaction, by)?;
        }
        if next_page_token.is_empty() {
            break;
        }
        days.page_token = next_page_token;
    }
    reader.offload.run(move || Ok(journal.render(dialect, by))).await
}

impl Journal {
    /// Each event is checked by itself, since two mistakes could cancel each other in a total.
    fn add(&mut self, own: Transaction, by: JournalDetail) -> Result<(), Error> {
        check_balance(&own)?;
        if by == JournalDetail::Payer {
            self.by_payer.push(own);
            return Ok(());
        }
        currencies(&own).into_iter().for_each(|currency| self.totals.entry((own.day, currency)).or_default().0 += 1);
        for Posting { account, amount, currency } in own.postings {
            let sum = self.totals.entry((own.day, currency)).or_default().1.entry(account).or_default();
            *sum = sum.checked_add(amount).ok_or_else(too_large)?;
        }
        Ok(())
    }

    fn render(self, dialect: Dialect, by: JournalDetail) -> String {
        let mut transactions = self.by_payer;
        transactions.sort_unstable_by_key(|own| own.order);
        transactions.extend(self.totals.into_iter().map(|((day, currency), (events, sums))| Transaction {
            order: Default::default(),
            day,
            text: format!("total of the day in {currency}"),
            tags: vec![events.to_string()],
            postings: sums.into_iter().map(|(account, amount)| Posting { account, amount, currency }).collect(),
        }));
        match dialect {
            Dialect::Beancount => ledger(&transactions, by, Dataset::Beancount),
            Dialect::Hledger => ledger(&transactions, by, Dataset::Hledger),
            Dialect::Csv => csv(&transactions, by),
        }
    }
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

impl JournalDetail {
    fn tags(self) -> &'static [&'static str] {
        match self {
            JournalDetail::Payer => &["event", "customer", "payer"],
            JournalDetail::Total => &["events"],
        }
    }
}

/// The transaction of an event. That of a bill gets the accounts of the bill's first page in place of one income.
async fn read(reader: &InvoiceReader, event: Event) -> Result<Transaction, Error> {
    let mut transaction = transaction(&event)?;
    if event.r#type != "bill.issued" {
        return Ok(transaction);
    }

    let EventData { number, cycle, .. } = data_of(&event)?;
    let customer = AccountId::new(&event.customer).map_err(|why| unreadable(&event, why))?;
    if number.is_empty() {
        return Err(unreadable(&event, "the event has no bill number"));
    }
    let missing = Error::invalid(format!(
        "customer '{customer}' has no bill {number}, but event {} refers to that bill",
        event.id
    ));
    let request = ShowBillsRequest { number, cycle, ..ShowBillsRequest::default() };
    let invoice = reader.all(&customer, request).await?.pop().ok_or(missing)?;

    let split = reader.offload.run(move || income_split(&invoice)).await?;
    transaction.postings.retain(|posting| posting.account != SALES);
    transaction.postings.extend(split.into_iter().map(|(account, amount, currency)| Posting {
        account,
        amount,
        currency,
    }));
    Ok(transaction)
}

fn transaction(event: &Event) -> Result<Transaction, Error> {
    let posting = |own: &JournalPosting| {
        let amount = Money(parse_scaled(&own.amount, SCALE).map_err(|why| unreadable(event, why))?);
        let currency = Currency::new(&own.currency).map_err(|why| unreadable(event, why))?;
        Ok(Posting { account: own.account.clone(), amount, currency })
    };
    Ok(Transaction {
        order: event.order(),
        day: Timestamp(event.at_ns).date(),
        // A line break in a stranger's text would begin a posting of its own.
        text: event.text.replace(|own: char| own.is_control() || own.is_whitespace(), " "),
        tags: vec![event.id.clone(), event.customer.clone(), data_of(event)?.payer],
        postings: event.postings.iter().map(posting).collect::<Result<_, Error>>()?,
    })
}

fn data_of(event: &Event) -> Result<EventData, Error> {
    serde_json::from_str(&event.data).map_err(|why| unreadable(event, why))
}

fn unreadable(event: &Event, why: impl std::fmt::Display) -> Error {
    Error::invalid(format!("cannot read event {}: {why}; use a newer client", event.id))
}

fn check_balance(transaction: &Transaction) -> Result<(), Error> {
    for currency in currencies(transaction) {
        let postings = transaction.postings.iter().filter(|own| own.currency == currency);
        let sum = checked_sum(postings.map(|own| own.amount)).ok_or_else(too_large)?;
        if !sum.is_zero() {
            let (event, sum) = (&transaction.tags[0], sum.in_currency(currency));
            return Err(Error::invalid(format!(
                "the debits and credits of {event} sum to {sum} instead of zero, so no journal was written; report \
                 this as a bug"
            )));
        }
    }
    Ok(())
}

fn currencies(transaction: &Transaction) -> BTreeSet<Currency> {
    transaction.postings.iter().map(|own| own.currency).collect()
}

fn too_large() -> Error {
    Error::invalid("the journal amounts of one day are too large to add up; report this as a bug")
}

/// The text for beancount or hledger.
fn ledger(transactions: &[Transaction], by: JournalDetail, dialect: Dataset) -> String {
    let (mut journal, mut accounts) = (String::new(), BTreeSet::new());
    for Transaction { day, text, tags, postings, .. } in transactions {
        journal += &match dialect {
            Dataset::Beancount => format!("{day} * {}\n", quoted(text)),
            // A semicolon would begin a comment, a bar ends the payee, and a bracket first begins a code.
            _ => format!("{day} * () {}\n", text.replace(';', ",").replace('|', "/")),
        };
        for (name, value) in by.tags().iter().zip(tags).filter(|(_, value)| !value.is_empty()) {
            journal += &match dialect {
                Dataset::Beancount => format!("  {name}: {}\n", quoted(value)),
                // A comma would begin another tag.
                _ => format!("  ; {name}: {}\n", value.replace(',', "_")),
            };
        }
        for Posting { account, amount, currency } in postings {
            journal += &posting_line(account, *amount, *currency);
            accounts.insert(account.clone());
        }
        journal.push('\n');
    }
    journal + &declarations(dialect, &accounts)
}

/// A row for each posting.
fn csv(transactions: &[Transaction], by: JournalDetail) -> String {
    let mut writer = csv::Writer::from_writer(Vec::new());
    let header = [&["day"], by.tags(), &["account", "amount", "currency", "text"]].concat();
    writer.write_record(header).expect("memory takes what is written");
    for Transaction { day, text, tags, postings, .. } in transactions {
        for Posting { account, amount, currency } in postings {
            let own = [account.clone(), amount.digits(*currency), currency.to_string(), text.trim().to_owned()];
            let row = [&[day.to_string()][..], tags, &own].concat();
            writer.write_record(row.iter().map(|cell| defused(cell))).expect("all rows have the header's length");
        }
    }
    String::from_utf8(writer.into_inner().expect("memory takes what is written")).expect("texts stay UTF-8")
}

#[cfg(test)]
mod tests {
    use reckoner_shard::base::time::DAY;

    use super::*;

    fn event(day: i64, text: &str, debit: &str, credit: &str) -> Event {
        let posting = |account: &str, amount: &str| JournalPosting {
            account: account.into(),
            amount: amount.into(),
            currency: "EUR".into(),
        };
        Event {
            id: "evt_17_1_5".into(),
            at_ns: day * DAY,
            customer: "acme".into(),
            text: text.into(),
            data: r#"{"customer":"acme","payer":"p"}"#.into(),
            postings: vec![posting("Assets:Bank", debit), posting("Assets:Receivable", credit)],
            ..Event::default()
        }
    }

    /// The journal's lines that are not empty, with single spaces.
    fn lines(events: &[Event], dialect: Dialect, by: JournalDetail) -> Result<Vec<String>, Error> {
        let mut journal = Journal::default();
        events.iter().try_for_each(|event| journal.add(transaction(event)?, by))?;
        let text = journal.render(dialect, by);
        let lines = text.lines().filter(|line| !line.is_empty());
        Ok(lines.map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect())
    }

    #[test]
    fn a_strangers_text_stays_in_its_place() {
        fn check(dialect: Dialect, expected: &[&str]) {
            let lines = lines(&[event(0, "=a;\"b\"\nc|\\", "5", "-5.00")], dialect, JournalDetail::Payer).unwrap();
            assert_eq!(lines[..expected.len()], *expected);
        }
        check(
            Dialect::Beancount,
            &[r#"1970-01-01 * "=a;\"b\" c|\\""#, r#"event: "evt_17_1_5""#, r#"customer: "acme""#, r#"payer: "p""#],
        );
        check(Dialect::Hledger, &[r#"1970-01-01 * () =a,"b" c/\"#, "; event: evt_17_1_5"]);
        check(
            Dialect::Csv,
            &[
                "day,event,customer,payer,account,amount,currency,text",
                r#"1970-01-01,evt_17_1_5,acme,p,Assets:Bank,5.00,EUR,"'=a;""b"" c|\""#,
            ],
        );
    }

    #[test]
    fn totals_are_by_day() {
        let events = [event(0, "a", "5", "-5"), event(0, "b", "2.5", "-2.5"), event(1, "c", "1", "-1")];
        let lines = lines(&events, Dialect::Hledger, JournalDetail::Total).unwrap();
        let expected = [
            "1970-01-01 * () total of the day in EUR",
            "; events: 2",
            "Assets:Bank 7.50 EUR",
            "Assets:Receivable -7.50 EUR",
            "1970-01-02 * () total of the day in EUR",
            "; events: 1",
        ];
        assert_eq!(lines[..6], expected);
    }

    #[test]
    fn what_does_not_sum_to_zero_is_refused_even_where_the_day_does() {
        let events = [event(0, "a", "5.01", "-5"), event(0, "b", "5", "-5.01")];
        let error = lines(&events, Dialect::Csv, JournalDetail::Total).unwrap_err().to_string();
        assert!(error.contains("evt_17_1_5 sum to 0.01 EUR"), "{error}");
    }

    #[test]
    fn slots_are_ordered_as_numbers() {
        let order = |id: &str| Event { id: id.into(), ..Event::default() }.order();
        assert!(order("evt_9_1_7") < order("evt_10_1_2"));
    }
}

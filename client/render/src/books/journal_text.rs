//! The text of a journal. Transactions are written as they arrive, while they are in the processor's cache, and their
//! texts are put in order at the end.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::ops::Range;

use reckoner_ledger::day::Day;
use reckoner_sdk::proto::{JournalTransaction, TransactionPosting};

use crate::export::dataset::Dataset;
use crate::export::journal::{declarations, quoted};
use crate::export::table::defused;

const ERP_HEADER: &str =
    "date,entry,invoice,customer,payer,account,debit,credit,currency,original_amount,original_currency,text\n";

#[derive(Clone, Copy)]
pub(super) enum Format {
    /// For beancount or hledger.
    Ledger(Dataset),
    /// A row for each posting, with a signed amount.
    SignedCsv,
    /// A row for each posting, with debit and credit columns. The rows of a transaction share their `entry`.
    ErpCsv { by_day: bool },
}

/// The day of a transaction, and the time, slot and number of its event.
type SortKey = (u32, i64, u32, u64);

pub(super) struct JournalText {
    format: Format,
    tag_names: &'static [&'static str],
    /// The texts of all transactions, in the order of their arrival.
    unsorted: String,
    transactions: Vec<(SortKey, Range<usize>)>,
    /// The accounts that a ledger has to declare.
    accounts: BTreeSet<String>,
}

impl JournalText {
    pub fn new(format: Format, tag_names: &'static [&'static str]) -> JournalText {
        JournalText { format, tag_names, unsorted: String::new(), transactions: Vec::new(), accounts: BTreeSet::new() }
    }

    pub fn transaction_count(&self) -> usize {
        self.transactions.len()
    }

    pub fn add(&mut self, transactions: &[JournalTransaction]) {
        let mut dates = BTreeMap::new();
        for transaction in transactions {
            let JournalTransaction { day, at_ns, slot, number, .. } = *transaction;
            let date = dates.entry(day).or_insert_with(|| Day(day.cast_signed()).to_string());
            let start = self.unsorted.len();
            match self.format {
                Format::Ledger(dialect) => self.write_ledger_entry(date, transaction, dialect),
                Format::SignedCsv => self.write_signed_rows(date, transaction),
                Format::ErpCsv { by_day } => self.write_erp_rows(date, transaction, by_day),
            }
            self.transactions.push(((day, at_ns, slot, number), start..self.unsorted.len()));
        }
    }

    pub fn finish(mut self) -> String {
        let (mut journal, end) = match self.format {
            Format::Ledger(dialect) => (String::new(), declarations(dialect, &self.accounts)),
            Format::SignedCsv => {
                (format!("day,{},account,amount,currency,text\n", self.tag_names.join(",")), String::new())
            }
            Format::ErpCsv { .. } => (ERP_HEADER.to_owned(), String::new()),
        };
        self.transactions.sort_unstable_by_key(|(key, text)| (*key, text.start));
        journal.reserve_exact(self.unsorted.len() + end.len());
        journal.extend(self.transactions.into_iter().map(|(_, text)| &self.unsorted[text]));
        journal + &end
    }

    fn write_ledger_entry(&mut self, date: &str, transaction: &JournalTransaction, dialect: Dataset) {
        let (journal, text) = (&mut self.unsorted, one_line(&transaction.text));
        let _ = match dialect {
            Dataset::Beancount => writeln!(journal, "{date} * {}", quoted(&text)),
            // A semicolon would begin a comment, a bar ends the payee, and a bracket first begins a code.
            _ => writeln!(journal, "{date} * () {}", text.replace(';', ",").replace('|', "/")),
        };
        for (name, value) in self.tag_names.iter().zip(&transaction.tags).filter(|(_, value)| !value.is_empty()) {
            let _ = match dialect {
                Dataset::Beancount => writeln!(journal, "  {name}: {}", quoted(value)),
                // A comma would begin another tag.
                _ => writeln!(journal, "  ; {name}: {}", value.replace(',', "_")),
            };
        }
        for TransactionPosting { account, amount, currency, .. } in &transaction.postings {
            let _ = writeln!(journal, "  {account:<44}  {amount:>14} {currency}");
            if !self.accounts.contains(account) {
                self.accounts.insert(account.clone());
            }
        }
        journal.push('\n');
    }

    fn write_signed_rows(&mut self, date: &str, transaction: &JournalTransaction) {
        let text = one_line(&transaction.text);
        let (tags, text) = (Vec::from_iter(transaction.tags.iter().map(|tag| cell(tag))).join(","), cell(text.trim()));
        for TransactionPosting { account, amount, currency, .. } in &transaction.postings {
            push_row(&mut self.unsorted, [date, &tags, &cell(account), amount, currency, &text]);
        }
    }

    fn write_erp_rows(&mut self, date: &str, transaction: &JournalTransaction, by_day: bool) {
        let text = one_line(&transaction.text);
        let text = cell(text.trim());
        let tag = |at: usize| cell(transaction.tags.get(at).filter(|_| !by_day).map_or("", String::as_str));
        let [event, customer, payer, invoice] = [0, 1, 2, 3].map(tag);
        for TransactionPosting { account, amount, currency, original_amount, original_currency } in
            &transaction.postings
        {
            let entry = if by_day { &format!("{date}/{currency}").into() } else { &event };
            let (debit, credit) = amount.strip_prefix('-').map_or((amount.as_str(), ""), |credit| ("", credit));
            let (account, original) = (cell(account), original_amount.trim_start_matches('-'));
            let cells = [
                date,
                entry,
                &invoice,
                &customer,
                &payer,
                &account,
                debit,
                credit,
                currency,
                original,
                original_currency,
                &text,
            ];
            push_row(&mut self.unsorted, cells);
        }
    }
}

/// A line break in a stranger's text would begin a posting of its own.
fn one_line(text: &str) -> Cow<'_, str> {
    match text.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic()) {
        true => text.into(),
        false => text.replace(|letter: char| letter.is_control() || letter.is_whitespace(), " ").into(),
    }
}

/// A text as a CSV cell. Most cells repeat in each row of a transaction, and a CSV writer would examine them each time.
fn cell(text: &str) -> Cow<'_, str> {
    let text: Cow<'_, str> = if text.starts_with(['=', '+', '-', '@']) { defused(text).into() } else { text.into() };
    let needs_quotes = text.bytes().any(|byte| matches!(byte, b',' | b'"' | b'\r' | b'\n'));
    if needs_quotes { format!("\"{}\"", text.replace('"', "\"\"")).into() } else { text }
}

fn push_row<const N: usize>(out: &mut String, cells: [&str; N]) {
    for (at, cell) in cells.into_iter().enumerate() {
        out.push_str(cell);
        out.push(if at + 1 < N { ',' } else { '\n' });
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// The lines of a journal that are not empty, with single spaces.
    pub fn lines(format: Format, names: &'static [&'static str], rows: &[JournalTransaction]) -> Vec<String> {
        let mut journal = JournalText::new(format, names);
        rows.chunks(2).for_each(|part| journal.add(part));
        let text = journal.finish();
        let lines = text.lines().filter(|line| !line.is_empty());
        lines.map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
    }

    #[test]
    fn a_strangers_text_stays_in_its_place() {
        let (account, amount, currency) = ("Assets:Bank".to_owned(), "-5.00".to_owned(), "EUR".to_owned());
        let rows = [JournalTransaction {
            text: "=a;\"b\"\nc|\\".to_owned(),
            tags: ["evt_17_1_5", "acme", "p"].map(str::to_owned).into(),
            postings: vec![TransactionPosting { account, amount, currency, ..Default::default() }],
            ..Default::default()
        }];
        let names = &["event", "customer", "payer"];
        assert_eq!(
            lines(Format::Ledger(Dataset::Beancount), names, &rows)[..3],
            [r#"1970-01-01 * "=a;\"b\" c|\\""#, r#"event: "evt_17_1_5""#, r#"customer: "acme""#]
        );
        assert_eq!(
            lines(Format::Ledger(Dataset::Hledger), names, &rows)[..2],
            [r#"1970-01-01 * () =a,"b" c/\"#, "; event: evt_17_1_5"]
        );
        assert_eq!(
            lines(Format::SignedCsv, names, &rows)[1],
            r#"1970-01-01,evt_17_1_5,acme,p,Assets:Bank,-5.00,EUR,"'=a;""b"" c|\""#
        );
        assert_eq!(
            lines(Format::ErpCsv { by_day: false }, names, &rows)[1],
            r#"1970-01-01,evt_17_1_5,,acme,p,Assets:Bank,,5.00,EUR,,,"'=a;""b"" c|\""#
        );
    }

    #[test]
    fn transactions_are_sorted_across_parts() {
        let rows = [(2, 1), (1, 9), (1, 3), (0, 5), (2, 0)].map(|(day, at_ns)| {
            let text = format!("at {at_ns}");
            JournalTransaction { day, at_ns, text, ..Default::default() }
        });
        let expected = [("01", 5), ("02", 3), ("02", 9), ("03", 0), ("03", 1)];
        let expected = expected.map(|(day, at_ns)| format!("1970-01-{day} * () at {at_ns}"));
        assert_eq!(lines(Format::Ledger(Dataset::Hledger), &[], &rows), expected);
    }
}

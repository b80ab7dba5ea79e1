//! The part of an account's day that one statement shows, and where a statement is missing between days. How the
//! statements of one day fit together is in `day_layout`, and which of them come again in `repeats`.

use std::collections::{BTreeMap, BTreeSet};

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::values::amount_text;

/// From where to where a statement takes an account on one day. Amounts are in steps of 10^-12.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatementSpan {
    /// With its currency.
    pub account: String,
    pub day: Date,
    pub opening: i128,
    pub closing: i128,
    /// The sum of its entries without their signs.
    pub turnover: i128,
    /// How many entries it has, where each has a reference of the bank.
    pub references: Option<usize>,
    /// A hash of its entries, whatever their order; 0 where it has none and only states a balance.
    pub content: u64,
    /// A hash of its statement's id, where that shows this day alone and has an entry without a reference. Nothing
    /// else tells it from a further statement with equal entries.
    pub issue: Option<u64>,
}

/// A span that was imported, with its place among those of its day.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownSpan {
    pub span: StatementSpan,
    /// The turnover from the beginning of the day's first import to its own; below zero where it begins earlier.
    pub start: i128,
    /// So many of its day were imported before it.
    pub rank: usize,
    /// All its entries have been recorded.
    pub is_recorded: bool,
}

impl StatementSpan {
    /// The account without its currency.
    pub fn iban(&self) -> &str {
        self.account.rsplit_once(' ').map_or(&self.account, |(iban, _)| iban)
    }

    /// A number that stands for it.
    pub fn mark(&self) -> u64 {
        let StatementSpan { account, day, opening, closing, content, issue, .. } = self;
        short_hash(&format!("{account} {day} {opening} {closing} {content} {}", issue.unwrap_or(0)))
    }

    /// What a refusal or a task calls it.
    pub fn name(&self) -> String {
        format!(
            "the statement for {} (balance {} to {})",
            self.day,
            amount_text(self.opening),
            amount_text(self.closing)
        )
    }

    /// Whether both are of one account and day.
    pub fn is_of_day(&self, other: &StatementSpan) -> bool {
        self.day == other.day && self.account == other.account
    }

    pub fn has_entries(&self) -> bool {
        self.content != 0
    }
}

/// The statements before which another is missing. Wherever the known entries of an account begin, others must end at
/// that balance, and each end serves once. The account's first statement has none before it.
pub fn gaps(known: &[KnownSpan]) -> Vec<&StatementSpan> {
    let mut accounts: BTreeMap<&str, BTreeMap<Date, Vec<&KnownSpan>>> = BTreeMap::new();
    for own in known {
        accounts.entry(&own.span.account).or_default().entry(own.span.day).or_default().push(own);
    }

    let mut gaps = Vec::new();
    for days in accounts.into_values() {
        let (beginnings, ends): (Vec<_>, Vec<_>) = days.into_values().map(loose_ends).unzip();
        let (mut beginnings, mut ends) = (beginnings.concat().split_off(1), ends.concat());
        ends.pop();

        // An end of an earlier day is the usual one. Any other serves where the bank has dated an entry back or ahead.
        for is_usual in [true, false] {
            beginnings.retain(|own| {
                let fits = |end: &&StatementSpan| end.closing == own.opening && (!is_usual || end.day < own.day);
                ends.iter().rposition(fits).map(|at| ends.remove(at)).is_none()
            });
        }
        gaps.extend(beginnings);
    }
    gaps
}

/// Of the statements of one day, in the order of the day: those that begin, and those that end, where no other of them
/// goes on. There is one of each at least.
fn loose_ends(mut day: Vec<&KnownSpan>) -> (Vec<&StatementSpan>, Vec<&StatementSpan>) {
    if day.iter().any(|own| own.span.has_entries()) {
        day.retain(|own| own.span.has_entries());
    }
    day.sort_by_key(|own| (own.start, own.span.turnover));

    // Each run of statements that touch or overlap has one beginning and one end.
    let (mut runs, mut ends) = (Vec::<(&KnownSpan, &KnownSpan)>::new(), BTreeSet::new());
    let end_of = |own: &KnownSpan| own.start + own.span.turnover;
    for own in day {
        let goes_on = |last: &KnownSpan| own.start < end_of(last) || ends.contains(&(own.start, own.span.opening));
        match runs.last_mut().filter(|run| goes_on(run.1)) {
            Some(run) if end_of(own) > end_of(run.1) => run.1 = own,
            Some(_) => (),
            None => runs.push((own, own)),
        }
        ends.insert((end_of(own), own.span.closing));
    }
    runs.into_iter().map(|(first, last)| (&first.span, &last.span)).unzip()
}

pub(super) fn short_hash(text: &str) -> u64 {
    let hash = blake3::hash(text.as_bytes());
    u64::from_le_bytes(std::array::from_fn(|at| hash.as_bytes()[at]))
}

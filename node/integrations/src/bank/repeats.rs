//! Statements that come again: under another id, in another form, or with another date. Where one may as well be a
//! further statement, only a person knows, and it is refused until `further` says so. Which entries are new in the
//! statements that pass is the matter of `day_layout`.

use std::collections::BTreeMap;

use super::camt::StatementFile;
use super::span::{KnownSpan, StatementSpan, gaps};

/// Gives the spans of a file that only have another id their known one, and takes out the days that are known in
/// another form.
///
/// # Errors
/// A span may be a known one or a further one, and what to do then.
pub fn sort_out(file: &mut StatementFile, known: &[KnownSpan], is_further: bool) -> Result<(), String> {
    let known: Vec<&StatementSpan> = known.iter().map(|own| &own.span).collect();
    let mut marks = BTreeMap::new();
    for at in 0..file.spans.len() {
        if let Some(first) = first_issue(&file.spans, at, &known).cloned() {
            marks.insert(file.spans[at].mark(), first.mark());
            file.spans[at] = first;
        }
    }
    file.entries.iter_mut().for_each(|own| own.statement = marks.get(&own.statement).copied().unwrap_or(own.statement));

    // A day of a longer file is whole, so it is no further one unless the account has come back to its opening.
    let is_twin = |own: &StatementSpan| !known.contains(&own) && known.iter().any(|other| is_twin_of(own, other));
    let is_repeated = |own: &&StatementSpan| {
        is_twin(own) && file.spans.iter().any(|other| other.day != own.day) && !comes_back(own, &file.spans, &known)
    };
    let repeated: Vec<u64> = file.spans.iter().filter(is_repeated).map(StatementSpan::mark).collect();
    file.spans.retain(|own| !repeated.contains(&own.mark()));
    file.entries.retain(|own| !repeated.contains(&own.statement));

    let Some(own) = file.spans.iter().find(|own| !is_further && is_twin(own)) else { return Ok(()) };
    let other =
        if known.iter().any(|other| is_equal_but_for_id(own, other)) { "a different ID" } else { "different entries" };
    let next = "if this file is another copy of the imported bank statement, skip it; if it is an additional \
        statement for the same day, import it as a `further` statement";
    Err(format!("{} was already imported with {other}; {next}", own.name()))
}

/// Whether the new spans behind the first `count` may be known ones that the bank has dated anew: one begins or ends
/// at the balance of a known one of another day, and they make a gap.
///
/// # Errors
/// They may, and what to do then.
pub fn check_dates(all: &[KnownSpan], count: usize) -> Result<(), String> {
    let (known, new) = all.split_at(count);
    let may_repeat = |(own, other): &(&StatementSpan, &StatementSpan)| {
        let shares_end = own.opening == other.opening || own.closing == other.closing;
        own.account == other.account && own.day != other.day && shares_end && own.has_entries() && other.has_entries()
    };
    let mut pairs = new.iter().flat_map(|own| known.iter().map(move |other| (&own.span, &other.span)));
    let Some((own, other)) = pairs.find(may_repeat).filter(|_| gaps(all).len() > gaps(known).len()) else {
        return Ok(());
    };
    let next = "if the bank has resent the same statement with different dates, skip it; if the statement is new, \
        import the missing earlier statements first, or import it as a `further` statement";
    Err(format!("{} may be a duplicate of {}; {next}", own.name(), other.name()))
}

/// The earlier span that a new one is, but for its statement's id.
fn first_issue<'s>(new: &'s [StatementSpan], at: usize, known: &[&'s StatementSpan]) -> Option<&'s StatementSpan> {
    let own = &new[at];
    let mut equals = known.iter().copied().chain(&new[..at]).filter(|other| is_equal_but_for_id(own, other));
    let is_same = |other: &&StatementSpan| own.issue.and(other.issue).is_none() || !comes_back(own, new, known);
    equals.find(is_same).filter(|_| !known.contains(&own))
}

fn is_equal_but_for_id(own: &StatementSpan, other: &StatementSpan) -> bool {
    own.content == other.content && *own == StatementSpan { issue: own.issue, ..other.clone() }
}

/// Whether another span has its day and balances, and no less turnover.
fn is_twin_of(own: &StatementSpan, other: &StatementSpan) -> bool {
    let has_balances = own.is_of_day(other) && (own.opening, own.closing) == (other.opening, other.closing);
    has_balances && own.has_entries() && other.has_entries() && own.turnover <= other.turnover
}

/// Whether a span of its day ends at its opening balance, so that the same balances may follow once more.
fn comes_back(own: &StatementSpan, new: &[StatementSpan], known: &[&StatementSpan]) -> bool {
    known.iter().copied().chain(new).any(|other| other.is_of_day(own) && other.closing == own.opening)
}

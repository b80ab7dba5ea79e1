//! Decides which entries of a statement are new. Ids cannot: banks use a reference again, and show one entry in several
//! forms. So the statements of a day are laid out on a line, on which each entry is as long as its amount without the
//! sign. The known ones cover one stretch of that line without a hole. A new one is laid where its balances meet
//! theirs, and what it has beyond their stretch is new. One that meets them nowhere is refused.

use std::collections::BTreeSet;

use super::span::{KnownSpan, StatementSpan};
use super::values::amount_text;

/// An account may come to the same balance thousands of times a day. So many places are tried for a statement.
const PLACES_MAX: usize = 16;

/// A place on the line, and the balance there.
type Point = (i128, i128);

/// Which statement has recorded an entry of that id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryOrigin {
    Nobody,
    Itself,
    Another,
}

/// An entry of a statement, with all its transactions.
#[derive(Clone, Copy, Debug)]
pub struct DayEntry {
    pub amount: i128,
    pub origin: EntryOrigin,
    /// Its statement has another of its reference and amount, so its id does not say which of them was recorded.
    pub has_equals: bool,
    /// The bank has given it a reference.
    pub has_reference: bool,
}

/// A statement among the others of its account.
pub struct DayLayout<'s> {
    own: &'s StatementSpan,
    /// Where it was laid when it first came.
    start: Option<i128>,
    /// Those of its day that were imported before it first was. So a statement that comes again books what it did.
    earlier: Vec<&'s KnownSpan>,
    other_days: Vec<&'s StatementSpan>,
    /// Where the earlier ones begin and end.
    points: BTreeSet<Point>,
}

impl<'s> DayLayout<'s> {
    pub fn new(own: &'s StatementSpan, known: &'s [KnownSpan]) -> Self {
        let before = known.iter().take_while(|other| other.span != *own);
        let earlier: Vec<&KnownSpan> = before.filter(|other| other.span.is_of_day(own)).collect();
        let ends = |KnownSpan { span, start, .. }: &&KnownSpan| {
            [(*start, span.opening), (start + span.turnover, span.closing)]
        };
        let spans = known.iter().map(|other| &other.span);
        DayLayout {
            own,
            start: known.iter().find(|other| other.span == *own).map(|other| other.start),
            points: earlier.iter().filter(|other| other.span.has_entries()).flat_map(ends).collect(),
            earlier,
            other_days: spans.filter(|other| other.account == own.account && other.day != own.day).collect(),
        }
    }

    /// The marks of the earlier statements of its day. They have none of its new entries, however alike they look.
    pub fn earlier_marks(&self) -> Vec<u64> {
        self.earlier.iter().map(|other| other.span.mark()).collect()
    }

    /// Lays it, and answers for each of its entries whether an earlier statement has that. `is_further`: a person says
    /// that all are new.
    ///
    /// # Errors
    /// Balances and ids do not tell which entries are new, and what to do then.
    pub fn lay(&self, entries: &[DayEntry], is_further: bool) -> Result<(KnownSpan, Vec<bool>), String> {
        let (own, name) = (self.own, self.own.name());
        let laid = |start, known| {
            Ok((KnownSpan { span: own.clone(), start, rank: self.earlier.len(), is_recorded: false }, known))
        };
        let (Some(&first), Some(&last)) = (self.points.first(), self.points.last().filter(|_| own.has_entries()))
        else {
            return laid(0, vec![false; entries.len()]);
        };
        let path = path_of(own.opening, entries);
        let known_at = |start| self.known_entries(entries, &path, start, (first, last));
        let by_id = || entries.iter().map(|entry| entry.origin == EntryOrigin::Another).collect::<Vec<bool>>();
        let beside = |start| laid(start, known_at(start).unwrap_or_else(by_id));
        if let Some(start) = self.start {
            return beside(start);
        }

        // Its ends may meet any known end, and any of its balances an end of the whole stretch.
        let at_ends =
            [path[0], path[entries.len()]].into_iter().flat_map(|own| self.points.iter().map(move |at| (own, *at)));
        let meetings = at_ends.chain(path.iter().flat_map(|own| [(*own, first), (*own, last)]));
        let starts = meetings.filter(|(own, known)| own.1 == known.1).map(|(own, known)| known.0 - own.0);
        let overlaps = starts.filter(|start| *start < last.0 && start + own.turnover > first.0).take(PLACES_MAX);
        let overlap = overlaps.filter_map(|start| Some((start, known_at(start)?))).next();

        // Where the account has come back to a balance, it may lie in two places.
        let [from, to] = [first.1, last.1].map(amount_text);
        let beyond = |start: i128| start + own.turnover - last.0;
        let is_recorded = |known: &[bool]| by_id().into_iter().zip(known).any(|(by_id, known)| by_id && *known);
        match (overlap, self.leads(last.1, own.opening)) {
            (Some((start, known)), true) if beyond(start) >= i128::from(is_further) && is_recorded(&known) => {
                laid(start, known)
            }
            (overlap, true) if is_further || overlap.is_none() => beside(last.0),
            (_, true) => Err(format!(
                "{name} may duplicate entries that are already imported; if all entries in this bank statement are \
                 new, import it as a `further` statement"
            )),
            (Some((start, known)), false) if !is_further || known.contains(&false) => laid(start, known),
            (None, false) if self.leads(own.closing, first.1) => beside(first.0 - own.turnover),
            _ => {
                let next = "import that day's bank statements in order, and skip any statement whose entries all \
                    appear in the other statements";
                Err(format!(
                    "{name} does not line up with the statements already imported for that day, which take the \
                     balance from {from} to {to}; {next}"
                ))
            }
        }
    }

    /// Which entries are known if the statement begins at `start`; `None` where it cannot lie there.
    fn known_entries(
        &self,
        entries: &[DayEntry],
        path: &[Point],
        start: i128,
        (first, last): (Point, Point),
    ) -> Option<Vec<bool>> {
        let on_line = |at: usize| (start + path[at].0, path[at].1);
        let (opening, closing) = (on_line(0), on_line(entries.len()));
        let from = if opening.0 < first.0 { first } else { opening };
        let to = if closing.0 > last.0 { last } else { closing };

        // Ids decide where they make up just the common stretch, since the bank may list entries in another order.
        let is_recorded = |entry: &DayEntry| entry.origin == EntryOrigin::Another;
        let recorded = || entries.iter().filter(|entry| is_recorded(entry));
        let moved = recorded().fold((0, 0), |sum, entry| (sum.0 + entry.amount.abs(), sum.1 + entry.amount));
        if from.0 < to.0 && moved == (to.0 - from.0, to.1 - from.1) && recorded().all(|entry| !entry.has_equals) {
            return Some(entries.iter().map(is_recorded).collect());
        }

        // Else the place decides. An entry of 0.00 has none.
        let is_within = |at: usize| on_line(at).0 >= from.0 && on_line(at + 1).0 <= to.0;
        let is_known = |at: usize| if entries[at].amount == 0 { is_recorded(&entries[at]) } else { is_within(at) };
        let known: Vec<bool> = (0..entries.len()).map(is_known).collect();
        let is_passed = |point: &Point| (0..path.len()).any(|at| on_line(at) == *point);
        let has_known_ends = [from, to].iter().all(|point| self.points.contains(point));
        let has_known_ids =
            entries.iter().zip(&known).all(|(entry, known)| !known || entry.origin != EntryOrigin::Nobody);

        // Where both have as many entries, all with references, other references are other money of the same amounts.
        let is_other_money = |KnownSpan { span, start, .. }: &&KnownSpan| {
            let is_beside = |at: &usize| on_line(*at).0 >= *start && on_line(at + 1).0 <= start + span.turnover;
            let beside: Vec<&DayEntry> = (0..entries.len()).filter(is_beside).map(|at| &entries[at]).collect();
            span.references == Some(beside.len())
                && beside.iter().all(|entry| entry.has_reference)
                && beside.iter().any(|entry| entry.origin == EntryOrigin::Nobody && !entry.has_equals)
        };
        let is_proven = || has_known_ids || (has_known_ends && !self.earlier.iter().any(is_other_money));
        (from.0 >= to.0 || ([from, to].iter().all(is_passed) && is_proven())).then_some(known)
    }

    /// Whether the account comes from one balance to another without an entry of this day. Statements of other days lie
    /// between two parts of a day where the bank has dated an entry back.
    fn leads(&self, from: i128, to: i128) -> bool {
        let (mut reached, mut open) = (BTreeSet::from([from]), vec![from]);
        while let Some(balance) = open.pop().filter(|_| !reached.contains(&to)) {
            let next = self.other_days.iter().filter(|other| other.opening == balance).map(|other| other.closing);
            open.extend(next.filter(|closing| reached.insert(*closing)));
        }
        reached.contains(&to)
    }
}

/// The points before the first entry and after each, on a line that begins with the statement.
fn path_of(opening: i128, entries: &[DayEntry]) -> Vec<Point> {
    let after = entries.iter().scan((0, opening), |at, entry| {
        *at = (at.0 + entry.amount.abs(), at.1 + entry.amount);
        Some(*at)
    });
    [(0, opening)].into_iter().chain(after).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bank::span::gaps;

    /// Imports statements such as `19 0: a+10 b-5`: a day, an opening balance, and entries with their references, where
    /// `x` and `y` are none. `!` before one is `--further`.
    /// Answers the references of each one's new entries, or `refused`; and the gaps.
    fn import(statements: &[&str]) -> (Vec<String>, usize) {
        let (mut known, mut ids) = (Vec::<KnownSpan>::new(), Vec::<(String, usize)>::new());
        let mut import = |(content, text): (u64, &&str)| {
            let (head, rows) = text.trim_start_matches('!').split_once(':').unwrap();
            let ((day, opening), rows) = (head.split_once(' ').unwrap(), rows.split_whitespace().collect::<Vec<_>>());
            let id =
                |at: usize| (format!("{day} {}", rows[at]), rows[..at].iter().filter(|own| **own == rows[at]).count());
            let entry = |at: usize| DayEntry {
                amount: rows[at][1..].parse().unwrap(),
                origin: if ids.contains(&id(at)) { EntryOrigin::Another } else { EntryOrigin::Nobody },
                has_equals: rows.iter().filter(|own| **own == rows[at]).count() > 1,
                has_reference: !rows[at].starts_with(['x', 'y']),
            };
            let entries: Vec<DayEntry> = (0..rows.len()).map(entry).collect();
            let (day, opening) = (jiff::civil::date(2026, 10, day.parse().unwrap()), opening.parse().unwrap());
            let (turnover, closing) = path_of(opening, &entries)[entries.len()];
            let references = entries.iter().all(|own| own.has_reference).then_some(entries.len());
            let (account, content) = ("DE89 EUR".to_owned(), if entries.is_empty() { 0 } else { content + 1 });
            let span = StatementSpan { account, day, opening, closing, turnover, references, content, issue: None };

            let Ok((laid, is_known)) = DayLayout::new(&span, &known).lay(&entries, text.starts_with('!')) else {
                return "refused".to_owned();
            };
            known.push(laid);
            let new = || (0..rows.len()).filter(|at| !is_known[*at]);
            for at in new() {
                let ((name, place), equals) = (id(at), rows.iter().filter(|own| **own == rows[at]).count());
                let free = (place..).step_by(equals).find(|place| !ids.contains(&(name.clone(), *place)));
                ids.push((name, free.unwrap()));
            }
            new().map(|at| &rows[at][..1]).collect()
        };
        let new = (0..).zip(statements).map(&mut import).collect();
        (new, gaps(&known).len())
    }

    #[test]
    fn an_entry_is_new_where_no_known_statement_covers_it() {
        for (statements, new) in [
            // Parts follow each other either way, with one reference or several.
            (&["19 0: a+10", "19 10: a+10", "19 -10: a+10"][..], &["a", "a", "a"][..]),
            (&["19 0: a+10", "19 20: a+10", "19 10: a+10", "19 20: a+10"], &["a", "refused", "a", "a"]),
            (&["19 0: a+10", "!19 20: b+10"], &["a", "refused"]),
            // A longer one has the known entries in another form or order.
            (&["19 0: a+60", "19 0: x+60 b+10"], &["a", "b"]),
            (&["19 0: a+10", "19 10: b+20", "19 0: x+10 y+20 c+5"], &["a", "b", "c"]),
            (&["19 0: a+10", "19 0: b+10 a+10"], &["a", "b"]),
            (&["19 0: a+10", "19 0: b+20 x+10"], &["a", "refused"]),
            (&["19 10: b+20", "19 0: a+10 x+20 c+5"], &["b", "ac"]),
            (&["19 10: a+5 b+5", "19 15: b+5 c+7"], &["ab", "c"]),
            (&["19 10: a+5 b+5", "19 15: x+5 c+7"], &["ab", "refused"]),
            // The parts come after the whole day, and then one more.
            (&["19 0: a+10 b+10 c+10", "19 0: a+10", "19 10: x+10", "19 10: b+10"], &["abc", "", "refused", ""]),
            (&["19 0: a+10", "19 0: a+10 b+20", "19 30: a+10"], &["a", "b", "a"]),
            // The account is emptied again and again.
            (&["19 0: a+10 b-10", "19 0: c+10"], &["ab", "c"]),
            (&["19 0: a+10 b-10", "19 0: a+10 b-10 c+7"], &["ab", "c"]),
            (&["19 0: a+10 b-10", "!19 0: a+10 b-10 c+7 d-7"], &["ab", "cd"]),
            (&["19 0: a+10 b-10", "19 0: c+10 d-10 e+1"], &["ab", "cde"]),
            (&["19 0: a+10 b-10", "19 0: x+10 y-10 e+1", "!19 0: x+10 y-10 e+1"], &["ab", "refused", "xye"]),
            (&["19 0: a+10", "19 0: c+10 d+2", "19 10: b-10", "19 0: c+10 d+2"], &["a", "refused", "b", "cd"]),
            (&["19 0: a+4", "19 0: a+4 b+8 c-8"], &["a", "bc"]),
            (&["19 0: a+10 b-10", "19 0: a+10", "!19 0: a+10"], &["ab", "refused", "a"]),
            // The bank dates an entry back.
            (&["18 0: a+10", "18 15: a+10", "19 10: b+5", "18 15: a+10"], &["a", "refused", "b", "a"]),
            (&["18 15: a+10", "19 10: b+5", "18 0: a+10"], &["a", "b", "a"]),
            (&["19 0: a+0 b+5", "19 0: a+0 b+5 c+0", "19 5: d+0"], &["ab", "c", "d"]),
        ] {
            assert_eq!(import(statements).0, new, "{statements:?}");
        }
    }

    /// Days of eight entries that look much alike come in random parts, which overlap and leave holes.
    #[test]
    fn whatever_is_taken_of_a_day_has_each_entry_once() {
        let mut draws = (0_u64..).map(|draw| usize::from(blake3::hash(&draw.to_le_bytes()).as_bytes()[0]));
        let mut below = |end: usize| draws.next().unwrap() % end;
        for _ in 0..2_000 {
            let day: Vec<(&str, usize)> = (0..8).map(|_| (["a", "b", "c"][below(3)], 1 + below(2))).collect();
            let parts: Vec<_> = (0..6).map(|_| (below(8), 1 + below(5))).map(|(at, n)| at..8.min(at + n)).collect();
            let text = |part: &std::ops::Range<usize>| {
                let rows: Vec<String> = day[part.clone()].iter().map(|own| format!("{}+{}", own.0, own.1)).collect();
                format!("19 {}: {}", day[..part.start].iter().map(|own| own.1).sum::<usize>(), rows.join(" "))
            };
            let texts: Vec<String> = parts.iter().map(text).collect();

            let (mut taken, results) =
                (BTreeSet::new(), import(&texts.iter().map(String::as_str).collect::<Vec<_>>()).0);
            for (part, result) in parts.into_iter().zip(results) {
                let goes_on = taken.last().is_none_or(|last| part.start == last + 1);
                if goes_on || result != "refused" {
                    let new: String = part.filter(|at| taken.insert(*at)).map(|at| day[at].0).collect();
                    assert_eq!(result, new, "{texts:?}");
                }
            }
        }
    }

    #[test]
    fn a_day_that_begins_where_no_other_ends_is_a_gap() {
        for (statements, gaps) in [
            (&["18 0: a+10", "19 10: b+5 c+5", "19 15: c+5"][..], 0),
            (&["18 0: a+10", "19 15: c+5", "19 15: c+5 d+1"], 1),
            (&["18 0: a+10", "19 15: c+5", "19 10: b+5"], 0),
            // The missing one goes back to an earlier balance.
            (&["18 0: a+4", "19 4: b+8", "21 4: c+1"], 1),
            (&["18 0: a+4", "19 4: b+8", "21 4: c+1", "20 12: d-8"], 0),
            (&["18 0: a+4 b-4", "19 0: a+4", "21 0: a+4 b-4"], 1),
            // A statement without entries states a balance.
            (&["18 0: a+4", "20 12:"], 1),
            (&["18 0: a+4", "20 12:", "19 4: b+8", "20 12: c+1", "21 13:"], 0),
            // The bank dates an entry back, or ahead.
            (&["18 0: a+10", "19 10: b+5", "18 15: c+1", "20 16: d+1"], 0),
            (&["19 0: a+10", "21 10: b+5", "20 15: c+1", "21 16: d+1"], 0),
        ] {
            let (new, found) = import(statements);
            assert_eq!((new.contains(&"refused".to_owned()), found), (false, gaps), "{statements:?}");
        }
    }
}

//! What the days and balances of statements prove: which have no entry in common, and where one is missing.

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::values::amount_text;

/// From where to where a statement takes an account on one day.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct StatementSpan {
    /// With its currency.
    pub account: String,
    pub day: Date,
    pub opening: String,
    pub closing: String,
    /// A hash of its entries, whatever their order.
    pub content: u64,
}

impl StatementSpan {
    /// The account without its currency.
    pub fn iban(&self) -> &str {
        self.account.rsplit_once(' ').map_or(&self.account, |(iban, _)| iban)
    }

    /// A number that stands for it.
    pub fn mark(&self) -> u64 {
        let StatementSpan { account, day, opening, closing, content } = self;
        short_hash(&format!("{account} {day} {opening} {closing} {content}"))
    }

    fn is_of_day(&self, other: &StatementSpan) -> bool {
        self.day == other.day && self.account == other.account
    }

    /// Whether another statement has its day and balances, and other entries. It may be the same one in another form,
    /// or a further one after the account has come back to the opening balance. Only a person knows.
    pub fn is_twin_of(&self, other: &StatementSpan) -> bool {
        *self == StatementSpan { content: self.content, ..other.clone() } && self.content != other.content
    }

    /// The marks of the statements that lead up to this one within its day, or go on from it.
    /// The balances prove that these have none of its entries, however alike they look.
    /// Its twins are among them, since a person has said so.
    pub fn apart(&self, all: &[StatementSpan]) -> Vec<u64> {
        // Statements that begin or end at the same balance overlap. One that ends where it began may be a whole day
        // of an account that is emptied each evening, so its balances prove nothing.
        let is_circle = |own: &StatementSpan| own.opening == own.closing;
        let may_be_apart = |other: &&StatementSpan| {
            let is_distinct = other.opening != self.opening && other.closing != self.closing;
            other.is_of_day(self) && is_distinct && !is_circle(other) && !is_circle(self)
        };
        let chain = |is_next: &dyn Fn(&StatementSpan, &StatementSpan) -> bool| {
            let (mut chain, mut at) = (vec![self], 0);
            while let Some(own) = chain.get(at).copied() {
                let next =
                    all.iter().filter(may_be_apart).filter(|other| is_next(own, other) && !chain.contains(other));
                chain.extend(next.collect::<Vec<_>>());
                at += 1;
            }
            chain.into_iter().skip(1).map(StatementSpan::mark).collect::<Vec<u64>>()
        };
        let before = chain(&|own, other| other.closing == own.opening);
        let after = chain(&|own, other| other.opening == own.closing);
        [before, after, all.iter().filter(|other| self.is_twin_of(other)).map(StatementSpan::mark).collect()].concat()
    }
}

/// The marks of those days of a longer file that are known in another form. Such a day cannot be a further statement,
/// unless the account has come back to its opening balance.
pub fn repeated_days(new: &[StatementSpan], known: &[StatementSpan]) -> Vec<u64> {
    let is_repeated = |own: &&StatementSpan| {
        let mut of_day = known.iter().chain(new).filter(|other| other.is_of_day(own));
        new.iter().any(|other| other.day != own.day)
            && !known.contains(own)
            && known.iter().any(|other| own.is_twin_of(other))
            && of_day.all(|other| other.closing != own.opening)
    };
    new.iter().filter(is_repeated).map(StatementSpan::mark).collect()
}

/// Which statement has recorded an entry of that id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryOrigin {
    Nobody,
    Itself,
    Another,
}

/// The balances to which known statements have taken the account from where this one begins. There are none where the
/// account may have come back to that balance, for this one may go on from there.
pub fn known_balances<'s>(own: &StatementSpan, known: &'s [StatementSpan]) -> Vec<&'s str> {
    // A recovery may have lost entries. Only earlier statements count, so each that comes again books what it did.
    let earlier = known.iter().take_while(|other| *other != own);
    let of_day: Vec<&StatementSpan> = earlier.filter(|other| other.is_of_day(own)).collect();
    let mut reached: Vec<&str> = Vec::new();
    while let Some(next) = of_day.iter().find(|other| {
        (other.opening == own.opening || reached.contains(&&*other.opening)) && !reached.contains(&&*other.closing)
    }) {
        reached.push(&next.closing);
    }
    if of_day.iter().any(|other| other.closing == own.opening) { Vec::new() } else { reached }
}

/// How many of a day's first entries known statements have, in whatever form: those that lead from `opening` to one of
/// the `known` balances. Zero where their ids tell all. `None` where ids and balances contradict each other.
pub fn known_prefix(opening: i128, entries: &[(i128, EntryOrigin)], known: &[&str]) -> Option<usize> {
    let balances = entries.iter().scan(opening, |balance, (amount, _)| {
        *balance += amount;
        Some(amount_text(*balance))
    });
    let balances: Vec<String> = balances.collect();
    let end = known.iter().filter_map(|known| balances.iter().position(|own| own == known)).max();
    if let Some(end) = end.filter(|end| entries[end + 1..].iter().all(|own| own.1 != EntryOrigin::Another)) {
        return Some(end + 1);
    }

    // The bank may list them in another order.
    let by_id: i128 = entries.iter().filter(|own| own.1 == EntryOrigin::Another).map(|own| own.0).sum();
    let has_new = entries.iter().any(|own| own.1 == EntryOrigin::Nobody);
    (!has_new || known.contains(&&*amount_text(opening + by_id))).then_some(0)
}

/// The statements before which another is missing: none of the others ends where they begin. The first of an account
/// has none before it, and neither have those of its day that overlap another.
pub fn gaps(spans: &[StatementSpan]) -> impl Iterator<Item = &StatementSpan> {
    let follows = |own: &StatementSpan| {
        spans.iter().any(|other| other.account == own.account && other != own && other.closing == own.opening)
    };
    spans.iter().filter(move |own| {
        let earlier = || spans.iter().take_while(|other| other != own).filter(|other| other.account == own.account);
        let overlaps = |other: &StatementSpan| {
            other != *own && other.is_of_day(own) && (other.opening == own.opening || other.closing == own.closing)
        };
        let is_second_start = || earlier().any(|other| !follows(other)) && !spans.iter().any(overlaps);
        !follows(own) && (earlier().any(|other| other.day < own.day) || is_second_start())
    })
}

pub(super) fn short_hash(text: &str) -> u64 {
    let hash = blake3::hash(text.as_bytes());
    u64::from_le_bytes(std::array::from_fn(|at| hash.as_bytes()[at]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn balances_tell_which_entries_are_known_in_another_form() {
        use EntryOrigin::{Another, Nobody};
        for (entries, known, prefix) in [
            (&[(60, Nobody), (10, Nobody)][..], &["60.00"][..], Some(1)),
            (&[(10, Another), (20, Nobody)], &["10.00", "30.00"], Some(2)),
            (&[(10, Another), (20, Nobody), (-20, Nobody)], &["10.00"], Some(1)),
            (&[(10, Nobody), (10, Another)], &["10.00"], Some(0)),
            (&[(10, Another)], &["30.00"], Some(0)),
            (&[(10, Nobody)], &["30.00"], None),
            (&[(20, Nobody), (10, Nobody)], &["10.00"], None),
        ] {
            let entries: Vec<_> = entries.iter().map(|own| (own.0 * super::super::values::UNIT, own.1)).collect();
            assert_eq!(known_prefix(0, &entries, known), prefix, "{entries:?}");
        }
    }

    #[test]
    fn statements_are_apart_where_one_leads_to_the_other_within_a_day() {
        let span = |day, opening: &str, closing: &str| {
            let day = jiff::civil::date(2026, 10, day);
            StatementSpan {
                account: "DE89 EUR".into(),
                day,
                opening: opening.into(),
                closing: closing.into(),
                content: 0,
            }
        };
        let all = [span(19, "0", "5"), span(19, "5", "7"), span(19, "7", "0"), span(19, "0", "0"), span(20, "0", "5")];
        let apart = |at: usize| {
            let marks = all[at].apart(&all);
            (0..all.len()).filter(|other| marks.contains(&all[*other].mark())).collect::<Vec<_>>()
        };
        assert_eq!([apart(0), apart(2), apart(4)], [vec![1, 2], vec![0, 1], vec![]]);
        assert_eq!((known_balances(&all[0], &all[..2]).len(), known_balances(&all[3], &all[..2])), (0, vec!["5", "7"]));
        let first_day = [span(19, "0", "3"), span(19, "4", "5"), span(19, "3", "4"), span(19, "0", "5")];
        let missing = |some: &[usize]| gaps(&some.iter().map(|at| first_day[*at].clone()).collect::<Vec<_>>()).count();
        assert_eq!([&[0, 1][..], &[0, 1, 2], &[1, 0, 2], &[0, 1, 3]].map(missing), [1, 0, 0, 0]);
        let overlapping = [span(19, "0", "7"), span(19, "0", "5")];
        assert_eq!(overlapping.each_ref().map(|own| known_balances(own, &overlapping)), [vec![], vec!["7"]]);
        assert_eq!((apart(1), apart(3)), (vec![0, 2], vec![]), "the whole day has the entries of all its parts");
    }
}

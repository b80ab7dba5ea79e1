//! The bills of a contract year, one after the other (decision 4): each begins where all before it have come, whatever
//! months they are of, and costs what the year's ladder costs at its end less what it costs at its beginning.

use serde_json::Value;

use std::collections::BTreeMap;

use super::exact::{Exact, Total as _, rounded, whole};
use super::rounding::SCALE;

/// Where bills of a cycle began and ended on ladders that last a year, by balance.
pub type CoveredParts = BTreeMap<String, Vec<(Exact, Exact)>>;

/// What bills have brought to the balances of a year.
#[derive(Clone, Copy)]
pub struct YearBills<'a> {
    /// Those of earlier cycles and of later ones.
    pub earlier: &'a BTreeMap<String, Exact>,
    pub later: &'a BTreeMap<String, Exact>,
    /// Those of the cycle itself: in all, and bill by bill.
    pub own: &'a BTreeMap<String, Exact>,
    pub covered: &'a CoveredParts,
}

impl YearBills<'_> {
    pub fn of_cycle(&self, balance: &str) -> Exact {
        self.own.get(balance).cloned().unwrap_or_else(|| whole(0))
    }

    pub fn of_others(&self, balance: &str) -> Exact {
        [self.earlier, self.later].iter().filter_map(|all| all.get(balance)).total()
    }

    /// How far all of them have come.
    pub fn height(&self, balance: &str) -> Exact {
        self.of_cycle(balance) + self.of_others(balance)
    }

    /// Whether the cycle's bills come to anything on a ladder.
    pub fn has_climbed(&self, balance: &str) -> bool {
        self.covered.get(balance).is_some_and(|bills| !LadderParts::new(bills.clone()).0.is_empty())
    }

    /// The cycle's bills with one more, after which they have brought `whole`.
    pub fn climbed(&self, balance: &str, whole: &Exact) -> LadderParts {
        let from = self.height(balance);
        let to = &from + whole - self.of_cycle(balance);
        let mut bills = self.covered.get(balance).cloned().unwrap_or_default();
        bills.push((from, to));
        LadderParts::new(bills)
    }
}

/// Parts of a ladder that bills of one cycle cover; none begins where another ends.
pub struct LadderParts(Vec<(Exact, Exact)>);

impl LadderParts {
    /// A ladder that begins with the cycle and has one bill.
    pub fn anew(whole_cycle: &Exact) -> LadderParts {
        LadderParts::new(vec![(whole(0), whole_cycle.clone())])
    }

    pub fn new(mut bills: Vec<(Exact, Exact)>) -> LadderParts {
        loop {
            bills.retain(|(from, to)| from != to);
            let next = |bill: &(Exact, Exact)| bills.iter().position(|other| other.0 == bill.1);
            let Some((at, next)) = (0..bills.len()).find_map(|at| Some((at, next(&bills[at])?))) else {
                return LadderParts(bills);
            };
            bills[at].1 = bills[next].1.clone();
            bills.remove(next);
        }
    }

    /// What they cost, by what everything up to a height costs.
    pub fn sum(&self, cost: impl Fn(&Exact) -> Exact) -> Exact {
        let cost = |height: &Exact| cost(&height.clone().max(whole(0)));
        self.0.iter().map(|(from, to)| cost(to) - cost(from)).total()
    }

    pub fn highest_end(&self) -> Exact {
        self.0.iter().map(|(_, to)| to.clone()).max().unwrap_or_else(|| whole(0))
    }

    /// What they add to each step, below zero where they take from it.
    fn added_to(&self, ends: &[Option<Exact>]) -> Vec<Exact> {
        let begins = std::iter::once(whole(0)).chain(ends.iter().flatten().cloned());
        let inside = |(begin, end): (Exact, &Option<Exact>)| {
            let below = |height: &Exact| end.as_ref().map_or(height.clone(), |end| end.clone().min(height.clone()));
            self.sum(|height| (below(height) - &begin).max(whole(0)))
        };
        begins.zip(ends).map(inside).collect()
    }

    /// What they come to at each step's rate beyond what is shown: `units` by the steps of `shown`, nothing where
    /// there are none.
    pub fn unseen(&self, ends: &[Option<Exact>], rates: &[Exact], shown: &LadderParts, units: &Exact) -> Exact {
        let shown = if *units > whole(0) { shown.by_step(ends, units) } else { vec![whole(0); ends.len()] };
        let parts = self.added_to(ends).into_iter().zip(shown).zip(rates);
        parts.map(|((added, shown), rate)| rounded(&((added - shown) * rate), SCALE)).total()
    }

    /// How many of `units` are in each step. None has less than nothing; what is too much then comes off the highest.
    pub fn by_step(&self, ends: &[Option<Exact>], units: &Exact) -> Vec<Exact> {
        let mut parts: Vec<Exact> = self.added_to(ends).into_iter().map(|part| part.max(whole(0))).collect();
        let mut beyond = parts.iter().total() - units;
        for part in parts.iter_mut().rev() {
            let off = beyond.clone().min(part.clone());
            *part -= &off;
            beyond -= off;
        }
        parts
    }
}

/// A price list of other cycles, and what their bills posted by it.
pub struct YearTerms<'a> {
    pub catalogue: &'a Value,
    /// They come after the one that is billed.
    pub is_later: bool,
    pub posted: BTreeMap<String, Exact>,
}

//! What clauses of a contract year counted of charges that may come back (docs/pricing/rules/tiers-and-pools.md). A
//! tally is named `tally/CHARGE%2FCLAUSE%2FKIND/TIME/PAYER`; that of a pool has `%2Fpool` behind its kind.

use std::collections::BTreeMap;

use super::calendar::{Cycle, months};
use super::exact::{Exact, Total as _, rounded, whole};
use super::rounding::SCALE;

/// What is counted, and what comes back, in one cycle.
#[derive(Default)]
pub struct Tallies {
    /// By item: the clause and the kind as a name has them, and the amount.
    counted: Vec<(usize, String, Exact)>,
    /// By the names of their balances.
    pub returned: BTreeMap<String, Exact>,
}

impl Tallies {
    pub fn count(&mut self, item: usize, clause: &str, kind: &str, amount: Exact) {
        self.counted.push((item, format!("{clause}%2F{kind}"), amount));
    }

    /// What was counted of some items, by clause and kind, where that is above zero.
    pub fn of(&self, items: &[usize]) -> BTreeMap<String, Exact> {
        let mut sums: BTreeMap<String, Exact> = BTreeMap::new();
        for (_, tally, amount) in self.counted.iter().filter(|(item, ..)| items.contains(item)) {
            *sums.entry(tally.clone()).or_default() += amount;
        }
        sums.retain(|_, sum| *sum > whole(0));
        sums
    }

    /// Takes a share of the tallies back that are `known` of a subscription or a price. `beside` is any other balance
    /// of the same charge.
    pub fn take_back(&mut self, known: &BTreeMap<String, Exact>, (charge, beside): (&str, &str), share: &Exact) {
        let whose = beside.splitn(3, '/').last().expect("a time and a payer");
        let (begins, ends) = (format!("tally/{charge}%2F"), format!("/{whose}"));
        for (name, noted) in known.iter().filter(|(name, _)| name.starts_with(&begins) && name.ends_with(&ends)) {
            if name.contains("%2Fpool/") == beside.starts_with("pool_") {
                let returned = self.returned.entry(name.clone()).or_default();
                *returned += rounded(&((noted - &*returned).max(whole(0)) * share), SCALE);
            }
        }
    }

    /// What comes back of a clause's tallies of a kind, as far as `is_wanted` takes their cycle and payer.
    pub fn returned_of(&self, clause: &str, kind: &str, is_wanted: impl Fn(Cycle, &str) -> bool) -> Exact {
        let is_its = |name: &str| {
            let [_, of, time, payer] = name.split('/').collect::<Vec<_>>()[..] else { panic!("{name}") };
            of.split("%2F").skip(1).take(2).eq([clause, kind]) && is_wanted(months(&time[..7]), payer)
        };
        self.returned.iter().filter(|(name, _)| is_its(name)).map(|(_, amount)| amount).total()
    }
}

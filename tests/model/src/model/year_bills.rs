//! The months of a contract year, one after the other (docs/pricing/rules/annual-tiers.md): each begins where those
//! before it have come, and costs what the year's ladder costs at its end less what it costs at its beginning.

use std::collections::BTreeMap;

use serde_json::Value;

use super::exact::{Exact, Total as _, rounded, whole};
use super::rounding::SCALE;

/// The part of a ladder that a cycle covers.
pub struct LadderPart {
    pub from: Exact,
    pub to: Exact,
}

impl LadderPart {
    /// A ladder that begins with the cycle.
    pub fn anew(whole_cycle: &Exact) -> LadderPart {
        LadderPart { from: whole(0), to: whole_cycle.clone() }
    }

    /// What it costs, by what everything up to a height costs.
    pub fn sum(&self, cost: impl Fn(&Exact) -> Exact) -> Exact {
        let cost = |height: &Exact| cost(&height.clone().max(whole(0)));
        cost(&self.to) - cost(&self.from)
    }

    /// What it adds to each step, below zero where it takes from it.
    pub fn by_step(&self, ends: &[Option<Exact>]) -> Vec<Exact> {
        let begins = std::iter::once(whole(0)).chain(ends.iter().flatten().cloned());
        let inside = |(begin, end): (Exact, &Option<Exact>)| {
            let below = |height: &Exact| end.as_ref().map_or(height.clone(), |end| end.clone().min(height.clone()));
            self.sum(|height| (below(height) - &begin).max(whole(0)))
        };
        begins.zip(ends).map(inside).collect()
    }

    /// What it comes to at each step's rate beyond what is shown: `units` by the steps of `shown`, nothing where
    /// there are none.
    pub fn unseen(&self, ends: &[Option<Exact>], rates: &[Exact], shown: &LadderPart, units: &Exact) -> Exact {
        let shown = if *units > whole(0) { shown.by_step(ends) } else { vec![whole(0); ends.len()] };
        let parts = self.by_step(ends).into_iter().zip(shown).zip(rates);
        parts.map(|((added, shown), rate)| rounded(&((added - shown) * rate), SCALE)).total()
    }
}

/// A price list of earlier cycles, and what their bills posted by it.
pub struct YearTerms<'a> {
    pub catalogue: &'a Value,
    pub posted: BTreeMap<String, Exact>,
}

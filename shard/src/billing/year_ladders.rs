//! Ladders that go on over a contract year: how far all bills so far have come, and what those of the cycle cover of
//! them (BILLING.md decision 4). What climbs them is in `annual_tiers.rs`.

use std::collections::{BTreeMap, BTreeSet};

use super::bill::BillBody;
use super::input::FoldInput;
use super::year_terms::YearTerms;
use crate::base::id::{AccountId, PriceId};
use crate::base::ladder_span::LadderSpan;
use crate::base::money::{Money, checked_sum};
use crate::base::time::CycleId;
use crate::contract::balance::{BalanceKey, BalanceKind};
use crate::contract::year::{PoolYear, billed_balance, ends_year, year_of};
use crate::pricing::catalogue::Price;

/// The contract year of a fold: by the contract in force; without one years count from the hierarchy's first cycle.
pub(super) fn year_of_fold(input: &FoldInput<'_>) -> PoolYear {
    let contract = input.contract.filter(|contract| contract.is_in_force(input.cycle));
    let starts = contract.map_or(Some(input.hierarchy.first), |contract| contract.starts);
    // A billing group's terms begin one with each cycle, and end none.
    let Some(starts) = starts else { return PoolYear { begins: input.cycle, settles: false } };
    let begins = year_of(starts, input.cycle).unwrap_or(input.cycle);
    let is_last = contract.is_some_and(|contract| contract.until == Some(input.cycle.next()));
    PoolYear { begins, settles: !input.interim && (is_last || ends_year(begins, input.cycle)) }
}

/// What bills brought to balances of a contract year.
#[derive(Clone, Copy)]
pub struct YearLadders<'a> {
    before: &'a BTreeMap<BalanceKey, Money>,
    later: &'a BTreeMap<BalanceKey, Money>,
    own: &'a BTreeMap<BalanceKey, Money>,
    spans: &'a BTreeMap<BalanceKey, LadderSpan>,
    year_terms: &'a [YearTerms],
    cycle: CycleId,
}

impl<'a> YearLadders<'a> {
    pub fn new(input: &'a FoldInput<'_>) -> YearLadders<'a> {
        let FoldInput { balances, drawn_later, drawn, ladder_spans, year_terms, cycle, .. } = input;
        let (before, later, own, spans) = (balances, drawn_later, drawn, ladder_spans);
        YearLadders { before, later, own, spans, year_terms, cycle: *cycle }
    }

    /// What bills of earlier cycles brought.
    pub fn before_cycle(&self, balance: &BalanceKey) -> Money {
        self.before.get(balance).copied().unwrap_or_default()
    }

    /// What earlier bills of the cycle brought.
    pub fn of_cycle(&self, balance: &BalanceKey) -> i128 {
        self.own.get(balance).map_or(0, |own| own.0)
    }

    /// Whether they come to anything on a ladder: also where the cycle is left without a unit, they may have begun and
    /// ended at other heights.
    pub fn has_climbed(&self, balance: &BalanceKey) -> bool {
        self.spans.get(balance).is_some_and(|span| !span.is_empty())
    }

    /// What bills of all other cycles did, later ones too where this is a correction.
    pub fn of_others(&self, balance: &BalanceKey) -> i128 {
        let of = |balances: &BTreeMap<BalanceKey, Money>| balances.get(balance).map_or(0, |own| own.0);
        of(self.before).saturating_add(of(self.later))
    }

    /// What other cycles were charged for a price's pools of a year, and did not have taken back: by the cycle and by
    /// who paid, in this order. `payer`: of his pool alone. Earlier cycles count as the bills up to this one left them,
    /// so that a correction gives back what its cycle had.
    pub fn billed_to_others(
        &self,
        price: &PriceId,
        year: &PoolYear,
        payer: Option<&AccountId>,
    ) -> Vec<(BalanceKey, i128)> {
        let all: Vec<(BalanceKey, Money)> = match payer {
            // Thousands of payers may have a pool each.
            Some(payer) => {
                let own = year.cycles().map(|cycle| billed_balance(price, cycle, year, payer));
                own.filter_map(|key| Some((key.clone(), self.posted_for(&key)?))).collect()
            }
            None => {
                let first = BalanceKey::new(BalanceKind::PoolBilled, price.as_str());
                let of_year = |key: &BalanceKey| key.period.is_some_and(|period| period.until == year.ends());
                let all = [self.before, self.later].into_iter().flat_map(|balances| {
                    balances.range(&first..).take_while(|(key, _)| (key.kind, &key.of) == (first.kind, &first.of))
                });
                let all: BTreeSet<&BalanceKey> = all.map(|(key, _)| key).filter(|key| of_year(key)).collect();
                all.into_iter().filter_map(|key| Some((key.clone(), self.posted_for(key)?))).collect()
            }
        };
        let charged = all.into_iter().filter(|(_, charged)| *charged > Money::ZERO);
        charged.map(|(key, charged)| (key, charged.0)).collect()
    }

    /// What was posted for another cycle that a balance begins with: by cycles before this one, or by those after it.
    /// Nothing for this one.
    pub fn posted_for(&self, balance: &BalanceKey) -> Option<Money> {
        let from = balance.period?.from;
        let balances = if from < self.cycle.start() { self.before } else { self.later };
        balances.get(balance).copied().filter(|_| from != self.cycle.start())
    }

    /// How far all bills so far have come.
    pub fn height(&self, balance: &BalanceKey) -> i128 {
        self.of_others(balance).saturating_add(self.of_cycle(balance))
    }

    /// The prices of the year's months, oldest first, each with the units that it brought to the `counted` balances.
    /// The cycle itself has `used` units at its `own` price. `None` on overflow.
    pub fn months(&self, own: &'a Price, counted: &[BalanceKey], used: i128) -> Option<Vec<(&'a Price, i128)>> {
        let mut months = Vec::new();
        for terms in self.year_terms {
            let brought = counted.iter().filter_map(|key| terms.brought.get(key).copied());
            let brought = checked_sum(brought)?.0;
            let price = terms.catalogue.prices().iter().find(|price| price.id == own.id);
            months.extend(price.map(|price| (terms.first, price, brought)));
        }

        // A fold without history may only be told how far the year has come; that counts at its own price.
        let whole = counted.iter().try_fold(used, |sum, key| sum.checked_add(self.of_others(key)))?;
        let rest = months.iter().try_fold(whole, |rest, (.., brought)| rest.checked_sub(*brought))?;
        months.push((self.cycle, own, rest));
        months.sort_by_key(|(first, ..)| *first);
        Some(months.into_iter().map(|(_, price, units)| (price, units)).collect())
    }

    /// What a cycle that brings `whole` in all covers: what its earlier bills did, and what is new from where the year
    /// stands now.
    pub fn span(&self, balance: &BalanceKey, whole: i128) -> LadderSpan {
        let from = self.height(balance);
        let to = from.saturating_add(whole.saturating_sub(self.of_cycle(balance)));
        self.spans.get(balance).cloned().unwrap_or_default().with(from, to)
    }
}

/// What the bills of a cycle cover of each ladder: each bill says where it began.
pub fn ladder_spans(bodies: &[BillBody], cycle: CycleId) -> BTreeMap<BalanceKey, LadderSpan> {
    let mut spans: BTreeMap<BalanceKey, LadderSpan> = BTreeMap::new();
    let of_cycle = bodies.iter().filter(|body| body.cycle == cycle).flat_map(|body| &body.balances);
    for own in of_cycle.filter(|own| own.key.is_ladder()) {
        let span = spans.entry(own.key.clone()).or_default();
        *span = std::mem::take(span).with(own.before.0, own.before.0.saturating_add(own.change.0));
    }
    spans
}

/// Writes on new bills where each goes on with a ladder: where all earlier ones left it, those of other payers too.
pub fn note_heights(input: &FoldInput<'_>, bodies: &mut [BillBody]) {
    let ladders = YearLadders::new(input);
    let mut heights: BTreeMap<BalanceKey, Money> = BTreeMap::new();
    for own in bodies.iter_mut().flat_map(|body| &mut body.balances).filter(|own| own.key.is_ladder()) {
        let height = heights.entry(own.key.clone()).or_insert_with(|| Money(ladders.height(&own.key)));
        own.before = *height;
        *height = Money(height.0.saturating_add(own.change.0));
    }
}

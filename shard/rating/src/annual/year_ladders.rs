//! How far the earlier months of a contract year have come on its ladders (docs/pricing/rules/annual-tiers.md). A fold
//! never looks at later months: where it changes what they stand on, they are corrected after it
//! (`Cycles::dependents`). What climbs the ladders is in `annual_tiers.rs`.

use std::collections::BTreeMap;

use reckoner_core::base::id::{AccountId, PriceId};
use reckoner_core::base::money::{Money, checked_sum};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::clauses::year::{PoolYear, billed_balance, ends_year, year_of};

use super::year_cost::PricedUnits;
use super::year_terms::YearTerms;
use crate::input::FoldInput;

/// The contract year of a fold: by the contract in force; without one years count from the hierarchy's first cycle.
pub(crate) fn year_of_fold(input: &FoldInput<'_>) -> PoolYear {
    let contract = input.contract.filter(|contract| contract.is_in_force(input.cycle));
    let starts = contract.map_or(Some(input.hierarchy.first), |contract| contract.starts);
    // A billing group's terms begin one with each cycle, and end none.
    let Some(starts) = starts else { return PoolYear { begins: input.cycle, settles: false } };
    let begins = year_of(starts, input.cycle).unwrap_or(input.cycle);
    let is_last = input.is_last_cycle(contract);
    PoolYear { begins, settles: !input.interim && (is_last || ends_year(begins, input.cycle)) }
}

/// What the bills of earlier cycles brought to balances of a contract year.
#[derive(Clone, Copy)]
pub struct YearLadders<'a> {
    balances: &'a BTreeMap<BalanceKey, Money>,
    year_terms: &'a [YearTerms],
    cycle: CycleId,
}

impl<'a> YearLadders<'a> {
    pub fn new(input: &'a FoldInput<'_>) -> YearLadders<'a> {
        YearLadders { balances: &input.balances, year_terms: input.year_terms, cycle: input.cycle }
    }

    /// One balance when the cycle began: an amount, or units in its decimals.
    pub fn before(&self, balance: &BalanceKey) -> i128 {
        self.balances.get(balance).map_or(0, |own| own.0)
    }

    /// What earlier cycles were charged for a price's pools of a year and did not have back, by cycle and then by who
    /// paid. `payer`: of his pool alone.
    pub fn billed_before(
        &self,
        price: &PriceId,
        year: &PoolYear,
        payer: Option<&AccountId>,
    ) -> Vec<(BalanceKey, i128)> {
        let keys: Vec<BalanceKey> = match payer {
            // Thousands of payers may have a pool each.
            Some(payer) => year.cycles().map(|cycle| billed_balance(price, cycle, year, payer)).collect(),
            None => {
                let first = BalanceKey::new(BalanceKind::PoolBilled, price.as_str());
                let keys = self.balances.range(&first..).map(|(key, _)| key);
                let of_price = keys.take_while(|key| (key.kind, &key.of) == (first.kind, &first.of));
                of_price.filter(|key| key.period.is_some_and(|period| period.until == year.ends())).cloned().collect()
            }
        };
        let charged = keys.into_iter().map(|key| (key.clone(), self.before(&key)));
        charged.filter(|(_, charged)| *charged > 0).collect()
    }

    /// The parts of a pool's year so far, oldest first. `counted` are its balances of paid and of free units, and `own`
    /// is the cycle's own parts, of which there is at least one. `None` on overflow.
    pub(super) fn parts(&self, counted: &[BalanceKey; 2], own: &[PricedUnits<'a>]) -> Option<Vec<PricedUnits<'a>>> {
        let mut parts = Vec::new();
        for terms in self.year_terms.iter().filter(|terms| terms.first < self.cycle) {
            let Some(price) = terms.catalogue.prices().iter().find(|price| price.id == own[0].price.id) else {
                continue;
            };
            let brought = |key: &BalanceKey| terms.brought.get(key).copied().unwrap_or_default();
            let changed = price.changes.iter().map(|(from, ladder)| PricedUnits {
                price,
                ladder,
                units: brought(&changed_units(&counted[0], *from)).0,
            });
            let whole = checked_sum(counted.iter().map(brought))?.0;
            let units = changed.clone().try_fold(whole, |rest, part| rest.checked_sub(part.units))?;
            parts.push(PricedUnits { price, ladder: &price.ladder, units });
            parts.extend(changed.filter(|part| part.units != 0));
        }

        // A fold without history may only be told how far the year has come; that counts at its own price.
        let whole = counted.iter().try_fold(own[0].units, |sum, key| sum.checked_add(self.before(key)))?;
        let units = parts.iter().try_fold(whole, |rest, part| rest.checked_sub(part.units))?;
        parts.push(PricedUnits { units, ..own[0] });
        parts.extend(&own[1..]);
        Some(parts)
    }
}

/// The balance of a pool's units, free ones included, that were used under the price change of a day. `units` is the
/// pool's balance of paid units.
pub(super) fn changed_units(units: &BalanceKey, change: Timestamp) -> BalanceKey {
    BalanceKey { of: format!("{}@{}", units.of, change.date()).into(), ..units.clone() }
}

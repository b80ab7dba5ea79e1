//! What clauses of a contract year have counted of earlier charges. A charge that comes back leaves commitments and
//! ladders of spend as it entered them, whatever was paid for it (docs/pricing/rules/tiers-and-pools.md). `payments.rs`
//! notes tallies.

use std::collections::BTreeMap;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_terms::balance::{BalanceKey, Tally};

use crate::input::FoldInput;

/// The share of a tally that comes back with its charge.
pub struct ReturnedTally<'a> {
    pub payer: &'a AccountId,
    /// Where it was noted. Its period begins in the cycle that counted it.
    pub balance: BalanceKey,
    pub tally: Tally,
    /// Above zero.
    pub amount: Money,
}

/// The tallies that earlier cycles noted, and what a fold takes back of them.
pub(crate) struct Tallies<'a> {
    /// By the balance of what was paid for their charge in money.
    left: BTreeMap<BalanceKey, Vec<(Tally, Money)>>,
    pub returned: Vec<ReturnedTally<'a>>,
}

impl<'a> Tallies<'a> {
    pub fn of(input: &FoldInput<'_>) -> Tallies<'a> {
        let mut left = BTreeMap::<_, Vec<_>>::new();
        for (key, amount) in &input.balances {
            if let Some((charge, tally)) = key.tally() {
                left.entry(charge).or_default().push((tally, *amount));
            }
        }
        Tallies { left, returned: Vec::new() }
    }

    /// Takes a share of each tally of a charge back. `None` on overflow.
    pub fn take_back(
        &mut self,
        charge: &BalanceKey,
        payer: &'a AccountId,
        share: impl Fn(Money) -> Option<Money>,
    ) -> Option<()> {
        for (tally, left) in self.left.get_mut(charge).into_iter().flatten() {
            let amount = share((*left).max(Money::ZERO))?;
            if amount > Money::ZERO {
                *left = left.checked_sub(amount)?;
                self.returned.push(ReturnedTally {
                    payer,
                    balance: charge.tallied(tally),
                    tally: tally.clone(),
                    amount,
                });
            }
        }
        Some(())
    }
}

//! The totals and balances of an open cycle, which need no line for each account.

use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::Money;
use reckoner_core::base::wide::Rounding;
use reckoner_core::pricing::rounding::RoundingRule;
use reckoner_rating::input::{Counter, FoldError, FoldInput};
use reckoner_rating::standing::merging::{bill_rounds_alike, is_order_irrelevant, rounds_alike, tolerance};

use super::rater::{CycleStanding, Rater};

#[derive(Debug)]
pub struct CycleTotals {
    /// The amount of each payer for the whole cycle.
    pub payables: Vec<(AccountId, Currency, Money)>,
    /// For each of [`Rater::funds`], the rounded balance now and at the close.
    pub balances: Vec<[Money; 2]>,
    pub is_merged: bool,
}

impl<'a> Rater<'a> {
    /// The result is the same with and without [`Rater::merging`].
    pub fn totals(&self) -> Result<CycleTotals, FoldError> {
        let merged = self.merged.as_ref().and_then(|merged| self.close_and_interim(merged).ok());
        let merged = merged.filter(|(close, interim)| {
            let (rule, tolerance) = (&self.input.catalogue.rounding, tolerance(self.counters.len()));
            close.bills.iter().all(|bill| bill_rounds_alike(bill, rule, tolerance))
                && interim.iter().chain([close]).all(|standing| self.has_same_balances(standing, tolerance))
        });
        let is_merged = merged.is_some();
        let (close, interim) = merged.map_or_else(|| self.close_and_interim(&self.counters), Ok)?;

        let balances = self.funds().map(|(clause, _)| {
            let left = |standing: &CycleStanding| self.balance_rounding().round(standing.wallets.left(clause)?);
            [interim.as_ref().and_then(left), left(&close)].map(Option::unwrap_or_default)
        });
        let payables = close.bills.iter().map(|bill| (bill.payer.clone(), bill.currency, bill.payable)).collect();
        Ok(CycleTotals { payables, balances: balances.collect(), is_merged })
    }

    fn close_and_interim(&self, counters: &[Counter<'a>]) -> Result<(CycleStanding, Option<CycleStanding>), FoldError> {
        let close =
            self.rate(&FoldInput { counters: counters.to_vec(), own_shortfalls: true, ..self.input.clone() })?;
        Ok((close, self.funds().next().map(|_| self.rate(&self.interim_input(counters))).transpose()?))
    }

    fn has_same_balances(&self, merged: &CycleStanding, tolerance: Money) -> bool {
        let mut balances = self.funds().filter_map(|(clause, _)| merged.wallets.left(clause));
        balances.all(|left| rounds_alike(left, &self.balance_rounding(), tolerance))
            && self.used_up_credits(merged).iter().all(|credit| is_order_irrelevant(&self.input, credit))
    }

    fn balance_rounding(&self) -> RoundingRule {
        RoundingRule { mode: Rounding::HalfUp, ..self.input.catalogue.rounding }
    }
}

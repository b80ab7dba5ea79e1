//! Prices a customer's consecutive cycles under drafts, each with the balances that the drafts have left so far.

use std::collections::BTreeMap;

use reckoner_core::base::money::Money;
use reckoner_rating::body::bill::{BillBody, postings};
use reckoner_rating::invoicing::cycle::post;
use reckoner_sdk::error::Error;
use reckoner_terms::balance::{BalanceKey, BalanceKind};

use crate::bundle::{Bundle, BundledTerms, Documents};

/// The state between two cycles of a simulation.
#[derive(Debug, Default)]
pub struct Replay {
    /// The postings of the simulated bills less those of the real ones, so that credit notes keep their effect.
    surplus: BTreeMap<BalanceKey, Money>,
    /// The price lists of the year so far. `None` until a draft has applied.
    year_terms: Option<Vec<BundledTerms>>,
}

impl Replay {
    /// The bills of the next cycle under its own documents, and under `drafts`.
    pub fn next_cycle(&mut self, bundle: &Bundle, drafts: Documents<'_>) -> Result<[Vec<BillBody>; 2], Error> {
        let real = bundle.fold(bundle.documents())?;
        if self.year_terms.is_none() && drafts == bundle.documents() {
            return Ok([real.clone(), real]);
        }

        // Cycles are simulated in order, so no later one has drawn on a balance yet.
        let year_terms = self.year_terms.get_or_insert_with(|| bundle.year_terms.clone());
        let mut inputs = Bundle { drawn_later: BTreeMap::new(), year_terms: year_terms.clone(), ..bundle.clone() };
        self.surplus.iter().for_each(|(balance, amount)| post(&mut inputs.balances, balance, *amount));
        let simulated = inputs.fold(drafts)?;

        let mut brought = BTreeMap::new();
        for posting in postings(&simulated) {
            post(&mut self.surplus, &posting.balance, posting.amount);
            if matches!(posting.balance.kind, BalanceKind::PoolUnits | BalanceKind::PoolFree) {
                brought.insert(posting.balance, posting.amount);
            }
        }
        postings(&real).iter().for_each(|posting| post(&mut self.surplus, &posting.balance, -posting.amount));
        match year_terms.last_mut().filter(|terms| terms.catalogue == *drafts.catalogue) {
            Some(terms) => brought.iter().for_each(|(balance, amount)| post(&mut terms.brought, balance, *amount)),
            None if brought.is_empty() => {}
            None => year_terms.push(BundledTerms { catalogue: drafts.catalogue.clone(), first: bundle.cycle, brought }),
        }
        Ok([real, simulated])
    }
}

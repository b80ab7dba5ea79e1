//! Tax tables: which rate a charge falls under (docs/pricing/rules/tax.md).

use std::ops::Range;
use std::sync::Arc;

use reckoner_core::base::money::Rate;
use reckoner_core::pricing::scope::{Scope, Subject};

/// Rates by scope.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tax {
    pub rates: Vec<TaxRate>,
    /// The prices have it in them.
    pub is_included: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaxRate {
    /// Name and jurisdiction.
    pub text: Arc<str>,
    pub scope: Scope,
    /// 0 to 1.
    pub share: Rate,
    /// It is charged on top of the nearest earlier rate that is not.
    pub is_additional: bool,
}

impl Tax {
    /// The first rate whose scope matches, without the additional ones.
    pub fn rate_of(&self, subject: &Subject<'_>) -> Option<usize> {
        self.rates.iter().position(|rate| !rate.is_additional && rate.scope.matches(subject))
    }

    /// All rates that a charge has.
    pub fn rates_of(&self, subject: &Subject<'_>) -> impl Iterator<Item = usize> {
        self.rate_of(subject).into_iter().flat_map(move |first| {
            self.group(first).filter(move |at| *at == first || self.rates[*at].scope.matches(subject))
        })
    }

    /// The positions of a rate and of the additional ones that follow it.
    pub fn group(&self, first: usize) -> Range<usize> {
        first..first + 1 + self.rates.iter().skip(first + 1).take_while(|rate| rate.is_additional).count()
    }
}

//! Decides whether two floors count the same spend, and which of them settles first.

use std::cmp::Reverse;

use reckoner_core::base::work::Work;
use reckoner_core::pricing::catalogue::{Catalogue, Meter, Sku};
use reckoner_core::pricing::scope::Scope;

use crate::contract::{Clause, Mechanism};
use crate::document::clause::Measure;
use crate::document::scope::Per;

/// The charges that a floor counts, or that a prepayment pays.
#[derive(Clone, Debug)]
pub struct Coverage<'c> {
    scope: &'c Scope,
    exclude: Vec<&'c Scope>,
    has_all_sellers: bool,
}

impl<'c> Coverage<'c> {
    /// Without the marketplace of a commitment.
    pub fn of(clause: &'c Clause) -> Coverage<'c> {
        let marketplace = match &clause.mechanism {
            Mechanism::Commitment(commitment) => commitment.marketplace.as_ref(),
            _ => None,
        };
        Coverage {
            scope: &clause.scope,
            exclude: clause.exclude.iter().chain(marketplace).collect(),
            has_all_sellers: false,
        }
    }

    pub fn of_marketplace(scope: &'c Scope) -> Coverage<'c> {
        Coverage { scope, exclude: Vec::new(), has_all_sellers: true }
    }

    pub fn is_everything(&self) -> bool {
        self.scope.is_everything() && self.exclude.is_empty()
    }

    /// Whether the same spend could lie in this coverage and in all `others`.
    pub fn can_meet(&self, others: &[Coverage<'_>], catalogue: &Catalogue) -> bool {
        let work = Work::trusting(u64::MAX);
        let overlaps = |other: &Coverage<'_>| {
            self.scope.can_overlap(other.scope, &work)
                && !self.exclude.contains(&other.scope)
                && !other.exclude.contains(&self.scope)
        };
        let Some(first) = others.first() else { return true };
        // A scope without SKUs is one of contract fees.
        let mut skus = first.scope.reach(catalogue, &work).peekable();
        let is_shared = |sku| self.has_sku(sku, catalogue) && others.iter().all(|other| other.has_sku(sku, catalogue));
        others.iter().all(overlaps) && (skus.peek().is_none() || skus.any(is_shared))
    }

    /// Whether some charge of a SKU lies in it.
    pub fn has_sku(&self, (meter, sku): (&Meter, &Sku), catalogue: &Catalogue) -> bool {
        let work = Work::trusting(u64::MAX);
        let is_reached = self.has_all_sellers || self.scope.names_exactly(&meter.service);
        self.scope.can_match(meter, sku, &work)
            && (is_reached || catalogue.seller_of(&meter.service).is_none())
            && !self.exclude.iter().any(|scope| scope.selects_whole_skus() && scope.can_match(meter, sku, &work))
    }
}

/// Sorts the floors of one stage so that the narrowest settles first, and a wider one counts its true-up.
pub fn narrowest_first(floors: &mut [&Clause]) {
    floors.sort_by_key(|clause| {
        let (is_of_spend, is_of_all_payers) = match &clause.mechanism {
            Mechanism::UsageCommitment(commitment) => (commitment.measure == Measure::Spend, true),
            Mechanism::Minimum(minimum) => (true, minimum.per == Per::Customer),
            _ => (true, true),
        };
        let breadth = (Reverse(clause.scope.granularity()), clause.scope.services(), clause.exclude.is_empty());
        (is_of_spend, breadth, is_of_all_payers)
    });
}

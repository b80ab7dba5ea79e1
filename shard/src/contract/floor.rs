//! The arithmetic that all minimums and commitments share, and the test of whether two of them count the same spend.

use std::cmp::Reverse;

use super::document_clause::Measure;
use super::document_scope::Per;
use super::scope::Scope;
use super::terms::{Clause, Mechanism};
use crate::base::money::Money;
use crate::base::work::Work;
use crate::pricing::catalogue::{Catalogue, Meter, Sku};

/// A promise to pay at least a `target` for one period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Floor {
    pub target: Money,
    /// The unspent part of the previous period's target. Its surplus is below zero.
    pub carried_in: Money,
    pub counted: Money,
    /// The most that can move into the next period instead of being billed.
    pub rollover: Money,
    /// Whether spend above the target counts towards the next period.
    pub carries_surplus: bool,
}

impl Floor {
    /// A floor that stands alone.
    pub fn new(target: Money, counted: Money) -> Floor {
        Floor { target, counted, ..Floor::default() }
    }

    /// The amount that is still to be spent. It is below zero if the floor is exceeded.
    pub fn gap(&self) -> Money {
        Money(self.target.0.saturating_add(self.carried_in.0).saturating_sub(self.counted.0))
    }

    pub fn carried_out(&self) -> Money {
        let carried = self.gap().min(self.rollover);
        if self.carries_surplus { carried } else { carried.max(Money::ZERO) }
    }

    /// The amount to bill at the end of the period.
    pub fn true_up(&self) -> Money {
        Money(self.gap().0 - self.carried_out().0).max(Money::ZERO)
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_moves_on_as_far_as_the_terms_allow() {
        let money = |units: i128| Money(units * Money::ONE.0);
        for ([target, carried_in, counted, rollover], carries_surplus, [carried_out, true_up]) in [
            ([1000, 0, 850, 0], false, [0, 150]),
            ([1000, 0, 850, 100], false, [100, 50]),
            ([1000, 0, 950, 100], true, [50, 0]),
            ([1500, 100, 1700, 150], true, [-100, 0]),
            ([1500, 100, 1700, 150], false, [0, 0]),
            ([2000, -100, 1000, 0], false, [0, 900]),
        ] {
            let [target, carried_in, counted, rollover] = [target, carried_in, counted, rollover].map(money);
            let floor = Floor { target, carried_in, counted, rollover, carries_surplus };
            assert_eq!([floor.carried_out(), floor.true_up()], [carried_out, true_up].map(money), "{floor:?}");
        }
    }
}

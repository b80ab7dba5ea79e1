//! Decides which charges count towards a floor, so that the same promise is paid only once.

use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::pricing::order::{Stage, StageSet};
use reckoner_terms::clauses::coverage::Coverage;
use reckoner_terms::contract::Clause;

use super::true_up::TrueUp;
use crate::draft::{Draft, Terms};

impl<'a> Draft<'a> {
    /// The record of the true-up on an item, which is begun if it is new.
    pub(crate) fn true_up(&mut self, item: usize, clause: &'a Clause) -> &mut TrueUp<'a> {
        let new = || TrueUp {
            floors: vec![Coverage::of(clause)],
            units: Quantity::ZERO,
            usage: None,
            shortfall: None,
            is_settled_here: true,
        };
        self.true_ups.entry(item).or_insert_with(new)
    }
}

/// The stages whose lines are spend. Credits and prepayments only pay it, unless `credits_reduce` it.
pub(super) fn spend_stages(counts_fees: bool, credits_reduce: bool) -> StageSet {
    StageSet::of(|stage| match stage {
        Stage::CreditsBefore | Stage::CreditsAfter => credits_reduce,
        Stage::Fees => counts_fees,
        Stage::Prepayment | Stage::Tax | Stage::Rounding => false,
        _ => true,
    })
}

impl<'a> Terms<'a> {
    /// The fees of other clauses in a floor's scope. Without `counts_fees`, the scope must name them.
    pub(super) fn counted_fees(&self, clause: &Clause, counts_fees: bool, draft: &Draft<'_>) -> Vec<usize> {
        let counts = counts_fees || clause.scope.names_product();
        let fees = (draft.items.len()..).zip(&draft.charges).filter(|(_, charge)| charge.stage == Stage::Fees);
        let fees = fees.map(|(item, _)| item).filter(|_| counts && self.input.rules.settles_floors_together);
        fees.filter(|item| self.holds(clause, draft, *item)).collect()
    }

    /// The true-ups that count towards a floor. Each remembers that, since later floors must meet this one too.
    pub(crate) fn count_true_ups(&self, clause: &'a Clause, draft: &mut Draft<'a>) -> Vec<usize> {
        self.count_true_ups_in(clause, Coverage::of(clause), draft)
    }

    pub(super) fn count_true_ups_in(
        &self,
        clause: &Clause,
        coverage: Coverage<'a>,
        draft: &mut Draft<'a>,
    ) -> Vec<usize> {
        let counts =
            |(item, true_up): &(&usize, &TrueUp<'_>)| self.covers(clause, (&coverage, &true_up.floors), draft, **item);
        let items = Vec::from_iter(draft.true_ups.iter().filter(counts).map(|(item, _)| *item));
        for item in &items {
            draft.true_ups.entry(*item).and_modify(|true_up| true_up.floors.push(coverage.clone()));
        }
        items
    }

    /// Whether a clause's scope names a true-up, or could have had the spend whose place the true-up takes.
    pub(super) fn covers(
        &self,
        clause: &Clause,
        (coverage, floors): (&Coverage<'_>, &[Coverage<'_>]),
        draft: &Draft<'_>,
        item: usize,
    ) -> bool {
        let subject = self.subject(draft, item);
        self.input.rules.settles_floors_together
            && subject.sku != clause.id.as_str()
            && (clause.days.is_empty() || clause.days.iter().any(|days| days.contains(subject.at)))
            && !clause.exclude.iter().any(|scope| scope.matches(&subject))
            && (clause.scope.names_product() && clause.holds(&subject) || coverage.can_meet(floors, self.catalogue))
    }

    /// The spend on an item. `None` on overflow.
    pub(super) fn spend(&self, draft: &Draft<'_>, item: usize, stages: StageSet) -> Option<Money> {
        match draft.true_ups.get(&item).and_then(|true_up| true_up.shortfall) {
            Some((of_year, _)) => Some(of_year),
            None => self.sum(draft, item, |stage| stages.contains(stage)),
        }
    }
}

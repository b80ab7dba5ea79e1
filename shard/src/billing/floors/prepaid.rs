//! Lets a prepayment pay true-ups and shortfalls. Usage comes first, also if it arrives after a shortfall was paid.

use crate::base::money::Money;
use crate::billing::draft::{Draft, Terms};
use crate::contract::balance::BalanceKey;
use crate::contract::coverage::Coverage;
use crate::contract::terms::Clause;
use crate::pricing::order::Stage;

impl Terms<'_> {
    /// Whether a prepayment could pay a commitment's shortfall, whatever is left of it.
    pub(super) fn can_be_prepaid(&self, commitment: &Clause) -> bool {
        let floors = [Coverage::of(commitment)];
        let can_pay = |prepayment: &Clause| {
            prepayment.scope.names_exactly(commitment.id.as_str())
                || Coverage::of(prepayment).can_meet(&floors, self.catalogue)
        };
        self.input.rules.settles_floors_together
            && self.contract.clauses_of(Stage::Prepayment, self.cycle).into_iter().any(can_pay)
    }

    /// The items that a prepayment can pay: the shortfalls that this cycle settles, or else all others.
    pub(in crate::billing) fn prepaid_items(&self, clause: &Clause, draft: &Draft<'_>, shortfalls: bool) -> Vec<usize> {
        let coverage = Coverage::of(clause);
        let pays = |item: &usize| {
            let true_up = draft.true_ups.get(item).filter(|_| self.input.rules.settles_floors_together);
            let Some(true_up) = true_up else { return !shortfalls && self.holds(clause, draft, *item) };
            let subject = self.subject(draft, *item);
            true_up.shortfall.is_some() == shortfalls
                && !subject.has_seller
                && (!shortfalls || true_up.is_settled_here)
                && self.covers(clause, (&coverage, &true_up.floors[..1]), draft, *item)
        };
        (0..draft.net.len()).filter(pays).collect()
    }

    /// The amount that shortfalls of later cycles have drawn, and that this correction may draw instead. Those cycles
    /// are then corrected too. `topped_up` is the part of later draws that this cycle had not bought.
    pub(in crate::billing) fn lent_to_shortfalls(
        &self,
        clause: &Clause,
        balance: &BalanceKey,
        topped_up: Money,
    ) -> Money {
        let of_own_amount = Money(self.used_later(balance).0 - topped_up.0);
        self.used_later(&BalanceKey::prepaid_shortfalls(&clause.id)).min(of_own_amount).max(Money::ZERO)
    }
}

//! Decides which prepayment pays which charges. Usage comes before a shortfall, also if it arrives after that was paid.

use reckoner_core::base::money::Money;
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::order::Stage;
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::changes::invoiced::SettledCharge;
use reckoner_terms::clauses::coverage::Coverage;
use reckoner_terms::contract::{Clause, Mechanism};

use crate::body::bill::Source;
use crate::draft::{Draft, Terms};

impl Terms<'_> {
    /// Whether a prepayment could pay a commitment's shortfall, whatever is left of it.
    pub(super) fn can_be_prepaid(&self, commitment: &Clause) -> bool {
        let floors = [Coverage::of(commitment)];
        let can_pay = |prepayment: &Clause| {
            !is_usage_only(prepayment)
                && (prepayment.scope.names_exactly(commitment.id.as_str())
                    || Coverage::of(prepayment).can_meet(&floors, self.catalogue))
        };
        self.input.rules.settles_floors_together
            && self.contract.clauses_of(Stage::Prepayment, self.cycle).into_iter().any(can_pay)
    }

    /// The items that a prepayment can pay: the shortfalls that this cycle settles, or else all others.
    pub(crate) fn prepaid_items(&self, clause: &Clause, draft: &Draft<'_>, shortfalls: bool) -> Vec<usize> {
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
        let is_usage = |item: &usize| {
            *item < draft.items.len() && draft.charged(*item).all(|line| !matches!(line.source, Source::Fee { .. }))
        };
        (0..draft.net.len()).filter(|item| !is_usage_only(clause) || is_usage(item)).filter(pays).collect()
    }

    /// Puts prepayments in the order in which they pay: by expiry, then by age, then as they are listed.
    ///
    /// One that was bought after a bill asked for money follows those that this bill has used up. Otherwise it would
    /// take over their charges, and they would pay the invoiced ones.
    pub(super) fn sort_prepayments(&self, clauses: &mut [&Clause]) {
        clauses.sort_by_cached_key(|clause| {
            let amount = clause.amount_of(&BalanceKey::new(BalanceKind::Prepayment, clause.id.as_str()));
            let earlier = self.contract.invoiced.of(clause.id.as_str(), self.cycle).first();
            let earlier = earlier.filter(|earlier| Some(earlier.topped_up_since) >= amount);
            let charges = earlier.into_iter().flat_map(|earlier| earlier.invoiced.0.values().flatten());
            let payable =
                charges.filter(|(charge, _)| !(is_usage_only(clause) && matches!(charge, SettledCharge::Fee(_))));
            let invoiced = payable.fold(0, |sum: i128, (_, amount)| sum.saturating_add(amount.0));
            (invoiced, clause.end(&self.hierarchy.calendar).unwrap_or(Timestamp(i64::MAX)), clause.effective)
        });
    }

    /// The amount that shortfalls of later cycles have drawn, and that this correction may draw instead. Those cycles
    /// are then corrected too. `topped_up` is the part of later draws that this cycle had not bought.
    pub(crate) fn lent_to_shortfalls(&self, clause: &Clause, balance: &BalanceKey, topped_up: Money) -> Money {
        let of_own_amount = Money(self.used_later(balance).0 - topped_up.0);
        self.used_later(&BalanceKey::prepaid_shortfalls(&clause.id)).min(of_own_amount).max(Money::ZERO)
    }
}

fn is_usage_only(clause: &Clause) -> bool {
    matches!(&clause.mechanism, Mechanism::Prepayment(prepayment) if prepayment.is_usage_only)
}

//! Returns a clause's negative `year to date` line to the funders of the charges that it lowers, so that no part of a
//! credit, a prepayment or a lasting discount is paid out in money.

use std::collections::BTreeMap;

use reckoner_core::base::id::ClauseId;
use reckoner_core::base::money::{Money, Rate, checked_sum};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::contract::{Clause, Mechanism};

use crate::adjustments::funders::{funder_balance, refill_stage};
use crate::adjustments::return_stage::GOES_BACK;
use crate::body::bill::{Line, Source};
use crate::clauses::derived::{DerivedLine, derived};
use crate::draft::{Draft, Terms, change_of};
use crate::input::FoldError;
use crate::invoicing::cycle::post;

impl Terms<'_> {
    /// The weights of money (`None`) and of each funder in the charges that leave a clause's year. A charge counts by
    /// the amount that the clause had added to it or taken off it, or by its spend if no charge has such an amount.
    /// `None` on overflow.
    pub(super) fn funding_of_returns(
        &self,
        clause: &Clause,
        group: &[usize],
        drafts: &[Draft<'_>],
    ) -> Option<BTreeMap<Option<BalanceKey>, Money>> {
        let returned = |kind| group.iter().flat_map(move |index| drafts[*index].returned_of(&clause.id, kind));
        let has_steps = returned(BalanceKind::YearToDate).next().is_some();
        let mut charges = BTreeMap::new();
        for own in returned(if has_steps { BalanceKind::YearToDate } else { BalanceKind::Spend }) {
            post(&mut charges, &own.balance.tally()?.0, own.amount);
        }

        let mut payments = BTreeMap::<BalanceKey, Vec<_>>::new();
        for (key, amount) in self.balances.iter().filter(|(_, amount)| **amount > Money::ZERO) {
            let Some((of, funder)) = key.paid() else { continue };
            let kind = if key.ahead().is_some() { BalanceKind::PaidAhead } else { BalanceKind::PoolPaid };
            payments.entry(BalanceKey { kind, of: of.into(), ..key.clone() }).or_default().push((funder, *amount));
        }

        let mut weights = BTreeMap::<_, Money>::new();
        for (charge, counted) in charges {
            let payments = payments.remove(&charge).unwrap_or_default();
            let whole = checked_sum(payments.iter().map(|(_, amount)| *amount))?;
            for (funder, amount) in payments {
                let weight = weights.entry(funder).or_default();
                *weight =
                    weight.checked_add(Money(multiply_divide(counted.0, amount.0, whole.0, Rounding::HalfUp)?))?;
            }
        }
        weights.retain(|_, weight| !weight.is_zero());
        Some(weights)
    }

    /// Refills the funders whose turn comes before the `next` clause. A funder has its turn at its own stage, where the
    /// line has had the same discounts and fees as the charges that it paid. Funders that are no longer in force have
    /// theirs before taxes, or after the last clause (`None`).
    pub(crate) fn refill_funders(&self, next: Option<&Clause>, drafts: &mut [Draft<'_>]) -> Result<(), FoldError> {
        let clause = next.filter(|clause| !matches!(clause.mechanism, Mechanism::Tax(_)));
        for index in 0..drafts.len() {
            for at in 0..drafts[index].year_to_date_funding.len() {
                let draft = &drafts[index];
                let has_turn = |key: &&BalanceKey| {
                    clause.is_none_or(|own| funder_balance(own, draft.payer).as_ref() == Some(*key))
                };
                let funders: Vec<BalanceKey> =
                    draft.year_to_date_funding[at].1.keys().flatten().filter(has_turn).cloned().collect();
                for funder in funders {
                    let overflow = || FoldError::Overflow { what: format!("balance {funder}") };
                    let used = change_of(&funder, drafts).and_then(|own| own.checked_add(self.used_of(&funder)));
                    let draft = &mut drafts[index];
                    let lines = used.and_then(|used| self.refill(draft, at, (&funder, clause), used));
                    for line in lines.ok_or_else(overflow)?.into_iter().filter(|line| !line.amount.is_zero()) {
                        draft.add(draft.year_to_date_funding[at].0, line)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Posts a funder's share of a line, up to the amount that is `used` of it, and returns the lines that show this.
    /// `None` on overflow.
    fn refill(
        &self,
        draft: &mut Draft<'_>,
        at: usize,
        (funder, clause): (&BalanceKey, Option<&Clause>),
        used: Money,
    ) -> Option<Vec<Line>> {
        let (item, weights) = &mut draft.year_to_date_funding[at];
        let (item, whole) = (*item, checked_sum(weights.values().copied())?);
        let (weight, open) = (weights.remove(&Some(funder.clone()))?, -draft.net[item].min(Money::ZERO));
        let share = self.round_down(Money(multiply_divide(open.0, weight.0, whole.0, Rounding::HalfUp)?));

        // A prepayment has paid its charges less its own discount.
        let rate = match clause.map(|clause| &clause.mechanism) {
            Some(Mechanism::Prepayment(prepayment)) => prepayment.share,
            _ => Rate::ZERO,
        };
        let (base, discount) = (-share, self.round_down(share.share(rate)?));
        let amount = share.checked_sub(discount)?.min(self.round_down(used.max(Money::ZERO)));

        // A further bill of the cycle knows a return from a draw by a payment below zero, as it does for a rebate.
        let lowered = draft.charges[item - draft.items.len()].clause.as_str();
        let payer = funder.payer.as_ref().unwrap_or(draft.payer);
        let payment = BalanceKey::paid_for_pool(lowered, self.cycle.period(), payer, Some(funder));
        draft.draw(&payment, Money::ZERO, -amount)?;
        draft.draw(funder, self.used_of(funder), -amount)?;

        let stage = clause.map_or_else(|| refill_stage(funder), |clause| clause.stages()[0]);
        let (id, text) = (ClauseId::new(&funder.of).ok()?, GOES_BACK.into());
        let source = Source::Clause { clause: id, text, base, tier: None, drawn: true };
        let refill =
            Line { id: 0, stage, item: None, source, quantity: None, rate: None, amount, pool: None, slice: None };
        let discount = DerivedLine { base, rate: Some(rate), amount: discount, ..DerivedLine::default() };
        Some(clause.map(|clause| derived(clause, discount)).into_iter().chain([refill]).collect())
    }
}

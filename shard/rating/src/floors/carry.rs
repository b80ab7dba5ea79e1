//! Moves amounts of a commitment between contract years: rollover, surplus, an early renewal and an early end.

use reckoner_core::base::money::Money;
use reckoner_core::pricing::order::Stage;
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::clauses::commitment::{Commitment, Year, YearSpend, carried_into};
use reckoner_terms::contract::{Clause, Mechanism};

use crate::clauses::derived::{DerivedLine, derived, overflow};
use crate::draft::{Draft, Terms};
use crate::input::FoldError;

impl<'a> Terms<'a> {
    /// Has this cycle corrected whenever a correction of an earlier one changes counted spend or a prepayment
    /// (`Cycles::dependents`). `None` on overflow.
    pub(super) fn follow_earlier_cycles(&self, clause: &Clause, draft: &mut Draft<'_>) -> Option<()> {
        draft.draw(&BalanceKey::follower(&clause.id, self.cycle), Money::ZERO, Money::ONE)
    }

    /// Moves an amount into the year that begins with the next cycle. `None` on overflow.
    pub(super) fn carry_out(&self, clause: &Clause, amount: Money, drafts: &mut Vec<Draft<'a>>) -> Option<()> {
        let index = Draft::any(self.payer_of(None), drafts);
        drafts[index].draw(&carried_into(&clause.id, self.cycle.next()), Money::ZERO, amount)
    }

    /// In the first cycle of a renewal, moves the unspent part of the replaced commitment's year into the new one, and
    /// returns it. `None` on overflow.
    pub(super) fn take_over(
        &self,
        commitment: &Commitment,
        (clause, year): (&Clause, &Year),
        drafts: &mut Vec<Draft<'a>>,
    ) -> Option<Money> {
        let id = commitment.replaces.as_ref().filter(|_| self.cycle == commitment.starts);
        let replaced = id.and_then(|id| self.contract.clauses.iter().find(|other| other.id == *id));
        let Some(Clause { id, mechanism: Mechanism::Commitment(old), .. }) = replaced else { return Some(Money::ZERO) };
        let Some(old_year) = old.year_of(self.cycle) else { return Some(Money::ZERO) };

        let index = Draft::any(self.payer_of(commitment.payer.as_ref()), drafts);
        let mut spend = YearSpend::posted(id, old_year.begins, self.balances);
        spend.add(self.unposted_true_ups(id, &mut drafts[index])?, Money::ZERO);
        // A year that would only begin now has nothing but its carry.
        let gap = if old_year.begins == self.cycle { spend.carried_in } else { old.floor(&old_year, &spend)?.gap() };
        let amount = self.round(if old.carries_surplus { gap } else { gap.max(Money::ZERO) })?;
        self.follow_earlier_cycles(clause, &mut drafts[index])?;
        drafts[index].draw(&carried_into(&clause.id, year.begins), Money::ZERO, amount)?;
        Some(amount)
    }

    /// Charges the years that an early end cuts off, less an amount that already `counts` towards them. The charge
    /// counts as their spend, in case the commitment resumes.
    pub(super) fn charge_later_years(
        &self,
        clause: &'a Clause,
        (commitment, year): (&Commitment, &Year),
        mut counts: i128,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<Money, FoldError> {
        let (overflow, payer) = (|| overflow(clause), self.payer_of(commitment.payer.as_ref()));
        let (mut committed, mut amount) = (Money::ZERO, Money::ZERO);
        for later in commitment.years_due_at_end(year) {
            let key = BalanceKey::new(BalanceKind::Retired, clause.id.as_str()).in_year(later.begins);
            let open = Money((later.amount.0 - self.used_of(&key).0).max(0));
            let index = Draft::any(payer, drafts);
            drafts[index].draw(&key, self.used_of(&key), open).ok_or_else(overflow)?;
            let met = counts.clamp(0, open.0);
            (committed.0, amount.0, counts) = (committed.0 + later.amount.0, amount.0 + open.0 - met, counts - met);
        }
        let amount = self.round(amount).ok_or_else(overflow)?;
        if !amount.is_zero() {
            let (stage, text) = (Some(Stage::Shortfall), Some(format!("{}, remaining years", clause.text).into()));
            let base = Money(committed.0 - amount.0);
            let line = derived(clause, DerivedLine { base, amount, stage, text, ..DerivedLine::default() });
            let index = Draft::index_of(payer, drafts);
            let item = drafts[index].charge(payer, clause.id.as_str(), &clause.id, line)?;
            drafts[index].true_up(item, clause).shortfall.get_or_insert_default().1 = amount;
        }
        Ok(amount)
    }
}

//! Decides whether the trigger of a percentage is met, and removes an unmet one from its exclusive group.

use std::collections::BTreeSet;

use reckoner_core::base::money::{Money, Quantity, checked_sum};
use reckoner_core::pricing::order::Stage;
use reckoner_terms::clauses::percent::Trigger;
use reckoner_terms::contract::Clause;
use reckoner_terms::document::scope::Per;

use crate::draft::{Draft, Terms};
use crate::input::FoldError;

/// These stages pay charges and lower no price.
const PAYMENTS: [Stage; 3] = [Stage::CreditsBefore, Stage::Prepayment, Stage::CreditsAfter];

impl<'a> Terms<'a> {
    /// Evaluates the triggers that must be known before a clause applies: its own, and those of its exclusive group and
    /// its succession. Otherwise one of these clauses would lower the spend that another counts.
    pub(super) fn evaluate_triggers(&self, clause: &'a Clause, drafts: &mut [Draft<'a>]) -> Result<(), FoldError> {
        if clause.exclusive_group.is_none() && clause.trigger().is_none() {
            return Ok(());
        }
        let mut clauses = vec![clause];
        if self.input.rules.evaluates_triggers_first {
            let is_rival =
                |other: &&Clause| other.exclusive_group.is_some() && other.exclusive_group == clause.exclusive_group;
            clauses.extend(self.contract.clauses.iter().filter(is_rival).filter(|other| other.is_in_force(self.cycle)));
            clauses.extend(self.succession(clause).iter().map(|term| term.clause));
        }

        let mut changed_groups = BTreeSet::new();
        for (clause, trigger) in clauses.into_iter().filter_map(|clause| Some((clause, clause.trigger()?))) {
            if drafts.iter().any(|draft| draft.triggers.contains_key(&clause.id)) {
                continue;
            }
            for (position, is_met) in self.is_met(trigger, drafts)?.into_iter().enumerate() {
                drafts[position].triggers.insert(&clause.id, is_met);
                let leaves_group = !is_met && self.input.rules.evaluates_triggers_first;
                changed_groups
                    .extend(clause.exclusive_group.as_ref().filter(|_| leaves_group).map(|group| (position, group)));
            }
        }
        for (position, group) in changed_groups {
            let draft = &drafts[position];
            let narrowest = |item| {
                let is_met = |clause: &Clause| draft.triggers.get(&clause.id) != Some(&false);
                self.contract.narrowest(group, self.cycle, &self.subject(draft, item), is_met)
            };
            let narrowest = (0..draft.items.len()).map(narrowest).collect();
            drafts[position].narrowest.insert(group, narrowest);
        }
        Ok(())
    }

    /// For each draft.
    fn is_met(&self, trigger: &Trigger, drafts: &[Draft<'_>]) -> Result<Vec<bool>, FoldError> {
        let sums: Option<Vec<(Money, Quantity)>> = drafts.iter().map(|draft| self.counted(trigger, draft)).collect();
        let overflow = || FoldError::Overflow { what: "the total that a trigger counts".to_owned() };
        let sums = sums.ok_or_else(overflow)?;
        Ok(match trigger.per {
            Per::Payer => sums.iter().map(|(spend, quantity)| trigger.is_reached(*spend, *quantity)).collect(),
            Per::Customer => {
                let spend = checked_sum(sums.iter().map(|sum| sum.0)).ok_or_else(overflow)?;
                let quantity = sums.iter().try_fold(Quantity::ZERO, |sum, (_, units)| sum.checked_add(*units));
                vec![trigger.is_reached(spend, quantity.ok_or_else(overflow)?); drafts.len()]
            }
        })
    }

    /// The spend and the quantity of a trigger's scope in one draft. `None` on overflow.
    fn counted(&self, trigger: &Trigger, draft: &Draft<'_>) -> Option<(Money, Quantity)> {
        let skipped: &[Stage] = if self.input.rules.evaluates_triggers_first { &PAYMENTS } else { &[] };
        let (mut spend, mut quantity) = (Money::ZERO, Quantity::ZERO);
        for (item, index) in draft.items.iter().enumerate() {
            if self.is_in(&trigger.scope, draft, item) {
                spend = spend.checked_add(self.sum(draft, item, |stage| !skipped.contains(&stage))?)?;
                quantity = quantity.checked_add(Quantity(self.quantities[*index]))?;
            }
        }
        for (item, _) in self.missing_subjects(draft).filter(|(_, subject)| trigger.scope.matches(subject)) {
            spend = spend.checked_add(self.sum(draft, item, |stage| !skipped.contains(&stage))?)?;
            quantity = quantity.checked_add(draft.true_ups[&item].units)?;
        }
        Some((spend, quantity))
    }
}

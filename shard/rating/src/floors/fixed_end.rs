//! Runs the end of a bill, whose order no document can change: a floor must see all charges, and a prepayment all
//! floors.

use reckoner_core::pricing::order::{FIXED_END, Stage, StageSet};
use reckoner_terms::clauses::coverage::narrowest_first;

use self::Part::{Floors, Others};
use crate::clauses::charge_names::ChargeNames;
use crate::draft::{Draft, Terms};
use crate::input::FoldError;

/// The clauses that one of the two steps of a stage applies.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Floors,
    /// Maximums, or purchases of prepayments.
    Others,
}

const STEPS: [(Stage, Option<Part>); 8] = [
    (Stage::Limits, Some(Others)),
    (Stage::Fees, None),
    (Stage::Limits, Some(Floors)),
    (Stage::CreditsAfter, None),
    (Stage::Shortfall, Some(Floors)),
    (Stage::Prepayment, None),
    (Stage::Shortfall, Some(Others)),
    (Stage::Tax, None),
];

impl<'a> Terms<'a> {
    /// Applies all clauses of the `active` stages.
    pub(crate) fn apply_stages(
        &self,
        active: StageSet,
        drafts: &mut Vec<Draft<'a>>,
        names: &mut ChargeNames,
    ) -> Result<(), FoldError> {
        for stage in self.stages.iter().filter(|stage| active.contains(**stage) && !FIXED_END.contains(stage)) {
            self.apply_with(*stage, drafts, names)?;
        }

        for (stage, takes) in STEPS.into_iter().filter(|(stage, _)| active.contains(*stage)) {
            let mut clauses = self.contract.clauses_of(stage, self.cycle);
            clauses.retain(|clause| takes.is_none_or(|part| clause.is_floor() == (part == Floors)));
            if takes == Some(Floors) {
                narrowest_first(&mut clauses);
            }
            // The balances of an expired lot are gone, so it would be sold again.
            clauses.retain(|clause| !clause.is_lot() || clause.is_active(self.cycle, &self.hierarchy.calendar));
            if stage == Stage::Prepayment {
                self.sort_prepayments(&mut clauses);
            }
            clauses.into_iter().try_for_each(|clause| self.apply_clause(stage, clause, drafts, names))?;
            if (stage, takes) == (Stage::Limits, Some(Floors)) {
                self.restore_minimums(drafts)?;
            }
        }
        Ok(())
    }
}

//! Runs the end of a bill, whose order no document can change: a floor must see all charges, and a prepayment all
//! floors.

use crate::billing::clauses::charge_names::ChargeNames;
use crate::billing::draft::{Draft, Terms};
use crate::billing::input::FoldError;
use crate::contract::floor::narrowest_first;
use crate::contract::terms::{Clause, Mechanism};
use crate::pricing::order::{FIXED_END, Stage, StageSet};

impl<'a> Terms<'a> {
    /// Applies all clauses of the `active` stages.
    pub(in crate::billing) fn apply_stages(
        &self,
        active: StageSet,
        drafts: &mut Vec<Draft<'a>>,
        names: &mut ChargeNames,
    ) -> Result<(), FoldError> {
        for stage in self.stages.iter().filter(|stage| active.contains(**stage) && !FIXED_END.contains(stage)) {
            self.apply_with(*stage, drafts, names)?;
        }

        let any: fn(&Clause) -> bool = |_| true;
        let steps: [(Stage, fn(&Clause) -> bool); 8] = [
            (Stage::Limits, |clause| matches!(clause.mechanism, Mechanism::Maximum(_))),
            (Stage::Fees, any),
            (Stage::Limits, |clause| matches!(clause.mechanism, Mechanism::Minimum(_))),
            (Stage::CreditsAfter, any),
            (Stage::Shortfall, |clause| matches!(clause.mechanism, Mechanism::Commitment(_))),
            (Stage::Prepayment, any),
            (Stage::Shortfall, |clause| matches!(clause.mechanism, Mechanism::Prepayment(_))),
            (Stage::Tax, any),
        ];
        const MINIMUMS: usize = 2;
        for (step, (stage, takes)) in steps.into_iter().enumerate().filter(|(_, (stage, _))| active.contains(*stage)) {
            let mut clauses = self.contract.clauses_of(stage, self.cycle);
            clauses.retain(|clause| takes(clause));
            if clauses.iter().all(|clause| clause.is_floor()) {
                narrowest_first(&mut clauses);
            }
            clauses.into_iter().try_for_each(|clause| self.apply_clause(stage, clause, drafts, names))?;
            if step == MINIMUMS {
                self.restore_minimums(drafts)?;
            }
        }
        Ok(())
    }
}

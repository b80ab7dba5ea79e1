//! The order of stages and the spend that floors counted up to machine version 3.

use reckoner_core::pricing::order::{Stage, StageSet};

use crate::clauses::charge_names::ChargeNames;
use crate::draft::{Draft, Terms};
use crate::input::FoldError;

/// Applies all clauses of the `active` stages, in the order that the documents state.
pub(crate) fn apply_stages<'a>(
    terms: &Terms<'a>,
    active: StageSet,
    drafts: &mut Vec<Draft<'a>>,
    names: &mut ChargeNames,
) -> Result<(), FoldError> {
    for stage in terms.stages.iter().filter(|stage| active.contains(**stage) && **stage != Stage::Rounding) {
        terms.apply_with(*stage, drafts, names)?;
        if *stage == Stage::Limits {
            terms.restore_minimums(drafts)?;
        }
    }
    Ok(())
}

pub(crate) fn stages_of_minimum() -> StageSet {
    StageSet::of(|stage| stage != Stage::CreditsBefore)
}

pub(crate) fn stages_of_commitment(order: &[Stage], credits_reduce: bool) -> StageSet {
    let position = |stage: Stage| order.iter().position(|other| *other == stage);
    let last = position(Stage::CrossServicePercent);
    StageSet::of(|stage| position(stage) <= last && (stage != Stage::CreditsBefore || credits_reduce))
}

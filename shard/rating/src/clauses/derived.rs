//! The lines that clauses make, before they have a place in a bill.

use std::sync::Arc;

use reckoner_core::base::money::{Money, Quantity, Rate};
use reckoner_core::pricing::order::Stage;
use reckoner_terms::clauses::steps::Steps;
use reckoner_terms::contract::Clause;

use crate::body::bill::{Line, Source, Tier};
use crate::input::FoldError;

/// What a derived line says.
#[derive(Clone, Debug, Default)]
pub struct DerivedLine {
    pub base: Money,
    pub quantity: Option<Quantity>,
    pub rate: Option<Rate>,
    pub tier: Option<Tier>,
    pub drawn: bool,
    pub amount: Money,
    /// The line whose slice it changes.
    pub slice: Option<u32>,
    /// `None`: the clause's only one.
    pub stage: Option<Stage>,
    /// `None`: the clause's.
    pub text: Option<Arc<str>>,
}

/// A clause's line; item and id come with its draft.
#[inline]
pub fn derived(clause: &Clause, own: DerivedLine) -> Line {
    let DerivedLine { base, quantity, rate, tier, drawn, amount, slice, stage, text } = own;
    let text = text.unwrap_or_else(|| clause.text.clone());
    Line {
        id: 0,
        stage: stage.unwrap_or(clause.stages()[0]),
        item: None,
        source: Source::Clause { clause: clause.id.clone(), text, base, tier, drawn },
        quantity,
        rate,
        amount,
        pool: None,
        slice,
    }
}

/// A step of a clause's own ladder, as a bill names it.
pub fn tier_of(steps: &Steps, index: usize) -> Tier {
    let step = steps.steps[index];
    Tier { index: index as u32 + 1, begin: Quantity(step.begin), end: step.end.map(Quantity) }
}

/// What a clause came to does not fit.
pub fn overflow(clause: &Clause) -> FoldError {
    FoldError::Overflow { what: format!("the amount under clause {}", clause.id) }
}

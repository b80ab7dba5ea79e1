//! A commitment on usage over several prices: how far it reaches, what is added beyond it and what is missing of it
//! (docs/pricing/rules/commitments.md). Which lines count lives in `shard/rating/src/clauses/stage_commitment.rs`.

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::{Money, Rate};
use reckoner_core::pricing::document::price::TierBound;

use super::steps::{Step, Steps};
use super::year::Yearly;
use crate::document::clause::Measure;
use crate::document::scope::TierModel;

/// An amount or a quantity that usage is expected to come to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UsageCommitment {
    pub measure: Measure,
    /// What is committed, then what lies beyond. Rates are what is added, as shares of one.
    pub steps: Steps,
    /// Where it is of a contract year.
    pub yearly: Option<Yearly>,
    /// Where what is missing is due.
    pub true_up: Option<TrueUp>,
}

/// How what is missing of a commitment is charged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrueUp {
    /// Of a missing unit; 1 where an amount is committed.
    pub rate: Rate,
    /// Whose bill has it; default: the payer of the root account.
    pub payer: Option<AccountId>,
    /// It gets the discounts of the missing usage.
    pub is_discounted: bool,
}

/// Index of the step beyond what is committed.
pub const OVERAGE: usize = 1;

impl UsageCommitment {
    /// What is committed, an amount or a quantity, and what is added beyond it.
    pub fn steps(committed: i128, added: Rate) -> Steps {
        let within = Step { begin: 0, end: Some(committed), rate: Rate::ZERO };
        let beyond = Step { begin: committed, end: None, rate: added };
        Steps { model: TierModel::Graduated, bound: TierBound::Upper, steps: vec![within, beyond] }
    }

    /// What is added beyond the commitment, as a share of the price.
    pub fn added(&self) -> Rate {
        self.steps.steps[OVERAGE].rate
    }

    /// The committed amount, or the units in the decimals of an amount.
    pub fn committed(&self) -> Money {
        Money(self.steps.steps[OVERAGE].begin)
    }
}

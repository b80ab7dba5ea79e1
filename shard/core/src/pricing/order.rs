//! The stages of a bill by name, and the order that a catalogue or contract may give them
//! (docs/pricing/rules/stages.md).
//! What a stage does lives in `shard/rating/src/clauses/stage.rs`.

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::base::problem::{DocumentPath, Problems};
use crate::base::rules::Rules;

/// A stage in the computation of a bill. Each stage adds bill lines, such as discounts or taxes, based on the lines
/// from earlier stages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// Applies free units, list prices and subscription fees. This stage must be first, because the other stages work
    /// on its lines.
    Usage,
    /// Applies the contract's private rates.
    PrivateRates,
    /// Charges the overage and the true-ups of usage commitments.
    UsageCommitment,
    /// Applies bundled discounts, where using one product makes another product cheaper.
    UsageWaiver,
    /// Applies percentage discounts to lines that are selected by their attributes.
    AttributePercent,
    /// Applies percentage discounts to a service.
    ServicePercent,
    /// Applies volume discounts, whose percentage depends on the spend or quantity in the period.
    Volume,
    /// Applies credits with `stage: before`. By default, these come before cross-service discounts.
    CreditsBefore,
    /// Applies discounts that cover several services, including commitment discounts.
    CrossServicePercent,
    /// Applies the contract's maximums. Its minimums follow after `fees`.
    Limits,
    /// Pays charges, true-ups and shortfalls from prepaid balances.
    Prepayment,
    /// Adds the contract's percentage fees, fixed fees and custom lines.
    Fees,
    /// Applies credits with `stage: after`, after all discounts, fees and minimums.
    CreditsAfter,
    /// Charges the unspent part of an annual commitment. Purchases of prepayments follow after `prepayment`.
    Shortfall,
    /// Adds taxes.
    Tax,
    /// Rounds the payable amount, by default to the currency's minor unit. This stage must be last.
    Rounding,
    /// Takes off the usage that reservations cover. No document lists it: it follows `private_rates` on the bills of a
    /// customer with a reservation.
    #[serde(skip_deserializing)]
    Reservations,
}

/// The order of a catalogue that states none. Bills from machine version 4 on use it with the [`FIXED_END`]. Stored
/// sets of stages depend on its positions.
pub const DEFAULT_ORDER: [Stage; 16] = [
    Stage::Usage,
    Stage::PrivateRates,
    Stage::UsageCommitment,
    Stage::UsageWaiver,
    Stage::AttributePercent,
    Stage::ServicePercent,
    Stage::Volume,
    Stage::CreditsBefore,
    Stage::CrossServicePercent,
    Stage::Limits,
    Stage::Prepayment,
    Stage::Fees,
    Stage::CreditsAfter,
    Stage::Shortfall,
    Stage::Tax,
    Stage::Rounding,
];

/// The last stages of every bill, as far as they are switched on (docs/pricing/rules/stages.md).
pub const FIXED_END: [Stage; 7] =
    [Stage::Limits, Stage::Fees, Stage::CreditsAfter, Stage::Shortfall, Stage::Prepayment, Stage::Tax, Stage::Rounding];

/// A set of stages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StageSet(u32);

impl StageSet {
    pub fn of(is_member: impl Fn(Stage) -> bool) -> StageSet {
        Stage::all().filter(|stage| is_member(*stage)).collect()
    }

    pub fn contains(self, stage: Stage) -> bool {
        self.0 & 1 << stage as u32 != 0
    }
}

impl FromIterator<Stage> for StageSet {
    fn from_iter<I: IntoIterator<Item = Stage>>(stages: I) -> StageSet {
        StageSet(stages.into_iter().fold(0, |bits, stage| bits | 1 << stage as u32))
    }
}

pub type Order = SmallVec<[Stage; 16]>;

/// The same stages, with those of the [`FIXED_END`] in their place.
pub fn with_fixed_end(stated: &[Stage]) -> Order {
    let (fixed, is_on) = (StageSet::from_iter(FIXED_END), StageSet::from_iter(stated.iter().copied()));
    let free = stated.iter().copied().filter(|stage| !fixed.contains(*stage));
    free.chain(FIXED_END.into_iter().filter(|stage| is_on.contains(*stage))).collect()
}

/// The order in which a bill applies the `stated` stages.
pub fn order_under(rules: Rules, stated: &[Stage]) -> Order {
    if rules.settles_floors_together { with_fixed_end(stated) } else { Order::from_slice(stated) }
}

/// The list that must replace a stated order, if that has the [`FIXED_END`] out of place.
pub fn replacement(stated: &[Stage]) -> Option<String> {
    let order = Some(with_fixed_end(stated)).filter(|order| order[..] != *stated)?;
    Some(format!("[{}]", Vec::from_iter(order.iter().map(|stage| stage.name())).join(", ")))
}

impl Stage {
    pub fn all() -> impl Iterator<Item = Stage> {
        DEFAULT_ORDER.into_iter().chain([Stage::Reservations])
    }

    /// The name in documents and on bills.
    pub fn name(self) -> &'static str {
        match self {
            Stage::Usage => "usage",
            Stage::PrivateRates => "private_rates",
            Stage::UsageCommitment => "usage_commitment",
            Stage::UsageWaiver => "usage_waiver",
            Stage::AttributePercent => "attribute_percent",
            Stage::ServicePercent => "service_percent",
            Stage::Volume => "volume",
            Stage::CreditsBefore => "credits_before",
            Stage::CrossServicePercent => "cross_service_percent",
            Stage::Limits => "limits",
            Stage::Prepayment => "prepayment",
            Stage::Fees => "fees",
            Stage::CreditsAfter => "credits_after",
            Stage::Shortfall => "shortfall",
            Stage::Tax => "tax",
            Stage::Rounding => "rounding",
            Stage::Reservations => "reservations",
        }
    }
}

/// Stages as a set: a bit each, by their places in the default order.
pub fn bits_of<'a>(stages: impl IntoIterator<Item = &'a Stage>) -> u32 {
    let rank = |stage: &Stage| DEFAULT_ORDER.iter().position(|own| own == stage).unwrap_or_default();
    stages.into_iter().fold(0, |bits, stage| bits | 1 << rank(stage))
}

/// Checks an order that a document states: `usage` first, `rounding` last, none twice. A stage left out is off.
pub fn check_order(order: &[Stage], path: &DocumentPath, problems: &mut Problems) {
    if order.first() != Some(&Stage::Usage) || order.last() != Some(&Stage::Rounding) {
        let names: Vec<&str> = order.iter().take(DEFAULT_ORDER.len()).map(|stage| stage.name()).collect();
        problems.error(
            path,
            format!(
                "the list of billing stages [{}] must start with `usage` and end with `rounding`",
                names.join(", ")
            ),
            "list `usage` first and `rounding` last in `stages`; the other stages are optional, and a stage that is \
             not listed is disabled",
        );
    }
    for (index, stage) in order.iter().enumerate() {
        if order[..index].contains(stage) {
            problems.error(
                &path.index(index),
                format!("stage {} is listed twice", stage.name()),
                "list each stage once",
            );
            // There are only as many as the default has.
            break;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_begins_with_usage_and_ends_with_rounding() {
        fn check(order: &[Stage], errors: usize) {
            let mut problems = Problems::default();
            check_order(order, &DocumentPath::top().key("stages"), &mut problems);
            assert_eq!(problems.into_vec().len(), errors, "{order:?}");
        }
        use Stage::*;
        check(&DEFAULT_ORDER, 0);
        check(&[Usage, Rounding], 0);
        check(&[Usage, CrossServicePercent, PrivateRates, Rounding], 0);
        check(&[Usage], 1);
        check(&[PrivateRates, Usage, Rounding], 1);
        check(&[Usage, PrivateRates, PrivateRates, Rounding], 1);
    }
}

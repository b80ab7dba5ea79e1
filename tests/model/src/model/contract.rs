//! The contract's stages in their order, and in each its clauses (docs/pricing/rules/stages.md). What a clause does
//! lives in `clauses/`, a mechanism a file.

use serde_json::Value;

use super::clauses::{
    commitment, credit, fees, fixed_discount, funders, limits, percent, prepayment, private_rate, repriced_months, tax,
    tiered_rate, true_ups, usage_commitment, volume, waiver,
};
use super::draft::{Draft, stage_of, stages_of};
use super::series::{in_force, list, text};

/// The place within a stage: percentages before amounts, and lines by agreement after fees.
fn rank(clause: &Value) -> u8 {
    match text(&clause["mechanism"], "") {
        "fixed_discount" | "fee" => 1,
        "custom_line" => 2,
        _ => 0,
    }
}

/// The stages that are switched on. Two of them run twice, each time for some of their clauses.
fn steps<'a>(draft: &Draft<'a>) -> Vec<(&'a str, &'static str)> {
    let stages = stages_of(draft);
    let end = [
        ("limits", "maximum"),
        ("fees", ""),
        ("limits", "minimum"),
        ("credits_after", ""),
        ("shortfall", "commitment"),
        ("prepayment", ""),
        ("shortfall", "purchase"),
        ("tax", ""),
    ];
    let start = stages.iter().filter(|stage| end.iter().all(|step| step.0 != **stage)).map(|stage| (*stage, ""));
    start.chain(end.into_iter().filter(|(stage, _)| stages.contains(stage))).collect()
}

/// Applies all clauses that are in force, stage by stage.
pub fn apply(draft: &mut Draft<'_>) {
    let (contract, cycle) = (draft.contract, draft.cycle);
    if !in_force(contract, cycle) {
        return;
    }

    let all: Vec<&Value> = list(contract, "clauses").iter().filter(|clause| in_force(clause, cycle)).collect();
    for (stage, mechanism) in steps(draft) {
        // Clauses of a stage apply by rank; credits and floors have an order of their own.
        let takes = |clause: &&Value| match mechanism {
            "" => stage_of(clause) == stage,
            "purchase" => clause["purchase"] == true,
            _ => clause["mechanism"] == mechanism,
        };
        let mut clauses: Vec<&Value> = all.iter().copied().filter(takes).collect();
        clauses.sort_by_key(|clause| rank(clause));
        if stage.starts_with("credits_") {
            clauses = credit::in_order(contract, clauses);
        } else if stage == "prepayment" {
            prepayment::by_expiry(contract, &mut clauses);
        } else if stage == "usage_commitment" || matches!(mechanism, "minimum" | "commitment") {
            true_ups::narrowest_first(&mut clauses);
        }

        draft.began = (0..draft.items.len()).map(|item| draft.net(item)).collect();
        for clause in clauses {
            funders::refill(draft, clause);
            let is_rival = |other: &Value| {
                other["exclusive_group"].is_string() && other["exclusive_group"] == clause["exclusive_group"]
            };
            for other in all.iter().filter(|other| **other == clause || is_rival(other)) {
                percent::evaluate_trigger(draft, other);
            }
            match text(&clause["mechanism"], "") {
                "private_rate" if clause["tiers"].is_array() => {
                    private_rate::with_missing_units(draft, |draft| tiered_rate::apply(draft, clause))
                }
                "private_rate" => private_rate::with_missing_units(draft, |draft| private_rate::apply(draft, clause)),
                "usage_commitment" => usage_commitment::apply(draft, clause),
                "waiver" => waiver::apply(draft, clause),
                "commitment" if stage == "shortfall" => commitment::shortfall(draft, clause),
                "prepayment" if stage == "shortfall" => prepayment::buy(draft, clause),
                "percent" | "commitment" => percent::apply(draft, clause),
                "fixed_discount" => fixed_discount::apply(draft, clause),
                "volume" => volume::apply(draft, clause),
                "credit" => credit::apply(draft, clause),
                "minimum" => limits::minimum(draft, clause),
                "maximum" => limits::maximum(draft, clause),
                "prepayment" => prepayment::apply(draft, clause),
                "percent_fee" => fees::percent_fee(draft, clause),
                "fee" => fees::fee(draft, clause),
                "custom_line" => fees::custom_line(draft, clause),
                "tax" => tax::apply(draft, clause),
                other => panic!("the model knows no {other}"),
            }
        }

        if stage == "private_rates" {
            repriced_months::limit_surcharges(draft);
        } else if mechanism == "minimum" {
            let minimums = list(contract, "clauses").iter().filter(|clause| clause["mechanism"] == "minimum");
            minimums.for_each(|clause| repriced_months::restore_minimums(draft, clause));
        }
    }
    funders::refill(draft, &Value::Null);
}

//! The contract's stages in their order, and in each its clauses (docs/pricing/rules/stages.md). What a clause does
//! lives in `clauses/`, a mechanism a file.

use serde_json::Value;

use super::clauses::{
    commitment, credit, fees, fixed_discount, funders, limits, percent, prepayment, private_rate, repriced_months, tax,
    tiered_rate, usage_commitment, volume, waiver,
};
use super::draft::{Draft, stage_of, stages_of};
use super::series::{in_force, list, text};

/// The place within a stage: percentages before amounts, maxima before minima, and lines by agreement after fees.
fn rank(clause: &Value) -> u8 {
    match text(&clause["mechanism"], "") {
        "fixed_discount" | "fee" | "minimum" => 1,
        "custom_line" => 2,
        _ => 0,
    }
}

/// Applies all clauses that are in force, stage by stage.
pub fn apply(draft: &mut Draft<'_>) {
    let (contract, cycle) = (draft.contract, draft.cycle);
    if !in_force(contract, cycle) {
        return;
    }

    let all: Vec<&Value> = list(contract, "clauses").iter().filter(|clause| in_force(clause, cycle)).collect();
    let commitments: Vec<&Value> = all.iter().filter(|clause| clause["mechanism"] == "commitment").copied().collect();
    for stage in stages_of(draft) {
        // Clauses of a stage apply by rank; credits have an order of their own.
        let mut clauses: Vec<&Value> = all.iter().filter(|clause| stage_of(clause) == stage).copied().collect();
        clauses.sort_by_key(|clause| rank(clause));
        if stage.starts_with("credits_") {
            clauses = credit::in_order(contract, clauses);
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
                "private_rate" if clause["tiers"].is_array() => tiered_rate::apply(draft, clause),
                "private_rate" => private_rate::apply(draft, clause),
                "usage_commitment" => usage_commitment::apply(draft, clause),
                "waiver" => waiver::apply(draft, clause),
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

        // Commitments and purchased prepayments also act at the end of these stages.
        match stage {
            "private_rates" => repriced_months::limit_surcharges(draft),
            "limits" => list(contract, "clauses")
                .iter()
                .filter(|clause| clause["mechanism"] == "minimum")
                .for_each(|clause| repriced_months::restore_minimums(draft, clause)),
            "cross_service_percent" => commitments.iter().for_each(|clause| commitment::note(draft, clause)),
            "shortfall" => all.iter().for_each(|clause| match text(&clause["mechanism"], "") {
                "commitment" => commitment::shortfall(draft, clause),
                // Behind all that could settle it.
                "prepayment" if clause["purchase"] == true => prepayment::buy(draft, clause),
                _ => {}
            }),
            _ => {}
        }
    }
    funders::refill(draft, &Value::Null);
}

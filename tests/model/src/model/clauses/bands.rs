//! Ladders of contracts: which part of a whole lies in which step.

use serde_json::Value;

use crate::model::exact::{Exact, exact, whole};
use crate::model::ladder::tier_of;
use crate::model::series::{list, number, text};
use crate::model::year_bills::LadderPart;

/// The parts of `measure` by step: all of it in the highest that its bills reached, or each step its part. Nothing has
/// no parts.
pub fn cut(climbed: &LadderPart, measure: &Exact, steps: &[Value], model: &str, bound: &str) -> Vec<(Exact, usize)> {
    if *measure <= whole(0) {
        return Vec::new();
    }
    let ends = || steps.iter().map(|step| step["up_to"].as_str());
    if model == "volume" {
        return vec![(measure.clone(), tier_of(ends(), &climbed.to, bound == "lower"))];
    }
    let ends: Vec<Option<Exact>> = ends().map(|end| end.map(exact)).collect();
    let parts = climbed.by_step(&ends).into_iter().enumerate().map(|(at, part)| (part, at));
    parts.filter(|(part, _)| *part > whole(0)).collect()
}

/// The parts of `measure` and their percentages.
pub fn shares(climbed: &LadderPart, measure: &Exact, clause: &Value, model: &str, bound: &str) -> Vec<(Exact, Exact)> {
    let bands = match [list(clause, "bands"), list(clause, "tiers")].concat() {
        none if none.is_empty() => vec![serde_json::json!({ "percent": text(&clause["percent"], "0") })],
        bands => bands,
    };
    let cut = cut(climbed, measure, &bands, model, bound).into_iter();
    cut.map(|(part, at)| (part, number(&bands[at]["percent"], "0"))).collect()
}

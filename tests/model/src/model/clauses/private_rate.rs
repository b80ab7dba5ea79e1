//! Paid slices at the customer's own rate, where that is not dearer (or may be); never more off than is left. What a
//! payer's accounts have of one slice is one amount (docs/pricing/rules/rounding.md).

use std::collections::BTreeMap;

use serde_json::Value;

use crate::model::draft::Draft;
use crate::model::exact::{Exact, Total as _, rounded, whole};
use crate::model::line::Line;
use crate::model::rounding::SCALE;
use crate::model::series::number;

/// Ladder, tier and public rate of slices that are changed together.
type Run = (Option<usize>, String, Exact);

pub fn apply(draft: &mut Draft<'_>, clause: &Value) {
    for payer in draft.payers() {
        let mut together: BTreeMap<Run, Vec<(usize, usize)>> = BTreeMap::new();
        for item in draft.chosen(clause, Some(&payer)) {
            for slice in draft.slices_of(item) {
                let line = &draft.lines[slice];
                let key = (line.ladder, line.origin.clone(), line.rate.clone());
                together.entry(key).or_default().push((item, slice));
            }
        }
        let mut changes = Vec::new();
        for slices in together.into_values() {
            let units: Vec<Exact> = slices.iter().map(|(_, slice)| draft.lines[*slice].quantity.clone()).collect();
            let left: Vec<Exact> = slices.iter().map(|(_, slice)| draft.left_of(*slice)).collect();
            let private = rounded(&(units.iter().total() * number(&clause["rate"], "0")), SCALE);
            let off = left.iter().total() - private;
            if off > whole(0) || clause["may_raise"] == true {
                let off = draft.line_of(off);
                let parts = draft.divided(&off, if off > whole(0) { &left } else { &units });
                changes.extend(slices.into_iter().zip(parts));
            }
        }
        changes.sort();
        for ((item, slice), off) in changes {
            let off = off.min(draft.net(item).max(whole(0)));
            if off != whole(0) {
                draft.private_rates.insert(item, (clause.clone(), number(&clause["rate"], "0")));
            }
            draft.add(clause, item, Some(slice), -off);
        }
    }
}

/// Applies a private rate while the true-up of each price's minimum is a last tier with the units that are missing.
pub fn with_missing_units(draft: &mut Draft<'_>, apply: impl FnOnce(&mut Draft<'_>)) {
    let is_missing = |line: &Line| line.origin == "minimum" && line.rate > whole(0) && line.amount > whole(0);
    let (true_ups, count) =
        (Vec::from_iter((0..draft.lines.len()).filter(|at| is_missing(&draft.lines[*at]))), draft.lines.len());
    for at in &true_ups {
        let line = &mut draft.lines[*at];
        (line.origin, line.quantity) = (u32::MAX.to_string(), rounded(&(&line.amount / &line.rate), SCALE));
    }
    apply(draft);
    for at in &true_ups {
        (draft.lines[*at].origin, draft.lines[*at].quantity) = ("minimum".to_owned(), whole(0));
    }

    // A true-up is never raised.
    let mut added = draft.lines.split_off(count);
    added.retain(|line| line.amount < whole(0) || line.of.is_none_or(|slice| !true_ups.contains(&slice)));
    draft.lines.extend(added);
}

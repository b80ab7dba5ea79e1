//! Rates of the customer's own by tier, over a pool of the contract's own (docs/pricing/rules/discounts.md): the pool's
//! tiers are divided over the public ladders in it, both are cut at each other's bounds, and the lower rate counts.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::bands::cut;
use super::year::apply_tiers;
use crate::model::draft::Draft;
use crate::model::exact::{Exact, Total as _, divided, rounded, whole};
use crate::model::pool::parts;
use crate::model::rounding::SCALE;
use crate::model::series::{list, number, text};

/// A ladder's slices by public tier: (tier, the members' slices).
pub(super) type Ladder = Vec<(u32, Vec<usize>)>;

pub fn apply(draft: &mut Draft<'_>, clause: &Value) {
    for payer in draft.together(clause, "payer") {
        // The slices in scope are grouped by their public ladder.
        let items = draft.chosen(clause, payer.as_deref());
        let mut slices: Vec<(String, usize, usize)> = Vec::new();
        for item in &items {
            let payer = &draft.items[*item].member.payer;
            slices.extend(draft.slices_of(*item).into_iter().map(|slice| (payer.clone(), *item, slice)));
        }
        slices.sort_by_key(|(payer, item, slice)| (payer.clone(), *item, tier_of(draft, *slice), *slice));
        let units = |slices: &[usize]| slices.iter().map(|slice| &draft.lines[*slice].quantity).total();
        let ladders = ladders(draft, &slices);
        let mut left: Vec<Exact> =
            ladders.iter().map(|ladder| ladder.iter().map(|(_, members)| units(members)).total()).collect();

        // The private tiers apply to the units of all ladders together.
        let total: Exact = left.iter().total();
        let (model, bound) = (text(&clause["model"], "graduated"), text(&clause["bound"], "upper"));
        let climbed = apply_tiers(draft, clause, "units", payer.as_deref(), total.clone());
        let private: Vec<(Exact, Exact)> = cut(&climbed.parts, &total, list(clause, "tiers"), model, bound)
            .into_iter()
            .map(|(part, tier)| (part, number(&list(clause, "tiers")[tier]["rate"], "0")))
            .collect();

        // What of each private tier meets each ladder.
        let mut met: Vec<Vec<(Exact, Exact)>> = vec![Vec::new(); ladders.len()];
        for (part, rate) in private {
            for (at, part) in parts(&part, &left).into_iter().enumerate() {
                left[at] -= &part;
                met[at].push((part, rate.clone()));
            }
        }
        let mut changes: Vec<(usize, Exact, Option<Exact>)> = Vec::new();
        for (ladder, met) in ladders.iter().zip(met) {
            changes.extend(meet(draft, clause, ladder, met));
        }

        // What is raised first can be taken off then, in the order of the lines.
        changes.sort_by_key(|(slice, saved, _)| (*saved > whole(0), *slice));
        let item_of: BTreeMap<usize, usize> = slices.iter().map(|(_, item, slice)| (*slice, *item)).collect();
        for (slice, off, rate) in changes {
            let item = item_of[&slice];
            let off = off.min(draft.net(item).max(whole(0)));
            draft.private_rates.extend(rate.filter(|_| !off.is_zero()).map(|rate| (item, (clause.clone(), rate))));
            draft.add(clause, item, Some(slice), -off);
        }
    }
}

pub(super) fn tier_of(draft: &Draft<'_>, slice: usize) -> u32 {
    draft.lines[slice].origin.parse().expect("a slice is of a tier")
}

/// The public ladders of some slices, in the order of their first slices.
pub(super) fn ladders(draft: &Draft<'_>, slices: &[(String, usize, usize)]) -> Vec<Ladder> {
    let mut indexes: Vec<usize> = Vec::new();
    let mut ladders: Vec<BTreeMap<u32, Vec<usize>>> = Vec::new();
    for (.., slice) in slices {
        let ladder = draft.lines[*slice].ladder.expect("a slice is of a ladder");
        let at = indexes.iter().position(|own| *own == ladder).unwrap_or_else(|| {
            indexes.push(ladder);
            ladders.push(BTreeMap::new());
            indexes.len() - 1
        });
        ladders[at].entry(tier_of(draft, *slice)).or_default().push(*slice);
    }
    ladders.into_iter().map(|ladder| ladder.into_iter().collect()).collect()
}

/// Cuts a ladder's units at its own and at the private bounds, in one order; what each slice then saves.
fn meet(
    draft: &Draft<'_>,
    clause: &Value,
    ladder: &Ladder,
    mut met: Vec<(Exact, Exact)>,
) -> Vec<(usize, Exact, Option<Exact>)> {
    let mut changes = Vec::new();
    for (_, members) in ladder {
        let weights: Vec<Exact> = members.iter().map(|slice| draft.lines[*slice].quantity.clone()).collect();
        let mut open: Exact = weights.iter().total();

        // The cuts of this public tier, and in each the members' units.
        let mut cuts: Vec<(Vec<Exact>, Exact)> = Vec::new();
        let mut left = weights.clone();
        while open > whole(0) && !met.is_empty() {
            let part = met[0].0.clone().min(open.clone());
            if part > whole(0) {
                let own = parts(&part, &left);
                left.iter_mut().zip(&own).for_each(|(left, own)| *left -= own);
                cuts.push((own, met[0].1.clone()));
            }
            met[0].0 -= &part;
            open -= part;
            if met[0].0 <= whole(0) {
                met.remove(0);
            }
        }

        // What each member pays for its part of each cut.
        let mut publics: Vec<Vec<Exact>> = vec![vec![whole(0); members.len()]; cuts.len()];
        for (at, slice) in members.iter().enumerate() {
            let current = draft.left_of(*slice);
            let units: Vec<Exact> = cuts.iter().map(|(own, _)| own[at].clone()).collect();
            if units.iter().all(Exact::is_zero) {
                // A flat part without units: at a rate a unit it is nothing.
                changes.push((*slice, draft.line_of(current), None));
                continue;
            }
            for (cut, public) in divided(&current, &units, SCALE).unwrap_or_default().into_iter().enumerate() {
                publics[cut][at] = public;
            }
        }

        // Members at one public rate are compared and rounded together.
        let rates: BTreeSet<&Exact> = members.iter().map(|slice| &draft.lines[*slice].rate).collect();
        for ((own, private), publics) in cuts.iter().zip(&publics) {
            for rate in &rates {
                let of_rate = |at: &usize| draft.lines[members[*at]].rate == **rate && !own[*at].is_zero();
                let indexes: Vec<usize> = (0..members.len()).filter(of_rate).collect();
                let units: Vec<Exact> = indexes.iter().map(|at| own[*at].clone()).collect();
                let publics: Vec<Exact> = indexes.iter().map(|at| publics[*at].clone()).collect();
                let saved = publics.iter().total() - rounded(&(units.iter().total() * private), SCALE);
                if saved > whole(0) || clause["may_raise"] == true {
                    let saved = draft.line_of(saved);
                    let parts = draft.divided(&saved, if saved > whole(0) { &publics } else { &units });
                    changes.extend(
                        indexes.into_iter().zip(parts).map(|(at, part)| (members[at], part, Some(private.clone()))),
                    );
                }
            }
        }
    }
    changes
}

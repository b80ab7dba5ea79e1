//! Commitments on usage over several prices (docs/pricing/rules/commitments.md): up to the commitment at the price,
//! beyond it times a factor, and what is missing where that is due.

use serde_json::Value;

use super::tiered_rate::{ladders, tier_of};
use super::true_ups;
use super::year::{apply_tiers, tally, to_date};
use crate::model::draft::Draft;
use crate::model::draft::TrueUp;
use crate::model::exact::{Exact, Total as _, divided, rounded, whole};
use crate::model::line::Line;
use crate::model::pool::parts;
use crate::model::rounding::SCALE;
use crate::model::series::number;

/// What an item is charged at its prices, by slice: the slice's place among the lines, what it costs and what it
/// counts.
struct Charge {
    payer: String,
    item: usize,
    slice: usize,
    cost: Exact,
    counts: Exact,
}

pub fn apply(draft: &mut Draft<'_>, clause: &Value) {
    let by_unit = clause["quantity"].is_string();
    let committed = number(if by_unit { &clause["quantity"] } else { &clause["amount"] }, "0");
    let mut charges: Vec<Charge> = Vec::new();
    let mut without_units: Vec<Charge> = Vec::new();
    for item in draft.chosen(clause, None) {
        let payer = draft.items[item].member.payer.clone();
        let is_price = |line: &&Line| !draft.is_by(line, &["usage_commitment"]);
        let whole_cost = draft.lines_of(item).filter(is_price).map(|line| &line.amount).total().max(whole(0));
        let mut slices = draft.slices_of(item);
        slices.sort_by_key(|slice| (tier_of(draft, *slice), *slice));
        if slices.is_empty() {
            let of = |origin: &str| {
                (0..draft.lines.len())
                    .find(|at| draft.items[item].has(&draft.lines[*at]) && draft.lines[*at].origin == origin)
            };
            if let Some(slice) = ["per_record", "minimum", "maximum", "year_to_date"].into_iter().find_map(of) {
                let counts = if by_unit { whole(0) } else { whole_cost.clone() };
                without_units.push(Charge { payer, item, slice, cost: whole_cost, counts });
            }
            continue;
        }
        let costs: Vec<Exact> = slices.iter().map(|slice| draft.changed_by(*slice, &["private_rate"])).collect();
        let units: Vec<Exact> = slices.iter().map(|slice| draft.lines[*slice].quantity.clone()).collect();
        let alike = vec![whole(1); slices.len()];
        let shares = [&costs, &units, &alike].into_iter().find_map(|weights| divided(&whole_cost, weights, SCALE));
        for ((slice, cost), units) in slices.into_iter().zip(shares.expect("ones sum to something")).zip(units) {
            let counts = if by_unit { units } else { cost.clone() };
            charges.push(Charge { payer: payer.clone(), item, slice, cost, counts });
        }
    }
    charges.sort_by_key(|own| (own.payer.clone(), own.item));
    without_units.sort_by_key(|own| (own.payer.clone(), own.item));

    // The ladders that are cut, each a list of tiers, each of those a list of charges.
    let indexes: Vec<(String, usize, usize)> =
        charges.iter().map(|own| (own.payer.clone(), own.item, own.slice)).collect();
    let at = |slice: &usize| indexes.iter().position(|(.., own)| own == slice).expect("a slice of a charge");
    let mut cut: Vec<Vec<Vec<usize>>> = ladders(draft, &indexes)
        .iter()
        .map(|ladder| ladder.iter().map(|(_, slices)| slices.iter().map(at).collect()).collect())
        .collect();
    cut.extend((charges.len()..charges.len() + without_units.len()).map(|own| vec![vec![own]]));
    charges.extend(without_units);

    // What of each charge lies within the commitment.
    let counted = |of: &[usize]| of.iter().map(|at| &charges[*at].counts).total();
    let sizes: Vec<Exact> = cut.iter().map(|ladder| ladder.iter().map(|tier| counted(tier)).total()).collect();
    let used: Exact = sizes.iter().total();
    let climbed = apply_tiers(draft, clause, if by_unit { "units" } else { "spend" }, None, used.clone());
    let within = climbed.parts.by_step(&[Some(committed.clone()), None]).remove(0);
    let mut inside = vec![whole(0); charges.len()];
    for (ladder, mut open) in cut.iter().zip(parts(&within, &sizes)) {
        for tier in ladder {
            let weights: Vec<Exact> = tier.iter().map(|at| charges[*at].counts.clone()).collect();
            let taken = open.clone().min(weights.iter().total());
            open -= &taken;
            tier.iter().zip(parts(&taken, &weights)).for_each(|(at, part)| inside[*at] = part);
        }
    }

    // What lies beyond costs more: the whole once, then its parts.
    let mut bases = vec![whole(0); charges.len()];
    for ((base, own), inside) in bases.iter_mut().zip(&charges).zip(&inside) {
        let beyond = &own.counts - inside;
        *base = divided(&own.cost, &[inside.clone(), beyond], SCALE).map_or_else(|| whole(0), |both| both[1].clone());
    }
    let more = number(&clause["overage_factor"], "1") - whole(1);
    let added = -draft.line_of(-rounded(&(bases.iter().total() * &more), SCALE));
    for (own, part) in charges.iter().zip(draft.divided(&added, &bases)) {
        tally(draft, clause, own.item, (own.cost.clone(), part.clone()));
        draft.add(clause, own.item, Some(own.slice), part);
    }

    to_date(draft, clause, None, climbed.unseen(&used));

    if clause["true_up"] == true && clause["waits"] != true {
        let true_ups = true_ups::count(draft, (clause, clause), None);
        let met = |true_up: &TrueUp| if by_unit { true_up.units.clone() } else { draft.net(true_up.item) };
        let units = (committed - used - true_ups.iter().map(met).total()).max(whole(0));
        let (amount, payer) = (rounded(&(&units * number(&clause["true_up_rate"], "1")), SCALE), draft.bearer(clause));
        if !draft.charge(clause, &payer, amount).is_zero() {
            true_ups::note(draft, clause, &payer).units = if by_unit { units } else { whole(0) };
        }
    }
}

//! Ladders that go on over a contract year of twelve cycles, month after month.

use serde_json::Value;

use super::funders;
use crate::model::balance::{of_payer, of_year};
use crate::model::calendar::{Cycle, months};
use crate::model::draft::{Draft, Item, in_scope};
use crate::model::exact::{Exact, Total as _, exact, rounded, whole};
use crate::model::rounding::SCALE;
use crate::model::series::{list, number, text};
use crate::model::year_bills::LadderPart;

/// The first cycle of a clause's first contract year.
pub fn starts(draft: &Draft<'_>, clause: &Value) -> Cycle {
    months(text(&clause["starts"], text(&clause["effective"], text(&draft.contract["effective"], ""))))
}

/// Charges what other bills of the year cost more or less by now: the payer's own, or the root's.
pub fn to_date(draft: &mut Draft<'_>, clause: &Value, payer: Option<&str>, amount: Exact) {
    let weights = (amount < whole(0)).then(|| funders::weights(draft, text(&clause["id"], ""), payer));
    let payer = payer.map_or_else(|| (draft.member)(text(&draft.contract["customer"], "")).payer, str::to_owned);
    let id = text(&clause["id"], "");
    let amount = draft.charge_as(clause, &payer, id, amount);
    let is_own = |item: &Item| !item.is_usage && item.sku == id && item.series.account == payer;
    let Some(item) = draft.items.iter().position(is_own).filter(|_| amount != whole(0)) else { return };
    draft.funding.extend(weights.map(|weights| (item, weights)));
    let mut causes = draft.chosen(clause, Some(&payer));
    causes.retain(|item| draft.items[*item].is_returned);
    draft.to_date.push((item, if causes.is_empty() { vec![item] } else { causes }));
}

/// The `year to date` items that a later clause counts: it holds all that came back.
pub fn differences(draft: &Draft<'_>, clause: &Value, payer: Option<&str>) -> Vec<usize> {
    let market = &clause["marketplace"];
    let holds = |item: &usize| {
        draft.chosen_all(clause, payer).contains(item) && !(market.is_object() && in_scope(market, &draft.items[*item]))
    };
    draft.to_date.iter().filter(|(_, causes)| causes.iter().all(holds)).map(|(item, _)| *item).collect()
}

/// A percentage of each of them, which never turns its sign. Fees do not look at each other.
pub fn percent_of_differences(draft: &mut Draft<'_>, clause: &Value, payer: Option<&str>) {
    let is_fee = clause["mechanism"] == "percent_fee" || clause["mechanism"] == "custom_line";
    for item in differences(draft, clause, payer) {
        let net = draft.net(item);
        let base = if is_fee || clause["base"] == "stage" { draft.began[item].clone() } else { net.clone() };
        let share = rounded(&(&base * number(&clause["percent"], "0") / whole(100)), SCALE);
        let off = draft.line_of(if is_fee { -share } else { share });
        draft.add(clause, item, None, -if base < whole(0) { off.max(net) } else { off.min(net) });
    }
}

/// Where the steps of a clause end, and what each is worth.
struct Steps {
    /// Of a graduated ladder; else each cycle keeps the step that it reached.
    is_graduated: bool,
    ends: Vec<Option<Exact>>,
    rates: Vec<Exact>,
}

impl Steps {
    fn of(clause: &Value) -> Steps {
        let all = [list(clause, "tiers"), list(clause, "bands")].concat();
        let ends = all.iter().map(|step| step["up_to"].as_str().map(exact)).collect();
        let model = if clause["mechanism"] == "volume" { "volume" } else { "graduated" };
        let is_graduated = text(&clause["model"], model) == "graduated";
        if clause["mechanism"] == "usage_commitment" {
            let committed = clause["amount"].as_str().or(clause["quantity"].as_str()).map(exact);
            let rates = vec![whole(0), number(&clause["overage_factor"], "1") - whole(1)];
            return Steps { is_graduated, ends: vec![committed, None], rates };
        }
        let rate = |step: &Value| match step["percent"].as_str() {
            Some(percent) => exact(percent) / whole(100),
            None => number(&step["rate"], "0"),
        };
        Steps { is_graduated, ends, rates: all.iter().map(rate).collect() }
    }
}

/// What a cycle's bills come to on a clause's ladder.
pub struct ClimbedSteps {
    /// Where the cycle's own lines lie.
    pub parts: LadderPart,
    /// The same less what comes back of other cycles.
    net: LadderPart,
    steps: Steps,
    /// What the steps had made of the spend that comes back.
    returned: Exact,
}

impl ClimbedSteps {
    /// What the year comes to beside `units`, which are shown in the steps.
    pub fn unseen(&self, units: &Exact) -> Exact {
        let Steps { is_graduated, ends, rates, .. } = &self.steps;
        let unseen = if *is_graduated { self.net.unseen(ends, rates, &self.parts, units) } else { whole(0) };
        unseen + &self.returned
    }
}

/// Climbs a clause's ladder with all of a cycle, which brings `whole` of `units` or `spend`.
pub fn apply_tiers(draft: &mut Draft<'_>, clause: &Value, of: &str, payer: Option<&str>, whole: Exact) -> ClimbedSteps {
    let steps = Steps::of(clause);
    if clause["period"] != "contract_year" {
        return ClimbedSteps {
            parts: LadderPart::anew(&whole),
            net: LadderPart::anew(&whole),
            steps,
            returned: Exact::ZERO,
        };
    }
    let cycle = months(draft.cycle);
    let begins = cycle - (cycle - starts(draft, clause)) % 12;
    let balance = of_payer(&of_year(of, text(&clause["id"], ""), begins), payer);

    // Spend that comes back leaves the ladder before the cycle climbs it.
    let is_its = |counted: Cycle, by: &str| {
        of == "spend" && (begins..begins + 12).contains(&counted) && payer.is_none_or(|payer| payer == by)
    };
    let [back, of_steps] =
        ["spend", "year_to_date"].map(|kind| draft.tallies.returned_of(text(&clause["id"], ""), kind, is_its));
    let changes = differences(draft, clause, payer).into_iter().flat_map(|item| draft.lines_of(item));
    let is_alike = |line| clause["mechanism"] == "usage_commitment" && draft.is_by(line, &["usage_commitment"]);
    let back = back - changes.filter(|line| of == "spend" && !is_alike(*line)).map(|line| &line.amount).total();
    let before = draft.used_before(&balance);
    let begin = (&before - &back).max(Exact::ZERO);
    let parts = LadderPart { from: begin.clone(), to: begin + &whole };
    let net = LadderPart { from: before.clone(), to: before + &whole - &back };
    draft.post(&balance, whole - back);
    let returned = if steps.is_graduated { of_steps } else { Exact::ZERO };
    ClimbedSteps { parts, net, steps, returned }
}

/// Notes what an item brings to a ladder of spend over a year, and what the steps made of it.
pub fn tally(draft: &mut Draft<'_>, clause: &Value, item: usize, (spend, of_steps): (Exact, Exact)) {
    if clause["period"] == "contract_year" && clause["measure"] != "quantity" && clause["quantity"].is_null() {
        draft.tallies.count(item, text(&clause["id"], ""), "spend", spend);
        draft.tallies.count(item, text(&clause["id"], ""), "year_to_date", of_steps);
    }
}

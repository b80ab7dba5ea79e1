//! Ladders that go on over a contract year of twelve cycles, from bill to bill.

use serde_json::Value;

use crate::model::balance::{of_payer, of_year};
use crate::model::calendar::{Cycle, months};
use crate::model::draft::{Draft, Item};
use crate::model::exact::{Exact, exact, whole};
use crate::model::series::{list, number, text};
use crate::model::year_bills::{LadderParts, YearBills};

/// The first cycle of a clause's first contract year.
pub fn starts(draft: &Draft<'_>, clause: &Value) -> Cycle {
    months(text(&clause["starts"], text(&clause["effective"], text(&draft.contract["effective"], ""))))
}

/// Whose lines a clause takes together: also who has nothing left of the cycle, but had.
pub fn together(draft: &Draft<'_>, clause: &Value) -> Vec<Option<String>> {
    let mut payers = draft.together(clause, "payer");
    let Draft { balances: earlier, later, drawn: own, covered, .. } = *draft;
    let year = YearBills { earlier, later, own, covered };
    for name in covered.keys().filter(|name| year.has_climbed(name)) {
        let [kind, of, _, payer] = name.split('/').collect::<Vec<_>>()[..] else { continue };
        let is_its = ["units", "spend"].contains(&kind) && clause["id"] == of;
        if is_its && !payers.contains(&Some(payer.to_owned())) {
            payers.push(Some(payer.to_owned()));
        }
    }
    payers
}

/// Charges what other bills of the year cost more or less by now: the payer's own, or the root's.
pub fn to_date(draft: &mut Draft<'_>, clause: &Value, payer: Option<&str>, amount: Exact) {
    let payer = payer.map_or_else(|| (draft.member)(text(&draft.contract["root"], "")).payer, str::to_owned);
    let id = text(&clause["id"], "");
    let amount = draft.charge_as(clause, &payer, id, amount);
    let is_own = |item: &Item| !item.is_usage && item.sku == id && item.series.account == payer;
    draft.to_date.extend(draft.items.iter().position(is_own).map(|item| (item, amount)));
}

/// Where the steps of a clause end, and what each is worth.
#[derive(PartialEq)]
struct Steps {
    /// Of a graduated ladder; else each cycle keeps the step that it reached.
    is_graduated: bool,
    is_lower: bool,
    ends: Vec<Option<Exact>>,
    rates: Vec<Exact>,
}

impl Steps {
    fn of(clause: &Value) -> Steps {
        let all = [list(clause, "tiers"), list(clause, "bands")].concat();
        let ends = all.iter().map(|step| step["up_to"].as_str().map(exact)).collect();
        let (model, bound) = if clause["mechanism"] == "volume" { ("volume", "lower") } else { ("graduated", "upper") };
        let (is_graduated, is_lower) =
            (text(&clause["model"], model) == "graduated", text(&clause["bound"], bound) == "lower");
        if clause["mechanism"] == "usage_commitment" {
            let committed = clause["amount"].as_str().or(clause["quantity"].as_str()).map(exact);
            let rates = vec![whole(0), number(&clause["overage_factor"], "1") - whole(1)];
            return Steps { is_graduated, is_lower, ends: vec![committed, None], rates };
        }
        let rate = |step: &Value| match step["percent"].as_str() {
            Some(percent) => exact(percent) / whole(100),
            None => number(&step["rate"], "0"),
        };
        Steps { is_graduated, is_lower, ends, rates: all.iter().map(rate).collect() }
    }

    /// What a part of the year costs more where it moves up.
    fn moved(&self, (from, to): (&Exact, &Exact), by: &Exact) -> Exact {
        let parts = LadderParts::new(vec![(from + by, to + by), (to.clone(), from.clone())]);
        if self.is_graduated { parts.unseen(&self.ends, &self.rates, &parts, &whole(0)) } else { whole(0) }
    }
}

/// What later cycles cost more or less, at steps of other contract versions, since this one brings `new` beside what it
/// was billed for. What is new is charged at the top of the year, and not where this cycle ends.
fn moved(draft: &Draft<'_>, clause: &Value, balance: &str, new: &Exact) -> Exact {
    let own = Steps::of(clause);
    let later = draft.year_terms.iter().filter(|terms| terms.is_later).filter_map(|terms| {
        let brought = terms.posted.get(balance).filter(|brought| !brought.is_zero())?;
        let clause = list(terms.contract?, "clauses").iter().find(|later| later["id"] == clause["id"])?;
        Some((Steps::of(clause), brought))
    });
    let later: Vec<(Steps, &Exact)> = later.collect();
    if later.iter().all(|(steps, _)| *steps == own) {
        return whole(0);
    }
    let top = draft.posted_to(balance);
    let mut from = &top - draft.used_later(balance);
    let mut sum = -own.moved((&from, &top), new);
    for (steps, brought) in later {
        let to = &from + brought;
        sum += steps.moved((&from, &to), new);
        from = to;
    }
    sum
}

/// What a cycle's bills come to on a clause's ladder.
pub struct ClimbedSteps {
    /// Where the cycle's own lines lie.
    pub parts: LadderParts,
    /// The same less what comes back of other cycles.
    net: LadderParts,
    steps: Steps,
    /// What they make other cycles cost more or less.
    moved: Exact,
}

impl ClimbedSteps {
    /// What the year comes to beside `units`, which are shown in the steps.
    pub fn unseen(&self, units: &Exact) -> Exact {
        let Steps { is_graduated, ends, rates, .. } = &self.steps;
        let unseen = if *is_graduated { self.net.unseen(ends, rates, &self.parts, units) } else { whole(0) };
        unseen + &self.moved
    }
}

/// Climbs a clause's ladder with all of a cycle, which brings `whole` of `units` or `spend`.
pub fn climb(draft: &mut Draft<'_>, clause: &Value, of: &str, payer: Option<&str>, whole: Exact) -> ClimbedSteps {
    let steps = Steps::of(clause);
    if clause["period"] != "contract_year" {
        return ClimbedSteps {
            parts: LadderParts::anew(&whole),
            net: LadderParts::anew(&whole),
            steps,
            moved: Exact::ZERO,
        };
    }
    let cycle = months(draft.cycle);
    let begins = cycle - (cycle - starts(draft, clause)) % 12;
    let name = |of: &str| of_payer(&of_year(of, text(&clause["id"], ""), begins), payer);
    let (balance, to_date) = (name(of), name("year_to_date"));
    let Draft { balances: earlier, later, drawn: own, covered, .. } = *draft;
    let bills = YearBills { earlier, later, own, covered };

    // Spend that comes back leaves the ladder before the cycle climbs it.
    let is_its = |counted: Cycle, by: &str| {
        of == "spend" && (begins..begins + 12).contains(&counted) && payer.is_none_or(|payer| payer == by)
    };
    let [back, of_steps] =
        ["spend", "year_to_date"].map(|kind| draft.tallies.returned_of(text(&clause["id"], ""), kind, is_its));
    let (whole, begin) = (whole - &back, draft.used_before(&balance).max(back.clone()));
    let net = bills.climbed(&balance, &whole);
    let parts = net.clone().with(&begin - back, begin);

    let moved = bills.of_cycle(&to_date) + moved(draft, clause, &balance, &(&whole - bills.of_cycle(&balance)));
    draft.post(&balance, whole);
    draft.post(&to_date, moved.clone());
    let moved = if steps.is_graduated { moved + of_steps } else { moved };
    ClimbedSteps { parts, net, steps, moved }
}

/// Notes what an item brings to a ladder of spend over a year, and what the steps made of it.
pub fn tally(draft: &mut Draft<'_>, clause: &Value, item: usize, (spend, of_steps): (Exact, Exact)) {
    if clause["period"] == "contract_year" && clause["measure"] != "quantity" && clause["quantity"].is_null() {
        draft.tallies.count(item, text(&clause["id"], ""), "spend", spend);
        draft.tallies.count(item, text(&clause["id"], ""), "year_to_date", of_steps);
    }
}

//! The least and the most that a scope comes to in a cycle (docs/pricing/rules/minimums.md).

use serde_json::Value;

use super::repriced_months::annual_volume_price;
use super::true_ups;
use crate::model::balance::{of_months, of_payer};
use crate::model::calendar::months;
use crate::model::draft::Draft;
use crate::model::exact::{Exact, Total as _, exact, whole};
use crate::model::measure::Span;
use crate::model::prorate::{prorated, taken};
use crate::model::series::{list, text};

/// What is left of some items, credits of stage `credits_before` added back.
pub fn before_credits(draft: &Draft<'_>, items: &[usize]) -> Exact {
    let before = |origin: &str| {
        let credits = list(draft.contract, "clauses").iter().filter(|clause| clause["mechanism"] == "credit");
        let mut credits = credits.filter(|clause| text(&clause["stage"], "before") == "before");
        credits.any(|clause| origin == format!("clause:{}", text(&clause["id"], "")))
    };
    let lines = items.iter().flat_map(|item| draft.lines_of(*item));
    lines.filter(|line| !before(&line.origin)).map(|line| &line.amount).total()
}

/// The sum of some items without the itemised custom lines on them, and without credits unless these reduce it.
pub fn spend(draft: &Draft<'_>, items: &[usize], credits_reduce: bool) -> Exact {
    let skipped: &[&str] = if credits_reduce { &["custom_line"] } else { &["custom_line", "credit"] };
    let lines = items.iter().flat_map(|item| draft.lines_of(*item));
    lines.filter(|line| !draft.is_by(line, skipped)).map(|line| &line.amount).total()
}

/// What of a clause's limit holds in the cycle, by days of its own; `None` where none does.
pub fn limit(draft: &Draft<'_>, clause: &Value, field: &str) -> Option<Exact> {
    let amount = exact(clause[field].as_str()?);
    prorated(&amount, &clause["prorate"], &[taken(clause)], Span::of(draft.cycle))
}

/// Without what comes back of fees that earlier cycles had.
pub fn of_now(draft: &Draft<'_>, items: &[usize]) -> Vec<usize> {
    items.iter().copied().filter(|item| !draft.items[*item].is_returned).collect()
}

/// A line of what is missing, of each payer or of all together.
pub fn minimum(draft: &mut Draft<'_>, clause: &Value) {
    let Some(least) = limit(draft, clause, "amount").filter(|_| clause["waits"] != true) else { return };
    let only = clause["payer"].as_str().map(str::to_owned);
    let whose = match (text(&clause["per"], "payer"), &only) {
        ("payer", Some(payer)) => vec![Some(payer.clone())],
        _ => draft.together(clause, "payer"),
    };
    for payer in whose {
        let items = draft.chosen(clause, payer.as_deref());
        if of_now(draft, &items).is_empty() && payer.is_some() && only.is_none() {
            continue;
        }
        let true_ups =
            true_ups::count(draft, (clause, clause), payer.as_deref()).into_iter().map(|true_up| true_up.item);
        let counted = Vec::from_iter(of_now(draft, &items).into_iter().chain(true_ups));
        let fees = true_ups::named_fees(draft, clause, payer.as_deref());
        let missing = &least - spend(draft, &counted, false) - fees.iter().map(|fee| draft.net(*fee)).total();
        note_minimum(draft, clause, &items, payer.as_deref(), -&missing);
        let account = payer.or(only.clone()).unwrap_or_else(|| draft.bearer(clause));
        if !draft.charge(clause, &account, missing.max(whole(0))).is_zero() {
            true_ups::note(draft, clause, &account);
        }
    }
}

/// What lies above is taken off the lines in scope.
pub fn maximum(draft: &mut Draft<'_>, clause: &Value) {
    let Some(most) = limit(draft, clause, "amount") else { return };
    for payer in draft.together(clause, "payer") {
        let items = draft.chosen(clause, payer.as_deref());
        let over = before_credits(draft, &of_now(draft, &items)) - &most;
        draft.take_off(clause, &items, over.max(whole(0)));
    }
}

/// Notes what a minimum counted of annual volume prices, and by how much the cycle exceeds it.
fn note_minimum(draft: &mut Draft<'_>, clause: &Value, items: &[usize], payer: Option<&str>, excess: Exact) {
    let (id, mut is_counted) = (text(&clause["id"], ""), false);
    for item in of_now(draft, items) {
        let amount = before_credits(draft, &[item]);
        if annual_volume_price(draft, item).is_some() && amount > whole(0) {
            draft.tallies.count(item, id, "spend", amount);
            is_counted = true;
        }
    }
    if is_counted {
        let name = of_payer(&of_months("tally", id, months(draft.cycle), draft.year_begins + 12), payer);
        draft.post(&name, draft.line_of(excess).max(whole(0)));
    }
}

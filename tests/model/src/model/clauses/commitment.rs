//! A spend commitment by contract year: what a cycle retires of it, and what is missing when the year closes
//! (docs/pricing/rules/commitments.md).

use serde_json::{Value, json};

use super::limits::spend;
use super::true_ups;
use super::year::differences;
use super::year::starts;
use crate::model::balance::{of_months, of_year};
use crate::model::calendar::{Cycle, months};
use crate::model::draft::TrueUp;
use crate::model::draft::{Draft, Item, in_scope};
use crate::model::exact::{Exact, Total as _, exact, rounded, whole};
use crate::model::line::ReturnedCharge;
use crate::model::paid_terms::{has_terms, note_terms, taxes_of, worth};
use crate::model::refunds::{self, Others};
use crate::model::rounding::{SCALE, is_by_line, payable_of};
use crate::model::series::{in_force, list, text};

/// Whether the cycle is the last of the clause or of its contract.
fn ends(draft: &Draft<'_>, clause: &Value) -> bool {
    [&clause["until"], &draft.contract["until"]]
        .into_iter()
        .any(|until| until.as_str().is_some_and(|until| months(until) == months(draft.cycle) + 1))
}

/// A contract year: its first cycle, what is committed in it, and whether the cycle is its last.
pub fn year_of(draft: &Draft<'_>, clause: &Value) -> Option<(Cycle, Exact, bool)> {
    let first = starts(draft, clause);
    let since = months(draft.cycle) - first;
    let amount = list(clause, "years").get(since as usize / 12)?;
    let (begins, mut amount) = (first + since / 12 * 12, exact(text(amount, "")));
    let (closes, cut_short) = (since % 12 == 11, ends(draft, clause) && since % 12 != 11);
    if cut_short && clause["prorate"] == true {
        amount = rounded(&(amount * whole(i128::from(since % 12 + 1)) / whole(12)), SCALE);
    }
    Some((begins, amount, closes || cut_short))
}

/// Lines of the marketplace are neither discounted nor fully counted.
pub fn is_marketplace(draft: &Draft<'_>, clause: &Value, item: usize) -> bool {
    clause["marketplace"].is_object() && in_scope(&clause["marketplace"], &draft.items[item])
}

/// Posts the cycle's spend, and apart from it the marketplace's.
fn count(draft: &mut Draft<'_>, clause: &Value, begins: Cycle) {
    let (id, credits_reduce) = (text(&clause["id"], ""), clause["credits_reduce"] == true);
    let kind_of = |draft: &Draft<'_>, item| if is_marketplace(draft, clause, item) { "marketplace" } else { "retired" };
    let mut counted = Vec::new();
    let in_scope = draft.chosen(clause, None);
    for item in (0..draft.items.len()).filter(|item| draft.items[*item].is_usage && !draft.items[*item].is_returned) {
        if in_scope.contains(&item) || is_marketplace(draft, clause, item) {
            counted.push((item, kind_of(draft, item), spend(draft, &[item], credits_reduce)));
        }
    }
    let to_date = differences(draft, clause, None).into_iter();
    counted.extend(to_date.map(|item| (item, "retired", spend(draft, &[item], credits_reduce))));
    for fee in true_ups::named_fees(draft, clause, None) {
        let lines = draft.lines_of(fee).filter(|line| credits_reduce || !draft.is_by(line, &["credit"]));
        let kind = kind_of(draft, fee);
        counted.push((fee, kind, lines.map(|line| &line.amount).total()));
        for (item, _, share) in draft.percentages.clone().into_iter().filter(|(_, charge, _)| *charge == fee) {
            draft.tallies.count(item, id, kind, share);
        }
    }

    let direct = true_ups::count(draft, (clause, clause), None);
    let marketplace = clause.get("marketplace").map(|scope| json!({ "scope": scope }));
    let mut marketplace = marketplace.map_or(Vec::new(), |coverage| true_ups::count(draft, (clause, &coverage), None));
    marketplace.retain(|true_up| direct.iter().all(|other| other.item != true_up.item));
    for (kind, true_ups) in [("retired", direct), ("marketplace", marketplace)] {
        for TrueUp { item, shortfall, .. } in true_ups {
            counted.push((
                item,
                kind,
                shortfall.map_or_else(|| spend(draft, &[item], credits_reduce), |of_year| of_year.0),
            ));
        }
        draft.post(&of_year(kind, id, begins), -draft.tallies.returned_of(id, kind, |_, _| true));
    }
    for (item, kind, amount) in counted {
        draft.tallies.count(item, id, kind, amount.clone());
        draft.post(&of_year(kind, id, begins), amount);
    }
}

fn can_be_prepaid(draft: &Draft<'_>, commitment: &Value) -> bool {
    let is_prepayment = |clause: &&Value| clause["mechanism"] == "prepayment" && in_force(clause, draft.cycle);
    let mut prepayments = list(draft.contract, "clauses").iter().filter(is_prepayment);
    prepayments.any(|clause| true_ups::can_meet(draft, clause, std::slice::from_ref(commitment)))
}

/// Counts the spend, and charges what is missing when the year closes, or a part of it that ends before.
pub fn shortfall(draft: &mut Draft<'_>, clause: &Value) {
    let Some((begins, amount, closes)) = year_of(draft, clause) else { return };
    count(draft, clause, begins);

    let id = text(&clause["id"], "");
    let next = months(draft.cycle) + 1;
    // This bill settles it, or a later one did that a correction comes after.
    let settled =
        (next + 1..=begins + 12).map(|until| (until, draft.used_later(&of_months("committed", id, begins, until))));
    let settled = settled.into_iter().find(|(_, committed)| *committed > whole(0));
    let (until, committed) = match (closes, settled) {
        (true, _) => (next, amount),
        (false, Some(settled)) => settled,
        (false, None) => return,
    };
    // What is billed by itself is not on the bill of the close.
    if clause["waits"] == true {
        return;
    }

    // The shortfall is the commitment less retired spend; marketplace spend counts only up to its share.
    let balance = |kind: &str| of_year(kind, id, begins);
    let (charged, is_part) = (of_months("shortfall", id, begins, until), until < begins + 12);
    let before = draft.used_elsewhere(&charged);
    // Beside a prepayment, this cycle follows the corrections of earlier ones.
    let follows = closes && can_be_prepaid(draft, clause);
    let elsewhere = |name: &str| if follows { draft.used_before(name) } else { draft.used_elsewhere(name) };
    let all = |name: &str| elsewhere(name) + draft.postings.get(name).cloned().unwrap_or_else(|| whole(0));
    let most = rounded(&(&committed * exact(text(&clause["marketplace_share"], "0.25"))), SCALE);
    let market = all(&balance("marketplace")).min(most).max(whole(0));
    // What a part of a year was charged counts as retired for what comes after it alone.
    let retired = all(&balance("retired")) - if is_part { before.clone() } else { whole(0) };
    let missing = (&committed - retired - market).max(whole(0));
    let missing = if is_by_line(draft.catalogue) { payable_of(draft.catalogue, &missing) } else { missing };

    // This bill charges only the difference from what other bills have charged.
    let payer = draft.bearer(clause);
    let due = draft.charge(clause, &payer, missing - &before);
    draft.post(&charged, due.clone());
    let elsewhere = [draft.balances, draft.later].into_iter().find(|all| has_terms(all, &charged));
    if !due.is_zero() && elsewhere.is_none() && (before.is_zero() || has_terms(draft.drawn, &charged)) {
        let is_own = |item: &Item| !item.is_usage && item.sku == id && item.series.account == payer;
        let item = draft.items.iter().position(is_own).expect("it was charged just now");
        let exchange = (draft.exchange)(&draft.items[item].member.payer);
        note_terms(draft, &[item], &charged, exchange.as_ref());
    }

    // What refunds have paid back of it does not come back again.
    let others = Others { earlier: draft.balances, later: draft.later, own: draft.drawn };
    let kept = refunds::kept(others, &charged, &-due.clone());
    let kept = draft.charge(clause, &payer, kept);
    draft.post(&refunds::refunded(&charged), -kept.clone());
    let rest = -due.clone() - kept;
    let is_returned = rest > whole(0) || rest < whole(0) && elsewhere.is_some();
    if !due.is_zero() {
        true_ups::note(draft, clause, &payer).shortfall = Some((due.clone(), closes && !is_returned));
    }
    if is_returned {
        let paid = elsewhere.unwrap_or(draft.drawn);
        let amount = (draft.exchange)(&payer).map_or(rest.clone(), |now| worth(paid, &charged, &now, &rest));
        let more = -draft.charge(clause, &payer, rest.clone() - amount);
        let (service, taxes) = (id.to_owned(), taxes_of(paid, &charged));
        draft.returned.push(ReturnedCharge { payer: payer.clone(), service, amount: rest + more, taxes });
    }

    // Later bills need to know what a partial year was charged and what was committed.
    if is_part {
        draft.post(&balance("retired"), due);
    }
    if follows {
        draft.post(&of_months("tally", &format!("*%2Ffollows%2Fyear%2F{id}"), next - 1, next), whole(1));
    } else if closes {
        draft.post(&of_months("committed", id, begins, until), committed);
    }
}

//! A spend commitment by contract year: what a cycle retires of it, and what is missing when the year closes
//! (docs/pricing/rules/commitments.md).

use serde_json::Value;

use super::limits::before_credits;
use super::year::differences;
use super::year::starts;
use crate::model::balance::{of_months, of_year};
use crate::model::calendar::{Cycle, months};
use crate::model::draft::{Draft, Item, in_scope};
use crate::model::exact::{Exact, exact, rounded, whole};
use crate::model::line::ReturnedCharge;
use crate::model::paid_terms::{has_terms, note_terms, taxes_of, worth};
use crate::model::refunds::{self, Others};
use crate::model::rounding::{SCALE, is_by_line, payable_of};
use crate::model::series::{list, text};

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

/// What this cycle retires by now: what is left to pay of usage, credits added back, and apart from it the
/// marketplace's.
fn retired(draft: &Draft<'_>, clause: &Value, begins: Cycle) -> Vec<(String, Vec<(usize, Exact)>)> {
    let usage = (0..draft.items.len()).filter(|item| draft.items[*item].is_usage);
    let (market, _): (Vec<usize>, Vec<usize>) = usage.partition(|item| is_marketplace(draft, clause, *item));
    let mut own = draft.chosen(clause, None);
    own.retain(|item| !market.contains(item));
    let left = |items: &[usize]| -> Vec<(usize, Exact)> {
        let amount =
            |item| if clause["credits_reduce"] == true { draft.net(item) } else { before_credits(draft, &[item]) };
        items.iter().filter(|item| !draft.items[**item].is_returned).map(|item| (*item, amount(*item))).collect()
    };
    // Also what usage of the year costs more or less by now.
    let to_date = left(&differences(draft, clause, None));
    let balance = |kind: &str| of_year(kind, text(&clause["id"], ""), begins);
    vec![(balance("retired"), [left(&own), to_date].concat()), (balance("marketplace"), left(&market))]
}

/// Notes what is retired when the stage of the percentage has ended.
pub fn note(draft: &mut Draft<'_>, clause: &Value) {
    let Some((begins, ..)) = year_of(draft, clause) else { return };
    let noted = retired(draft, clause, begins);
    draft.retired.extend(noted);
}

/// Counts what was retired, and charges what is missing when the year closes, or a part of it that ends before.
pub fn shortfall(draft: &mut Draft<'_>, clause: &Value) {
    let Some((begins, amount, closes)) = year_of(draft, clause) else { return };
    // In an order that has this stage first, what is there so far.
    for (balance, so_far) in retired(draft, clause, begins) {
        let (kind, id) = crate::model::balance::parts(&balance);
        draft.post(&balance, -draft.tallies.returned_of(id, kind, |_, _| true));
        for (item, amount) in draft.retired.get(&balance).cloned().unwrap_or(so_far) {
            draft.tallies.count(item, id, kind, amount.clone());
            draft.post(&balance, amount);
        }
    }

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
    let all = |name: &str| draft.used_elsewhere(name) + draft.postings.get(name).cloned().unwrap_or_else(|| whole(0));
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
    if rest > whole(0) || rest < whole(0) && elsewhere.is_some() {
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
    if closes {
        draft.post(&of_months("committed", id, begins, until), committed);
    }
}

//! An amount paid in advance that settles charges at a discount until it is used up (docs/pricing/rules/credits.md).

use std::collections::BTreeMap;

use serde_json::Value;

use super::true_ups;
use crate::model::balance::{name, paid_by};
use crate::model::draft::Draft;
use crate::model::exact::{Exact, Total as _, rounded, ten_to, whole};
use crate::model::refunds::of;
use crate::model::rounding::{SCALE, decimals, is_by_line};
use crate::model::series::{number, text};

/// What of the amount no bill has charged yet is charged, to a payer (docs/pricing/rules/credits.md).
pub fn buy(draft: &mut Draft<'_>, clause: &Value) {
    let name = name("purchase", text(&clause["id"], ""));
    let missing = draft.left(&name, number(&clause["amount"], "0"));
    if missing > whole(0) {
        let payer = draft.bearer(clause);
        draft.charge(clause, &payer, missing.clone());
        draft.post(&name, missing);
    }
}

/// What is not bought yet of a prepayment, and the balance of what is.
pub fn left_to_buy(clause: &Value, balances: &BTreeMap<String, Exact>) -> (String, Exact) {
    let name = name("purchase", text(&clause["id"], ""));
    let before = balances.get(&name).cloned().unwrap_or_else(|| whole(0));
    (name, number(&clause["amount"], "0") - before)
}

/// The first to expire pays first, and then the oldest.
pub fn by_expiry(contract: &Value, prepayments: &mut [&Value]) {
    let (until, since) = (text(&contract["until"], "9999-12"), text(&contract["effective"], ""));
    prepayments
        .sort_by_key(|clause| [text(&clause["until"], until), text(&clause["effective"], since)].map(str::to_owned));
}

pub fn apply(draft: &mut Draft<'_>, clause: &Value) {
    let balance_name = name("prepayment", text(&clause["id"], ""));
    // What was refunded of its purchase pays for nothing, and never again what had been used of it by then.
    let [unused, used] = ["refunded", "refunded_use"].map(|of| draft.posted_to(&name(of, text(&clause["id"], ""))));
    let forfeited = name("forfeited", text(&clause["id"], ""));
    let (reversed, forfeited_so_far) = (name("reversed_use", text(&clause["id"], "")), draft.posted_to(&forfeited));
    // A refill reverses usage, and a correction that lowers the refill brings that usage back.
    let refills = draft.postings.iter().filter(|(name, _)| paid_by(name).is_some_and(|by| by == balance_name));
    let refill = -refills.map(|(_, amount)| amount).filter(|amount| **amount < whole(0)).total();
    let revoked = draft.restored(&balance_name) - &refill;
    let stays_forfeited = (&forfeited_so_far - revoked.clone().max(whole(0))).max(whole(0));
    let gone = |still_used: Exact| (&used - (still_used + &revoked).max(whole(0))).max(stays_forfeited.clone());
    // Refunded usage that this cycle has lost by a correction may come again.
    let (own, may_return) = (of(draft.drawn, &balance_name), of(draft.drawn, &reversed));
    let not_yet_there = refill - draft.used_later(&balance_name).min(whole(0));
    let came_back = (gone(draft.posted_to(&balance_name)) - not_yet_there - &may_return).max(whole(0));
    // Refunds of later top-ups count only where all that was bought would not suffice otherwise.
    let (amount, lost) = (draft.topped_up(&balance_name, clause), unused + came_back);
    let [purchase, of_unused, of_used] =
        ["purchase", "refunded", "refunded_use"].map(|of| name(of, text(&clause["id"], "")));
    let lost_by_then = (&lost - draft.used_later(&of_unused) - draft.used_later(&of_used)).max(whole(0));
    let bought = (&amount - lost_by_then).min(draft.posted_to(&purchase).max(amount) - lost);
    // Usage may take what later shortfalls have drawn, and a cycle's own shortfall gets only what is really left.
    let of_shortfalls = name("tally", &format!("*%2Fprepaid%2Fshortfalls%2F{}", text(&clause["id"], "")));
    let top_up = draft.topped_up(&balance_name, clause) - number(&clause["amount"], "0");
    let bought = bought + draft.used_later(&of_shortfalls).min(draft.used_later(&balance_name) - top_up).max(whole(0));
    let unused = &bought - draft.used_before(&balance_name) - draft.used_later(&balance_name).max(whole(0));
    let mut left = draft.left(&balance_name, bought.clone());
    if may_return > whole(0) && draft.restored(&balance_name) == whole(0) {
        left = left.max(&own + &may_return);
    }
    let left = (left - of(draft.drawn, &of_shortfalls)).max(unused.clone());
    let drawn = settle(draft, clause, true_ups::prepaid(draft, clause, false), left);
    let paid = settle(draft, clause, true_ups::prepaid(draft, clause, true), unused - &drawn);
    draft.post(&of_shortfalls, paid.clone());
    let drawn = drawn + paid;

    // A bill that draws again notes how much of the refunded usage is gone by then.
    draft.post(&forfeited, draft.drawn.get(&forfeited).cloned().unwrap_or_default());
    let (more, gone_before) = (&drawn - own - draft.restored(&balance_name), gone(draft.posted_to(&balance_name)));
    let returns = more.clone().max(whole(0)).min(may_return.clone()).min(gone_before.clone());
    let leaves = gone(draft.posted_to(&balance_name) + more.min(whole(0))) - &gone_before;
    draft.post(&reversed, may_return + &leaves - &returns);
    let unposted = gone_before - forfeited_so_far;
    draft.post(&forfeited, if drawn > whole(0) { unposted + leaves - returns } else { unposted.min(whole(0)) });
    draft.post(&balance_name, drawn);
    draft.charge_missing(clause, &balance_name, &bought);
}

/// Settles some items from a balance, and returns the amount drawn.
fn settle(draft: &mut Draft<'_>, clause: &Value, items: Vec<usize>, left: Exact) -> Exact {
    let (balance, share) = (draft.usable(left), number(&clause["percent"], "0") / whole(100));
    let total: Exact = items.iter().map(|item| draft.net(*item).max(whole(0))).total();
    // All is settled where the balance pays for it, else as much as the balance pays for.
    let pays = |charges: &Exact| rounded(&(charges * (whole(1) - &share)), SCALE);
    let (settled, drawn) = if balance > whole(0) && draft.line_of(pays(&total)) <= balance {
        (total.clone(), pays(&total))
    } else {
        let covered = rounded(&(&balance / (whole(1) - &share)), SCALE).min(total.clone());
        (draft.usable(covered), balance.clone())
    };
    let charges = super::settled_amounts::divided(draft, clause, &items, &settled);
    let allowed: Exact = charges.iter().total();
    let (drawn, settled) = (if allowed < settled { pays(&allowed) } else { drawn }, allowed);
    let least = ten_to(-if is_by_line(draft.catalogue) { decimals(draft.catalogue) } else { SCALE });
    let drawn = draft.line_of(drawn).max(least).min(balance).min(settled.clone());
    // Each item's part of what is settled is its part of the discount and of what is drawn.
    let paid = draft.divided(&drawn, &charges);
    for ((item, charge), paid) in items.into_iter().zip(charges).zip(paid) {
        draft.add(clause, item, None, -(charge - &paid));
        draft.add(clause, item, None, -paid.clone());
        draft.settled.push((item, name("prepayment", text(&clause["id"], "")), paid));
    }
    drawn
}

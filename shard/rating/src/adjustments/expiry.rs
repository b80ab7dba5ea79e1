//! Records that a purchased prepayment has expired, so that its valuation turns the unspent part into breakage.
//!
//! A contract can extend a prepayment later. That reverses the record, so its balances stay. Those of a lot are deleted
//! once nothing can refill it.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::money::Money;
use reckoner_core::base::time::{CycleId, Period, Timestamp};
use reckoner_terms::balance::BalanceKind::{
    self, Expiry, Forfeited, LotAmount, Prepayment, Purchase, Refunded, RefundedUse,
};
use reckoner_terms::balance::{BalanceKey, escaped};
use reckoner_terms::contract::{Clause, Mechanism};

use crate::draft::{Draft, change_of};
use crate::input::FoldInput;
use crate::open_items::balances::{Balances, amount_of};

/// Adds the postings to the bills that close a cycle. `None` on overflow.
pub(crate) fn post_expiries<'a>(input: &FoldInput<'a>, drafts: &mut Vec<Draft<'a>>) -> Option<()> {
    let of_drafts = drafts.iter().flat_map(|draft| draft.balances.keys());
    let purchases = input.balances.keys().chain(of_drafts).filter(|key| key.kind == Purchase);
    let ids = BTreeSet::from_iter(purchases.map(|key| key.of.clone()));
    if ids.is_empty() || input.interim || !input.rules.books_breakage {
        return Some(());
    }
    let clauses = input.contract.into_iter().flat_map(|contract| &contract.clauses);
    let prepayments = clauses.filter(|clause| matches!(clause.mechanism, Mechanism::Prepayment(_)));
    let prepayments = BTreeMap::from_iter(prepayments.map(|clause| (clause.id.as_str(), clause)));

    for id in &ids {
        let clause = prepayments.get(&**id).copied();
        let (key, change) = match (recorded(&input.balances, id), expiry(input, clause)) {
            (Some((key, count)), None) => (key.clone(), -*count),
            (None, Some(from)) if recorded(&input.drawn_later, id).is_none() && is_valued(input, id, drafts)? => {
                // A lot that is used up waits for a bill, so that no customer gets one only for this posting.
                let is_lot = clause.is_some_and(Clause::is_lot);
                if unspent(input, id, drafts)?.is_zero() && (!is_lot || drafts.iter().all(Draft::is_empty)) {
                    continue;
                }
                let until = if is_lot { kept_until(input, id, drafts).max(from) } else { Timestamp::END };
                (BalanceKey { period: Some(Period { from, until }), ..BalanceKey::new(Expiry, id) }, Money::ONE)
            }
            _ => continue,
        };
        let buyer = clause.and_then(|clause| match &clause.mechanism {
            Mechanism::Prepayment(prepayment) => prepayment.purchase.as_ref()?.payer.as_ref(),
            _ => None,
        });
        let (hierarchy, cycle) = (input.hierarchy, input.cycle);
        let payer = buyer.into_iter().chain([&hierarchy.root]).find_map(|account| hierarchy.payer_of(account, cycle));
        let index = Draft::any(payer.or(hierarchy.payers().first()).unwrap_or(&hierarchy.root), drafts);
        drafts[index].draw(&key, amount_of(&input.balances, &key), change)?;
    }
    Some(())
}

/// The expiry of a prepayment among some balances, if they have one.
pub(crate) fn recorded<'b>(balances: &'b Balances, id: &str) -> Option<(&'b BalanceKey, &'b Money)> {
    let all = balances.range(BalanceKey::new(Expiry, id)..).take_while(|(key, _)| key.kind == Expiry && *key.of == *id);
    all.into_iter().find(|(_, count)| **count > Money::ZERO)
}

/// The local time at which a prepayment expires, if that is by the end of the cycle or no cycle follows.
fn expiry(input: &FoldInput<'_>, clause: Option<&Clause>) -> Option<Timestamp> {
    let (period, end) = (input.period(), clause.and_then(|clause| clause.end(&input.hierarchy.calendar)));
    match input.contract.filter(|contract| clause.is_some() && contract.is_in_force(input.cycle)) {
        Some(_) if input.hierarchy.end_in(input.cycle).is_some() => end,
        // A renewal can continue it, which only the next close knows.
        Some(contract) if contract.until == Some(input.cycle.next()) => end.filter(|end| *end < period.until),
        Some(_) => end.filter(|end| *end <= period.until),
        None => Some(end.map_or(period.from, |end| end.min(period.from))),
    }
}

/// Whether the journal knows its price. That excludes a prepayment that machine version 1 has sold.
fn is_valued(input: &FoldInput<'_>, id: &str, drafts: &[Draft<'_>]) -> Option<bool> {
    let first = BalanceKey::new(LotAmount, &format!("{}/", escaped(id)));
    let next = input.balances.range(&first..).next();
    let has_lot = next.is_some_and(|(key, _)| key.kind == LotAmount && key.of.starts_with(&*first.of));
    Some(has_lot || change_of(&BalanceKey::new(Purchase, id), drafts)? > Money::ZERO)
}

fn unspent(input: &FoldInput<'_>, id: &str, drafts: &[Draft<'_>]) -> Option<Money> {
    let total = |kind: BalanceKind| {
        let key = BalanceKey::new(kind, id);
        let is_of_notes = matches!(kind, Refunded | RefundedUse);
        let in_cycle = if is_of_notes { amount_of(&input.drawn, &key) } else { change_of(&key, drafts)? };
        amount_of(&input.balances, &key).checked_add(amount_of(&input.drawn_later, &key))?.checked_add(in_cycle)
    };
    let used = total(Prepayment)?.checked_add(total(Forfeited)?)?.max(total(RefundedUse)?);
    total(Purchase)?.checked_sub(total(Refunded)?)?.checked_sub(used)
}

/// A lot's balances outlast the fees in advance and the annual tiers that it has paid, whose credits refill it.
fn kept_until(input: &FoldInput<'_>, id: &str, drafts: &[Draft<'_>]) -> Timestamp {
    let keys = input.balances.keys().chain(drafts.iter().flat_map(|draft| draft.balances.keys()));
    let paid = keys.filter(|key| key.paid().is_some_and(|(_, funder)| funder == Some(BalanceKey::new(Prepayment, id))));
    let ends = paid.filter_map(|key| Some(key.period?.until.cycle()));
    ends.fold(input.cycle, CycleId::max).next().start()
}

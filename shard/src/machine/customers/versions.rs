//! What a new version of a contract may not do to what runs: lose what is owed, change what was billed, or bring more
//! than is kept. Every refusal says how it would go.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::{AccountId, ClauseId, SkuId};
use reckoner_core::base::money::{Money, checked_sum};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::active::Span;
use reckoner_core::pricing::catalogue::{Catalogue, Price};
use reckoner_core::pricing::document::fee::FeePeriod;
use reckoner_core::pricing::document::pool::PoolPeriod;
use reckoner_core::pricing::fee::Schedule;
use reckoner_rating::invoicing::cycle::{BALANCES_MAX, Cycles};
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::clauses::year::{ends_year, year_of};
use reckoner_terms::contract::{Clause, Contract, Mechanism};
use reckoner_terms::document::commitment::OnEnd;
use reckoner_terms::subscriptions::subscription::{SubscribedItem, Subscription};

use super::contract_history::replaces;
use crate::machine::state::RootRow;

/// Bytes of the contract versions of one hierarchy that are read when another comes in: some 50 milliseconds.
const GOVERNING_BYTES_MAX: usize = 4 << 20;

/// Months of subscriptions that are compared with what was billed when a version comes in: a tenth of a second.
const COMPARED_MONTHS_MAX: usize = 100_000;

fn refuse(detail: String) -> Result<(), Refusal> {
    Err(Refusal::new(Reason::InvalidDocument, detail))
}

/// Whether a version may follow the one that governs the cycle before it.
pub(super) fn check_successor(
    row: &RootRow,
    contract: &Contract,
    catalogue: Option<&Catalogue>,
) -> Result<(), Refusal> {
    let before = governing_before(row, contract.effective);
    check_replaced(contract)?;
    check_expired_lots(row, contract)?;
    check_running_years(before.as_ref(), contract)?;
    match catalogue.filter(|_| contract.effective > row.cycles.first) {
        None => Ok(()),
        Some(catalogue) => {
            check_price_years(row.cycles.first, before.as_ref(), contract, catalogue)?;
            check_subscriptions(row, before.as_ref(), contract, catalogue)
        }
    }
}

/// The balances of an expired lot are deleted, so a later `until` would sell all of it again.
fn check_expired_lots(row: &RootRow, contract: &Contract) -> Result<(), Refusal> {
    let Cycles { open, calendar, balances, .. } = &*row.cycles;
    for lot in contract.clauses.iter().filter(|clause| clause.is_lot() && clause.effective < *open) {
        let is_sold = balances.contains_key(&BalanceKey::new(BalanceKind::Purchase, lot.id.as_str()));
        if !is_sold && lot.end(calendar).is_none_or(|end| end > calendar.start(*open)) {
            return refuse(format!(
                "lot {} cannot be extended, because it has expired in a closed cycle; restore its `until`, and grant a \
                 credit instead",
                lot.id
            ));
        }
    }
    Ok(())
}

/// A renewal that is still to start needs the commitment that it replaces.
fn check_replaced(contract: &Contract) -> Result<(), Refusal> {
    for clause in &contract.clauses {
        if let Mechanism::Commitment(renewal) = &clause.mechanism
            && let Some(old) = renewal.replaces.as_ref().filter(|_| contract.effective <= renewal.starts)
            && contract.clauses.iter().all(|other| other.id != *old)
        {
            return refuse(format!(
                "clause {} cannot replace {old}, because the contract has no such commitment; correct the id, or \
                 remove `replaces`",
                clause.id
            ));
        }
    }
    Ok(())
}

/// What counts by contract years goes on from version to version: a commitment that runs must, or end with a version
/// that says when, and a clause that is there again goes on with its year.
fn check_running_years(before: Option<&Contract>, contract: &Contract) -> Result<(), Refusal> {
    let (last, next) = (contract.effective.previous(), contract.effective);
    let Some(before) = before.filter(|before| before.is_in_force(next)) else { return Ok(()) };
    let in_force = contract.clauses.iter().filter(|own| own.is_in_force(next));
    let in_force: BTreeMap<&ClauseId, &Clause> = in_force.map(|own| (&own.id, own)).collect();
    for clause in before.clauses.iter().filter(|clause| clause.is_in_force(last) && clause.is_in_force(next)) {
        let is_replaced = contract.renewal_of(&clause.id).is_some();
        let binds = matches!(&clause.mechanism, Mechanism::Commitment(commitment)
            if commitment.on_end == OnEnd::Term && commitment.year_of(next).is_some());
        if binds && !is_replaced && !in_force.contains_key(&clause.id) && running_year(clause, next) == Some(next) {
            return refuse(format!(
                "commitment {} cannot be removed, because it has committed years from {next} on; keep the clause in \
                 the new version. To waive those years, remove them from `years`. To charge them, set `until: {}`",
                clause.id,
                next.next()
            ));
        }
        let rolls_over =
            matches!(&clause.mechanism, Mechanism::Commitment(commitment) if !commitment.rollover.is_zero());
        let has_next_year = |clause: &Clause| match &clause.mechanism {
            Mechanism::Commitment(commitment) => commitment.year_of(next).is_some_and(|year| year.begins == next),
            _ => false,
        };
        if rolls_over
            && has_next_year(clause)
            && !is_replaced
            && !in_force.get(&clause.id).is_some_and(|same| has_next_year(same))
        {
            return refuse(format!(
                "commitment {} needs its contract year from {next}, because the year before can roll an amount over \
                 into it; keep the clause, and set that year's amount in `years` to 0 to waive the rest",
                clause.id
            ));
        }
        let Some(begins) = running_year(clause, last).filter(|begins| !ends_year(*begins, last)) else { continue };
        let goes_on = in_force.get(&clause.id).and_then(|same| running_year(same, next));
        if let Some(other) = goes_on.filter(|other| *other != begins) {
            return refuse(format!(
                "this version would move the start of the current contract year of clause {} from {begins} to {other}; \
                 set `starts: {begins}` in the clause to continue the current contract year, or give the clause a new \
                 `id` to start a new year",
                clause.id
            ));
        }
        if goes_on.is_none() && !is_replaced && matches!(clause.mechanism, Mechanism::Commitment(_)) {
            return refuse(format!(
                "commitment {} cannot be removed, because its contract year is still running in {next}; keep the \
                 clause in the new version. To end the commitment, set `until: {}`, which charges any shortfall on the \
                 bill for {next}. To renew it early, name it under `replaces` in the new commitment",
                clause.id,
                next.next()
            ));
        }
    }
    Ok(())
}

/// The contract year that a clause counts in, where it counts by such.
fn running_year(clause: &Clause, cycle: CycleId) -> Option<CycleId> {
    match &clause.mechanism {
        Mechanism::Commitment(own) => own.year_of(cycle).map(|year| year.begins),
        mechanism => mechanism.yearly()?.begins(cycle),
    }
}

/// A contract year of a price that just broke off would leave its minimum unbilled: one that runs when a version comes
/// in must go on in it, or end with the version before.
fn check_price_years(
    first: CycleId,
    before: Option<&Contract>,
    contract: &Contract,
    catalogue: &Catalogue,
) -> Result<(), Refusal> {
    let yearly = |price: &&Price| price.period == PoolPeriod::ContractYear && !price.minimum.is_zero();
    let mut prices = catalogue.skus().iter().map(|sku| catalogue.price(sku.price));
    let Some(price) = prices.find(yearly) else { return Ok(()) };
    let (effective, last) = (contract.effective, contract.effective.previous());
    let starts = before.and_then(|before| before.starts).unwrap_or(first);
    let Some(begins) = year_of(starts, last) else { return Ok(()) };
    let ends = ends_year(begins, last) || before.is_some_and(|before| before.until == Some(effective));
    let goes_on = contract.starts.and_then(|starts| year_of(starts, effective)) == Some(begins);
    if ends || goes_on {
        return Ok(());
    }
    refuse(format!(
        "this contract version would interrupt the contract year that started in {begins}, leaving the annual minimum \
         of price {} unbilled; set `starts: {begins}` in the new version to continue that year, or end the previous \
         contract version with `until: {effective}`",
        price.id
    ))
}

/// The contract version that governs the cycle before another one, ready for use.
pub(super) fn governing_before(row: &RootRow, effective: CycleId) -> Option<Contract> {
    let last = effective.previous();
    row.contract_at(last)?.compile().ok().filter(|before| before.is_in_force(last))
}

/// What was billed, or is governed by an earlier version, stays: a version that says of a subscription what would have
/// changed it is refused with the amount, and so is one that leaves out what has to be settled.
fn check_subscriptions(
    row: &RootRow,
    before: Option<&Contract>,
    contract: &Contract,
    catalogue: &Catalogue,
) -> Result<(), Refusal> {
    let (first, effective, start) =
        (row.cycles.first, contract.effective, row.hierarchy.calendar.start(contract.effective));
    let calendar = &row.hierarchy.calendar;
    let earlier = before.map_or(&[][..], |before| &before.subscriptions);
    let known: BTreeMap<&ClauseId, &Subscription> = earlier.iter().map(|own| (&own.id, own)).collect();
    let next: BTreeSet<&ClauseId> = contract.subscriptions.iter().map(|own| &own.id).collect();

    // In the middle of a period nothing changes, and nobody leaves. A version that ended has settled its periods.
    let has_ended = before.is_some_and(|before| before.until == Some(effective));
    for own in contract.subscriptions.iter().filter(|_| !has_ended) {
        let known = known.get(&own.id);
        if let Some(fee) = known.and_then(|known| changes_within_period(known, own, catalogue, (start, calendar))) {
            return refuse(format!(
                "subscription {} cannot change its `from`, `fee` or `quantity` partway through a billing period of fee \
                 {fee}; end the subscription with `to: {}`, and start a subscription with a new `id` on that day",
                own.id,
                start.date()
            ));
        }
    }
    for lost in
        earlier.iter().filter(|own| !has_ended && own.span.to.is_none_or(|to| to > start) && !next.contains(&own.id))
    {
        let SubscribedItem::Fee(fee, _) = &lost.what else { continue };
        if catalogue.fee_by_id(fee.as_str()).is_some_and(|fee| fee.goes_on_at(start, calendar)) {
            return refuse(format!(
                "subscription {} cannot be removed partway through a billing period of fee {fee}; keep the \
                 subscription in the new version, and set `to: {}` if you want to end it on that day",
                lost.id,
                start.date()
            ));
        }
    }

    // What begins or ends before this version, and is not told as it was, would change what was billed.
    let end = |own: &Subscription| own.span.to.filter(|to| *to < start);
    let is_kept = |own: &Subscription| {
        let is_same = |known: &&Subscription| {
            let is_once = matches!(&own.what, SubscribedItem::Fee(fee, _) if is_once(catalogue, fee));
            (known.span.from, end(known)) == (own.span.from, end(own)) && (known.what == own.what || !is_once)
        };
        let is_running =
            |fee: &SkuId| catalogue.fee_by_id(fee.as_str()).is_some_and(|fee| fee.goes_on_at(start, calendar));
        let is_settled =
            has_ended && end(own).is_none() && matches!(&own.what, SubscribedItem::Fee(fee, _) if is_running(fee));
        !is_settled && known.get(&own.id).is_some_and(is_same)
    };
    let is_fee = |own: &&Subscription| matches!(own.what, SubscribedItem::Fee(..));
    let begun = contract.subscriptions.iter().filter(is_fee).filter(|own| own.span.from < start && !is_kept(own));
    let months = (effective.ordinal() - first.ordinal()) as usize;
    for (index, own) in begun.enumerate() {
        // The first that changes anything ends it, so that only those that change nothing are many.
        if index * months > COMPARED_MONTHS_MAX {
            return refuse(format!(
                "too many subscriptions are backdated: checking more than {index} subscriptions against {months} \
                 months of bills exceeds the limit of {COMPARED_MONTHS_MAX} checks; start these subscriptions on {} \
                 instead of backdating them",
                start.date()
            ));
        }
        let cost = |contract, own| cost_before(row, (contract, own), catalogue, effective);
        let known = known.get(&own.id).zip(before);
        let change = cost(contract, own).checked_sub(known.map_or(Money::ZERO, |(known, before)| cost(before, known)));
        let change = change.unwrap_or_default();
        if !change.is_zero() {
            return refuse(format!(
                "subscription {} cannot be backdated, because cycles before {effective} are closed or use another \
                 contract version; start or end the subscription on {} or later, and bill the difference with a \
                 `custom_line` clause. At current prices, backdating would change the charges by {change}; adjust that \
                 amount if prices were different in those cycles",
                own.id,
                start.date()
            ));
        }
    }
    Ok(())
}

/// The fees of a subscription in all cycles before `until`. An account costs nothing before it joins.
pub(super) fn cost_before(
    row: &RootRow,
    (contract, own): (&Contract, &Subscription),
    catalogue: &Catalogue,
    until: CycleId,
) -> Money {
    let (entry, calendar) = (row.hierarchy.account(own.who.account()), &row.hierarchy.calendar);
    let mut spans = entry.map_or_else(|| vec![own.span], |entry| contract.spans_of(own, entry, calendar));
    if matches!(&own.what, SubscribedItem::Fee(fee, _) if is_once(catalogue, fee)) {
        spans.truncate(1);
    }
    let cost = |span| cost_between(contract, own, span, (catalogue, calendar), (row.cycles.first, until));
    checked_sum(spans.iter().map(cost)).unwrap_or_default()
}

fn is_once(catalogue: &Catalogue, fee: &SkuId) -> bool {
    catalogue.fee_by_id(fee.as_str()).is_some_and(|fee| fee.period == FeePeriod::Once)
}

/// What a subscription's fee comes to in a part of its time, from one cycle to before another.
fn cost_between(
    contract: &Contract,
    own: &Subscription,
    span: &Span,
    (catalogue, calendar): (&Catalogue, &Calendar),
    (first, until): (CycleId, CycleId),
) -> Money {
    let SubscribedItem::Fee(fee, quantity) = &own.what else { return Money::ZERO };
    let Some(fee) = catalogue.fee_by_id(fee.as_str()) else { return Money::ZERO };
    let begin = calendar.cycle_of(span.from).max(first);
    let cycles = std::iter::successors(Some(begin), |cycle| Some(cycle.next())).take_while(|cycle| *cycle < until);
    let due = cycles.filter_map(|cycle| {
        let (period, is_last) = (calendar.period(cycle), contract.until == Some(cycle.next()));
        fee.due_in(&period, *quantity, &Schedule::of(*span, calendar), period.until, is_last)
    });
    checked_sum(due.flatten().map(|part| part.amount)).unwrap_or_default()
}

/// The fee whose period a subscription would leave for another fee, quantity or beginning.
fn changes_within_period<'a>(
    known: &'a Subscription,
    own: &'a Subscription,
    catalogue: &Catalogue,
    (at, calendar): (Timestamp, &Calendar),
) -> Option<&'a SkuId> {
    let is_on = |own: &Subscription| own.span.to.is_none_or(|to| to > at);
    let changes = known.what != own.what || known.span.from != own.span.from;
    let fee = |own: &'a Subscription| match &own.what {
        SubscribedItem::Fee(fee, _) if is_on(own) => Some(fee),
        _ => None,
    };
    let goes_on = |fee: &&SkuId| catalogue.fee_by_id(fee.as_str()).is_some_and(|fee| fee.goes_on_at(at, calendar));
    [fee(known), fee(own)].into_iter().flatten().find(goes_on).filter(|_| is_on(known) && changes)
}

/// A close must never find more balances than are kept, so they are counted when a contract comes in, and when payers
/// do: those that there are, and those that the versions which still govern may use.
pub(in crate::machine) fn check_balances(
    row: &RootRow,
    payers: &[AccountId],
    contract: Option<&Contract>,
) -> Result<(), Refusal> {
    let kept = row.cycles.balances.keys().filter(|key| !key.is_of_catalogue());
    let mut names: BTreeSet<BalanceKey> = kept.cloned().collect();
    names.extend(contract.into_iter().flat_map(|contract| contract.balances(payers, BALANCES_MAX)));
    let governs = row.contracts.iter().rposition(|version| version.effective <= row.cycles.open).unwrap_or_default();
    let governing = row.contracts[governs..].chunk_by(|previous, next| replaces(next, previous));
    let governing = Vec::from_iter(governing.filter_map(<[_]>::last));
    let bytes: usize = governing.iter().map(|version| version.bytes()).sum();
    if bytes > GOVERNING_BYTES_MAX {
        let detail = format!(
            "the {} contract versions that apply to the open cycles of customer '{}' are too large: they total {bytes} \
             bytes, but the limit is {GOVERNING_BYTES_MAX}; close the customer's oldest open cycles first",
            governing.len(),
            row.hierarchy.root
        );
        return Err(Refusal::new(Reason::LimitReached, detail));
    }
    for version in governing {
        // What was checked when it came in can be read; if it could not, no bill would come of it.
        if let Ok(earlier) = version.compile() {
            names.extend(earlier.balances(payers, BALANCES_MAX));
        }
    }
    if names.len() > BALANCES_MAX {
        let detail = format!(
            "the contract of customer '{}' would exceed the limit of {BALANCES_MAX} balances (running totals of \
             clauses) for its {} payers; merge some clauses, or set `per: customer` so that all payers share one \
             balance",
            row.hierarchy.root,
            payers.len()
        );
        return Err(Refusal::new(Reason::LimitReached, detail));
    }
    Ok(())
}

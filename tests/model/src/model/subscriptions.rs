//! What is due from whom a contract subscribes (docs/pricing/rules/charge-models.md): fees, and SKUs whose minimum or
//! flat part is due without usage. What a pool without usage costs lives in `usage.rs`.

use std::collections::BTreeMap;

use serde_json::Value;

use super::balance;
use super::calendar::{Cycle, DAY, cycle_name, months, periods, start_of, time_of};
use super::draft::Draft;
use super::exact::{Exact, Total as _, ratio, rounded, whole};
use super::line::Line;
use super::measure::Measure;
use super::paid_terms::note_terms;
use super::pool::{PricedUse, parts};
use super::prorate::TakenTime;
use super::returned::{ReturnedPart, shown};
use super::rounding::{SCALE, is_by_line, payable_of};
use super::series::{Member, Series, list, number, text};
use super::tallies::Tallies;

/// The first instant of a cycle, and its end.
fn bounds(cycle: &str) -> (i64, i64) {
    (start_of(months(cycle)), start_of(months(cycle) + 1))
}

/// Whose account a subscription is on, under which member, and the billing group where that is not the account's own.
fn who(subscription: &Value, member: &dyn Fn(&str) -> Member) -> (String, Member, Option<String>) {
    let account = text(&subscription["account"], text(&subscription["payer"], "")).to_owned();
    let own = member(&account);
    match subscription["group"].as_str() {
        Some(group) if group != own.group => {
            let group = group.to_owned();
            (account, Member { group: group.clone(), ..own }, Some(group))
        }
        _ => (account, own, None),
    }
}

/// Adds the SKUs that are subscribed to at any time of the cycle to what was used.
pub fn add_subscribed(
    catalogue: &Value,
    contract: &Value,
    cycle: &str,
    member: &dyn Fn(&str) -> Member,
    used: &mut Vec<PricedUse>,
) {
    let (from, until) = bounds(cycle);
    for subscription in list(contract, "subscriptions") {
        let Some(sku) = list(catalogue, "skus").iter().find(|sku| sku["id"] == subscription["sku"]) else { continue };
        let (account, member, group) = who(subscription, member);
        let times = times_of(contract, subscription, &member.times);
        if !times.iter().any(|(begins, ends)| *begins < until && from < *ends) {
            continue;
        }
        let state = standing_for(catalogue, sku, &account, member);
        let same =
            |own: &&mut PricedUse| own.series == state.series && own.sku["id"] == sku["id"] && own.group == group;
        if let Some(own) = used.iter_mut().find(same) {
            own.subscribed = true;
            own.taken.extend(times);
            continue;
        }
        used.push(PricedUse { group, taken: times, ..state });
    }
}

/// The series of nothing that stands for what is due from an account for a SKU.
pub fn standing_for(catalogue: &Value, sku: &Value, account: &str, member: Member) -> PricedUse {
    let matches = &sku["match"];
    let meters = &mut list(catalogue, "meters").iter();
    let meter = meters.find(|meter| meter["usage_type"] == matches["usage_type"]).expect("a SKU prices a meter");
    let exact = |field: &str| text(&matches[field], "").replace('*', "");
    let attributes = matches["attributes"].as_object().into_iter().flatten();
    let series = Series {
        account: account.to_owned(),
        service: text(&meter["service"], "").to_owned(),
        usage_type: text(&meter["usage_type"], "").to_owned(),
        operation: exact("operation"),
        region: exact("region"),
        attributes: attributes.map(|(name, value)| (name.clone(), text(value, "").to_owned())).collect(),
    };
    let nothing = vec![(0, whole(0))];
    PricedUse {
        series,
        member,
        sku: sku.clone(),
        group: None,
        subscribed: true,
        taken: Vec::new(),
        meter: meter.clone(),
        measure: Measure::default(),
        kept: Vec::new(),
        sum: whole(0),
        counted: whole(0),
        quantity: whole(0),
        units: whole(0),
        lots: nothing.clone(),
        counters: nothing,
        converted: Vec::new(),
        bought: Vec::new(),
        records: Vec::new(),
    }
}

/// A line of a fee, and what it was for.
pub struct FeeLine {
    pub line: Line,
    pub subscription: String,
    /// Where the fee's period ends.
    pub ends: i64,
    /// The part that is paid for, where that goes on after the cycle.
    pub goes_on: Option<(i64, i64)>,
}

/// What fees make of a cycle.
#[derive(Default)]
pub struct Fees {
    pub lines: Vec<FeeLine>,
    /// What comes back of what was paid in advance.
    pub returned: Vec<ReturnedPart>,
    pub tallies: Tallies,
}

/// The fees that are due in a cycle as far as is known by an instant, and by what was paid in earlier cycles what comes
/// back.
pub fn fees(
    catalogue: &Value,
    contract: &Value,
    (cycle, known, first): (&str, i64, Cycle),
    member: &dyn Fn(&str) -> Member,
    earlier: &BTreeMap<String, Exact>,
) -> Fees {
    let Fees { mut lines, mut returned, mut tallies } = Fees::default();
    for subscription in list(contract, "subscriptions") {
        let Some(fee) = list(catalogue, "fees").iter().find(|fee| fee["id"] == subscription["fee"]) else { continue };
        let (account, member, group) = who(subscription, member);
        let (fee_id, id) = (text(&fee["id"], ""), text(&subscription["id"], ""));
        let series = Series {
            account,
            service: text(&fee["service"], "fees").to_owned(),
            usage_type: fee_id.to_owned(),
            operation: String::new(),
            region: String::new(),
            attributes: Vec::new(),
        };

        for due in due(fee, contract, subscription, &member.times, (cycle, known)) {
            let origin = format!("fee:{id}");

            // A share of an earlier cycle's payment returns to whoever paid it. No bill has a charge from before the
            // first cycle, so that is credited like one of this cycle.
            let has_bill = due.charged_from >= start_of(first) || !paid(earlier, id, (due.begins, due.ends)).is_empty();
            if let Some(share) = due.back.as_ref().filter(|_| has_bill) {
                let mut payers = Vec::new();
                for (balance, payer, paid) in paid(earlier, id, (due.begins, due.ends)) {
                    let amount = -shown(catalogue, -rounded(&(paid * share), SCALE));
                    if !amount.is_zero() && !payers.contains(&payer) {
                        tallies.take_back(earlier, (id, &balance), share);
                        payers.push(payer.clone());
                    }
                    let (series, sku, group) = (series.clone(), fee_id.to_owned(), group.clone());
                    let (origin, of) = (origin.clone(), id.to_owned());
                    returned.push(ReturnedPart { payer, series, sku, group, origin, of, balance, amount });
                }
                continue;
            }

            // Any other amount becomes a line of the current payer.
            let amount = shown(catalogue, due.amount.clone());
            if amount.is_zero() {
                continue;
            }
            let quantity = number(&subscription["quantity"], "1");
            let line = Line {
                payer: member.payer.clone(),
                series: series.clone(),
                sku: fee_id.to_owned(),
                group: group.clone(),
                is_returned: false,
                origin,
                of: None,
                ladder: None,
                rate: whole(0),
                quantity: if due.amount < whole(0) { -quantity } else { quantity },
                amount,
            };

            // A prorated fee for time beyond this cycle is marked, because a part may come back later.
            let can_come_back = fee["prorate"] != "none";
            let goes_on =
                (can_come_back && due.amount > whole(0) && due.until == due.ends && due.ends > bounds(cycle).1)
                    .then_some((due.begins, due.until));
            lines.push(FeeLine { line, subscription: id.to_owned(), ends: due.ends, goes_on });
        }
    }
    Fees { lines, returned, tallies }
}

/// What was paid in an earlier cycle: its balance, payer and amount.
type EarlierPayment = (String, String, Exact);

/// What was paid in earlier cycles for a period of a subscription's fee that is given up at an instant: the last time
/// before it that somebody paid.
fn paid(balances: &BTreeMap<String, Exact>, subscription: &str, (given_up, ends): (i64, i64)) -> Vec<EarlierPayment> {
    let mut last: Option<(i64, Vec<EarlierPayment>)> = None;
    for (name, paid) in balances.iter().filter(|(_, paid)| **paid > whole(0)) {
        let parts: Vec<&str> = name.split('/').collect();
        let [_, _, period, payer] = parts[..] else { continue };
        let Some(of) = balance::ahead(name) else { continue };
        let (from, until) = period.split_once("..").expect("a period");
        let from = time_of(from);
        if of != subscription || time_of(until) != ends || from >= given_up {
            continue;
        }
        let known = last.take().filter(|(known, _)| *known >= from).unwrap_or((from, Vec::new()));
        let (at, mut all) = known;
        if at == from {
            all.push((name.clone(), payer.to_owned(), paid.clone()));
        }
        last = Some((at, all));
    }
    last.map_or(Vec::new(), |(_, all)| all)
}

/// How an item was paid: in money, by each credit and by each prepayment.
fn payments(draft: &Draft<'_>, item: usize) -> BTreeMap<Option<String>, Exact> {
    let mut paid = BTreeMap::from([(None, draft.net(item))]);
    for line in draft.lines_of(item).filter(|line| draft.is_by(line, &["credit"])) {
        let credit = line.origin.strip_prefix("clause:").map(|id| balance::name("credit", id));
        *paid.entry(credit).or_insert_with(|| whole(0)) -= &line.amount;
    }
    for (_, prepayment, drawn) in draft.settled.iter().filter(|(of, ..)| *of == item) {
        *paid.entry(Some(prepayment.clone())).or_insert_with(|| whole(0)) += drawn;
    }
    paid
}

/// The same with what percentages made of it, which was paid as they were.
pub fn payments_of(draft: &Draft<'_>, item: usize) -> BTreeMap<Option<String>, Exact> {
    let mut paid = payments(draft, item);
    for (_, charge, amount) in draft.percentages.iter().filter(|(own, ..)| *own == item) {
        let ways = payments(draft, *charge);
        let weights: Vec<Exact> = ways.values().cloned().collect();
        for (by, part) in ways.into_keys().zip(parts(amount, &weights)) {
            *paid.entry(by).or_insert_with(|| whole(0)) += part;
        }
    }
    paid
}

/// Notes what was paid for periods that go on: what discounts left of their fees, in money and by each balance.
pub fn paid_ahead(draft: &mut Draft<'_>, fees: &[FeeLine]) {
    for item in 0..draft.items.len() {
        let own: Vec<&FeeLine> = fees.iter().filter(|fee| draft.items[item].has(&fee.line)).collect();
        if draft.items[item].is_returned || own.is_empty() {
            continue;
        }

        // The charges per subscription and period are the weights for dividing tallies and payments.
        let mut charged: BTreeMap<(&str, i64), (Exact, Option<TakenTime>)> = BTreeMap::new();
        for fee in own {
            let sum = charged.entry((&fee.subscription, fee.ends)).or_insert_with(|| (whole(0), None));
            sum.0 += &fee.line.amount;
            sum.1 = fee.goes_on;
        }
        let paid = payments_of(draft, item);
        let weights: Vec<Exact> = charged.values().map(|(amount, _)| amount.clone()).collect();
        let payer = draft.items[item].member.payer.clone();

        // Periods that go on keep their share of the item's tallies.
        for (tally, amount) in draft.tallies.of(&[item]) {
            for (((subscription, _), (_, goes_on)), part) in charged.iter().zip(parts(&amount, &weights)) {
                let Some(period) = *goes_on else { continue };
                let name = balance::paid_ahead(&format!("{subscription}%2F{tally}"), period, &payer);
                draft.post(&name.replacen("paid_ahead", "tally", 1), part);
            }
        }

        // They also keep their share of each payment; money records its taxes and exchange rate too.
        for (by, paid) in paid.into_iter().filter(|(_, paid)| *paid > whole(0)) {
            for (((subscription, _), (_, goes_on)), part) in charged.iter().zip(parts(&paid, &weights)) {
                let Some(period) = *goes_on else { continue };
                if let Some(by) = &by {
                    draft.post(&balance::drawn_ahead(subscription, by, period, &payer), part);
                    continue;
                }
                let name = balance::paid_ahead(subscription, period, &payer);
                let is_paid = !part.is_zero();
                draft.post(&name, part);
                if is_paid {
                    let exchange = (draft.exchange)(&payer);
                    note_terms(draft, &[item], &name, exchange.as_ref());
                }
            }
        }
    }
}

/// What payers pay for fees that are billed at once and begin by an instant (docs/pricing/rules/bills.md).
pub fn bought(
    catalogue: &Value,
    contract: &Value,
    cycle: &str,
    member: &dyn Fn(&str) -> Member,
    until: i64,
) -> Vec<(String, Exact)> {
    let mut bought = Vec::new();
    for subscription in list(contract, "subscriptions").iter().filter(|own| own["at_once"] == true) {
        let Some(fee) = list(catalogue, "fees").iter().find(|fee| fee["id"] == subscription["fee"]) else { continue };
        let (_, member, _) = who(subscription, member);
        for due in due(fee, contract, subscription, &member.times, (cycle, until)) {
            if due.amount > whole(0) && due.begins <= until {
                let amount = if is_by_line(catalogue) { payable_of(catalogue, &due.amount) } else { due.amount };
                bought.push((member.payer.clone(), amount));
            }
        }
    }
    bought
}

/// An amount of a fee that is due in a cycle.
struct Due {
    /// What it is for.
    begins: i64,
    until: i64,
    /// Where the charge begins that it is a part of.
    charged_from: i64,
    /// Where the fee's period ends.
    ends: i64,
    /// Below zero where it comes back.
    amount: Exact,
    /// What share of what was paid in an earlier cycle comes back.
    back: Option<Exact>,
}

/// When a subscription counts: while its contract lasts and its account is a member.
fn times_of(contract: &Value, subscription: &Value, member: &[TakenTime]) -> Vec<TakenTime> {
    let bound = |own: &Value| match own.as_str() {
        None => i64::MAX,
        Some(cycle) if cycle.len() == 7 => start_of(months(cycle)),
        Some(at) => time_of(at),
    };
    let (from, to) = (bound(&subscription["from"]), bound(&subscription["to"]).min(bound(&contract["until"])));
    let times = member.iter().map(|(begins, ends)| (from.max(*begins), to.min(*ends)));
    times.filter(|(from, to)| from < to).collect()
}

/// What a subscription makes due in a cycle: a period that ends in it, paid in arrears, or begins in it, paid in
/// advance; and below zero what of a period paid in advance is not used.
fn due(fee: &Value, contract: &Value, subscription: &Value, times: &[TakenTime], when: (&str, i64)) -> Vec<Due> {
    let mut spans = times_of(contract, subscription, times);
    if fee["period"] == "once" {
        spans.truncate(1);
    }
    let is_last = contract["until"] == cycle_name(months(when.0) + 1);
    spans.into_iter().flat_map(|span| due_of(fee, subscription, span, when, is_last)).collect()
}

/// What a subscription is billed for its fee in the cycles from `first` up to another one.
pub fn total_before(
    catalogue: &Value,
    contract: &Value,
    subscription: &Value,
    member: &dyn Fn(&str) -> Member,
    (first, until): (Cycle, Cycle),
) -> Exact {
    let Some(fee) = list(catalogue, "fees").iter().find(|fee| fee["id"] == subscription["fee"]) else {
        return whole(0);
    };
    let (_, member, _) = who(subscription, member);
    let dues = (first..until)
        .flat_map(|cycle| due(fee, contract, subscription, &member.times, (&cycle_name(cycle), i64::MAX)));
    dues.map(|due| due.amount).total()
}

/// Whether a subscription goes on at an instant that lies within a period of its fee.
pub fn is_within_period(catalogue: &Value, subscription: &Value, at: i64) -> bool {
    let fee = list(catalogue, "fees").iter().find(|fee| fee["id"] == subscription["fee"] && fee["period"] != "once");
    let goes_on = subscription["to"].as_str().is_none_or(|to| time_of(to) > at);
    let within = |fee: &Value| periods(text(&fee["period"], ""), at, at + 1).iter().any(|(first, _)| *first < at);
    goes_on && fee.is_some_and(within)
}

fn due_of(fee: &Value, subscription: &Value, span: TakenTime, (cycle, known): (&str, i64), is_last: bool) -> Vec<Due> {
    let (from, until) = bounds(cycle);
    let prorate = text(&fee["prorate"], "days");
    let full = number(&fee["amount"], "0") * number(&subscription["quantity"], "1");

    // A one-time fee is due in full in the cycle in which the subscription starts.
    if fee["period"] == "once" {
        let (begins, amount) = (span.0, rounded(&full, SCALE));
        let due = Due { begins, until: begins, charged_from: begins, ends: begins, amount, back: None };
        return if (from..until).contains(&begins) && begins <= known { vec![due] } else { Vec::new() };
    }

    // The first day counts, the end day does not.
    let instant = |at: i64| if prorate == "time" || at == i64::MAX { at } else { at.div_euclid(DAY) * DAY };
    let (begins, ends, known) = (instant(span.0), instant(span.1), instant(known));
    // The last cycle of a contract settles what ends with it.
    let has_end = (from..until).contains(&ends) || is_last && ends == until;
    let mut all = Vec::new();
    // A period that ends where the cycle begins is over.
    for (first, last) in periods(text(&fee["period"], ""), from, until) {
        let (begins, used_until) = (begins.max(first), ends.min(last));
        let cost = |until: i64| rounded(&(&full * share(fee, prorate, (begins, until), (first, last))), SCALE);
        if begins >= used_until {
            continue;
        }

        let charged_from = begins;
        let due = |begins: i64, until: i64, amount: Exact| Due {
            begins,
            until,
            charged_from,
            ends: last,
            amount,
            back: None,
        };
        if text(&fee["in"], "arrears") == "arrears" {
            // An end within the period is settled in the cycle that has it.
            let is_due = if ends < last { has_end } else { last <= until };
            let used_until = used_until.min(known);
            if is_due && begins < used_until {
                all.push(due(begins, used_until, cost(used_until)));
            }
            continue;
        }

        // A fee in advance is charged to the period's end; an early end returns the unused part.
        let is_new = (from..until).contains(&begins);
        if is_new && begins <= known {
            all.push(due(begins, last, cost(last)));
        }
        if ends < last && has_end && ends <= known {
            // What stays is what the used part costs. What was paid in an earlier cycle comes back by the time,
            // whatever the fee costs now; where nothing of it can come back it was not noted.
            let by_time = if prorate == "none" { "days" } else { prorate };
            let share = |until: i64| share(fee, by_time, (begins, until), (first, last));
            let back = (!is_new).then(|| (share(last) - share(ends)) / share(last));
            let unused = cost(last) - cost(ends);
            if !unused.is_zero() || back.as_ref().is_some_and(|back| !back.is_zero()) {
                all.push(Due { back, ..due(ends, last, -unused) });
            }
        }
    }
    all
}

/// What share of a period's fee a part of it costs, never more than all.
fn share(fee: &Value, prorate: &str, part: (i64, i64), of: (i64, i64)) -> Exact {
    if part == of || prorate == "none" {
        return whole(1);
    }
    let length = |(from, until): (i64, i64)| match prorate {
        "time" => until - from,
        // By counting the days.
        _ => (from..until).step_by(DAY as usize).count() as i64,
    };
    let whole_period = fee["days"].as_i64().unwrap_or_else(|| length(of));
    ratio(length(part), whole_period).min(whole(1))
}

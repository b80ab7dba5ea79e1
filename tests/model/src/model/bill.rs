//! The reference fold: usage, catalogue and contract as plain JSON in, lines out, by the letter of BILLING.md. The
//! steps live in the files beside this one, a rule once each; counting and cycles in `ledger.rs`.

use std::collections::BTreeMap;

use serde_json::Value;

use super::calendar::Cycle;
use super::contract;
use super::currency::{Exchange, exchange_of};
use super::draft::CreditedCharges;
use super::draft::{Draft, Item};
use super::exact::{Exact, Total as _, rounded, whole};
use super::hours::divided;
use super::line::Line;
use super::measure::{Measure, Span, aggregation, carries, divisor, measure, scale_of};
use super::paid_terms::return_taxes;
use super::pool::{PricedUse, netted};
use super::pool_payments::{note_charges, note_payments, returned_parts};
use super::pool_year::{Year, add_ends};
use super::record::Record;
use super::refunds::Others;
use super::returned::{ReturnedCharges, charge_deficit, give_back};
use super::rounding::{decimals, invoiced, payable_of, reliable_decimals};
use super::series::{Counter, Member, Series, in_force, list, selects, text, without_attributes};
use super::subscriptions::{Fees, add_subscribed, fees, paid_ahead};
use super::usage::usage_lines;
use super::year_bills::YearTerms;

/// All bills of a hierarchy's cycle: the lines, and for each payer the exact total and the payable.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Bills {
    pub lines: Vec<Line>,
    pub payers: BTreeMap<String, (Exact, Exact)>,
    /// What lasting balances are used.
    pub postings: BTreeMap<String, Exact>,
    /// Of payers whose bills are in another currency.
    pub exchanges: BTreeMap<String, Exchange>,
    /// Counted and not charged: why, and how much.
    pub unpriced: Vec<(Series, &'static str, Exact)>,
}

/// Whose bills they are.
pub struct Whose<'a> {
    /// The hierarchy's first cycle.
    pub first: Cycle,
    pub root: &'a str,
    pub payers: &'a [String],
    pub member: &'a dyn Fn(&str) -> Member,
    /// What fees and levels count up to: when a bill is made while the cycle counts.
    pub until: i64,
    /// What bills of later cycles used of balances before a correction.
    pub later: &'a BTreeMap<String, Exact>,
    /// By what price lists the earlier cycles were billed.
    pub year_terms: &'a [YearTerms<'a>],
    /// What earlier bills of the cycle did.
    pub drawn: &'a BTreeMap<String, Exact>,
    pub credited: &'a CreditedCharges,
    /// How they were converted, by payer.
    pub exchanged: &'a BTreeMap<String, Option<Exchange>>,
}

/// Folds what one cycle counted: the counters of meters of sums and counts, and all records of the others.
pub fn fold(
    catalogue: &Value,
    contract: Option<&Value>,
    cycle: &str,
    (counters, records): (&[Counter], &[Record]),
    balances: &BTreeMap<String, Exact>,
    whose: &Whose<'_>,
) -> Bills {
    let member = whose.member;
    let mut bills = Bills::default();
    let mut by_series: BTreeMap<&Series, Vec<&Counter>> = BTreeMap::new();
    for counter in counters {
        by_series.entry(&counter.series).or_default().push(counter);
    }
    let span = Span::of(cycle);
    let mut kept: BTreeMap<&Series, Vec<Record>> = BTreeMap::new();
    for record in records {
        kept.entry(&record.series).or_default().push(record.clone());
    }
    for series in kept.keys() {
        by_series.entry(series).or_default();
    }
    let mut measured = Vec::new();
    for (series, counters) in by_series {
        let meter = list(catalogue, "meters").iter().find(|meter| selects(meter, &without_attributes(series)));
        let meter = meter.expect("what is counted has a meter").clone();
        if let Some(records) = kept.get(series) {
            let own = (member(&series.account), list(catalogue, "skus"));
            measured.extend(of_records(&mut bills, own, meter, series, records, (span, whose.until)));
            continue;
        }
        let counted: Exact = counters.iter().map(|counter| &counter.value).total();
        let sku = list(catalogue, "skus").iter().find(|sku| selects(&sku["match"], series));
        if sku.is_none() && counted.is_zero() {
            continue;
        }
        let records = counters.iter().map(|counter| (counter.bucket, counter.records)).collect();
        let (own, quantity, units) = (member(&series.account), whole(0), whole(0));
        let (converted, bought) = (Vec::new(), Vec::new());
        let price = sku.filter(|_| counted >= whole(0));
        if price.is_none() {
            let why = if sku.is_none() { "no_sku" } else { "below_zero" };
            bills.unpriced.push((series.clone(), why, counted.clone()));
            bills.payers.entry(own.payer.clone()).or_default();
        }
        let lots = netted(counters.iter().map(|counter| (counter.bucket, counter.value.clone())).collect());
        let counters = lots.iter().map(|(hour, value)| (hour * 60, value.clone())).collect();
        let (sum, measure, kept) = (counted.clone(), Measure::default(), Vec::new());
        let (series, sku) = (series.clone(), price.cloned().unwrap_or_default());
        measured.push(PricedUse {
            series,
            member: own,
            sku,
            meter,
            measure,
            kept,
            sum,
            group: None,
            subscribed: false,
            taken: Vec::new(),
            counted,
            quantity,
            units,
            lots,
            counters,
            converted,
            bought,
            records,
        });
    }
    let mut used = Vec::new();
    for own in measured.iter().filter(|used| !used.sku.is_null()) {
        let skus = list(catalogue, "skus").iter().filter(|sku| selects(&sku["match"], &own.series));
        let skus: Vec<&Value> = skus.collect();
        if skus.iter().all(|sku| sku["match"]["hours"].is_null()) {
            used.push(own.clone());
            continue;
        }
        for part in divided(catalogue, own, &skus, span) {
            if !part.sku.is_null() {
                used.push(part);
            } else if !part.counted.is_zero() {
                bills.unpriced.push((part.series, "no_sku", part.counted));
                bills.payers.entry(part.member.payer).or_default();
            }
        }
    }
    let agreed = contract.filter(|contract| in_force(contract, cycle));
    if let Some(contract) = agreed {
        add_subscribed(catalogue, contract, cycle, member, &mut used);
    }
    let mut year = Year::of(agreed, whose.first, cycle, balances, whose.year_terms);
    year.is_interim = whose.until != i64::MAX;
    add_ends(catalogue, &year, (whose.root, whose.payers), member, &mut used);
    used.sort_by_key(|used| {
        let sku = text(&used.sku["id"], "").to_owned();
        (used.series.account.clone(), sku, used.series.clone(), used.member.group.clone())
    });
    bills.lines = usage_lines(catalogue, &mut used, &measured, span, &mut year);
    let mut taxes = Vec::new();
    let others = Others { earlier: balances, later: whose.later, own: whose.drawn };
    let exchange = |payer: &str| match whose.exchanged.get(payer) {
        Some(settled) => settled.clone(),
        None => exchange_of(agreed?, payer, cycle),
    };
    let Fees { lines: fees, returned: mut back, mut tallies } = match agreed {
        Some(contract) => fees(catalogue, contract, (cycle, whose.until, whose.first), member, balances),
        None => Fees::default(),
    };
    bills.lines.extend(fees.iter().map(|fee| fee.line.clone()));

    // What earlier bills charged comes back as it was paid.
    let taken_back = std::mem::take(&mut year.taken_back);
    let (of_pools, lines, billed) = returned_parts(catalogue, taken_back, balances, member, &mut tallies);
    year.postings.extend(tallies.returned.iter().map(|(name, amount)| (name.clone(), -amount)));
    back.extend(of_pools);
    bills.lines.extend(lines);
    year.postings.extend(billed);
    let ReturnedCharges { lines, given_back, in_money: returned, settled: ends } =
        give_back(catalogue, &back, others, &exchange);
    bills.lines.extend(lines);
    // That a year is settled is noted on any bill that there is.
    let is_used = used.iter().any(|used| !used.sum.is_zero()) || given_back.iter().any(|own| !own.amount.is_zero());
    if !is_used && bills.lines.is_empty() && bills.payers.is_empty() {
        bills.payers.extend(year.settled_on.iter().min().map(|payer| (payer.clone(), Default::default())));
    }
    for own in given_back.iter().filter(|own| !own.amount.is_zero()) {
        *bills.postings.entry(own.balance.clone()).or_insert_with(|| whole(0)) -= &own.amount;
    }
    let mut settled_on = None;
    if let Some(contract) = contract {
        let item = |used: &PricedUse| Item {
            member: used.member.clone(),
            series: used.series.clone(),
            sku: text(&used.sku["id"], "").to_owned(),
            group: used.group.clone(),
            is_returned: false,
            quantity: used.quantity.clone(),
            lots: used.counters.clone(),
            is_usage: true,
        };
        let lines = std::mem::take(&mut bills.lines);
        let mut items: Vec<Item> = used.iter().map(item).collect();
        items.retain(|item| !item.quantity.is_zero() || lines.iter().any(|line| item.has(line)));
        // What is due for nothing may be of a series that nothing was counted in: the payer's, or a subscriber's.
        for line in &lines {
            if !items.iter().any(|item| item.has(line)) {
                let (series, sku, group, quantity) =
                    (line.series.clone(), line.sku.clone(), line.group.clone(), whole(0));
                let (is_returned, lots) = (line.is_returned, Vec::new());
                let mut member = member(&series.account);
                member.group = group.clone().unwrap_or(member.group);
                member.payer = line.payer.clone();
                items.push(Item { member, series, sku, group, is_returned, quantity, lots, is_usage: true });
            }
        }
        items.sort_by_key(|item| {
            let group = item.member.group.clone();
            (item.series.account.clone(), item.sku.clone(), item.series.clone(), group, item.is_returned)
        });
        let (true_ups, waived) = (Vec::new(), BTreeMap::new());
        let postings = std::mem::take(&mut bills.postings);
        let (settled, to_date, began, percentages) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        let (later, drawn) = (whose.later, whose.drawn);
        let mut draft = Draft {
            catalogue,
            contract,
            cycle,
            items,
            lines,
            true_ups,
            tallies,
            balances,
            later,
            drawn,
            postings,
            settled,
            to_date,
            funding: Vec::new(),
            triggers: BTreeMap::new(),
            year_begins: year.begins,
            credited: whose.credited,
            private_rates: BTreeMap::new(),
            returned,
            taxes: Vec::new(),
            percentages,
            exchange: &exchange,
            began,
            waived,
            member,
        };
        contract::apply(&mut draft);
        paid_ahead(&mut draft, &fees);
        if agreed.is_some() {
            note_payments(&mut draft, year.begins);
        }
        draft.lines.extend(ends);
        return_taxes(&mut draft);
        // Where nobody has a bill, a year that is settled needs one all the same.
        let is_settled = |(name, amount): (&String, &Exact)| name.starts_with("committed/") && !amount.is_zero();
        if draft.lines.is_empty() && draft.postings.iter().any(is_settled) {
            settled_on = draft.items.iter().find(|item| !item.is_usage).map(|item| item.member.payer.clone());
        }
        (bills.lines, bills.postings, taxes) = (draft.lines, draft.postings, draft.taxes);
    }
    if agreed.is_none() {
        bills.postings.extend(note_charges(catalogue, &bills.lines, (year.begins, cycle)));
    }
    bills.postings.extend(year.postings);
    bills.lines.extend(charge_deficit((catalogue, agreed), others, &mut bills.postings, cycle));
    for own in given_back.into_iter().filter(|own| !own.amount.is_zero()) {
        bills.payers.entry(own.payer).or_default();
    }
    bills.postings.retain(|_, amount| !amount.is_zero());
    let with_usage = used.iter().filter(|used| !used.sum.is_zero());
    let with_lines = bills.lines.iter().map(|line| &line.payer);
    for payer in with_usage.map(|used| &used.member.payer).chain(with_lines) {
        bills.payers.entry(payer.clone()).or_default();
    }
    if let Some(payer) = settled_on.filter(|_| bills.payers.is_empty()) {
        bills.payers.entry(payer).or_default();
    }
    for (payer, (total, payable)) in &mut bills.payers {
        *total = bills.lines.iter().filter(|line| line.payer == *payer).map(|line| &line.amount).total();

        // The last digits of fractions must not decide a tie.
        let mut exact = total.clone();
        if let Some(kept) = reliable_decimals(catalogue, bills.lines.iter().filter(|line| line.payer == *payer)) {
            let tax: Exact = taxes.iter().filter(|(taxed, _)| taxed == payer).map(|(_, tax)| tax).total();
            exact = rounded(&(exact - &tax), decimals(catalogue).max(kept)) + tax;
        }
        let purchases = bills.postings.iter().filter(|(name, _)| name.starts_with("purchase/"));
        let sold = |line: &&Line| line.payer == *payer && purchases.clone().any(|(name, _)| name[9..] == line.sku);
        let sold = bills.lines.iter().filter(sold).map(|line| &line.amount).total();
        let [invoiced, paid] = invoiced(whose.drawn, payer, &sold);
        exact -= invoiced;
        *payable = payable_of(catalogue, &exact) + &paid;
        if let Some(exchange) = exchange(payer) {
            *payable = exchange.with_taxes(catalogue, &exact, (payer, &taxes)) + paid;
            bills.exchanges.insert(payer.clone(), exchange);
        }
    }
    bills
}

/// A series of a meter that makes more of its records than a sum; nothing where it has none in the cycle, or where it
/// cannot be charged, which the bills then say.
fn of_records(
    bills: &mut Bills,
    (member, skus): (Member, &[Value]),
    meter: Value,
    series: &Series,
    records: &[Record],
    (span, known): (Span, i64),
) -> Option<PricedUse> {
    let times: Vec<(i64, i64)> = member.times.iter().map(|(from, until)| (*from, known.min(*until))).collect();
    let kept: Vec<Record> = records.iter().filter(|record| span.holds(record)).cloned().collect();
    if kept.is_empty() && !carries(&meter) {
        return None;
    }

    // Usage without a SKU or a valid measure is reported as unpriced.
    let sku = skus.iter().find(|sku| selects(&sku["match"], series));
    let mut refuse = |why: &'static str, counted: Exact| {
        bills.unpriced.push((series.clone(), why, counted));
        bills.payers.entry(member.payer.clone()).or_default();
    };
    let measure = match measure(&meter, records, span, &times) {
        Ok(measure) => measure,
        Err((why, counted)) => {
            refuse(if sku.is_none() { "no_sku" } else { why }, counted);
            return None;
        }
    };
    let counted = &measure.alone / divisor(&meter, span);
    let shown = rounded(&counted, scale_of(&meter));
    if sku.is_none() && !shown.is_zero() {
        refuse("no_sku", shown);
    }

    // The records are counted by hour.
    let of_hour = |(minute, value): &(i64, Exact)| (minute / 60, value.clone());
    let mut records: BTreeMap<i64, u64> = BTreeMap::new();
    for record in &kept {
        let minute = super::measure::bucket_of(&meter, record.start - span.start);
        *records.entry(minute / 60).or_default() += 1;
    }

    // Waivers ask when it was used; pools only where hours can be told apart.
    let buckets = &measure.buckets;
    let (lots, counters) = match aggregation(&meter) {
        "maximum" => (buckets.iter().map(of_hour).collect(), buckets.clone()),
        "percentile_95" => (vec![(0, measure.sum.clone())], netted(buckets.clone())),
        _ => (vec![(0, measure.sum.clone())], vec![(0, measure.sum.clone())]),
    };

    Some(PricedUse {
        series: series.clone(),
        member,
        group: None,
        subscribed: false,
        taken: Vec::new(),
        sku: sku.cloned().unwrap_or_default(),
        meter,
        kept,
        sum: measure.sum.clone(),
        measure,
        counted,
        quantity: whole(0),
        units: whole(0),
        lots,
        counters,
        converted: Vec::new(),
        bought: Vec::new(),
        records: records.into_iter().collect(),
    })
}

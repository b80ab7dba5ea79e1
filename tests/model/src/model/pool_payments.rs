//! How the pools of a contract year were paid, cycle by cycle, and what of that comes back once the year costs less
//! (docs/pricing/rules/tiers-and-pools.md).

use std::collections::BTreeMap;

use serde_json::Value;

use super::balance::{drawn_for_pool, of_months, payment_of};
use super::calendar::{Cycle, months};
use super::draft::Draft;
use super::exact::{Exact, Total as _, rounded, whole};
use super::line::Line;
use super::paid_terms::note_terms;
use super::pool::{is_yearly, parts};
use super::returned::{ReturnedPart, shown};
use super::rounding::SCALE;
use super::series::{Member, list, text};
use super::subscriptions::{payments_of, standing_for};
use super::tallies::Tallies;

/// What is taken back of what a payer was charged for a cycle.
pub struct TakenBack {
    pub price: String,
    /// `year_to_date` or `minimum`.
    pub origin: &'static str,
    /// The balance of what he was charged, what that came to before, and what of it is taken back.
    pub billed: String,
    pub charged: Exact,
    pub amount: Exact,
}

/// Takes up to an amount back of what earlier cycles were charged, of each by what that was.
pub fn take(
    billed: &mut BTreeMap<String, Exact>,
    amount: &Exact,
    (price, origin): (&Value, &'static str),
) -> Vec<TakenBack> {
    let weights: Vec<Exact> = billed.values().cloned().collect();
    let amount = amount.clone().min(weights.iter().total());
    if amount <= whole(0) {
        return Vec::new();
    }
    let taken = billed.iter_mut().zip(parts(&amount, &weights)).filter(|(_, part)| !part.is_zero());
    let taken = taken.map(|((name, left), amount)| {
        let (price, billed, charged) = (text(&price["id"], "").to_owned(), name.clone(), left.clone());
        *left -= &amount;
        TakenBack { price, origin, billed, charged, amount }
    });
    taken.collect()
}

/// Shares of what was paid for what is taken back; the lines that say what it had been charged; and what is left of the
/// charges. `known`: what bills of earlier cycles posted.
pub fn returned_parts(
    catalogue: &Value,
    taken_back: Vec<TakenBack>,
    known: &BTreeMap<String, Exact>,
    member: &dyn Fn(&str) -> Member,
    tallies: &mut Tallies,
) -> (Vec<ReturnedPart>, Vec<Line>, BTreeMap<String, Exact>) {
    let (mut all, mut lines, mut postings) = (Vec::new(), Vec::new(), BTreeMap::new());
    let mut left = known.clone();
    for TakenBack { price, origin, billed, charged, amount } in taken_back {
        let [_, _, period, payer] = billed.split('/').collect::<Vec<_>>()[..] else { panic!("{billed}") };
        let sku = list(catalogue, "skus").iter().find(|sku| sku["price"] == *price).expect("somebody paid for one");
        let stands = standing_for(catalogue, sku, payer, member(payer));
        let line = |origin: &str, amount: Exact| Line {
            payer: payer.to_owned(),
            series: stands.series.clone(),
            sku: text(&sku["id"], "").to_owned(),
            group: None,
            is_returned: true,
            origin: origin.to_owned(),
            of: None,
            ladder: None,
            rate: whole(0),
            quantity: whole(0),
            amount,
        };
        let listed = shown(catalogue, -amount.clone());
        lines.extend([line(origin, listed.clone()), line("as_paid", -listed)]);
        *postings.entry(billed.clone()).or_insert_with(|| whole(0)) -= &amount;

        // Private rates had taken off what the list takes off now.
        let repriced = billed.replacen("pool_billed", "pool_repriced", 1);
        let off = left.entry(repriced.clone()).or_insert_with(|| whole(0));
        let of_list = amount.clone().min(off.clone());
        let (charged, amount) = (charged - &*off, &amount - &of_list);
        *off -= &of_list;
        *postings.entry(repriced).or_insert_with(|| whole(0)) -= of_list;

        if charged > whole(0) {
            tallies.take_back(known, (&price, &billed), &(&amount / &charged));
        }
        let whose = format!("/{period}/{payer}");
        let is_payment = |name: &str| payment_of(name) == Some(&*price) && name.ends_with(&whose);
        let paid = left.iter_mut().filter(|(name, paid)| is_payment(name) && **paid > whole(0));
        for (balance, paid) in paid {
            let share = if charged > whole(0) { rounded(&(&*paid * &amount / &charged), SCALE) } else { whole(0) };
            let amount = -shown(catalogue, -share);
            *paid -= &amount;
            all.push(ReturnedPart {
                payer: payer.to_owned(),
                series: stands.series.clone(),
                sku: text(&sku["id"], "").to_owned(),
                group: None,
                origin: "as_paid".to_owned(),
                of: price.clone(),
                balance: balance.clone(),
                amount,
            });
        }
    }
    (all, lines, postings)
}

/// The price of a SKU, where its pools last a year.
fn yearly_price<'a>(catalogue: &'a Value, sku: &str) -> Option<&'a str> {
    let sku = list(catalogue, "skus").iter().find(|own| own["id"] == sku)?;
    let price = list(catalogue, "prices").iter().find(|own| own["id"] == sku["price"] && is_yearly(own))?;
    price["id"].as_str()
}

/// Whether a price made a line, and no clause or fee.
fn is_charge(line: &Line) -> bool {
    !line.is_returned && !line.origin.starts_with("clause:") && !line.origin.starts_with("fee:")
}

/// Notes what a cycle was charged for pools of the year that `begins`, and how that was paid: without a contract in
/// money, as charged.
pub fn note_charges(catalogue: &Value, lines: &[Line], (begins, cycle): (Cycle, &str)) -> BTreeMap<String, Exact> {
    let mut postings: BTreeMap<String, Exact> = BTreeMap::new();
    for line in lines.iter().filter(|line| is_charge(line)) {
        let Some(price) = yearly_price(catalogue, &line.sku) else { continue };
        for kind in ["pool_billed", "pool_paid"] {
            let name = format!("{}/{}", of_months(kind, price, months(cycle), begins + 12), line.payer);
            *postings.entry(name).or_insert_with(|| whole(0)) += &line.amount;
        }
    }
    postings.retain(|_, amount| *amount > whole(0));
    postings
}

/// The same under a contract: what discounts left, in money and by each balance.
pub fn note_payments(draft: &mut Draft<'_>, begins: Cycle) {
    // Usage at annual prices is grouped by payer and price.
    let mut pools: BTreeMap<(String, String), Vec<usize>> = BTreeMap::new();
    for (at, item) in draft.items.iter().enumerate().filter(|(_, item)| item.is_usage && !item.is_returned) {
        if let Some(price) = yearly_price(draft.catalogue, &item.sku) {
            pools.entry((item.member.payer.clone(), price.to_owned())).or_default().push(at);
        }
    }

    for ((payer, price), items) in pools {
        let charged = items.iter().flat_map(|item| draft.lines_of(*item)).filter(|line| is_charge(line));
        let charged: Exact = charged.map(|line| &line.amount).total();
        if charged <= whole(0) {
            continue;
        }

        // Payments are summed by source: money, a credit or a prepayment.
        let name = |kind: &str, of: &str| format!("{}/{payer}", of_months(kind, of, months(draft.cycle), begins + 12));
        let (billed, in_money) = (name("pool_billed", &price), name("pool_paid", &price));
        let mut paid: BTreeMap<String, Exact> = BTreeMap::new();
        for item in &items {
            for (by, amount) in payments_of(draft, *item) {
                let balance = match by {
                    None => in_money.clone(),
                    Some(by) => drawn_for_pool(&price, &by, (months(draft.cycle), begins + 12), &payer),
                };
                *paid.entry(balance).or_insert_with(|| whole(0)) += amount;
            }
        }

        // The postings let a later cycle of the year return the charge the way it was paid.
        draft.post(&billed, charged.clone());
        for (tally, amount) in draft.tallies.of(&items) {
            draft.post(&name("tally", &format!("{price}%2F{tally}%2Fpool")), amount);
        }
        let lines = items.iter().flat_map(|item| draft.lines_of(*item));
        let off: Exact = lines.filter(|line| draft.is_by(line, &["private_rate"])).map(|line| &line.amount).total();
        draft.post(&name("pool_repriced", &price), if off > whole(0) { charged } else { -off });
        for (balance, amount) in paid.into_iter().filter(|(_, amount)| *amount > whole(0)) {
            let is_money = balance == in_money;
            draft.post(&balance, amount);
            if is_money {
                let exchange = (draft.exchange)(&payer);
                note_terms(draft, &items, &balance, exchange.as_ref());
            }
        }
    }
}

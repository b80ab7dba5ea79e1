//! To what and when amounts are rounded (docs/pricing/rules/rounding.md).

use std::collections::BTreeMap;

use serde_json::Value;

use super::exact::{Exact, Total as _, rounded, rounded_by, ten_to, whole};
use super::line::Line;
use super::series::{Series, list, number, selects, text, without_attributes};

/// Decimals of every amount and quantity.
pub const SCALE: i32 = 12;

/// Decimals that amounts are rounded to: the currency's own unless the catalogue says otherwise.
pub fn decimals(catalogue: &Value) -> i32 {
    let own = || minor_unit(text(&catalogue["currency"], ""));
    catalogue["rounding"]["decimals"].as_i64().map_or_else(own, |decimals| decimals as i32)
}

/// Decimals of a currency's minor unit (ISO 4217), of those that are drawn.
pub fn minor_unit(currency: &str) -> i32 {
    match currency {
        "JPY" => 0,
        "KWD" => 3,
        "USD" | "EUR" => 2,
        other => panic!("nobody draws {other}"),
    }
}

/// An amount as it can be paid.
pub fn payable_of(catalogue: &Value, amount: &Exact) -> Exact {
    rounded_by(amount, decimals(catalogue), text(&catalogue["rounding"]["mode"], "half_up"))
}

/// The reliable decimals of a sum of lines, if it has a fee, a prorated tier or converted units with more than 10.
pub fn reliable_decimals<'l>(catalogue: &Value, lines: impl Iterator<Item = &'l Line>) -> Option<i32> {
    let is_fraction = |number: &Exact| rounded(number, 10) != *number;
    let of_line = |line: &Line| {
        if line.origin.starts_with("fee:") {
            return is_fraction(&line.amount).then_some(9);
        }
        line.origin.parse::<u32>().ok()?;
        let sku = list(catalogue, "skus").iter().find(|sku| sku["id"] == line.sku)?;
        if list(catalogue, "prices").iter().any(|price| price["id"] == sku["price"] && price["prorate"] == "ladder") {
            return is_fraction(&line.amount).then_some(9);
        }
        let meter = list(catalogue, "meters").iter().find(|meter| selects(meter, &without_attributes(&line.series)));
        let is_converted = number(&sku["convert"]["divide"], "1") != whole(1)
            || sku["convert"]["by_hours_of_cycle"] == true
            || meter.is_some_and(|meter| meter["aggregation"] == "time_weighted");
        let lost = (2..6).filter(|digits| line.rate > ten_to(*digits)).count() as i32;
        (is_converted && (is_fraction(&line.amount) || is_fraction(&line.quantity))).then_some(9 - lost)
    };
    lines.filter_map(of_line).min()
}

/// The exact and the rounded amount that invoices of prepayments have for a `name`, if at least that is `charged`.
pub fn invoiced(drawn: &BTreeMap<String, Exact>, name: &str, charged: &Exact) -> [Exact; 2] {
    let amounts = ["exact", "rounded"].map(|field| drawn.get(&format!("{field} {name}")).cloned().unwrap_or_default());
    if amounts[0] <= *charged { amounts } else { Default::default() }
}

/// Whether every charge and every derived line is rounded, not only the payable.
pub fn is_by_line(catalogue: &Value) -> bool {
    text(&catalogue["rounding"]["at"], "total") == "line"
}

/// With `round: line` a charge is rounded as a whole, then what each series pays of it, then the lines of that; ties by
/// account, SKU, series, then tier.
pub fn round_together(catalogue: &Value, lines: &mut [Line]) {
    if !is_by_line(catalogue) {
        return;
    }
    let mut whose: BTreeMap<(String, String, Series, Option<String>), Vec<usize>> = BTreeMap::new();
    for (at, line) in lines.iter().enumerate() {
        let item = (line.series.account.clone(), line.sku.clone(), line.series.clone(), line.group.clone());
        whose.entry(item).or_default().push(at);
    }
    let paid: Vec<Exact> = whose.values().map(|own| own.iter().map(|at| &lines[*at].amount).total()).collect();
    let kept = reliable_decimals(catalogue, lines.iter()).unwrap_or(SCALE).max(decimals(catalogue));
    let total = payable_of(catalogue, &rounded(&paid.iter().total(), kept));
    for (own, part) in whose.into_values().zip(brought_to(&total, &paid, decimals(catalogue))) {
        let amounts: Vec<Exact> = own.iter().map(|at| lines[*at].amount.clone()).collect();
        for (at, part) in own.into_iter().zip(brought_to(&part, &amounts, decimals(catalogue))) {
            lines[at].amount = part;
        }
    }
}

/// Amounts rounded down, then steps more for the largest remainders until they come to the total.
fn brought_to(total: &Exact, amounts: &[Exact], decimals: i32) -> Vec<Exact> {
    let mut parts: Vec<Exact> = amounts.iter().map(|amount| rounded_by(amount, decimals, "floor")).collect();
    let step = ten_to(-decimals);
    let mut order: Vec<usize> = (0..parts.len()).collect();
    order.sort_by_key(|at| (&parts[*at] - &amounts[*at], *at));
    let mut order = order.into_iter();
    while parts.iter().total() < *total {
        parts[order.next().expect("no part is more than a step short")] += &step;
    }
    parts
}

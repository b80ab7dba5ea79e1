//! Worked examples. The first two follow AWS's user guides for Savings Plans and for EC2.

use reckoner_model::model::exact::{self, Exact, Total as _, exact};
use reckoner_rating::body::bill::{BillBody, LineKind};
use serde_json::json;

use super::family::{Family, Reservation, covered_units, sum_of, twelfths};

const PLAN_RATES: [(&str, &str); 6] = [
    ("r5", "0.70"),
    ("vcpu", "0.03"),
    ("memory", "0.003"),
    ("m5", "8.20"),
    ("seconds", "0.00001275"),
    ("requests", "0.20"),
];

fn compute() -> Family {
    let rates = ["1", "0.04", "0.004", "10", "0.000015", "0.20"];
    Family::at(&Vec::from_iter(PLAN_RATES.iter().zip(rates).map(|((sku, _), rate)| (*sku, rate))))
}

fn on_demand(family: &Family) -> String {
    exact::text(&sum_of(&family.bills(), &[LineKind::Usage, LineKind::Covered]))
}

fn total(bills: &[BillBody]) -> String {
    exact::text(&twelfths(bills.iter().map(|bill| bill.total.0).sum()))
}

fn covered(bills: &[BillBody]) -> Vec<String> {
    covered_units(bills).iter().map(|(key, units)| format!("{} {}", key.join(" "), exact::text(units))).collect()
}

#[test]
fn savings_plans_cover_the_highest_saving_first() {
    let quantities = ["4", "400", "1600", "1", "1500000", "1"];
    let usage = Vec::from_iter(PLAN_RATES.iter().zip(quantities).map(|((sku, _), quantity)| ("a", *sku, quantity)));
    let family = compute().using(37, &usage);
    assert_eq!(on_demand(&family), "59.1");

    let plan = |per_hour| Reservation { priority: 1, ..Reservation::spend("compute", per_hour, &PLAN_RATES) };
    let cases = [
        (vec![plan("50")], "0", "2.875"),
        (vec![plan("2")], "56.242857142857", "0"),
        (vec![plan("19.60")], "32.7", "0"),
        (vec![plan("18.20"), Reservation::capacity("instances", "2", &[("r5", "1")])], "32.7", "0"),
        (vec![plan("16.80"), Reservation::spend("instances", "3", &[("r5", "0.60")])], "32.7", "0.6"),
    ];
    for (reservations, left, unused) in cases {
        // The same hour within a long term, and as the whole term.
        let one_hour = reservations.iter().map(|reserved| Reservation { from: 37, to: Some(38), ..reserved.clone() });
        let (long, short) = (family.with(reservations.clone()), family.with(one_hour));
        assert_eq!([on_demand(&long), on_demand(&short)], [left, left]);

        let bills = short.bills();
        let lines = bills[0].lines.iter().filter(|line| line.kind() == LineKind::Covered);
        let used = lines.map(|line| twelfths(line.quantity.unwrap().0) * exact(&line.rate.unwrap().to_string()));
        let budget = reservations.iter().map(|reserved| exact(&reserved.per_hour)).total();
        assert_eq!(exact::rounded(&(budget - used.total()), 9), exact(unused));
        let fees: Exact = reservations.iter().map(|reserved| exact(&reserved.hourly_fee)).total();
        assert_eq!(sum_of(&bills, &[LineKind::Fee]), fees);
    }
}

#[test]
fn reserved_capacity_covers_other_sizes_and_accounts() {
    let sizes = [("large", "4"), ("xlarge", "8"), ("2xlarge", "16")];
    let family = Family::at(&[("large", "0.1"), ("xlarge", "0.2"), ("2xlarge", "0.4")]);
    let regional = |per_hour| Reservation { priority: 1, ..Reservation::capacity("regional", per_hour, &sizes) };

    let half = family.with([regional("4")]).using(0, &[("a", "xlarge", "1")]);
    assert_eq!(covered(&half.bills()), ["regional a xlarge 0.5"]);
    let smallest_first = family.with([regional("16")]).using(0, &[("a", "large", "2"), ("a", "xlarge", "2")]);
    assert_eq!(covered(&smallest_first.bills()), ["regional a large 2", "regional a xlarge 1"]);

    let zonal = Reservation { owner: "c", ..Reservation::capacity("zonal", "1", &[("large", "1")]) };
    let both = family.with([regional("4"), zonal]).using(0, &[("a", "large", "1"), ("b", "large", "1")]);
    assert_eq!(covered(&both.bills()), ["regional b large 1", "zonal a large 1"]);
}

#[test]
fn sharing_decides_who_follows_the_owner() {
    let usage = [("a", "m5", "1"), ("b", "vcpu", "100"), ("c", "r5", "10")];
    let family = compute().with([Reservation::spend("compute", "15.20", &PLAN_RATES)]).using(0, &usage);
    let under = |mode| on_demand(&Family { mode: Some(mode), ..family.clone() });
    assert_eq!(["open", "prioritized", "restricted"].map(under), ["4", "4.285714285714", "10"]);
    assert_eq!(on_demand(&Family { off: vec!["a"], ..family }), "14");
}

#[test]
fn capacity_applies_before_a_savings_plan() {
    let capacity =
        Reservation { seats: 8, hourly_fee: "2.50".into(), ..Reservation::capacity("gpus", "1", &[("h100", "1")]) };
    let plan = Reservation::spend("plan", "28", &[("h100", "2.80"), ("a100", "1.60")]);
    let until = |to| [&capacity, &plan].map(|reserved| Reservation { from: 9, to: Some(to), ..reserved.clone() });
    let family = Family { off: vec!["c"], ..Family::at(&[("h100", "4"), ("a100", "2")]) }
        .using(9, &[("a", "h100", "6"), ("b", "h100", "8"), ("b", "a100", "10"), ("c", "h100", "4")]);

    let first_hour = family.with(until(10)).bills();
    assert_eq!(covered(&first_hour), ["gpus a h100 6", "gpus b h100 2", "plan b a100 7", "plan b h100 6"]);
    assert_eq!(total(&first_hour), "70");
    assert_eq!(total(&family.with(until(11)).using(10, &[("a", "h100", "4"), ("c", "h100", "4")]).bills()), "134");
}

#[test]
fn a_discount_and_a_minimum_count_the_fee_once() {
    let plan = Reservation { to: Some(1), ..Reservation::spend("plan", "0.70", &PLAN_RATES) };
    let family = compute().with([plan]).using(0, &[("a", "r5", "1")]);
    let with = |clause| total(&Family { clauses: vec![clause], ..family.clone() }.bills());
    assert_eq!(with(json!({ "id": "edp", "mechanism": "percent", "kind": "cross_service", "percent": "10" })), "0.63");
    assert_eq!(
        with(json!({ "id": "floor", "mechanism": "minimum", "amount": "5", "payer": "acme", "counts_fees": true })),
        "5"
    );
}

#[test]
fn usage_that_is_cheaper_on_demand_is_not_covered() {
    let rate = json!({ "id": "rate", "mechanism": "private_rate", "scope": { "sku": "r5" }, "rate": "0.60" });
    let family = Family { clauses: vec![rate], ..compute().with([Reservation::spend("plan", "9", &PLAN_RATES)]) };
    assert_eq!(covered(&family.using(0, &[("a", "r5", "1"), ("a", "m5", "1")]).bills()), ["plan a m5 1"]);
}

#[test]
fn an_hour_that_a_clock_change_repeats_has_two_budgets() {
    // Berlin has 02:00 twice on 25 October, from 00:00 and from 01:00 UTC.
    let (repeated, plan) = ((30 + 24) * 24, Reservation::spend("plan", "0.70", &PLAN_RATES));
    let offsets = [("2026-03-29T01:00:00Z", "+02:00"), ("2026-10-25T01:00:00Z", "+01:00")];
    let offsets = offsets.map(|(from, offset)| json!({ "from": from, "offset": offset })).to_vec();
    let mut family = Family { offsets, ..compute().with([plan]) };
    for hour in repeated - 1..repeated + 3 {
        family = family.using(hour, &[("a", "r5", "3")]);
    }
    assert_eq!(covered(&family.bills_after("2026-10", &[]).unwrap()), ["plan a r5 4"]);
}

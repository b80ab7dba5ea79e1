//! Tests the burn-down, the early end and the explanation of a shortfall on rated bills. Every unit costs 1.00, and the
//! contract year starts in September 2024.

use std::collections::BTreeMap;

use reckoner_core::base::money::Money;
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_terms::contract::Contract;
use serde_json::{Value, json};

use super::burn_down::burn_downs;
use super::early_end::end_charges;
use crate::body::bill::{BillBody, LineKind, postings};
use crate::body::explain::explain;
use crate::case::Case;
use crate::fold::fold;
use crate::input::{Counter, FoldInput};
use crate::invoicing::cycle::post;

/// A customer whose cycles are billed one after the other.
struct Customer {
    case: Case,
    cycle: CycleId,
    later: Vec<Contract>,
    rules: Rules,
}

fn case() -> Case {
    Case::new(json!({
        "meters": [{"id": "own", "service": "own", "usage_type": "units"},
            {"id": "market", "service": "market", "usage_type": "units"}],
        "skus": [{"id": "own", "match": {"service": "own"}, "unit": "units", "rate": "1"},
            {"id": "market", "match": {"service": "market"}, "unit": "units", "rate": "1"}],
    }))
}

fn commitment(years: &[&str], more: Value) -> Value {
    let mut clause = json!({"id": "edp", "mechanism": "commitment", "years": years, "on_end": "term",
        "counts_fees": true, "marketplace": {"service": "market"}});
    more.as_object().unwrap().iter().for_each(|(key, value)| clause[key] = value.clone());
    clause
}

fn three_years(more: Value) -> Value {
    commitment(&["1000000", "1500000", "2000000"], more)
}

impl Customer {
    fn new(clauses: Value) -> Customer {
        let (case, cycle) = (case().clauses(clauses), "2024-09".parse().unwrap());
        Customer { case, cycle, later: Vec::new(), rules: Rules::NEWEST }
    }

    /// Sets the usage of the running cycle.
    fn uses(&mut self, direct: u32, marketplace: u32) -> &mut Customer {
        let rows = [format!("a own units - {direct}"), format!("a market units - {marketplace}")];
        self.case.usage = case().usage(&[&rows[0], &rows[1]]).usage;
        self
    }

    /// Bills some cycles with the same usage.
    fn bills(&mut self, cycles: u32, direct: u32, marketplace: u32) -> &mut Customer {
        for _ in 0..cycles {
            for posting in postings(&self.uses(direct, marketplace).estimate()) {
                post(&mut self.case.balances, &posting.balance, posting.amount);
            }
            self.cycle = self.cycle.next();
        }
        self.uses(0, 0)
    }

    fn input(&self) -> FoldInput<'_> {
        let Case { hierarchy, catalogue, contract, usage, balances, .. } = &self.case;
        let counters = usage.iter().map(|(series, bucket, quantity)| {
            let meter = catalogue.meter_by_id(&series.service).unwrap();
            let value = quantity.0 / 10_i128.pow(12 - catalogue.meter(meter).scale);
            Counter { series, meter, bucket: *bucket, value, records: 1, observations: &[], days: &[] }
        });
        FoldInput {
            hierarchy,
            cycle: self.cycle,
            rules: self.rules,
            catalogue,
            contract: contract.as_ref(),
            counters: counters.collect(),
            balances: balances.clone(),
            drawn_later: BTreeMap::new(),
            year_terms: &[],
            interim: false,
            until: Timestamp(i64::MAX),
            without_history: false,
            own_shortfalls: true,
            keeps_draws: false,
            overdrafts: Default::default(),
            settled: BTreeMap::new(),
            drawn: BTreeMap::new(),
            credited: Default::default(),
        }
    }

    fn estimate(&self) -> Vec<BillBody> {
        fold(&self.input()).unwrap()
    }

    /// Compares `months | counted remaining | forecast shortfall | monthly remaining-years` of its only commitment.
    #[track_caller]
    fn check(&self, today: &str, expected: &str) {
        let now = format!("{today}T09:00:00Z").parse().unwrap();
        let all = burn_downs(&self.input(), &self.estimate(), &self.later, now).unwrap();
        let [year] = &all[..] else { panic!("{all:?}") };
        let forecast =
            year.forecast.map_or("none".to_owned(), |floor| format!("{} {}", floor.counted, floor.true_up()));
        let (months, counted, gap) = (year.cycles_left, year.floor.counted, year.floor.gap());
        let found =
            format!("{months} | {counted} {gap} | {forecast} | {} {}", year.monthly_needed, year.remaining_years);
        assert_eq!(found, expected);
    }

    /// The shortfall and the remaining years that an end on a day makes due.
    fn ends(&mut self, day: &str) -> Vec<String> {
        let continuing = self.estimate();
        self.case.hierarchy.ends_on = Some(format!("{day}T00:00:00Z").parse().unwrap());
        let charges = end_charges(&self.estimate(), &continuing);
        charges.values().map(|charge| format!("{} {}", charge.shortfall, charge.remaining_years)).collect()
    }

    fn explanations(&self, kind: LineKind) -> Vec<String> {
        let bill = &self.estimate()[0];
        let lines = bill.lines.iter().filter(|line| line.kind() == kind && line.amount != Money::ZERO);
        let sentence = |id| explain(bill, id).unwrap().steps.remove(0).text;
        let after_amount =
            |text: String| text.split_once("USD: ").unwrap().1.split(" (contract").next().unwrap().into();
        lines.map(|line| after_amount(sentence(line.id))).collect()
    }
}

#[test]
fn four_months_forecast_the_year() {
    let mut customer = Customer::new(json!([commitment(&["1200000"], json!({}))]));
    customer.bills(4, 60_000, 40_000).check("2025-01-01", "8 | 400000 800000 | 1020000 180000 | 82500 0");
    customer.uses(30_000, 20_000).check("2025-01-16", "8 | 450000 750000 | 1020000 180000 | 82500 0");
    // Only 31 January is left of an idle month: 60,000 / 31 more.
    customer.uses(0, 0).check("2025-01-31", "8 | 400000 800000 | 961935.483870967742 238064.516129032258 | 82500 0");
    // 200,000 this month leave (900,000 - 440,000) / 7 for each of the others.
    customer.uses(200_000, 0).check("2025-01-16", "8 | 600000 600000 | 1160000 40000 | 65714.29 0");
    customer.uses(700_000, 0).check("2025-01-16", "8 | 1100000 100000 | 1660000 0 | 0 0");
}

#[test]
fn a_monthly_minimum_is_not_extrapolated_by_days() {
    let minimum = json!({"id": "least", "mechanism": "minimum", "amount": "50000", "per": "customer"});
    let mut customer = Customer::new(json!([commitment(&["1200000"], json!({})), minimum]));
    customer.uses(10, 0).check("2024-09-03", "12 | 50000 1150000 | none | 100000 0");
    // (1,200,000 - 50,000) / 11.
    customer.bills(1, 10, 0).uses(10, 0).check("2024-10-03", "11 | 100000 1100000 | 600000 600000 | 104545.46 0");
}

#[test]
fn a_rollover_lowers_this_shortfall_and_raises_the_next_year() {
    let mut customer = Customer::new(json!([three_years(json!({"rollover": "0.10"}))]));
    // Of the missing 160,000, 100,000 move. (900,000 - 420,000) / 6 avoid the rest.
    customer.bills(6, 70_000, 0).check("2025-03-01", "6 | 420000 580000 | 840000 60000 | 80000 0");
    // Year 2 is 1,600,000, of which 150,000 can move: (1,450,000 - 200,000) / 10.
    customer.bills(6, 70_000, 0).bills(2, 100_000, 0);
    customer.check("2025-11-01", "10 | 200000 1400000 | 1200000 250000 | 125000 0");
}

#[test]
fn a_renewal_takes_over_the_unspent_year() {
    let renewal = json!({"id": "new", "mechanism": "commitment", "years": ["3000000"], "effective": "2025-06",
        "replaces": "edp"});
    let mut customer = Customer::new(json!([three_years(json!({"until": "2025-06"})), renewal]));
    customer.bills(7, 100_000, 0).check("2025-04-01", "2 | 700000 300000 | 900000 0 | 0 0");
    customer.bills(2, 0, 0).uses(5_000, 0).check("2025-06-03", "12 | 5000 3295000 | none | 275000 0");
}

#[test]
fn a_known_end_shortens_the_year() {
    let ending = |on_end| json!([three_years(json!({"until": "2025-06", "on_end": on_end, "rollover": "0.10"}))]);
    let expected = "3 | 420000 580000 | 630000 370000 | 193333.34 3500000";
    let mut customer = Customer::new(ending("term"));
    customer.bills(6, 70_000, 0).check("2025-03-01", expected);
    // The shortfall on the last estimate is no spend.
    customer
        .bills(2, 70_000, 0)
        .uses(70_000, 0)
        .check("2025-05-31", "1 | 630000 370000 | 630000 370000 | 440000 3500000");

    // 9 / 12 of the year are 750,000.
    Customer::new(ending("elapsed"))
        .bills(6, 70_000, 0)
        .check("2025-03-01", "3 | 420000 330000 | 630000 120000 | 110000 0");

    let mut amended = Customer::new(json!([three_years(json!({}))]));
    amended.later = vec![Contract { effective: "2025-05".parse().unwrap(), ..customer.case.contract.unwrap() }];
    amended.bills(6, 70_000, 0).check("2025-03-01", expected);
}

#[test]
fn an_early_end_makes_the_rest_of_the_term_due() {
    for (on_end, cycles, day, expected) in [
        ("term", 8, "2025-06-01", &["300000 3500000"][..]),
        ("year", 8, "2025-06-01", &["300000 0"]),
        ("elapsed", 8, "2025-06-01", &["50000 0"]),
        ("term", 11, "2025-09-01", &["300000 3500000"]),
        // The year's ordinary shortfall is due anyway.
        ("year", 11, "2025-09-01", &[]),
    ] {
        let mut customer = Customer::new(json!([three_years(json!({"on_end": on_end}))]));
        assert_eq!(customer.bills(cycles, 0, 0).uses(700_000, 0).ends(day), expected, "{on_end} {day}");
    }
}

#[test]
fn a_shortfall_is_explained_with_its_arithmetic() {
    let mut customer = Customer::new(json!([three_years(json!({"rollover": "0.10"}))]));
    assert_eq!(
        customer.bills(11, 50_000, 30_000).uses(50_000, 0).explanations(LineKind::Shortfall),
        ["clause edp charges the shortfall of the contract year from 2024-09 to 2025-08: commitment 1000000.00 \
          - spend 600000.00 - marketplace spend 250000.00 - rolled over 100000.00 = shortfall 50000.00 USD"]
    );
    customer.bills(1, 50_000, 0).uses(400_000, 0).ends("2025-10-01");
    assert_eq!(
        customer.explanations(LineKind::Shortfall),
        [
            "clause edp charges the shortfall of the contract year from 2025-09 to 2025-09: commitment 1500000.00 + \
             carried in 100000.00 - spend 400000.00 = shortfall 1200000.00 USD",
            "clause edp \"edp, remaining years\" ends early and charges the contract years from 2026-09 to 2027-08: \
             commitment 2000000.00 = remaining years 2000000.00 USD"
        ]
    );
}

#[test]
fn an_older_bill_keeps_its_explanation() {
    let mut customer = Customer::new(json!([{"id": "edp", "mechanism": "commitment", "years": ["1000"]}]));
    customer.rules = Rules::of(3);
    assert_eq!(
        customer.bills(11, 50, 0).uses(50, 0).explanations(LineKind::Shortfall),
        ["clause edp charges what is missing of the year's commitment, of which 600.00 USD was met"]
    );
}

#[test]
fn a_discount_names_the_true_up_that_it_reduces() {
    let mut customer = Customer::new(json!([
        {"id": "reserved", "mechanism": "usage_commitment", "amount": "1000", "true_up": true,
            "discount_true_up": true},
        commitment(&["1"], json!({"percent": "10"})),
    ]));
    assert_eq!(
        customer.uses(400, 0).explanations(LineKind::Discount)[1],
        "clause edp takes 10 percent off 600.00 USD of the true-up of reserved, as it would off the missing usage"
    );
}

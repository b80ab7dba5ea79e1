//! Documents that are rounded one by one add up to the cent.

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{Rng, SeedableRng};
use reckoner_core::base::money::Money;
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::pricing::catalogue::Catalogue;
use serde_json::{Value, json};

use crate::customer::Customer;
use crate::documents::{catalogue, dollars, read, vat};
use crate::stories::{ALL, check};
use crate::years::for_seeds;

fn rounding_by(rounding: Value, clauses: &[Value]) -> Customer {
    let mut prices = catalogue();
    prices["rounding"] = rounding;
    Customer::under(Catalogue::compile(&read(&prices)).unwrap().into(), MACHINE_VERSION, clauses)
}

fn random_customer(random: &mut SmallRng) -> Customer {
    let mut pick = |choices: &[&'static str]| *choices.choose(random).unwrap();
    let mut rounding = json!({
        "mode": pick(&["half_up", "half_even", "up", "down", "ceil", "floor"]),
        "at": pick(&["total", "total", "line"]),
        "tax": pick(&["per_rate", "per_service"]),
    });
    let mut clauses = vec![vat(pick(&["19", "8.875", "0"]))];
    clauses[0]["included"] = json!(random.random_ratio(1, 5));
    clauses.extend(random.random_ratio(1, 3).then(dollars));
    if random.random_ratio(1, 6) {
        rounding["decimals"] = json!(0);
    }
    rounding_by(rounding, &clauses)
}

#[test]
fn top_ups_keep_the_tax_that_their_prices_include() {
    // Each top-up includes 1.60 of tax, and both together 3.21.
    let mut tax = vat("19");
    tax["included"] = json!(true);
    let mut acme = rounding_by(json!({ "tax": "per_rate" }), &[tax]);
    check([acme.top_up("10.04"), acme.top_up("10.04")], ["10.04"; 2]);
    check([acme.uses("api", 50).close()], ["0"]);
    let taxes = acme.accounts.iter().filter(|(account, _)| account.starts_with("Liabilities:Tax"));
    check([Money(taxes.map(|(_, debit)| debit).sum())], ["-3.2"]);
}

#[test]
fn the_rest_of_a_bill_is_what_its_proration_credit_has_left() {
    // The year costs 299.90 + 56.981 of tax. Its last 334 days are 274.429041, with 52.141518 of tax.
    for (mode, [bill, credit, rest]) in [
        ("half_up", ["356.88", "-326.57", "30.31"]),
        ("up", ["356.89", "-326.58", "30.31"]),
        ("down", ["356.88", "-326.56", "30.32"]),
        ("ceil", ["356.89", "-326.56", "30.33"]),
        ("floor", ["356.88", "-326.58", "30.3"]),
    ] {
        let mut acme = rounding_by(json!({ "mode": mode }), &[vat("19")]);
        acme.subscribe("main", json!({ "plan": "odd", "at_once": false }));
        check([acme.close()], [bill]);
        acme.subscribe("main", Value::Null);
        acme.close();
        check([acme.documents[1].payable, acme.credit(1, ALL, None), acme.total()], [credit, rest, "0"]);
    }
}

#[test]
fn crediting_the_rest_leaves_no_money_and_no_tax() {
    for_seeds(200, |seed| {
        let random = &mut SmallRng::seed_from_u64(seed);
        let (mut acme, mut seats) = (random_customer(random), 9);
        for id in ["a", "b"] {
            let (plan, at_once) = (["odd", "year"].choose(random), random.random_bool(0.5));
            acme.on(random.random_range(1..9)).subscribe(id, json!({ "plan": plan, "seats": "9", "at_once": at_once }));
            random.random_bool(0.5).then(|| acme.close());
        }
        for _ in 0..4 {
            acme.close();
            acme.on(random.random_range(2..20));
            for id in ["a", "b"] {
                seats -= 1;
                let changes = [json!({ "seats": seats.to_string() }), json!({ "plan": "large" }), Value::Null];
                random.random_bool(0.5).then(|| acme.subscribe(id, changes.choose(random).unwrap().clone()));
            }
            random.random_ratio(1, 4).then(|| acme.interim());
            let service = ["tiered", "falling"].choose(random).unwrap();
            random.random_bool(0.5).then(|| acme.uses(service, random.random_range(1..900)));
        }
        acme.close();

        for number in acme.bills() {
            acme.credit(number, ALL, None);
        }
        check([acme.total()], ["0"]);
        for (account, debit) in acme.accounts.iter().filter(|(account, _)| account.starts_with("Liabilities:Tax")) {
            assert_eq!(Money(*debit), Money::ZERO, "{account}");
        }
    });
}

#[test]
fn each_bill_of_a_cycle_keeps_its_own_rest() {
    // Two bills have the same fee, and only the first gets a proration credit.
    for (mode, decimals, day) in [("half_up", 2, 2), ("up", 2, 5), ("down", 2, 11), ("floor", 2, 17), ("half_up", 0, 3)]
    {
        let mut acme = rounding_by(json!({ "mode": mode, "decimals": decimals }), &[vat("19")]);
        for id in ["a", "b"] {
            acme.subscribe(id, json!({ "plan": "odd", "at_once": true }));
        }
        acme.close();
        acme.on(day).subscribe("a", Value::Null);
        acme.close();
        let [first, second, credit] = [0, 1, 2].map(|position| acme.documents[position].payable);
        assert_eq!([1, 2].map(|number| acme.credit(number, ALL, None)), [Money(first.0 + credit.0), second], "{mode}");
    }
}

#[test]
fn a_later_bill_does_not_round_a_proration_credit_again() {
    for mode in ["half_up", "up", "down"] {
        let mut acme = rounding_by(json!({ "mode": mode }), &[vat("19")]);
        acme.subscribe("main", json!({ "plan": "odd", "at_once": true }));
        acme.close();
        acme.subscribe("main", Value::Null);
        acme.interim();
        acme.credit(1, ALL, None);
        check([acme.total()], ["0"]);
        let calls = acme.uses("api", 5_000).close();
        assert_eq!(acme.credit(acme.documents.len(), ALL, None), calls, "{mode}");
        check([acme.total()], ["0"]);
    }
}

#[test]
fn top_ups_keep_their_own_tax() {
    // 19 % of 10.50 are 1.995, so three invoices have 6.00 of tax. The tax on 31.50 would be 5.99.
    let mut acme = rounding_by(json!({}), &[vat("19")]);
    check(["10.5"; 3].map(|amount| acme.top_up(amount)), ["12.5"; 3]);
    check([acme.uses("api", 100).close(), acme.void(1, None), acme.total()], ["0", "0", "37.5"]);
    // Calls for 41.50 in all leave 10.00 to pay.
    check([acme.used("2025-01-01".parse().unwrap(), "api", 315).total()], ["49.4"]);
}

#[test]
fn no_close_or_void_bills_the_rounding_of_top_ups() {
    for_seeds(200, |seed| {
        let random = &mut SmallRng::seed_from_u64(seed);
        let mut acme = random_customer(random);
        random.random_bool(0.5).then(|| acme.uses("tiered", 123).interim());
        for _ in 0..random.random_range(1..5) {
            acme.top_up(&format!("{}.{:02}", random.random_range(10..99), random.random_range(0..100)));
        }
        let (total, count) = (acme.total(), acme.documents.len());
        acme.close();
        assert_eq!((acme.total(), acme.documents.len()), (total, count));
        check([acme.void(random.random_range(1..=count), None)], ["0"]);
    });
}

//! The months of coupons and credits. A monthly plan costs 30, a quarterly one 300 and a yearly one 1,200.

use reckoner_core::base::money::Money;
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_terms::changes::grant_request::Benefit;
use serde_json::{Value, json};

use crate::customer::Customer;
use crate::documents::{catalogue, read};
use crate::stories::check;

fn customer(bucket: &str) -> Customer {
    let plan = |(name, amount, period, due, anchor, trial_days): (&str, &str, &str, &str, &str, u32)| {
        json!({
            "kind": "Plan", "name": name, "catalogue": "app", "effective": "2025-01-01", "anchor": anchor,
            "trial_days": trial_days,
            "fees": [{ "id": "seat", "amount": amount, "period": period, "in": due, "per_seat": true }],
        })
    };
    let plans = [
        ("calendar", "30", "month", "advance", "calendar", 0),
        ("calendar-arrears", "30", "month", "arrears", "calendar", 0),
        ("month", "30", "month", "advance", "start", 0),
        ("month-arrears", "30", "month", "arrears", "start", 0),
        ("quarter", "300", "quarter", "advance", "start", 0),
        ("trial", "30", "month", "advance", "start", 14),
        ("year", "1200", "year", "advance", "start", 0),
        ("year-arrears", "1200", "year", "arrears", "start", 0),
        ("year-trial", "1200", "year", "advance", "start", 14),
    ];
    let mut document = catalogue();
    document["plans"] = json!(plans.map(plan));
    document["meters"][1]["bucket"] = json!(bucket);
    Customer::under(Catalogue::compile(&read(&document)).unwrap().into(), MACHINE_VERSION, &[])
}

fn percent(share: &str) -> Benefit {
    Benefit::PercentOff(share.to_owned())
}

fn amount(off: &str) -> Benefit {
    Benefit::AmountOff(off.parse().unwrap())
}

fn start(acme: &mut Customer, plan: &str, at_once: bool) {
    assert!(acme.subscribe("main", json!({ "plan": plan, "at_once": at_once })));
}

fn total_after(acme: &mut Customer, closes: usize) -> Money {
    (0..closes).for_each(|_| _ = acme.close());
    acme.total()
}

#[test]
fn a_coupon_is_worth_its_months_in_any_order() {
    for (plan, day, benefit, months, worth) in [
        ("year", 1, percent("100"), 1, "100"),
        ("year", 20, percent("50"), 3, "150"),
        ("year", 20, amount("10"), 3, "30"),
        ("year-trial", 20, percent("100"), 1, "100"),
        ("year-arrears", 20, percent("100"), 1, "100"),
        ("quarter", 20, percent("100"), 4, "400"),
        ("quarter", 20, amount("10"), 4, "40"),
        ("month", 31, percent("50"), 2, "30"),
        ("month-arrears", 20, percent("50"), 2, "30"),
        ("month-arrears", 20, amount("10"), 1, "10"),
        ("trial", 20, percent("50"), 1, "15"),
        ("trial", 20, amount("10"), 2, "20"),
        // 12 of January's 31 days, and 19 of February's 28: 11.61 + 20.36.
        ("calendar", 20, percent("100"), 1, "31.97"),
        ("calendar-arrears", 20, percent("100"), 1, "31.97"),
        // The last two days of January cost only 1.94.
        ("calendar", 30, amount("10"), 1, "10"),
    ] {
        for bucket in ["day", "month"] {
            let mut plain = customer(bucket);
            start(plain.on(day), plan, false);
            let full = total_after(&mut plain, 14);

            let [mut first, mut unbilled, mut invoiced] = [(); 3].map(|()| customer(bucket));
            start(first.on(day).grant(benefit.clone(), Some(months)), plan, true);
            for (acme, at_once) in [(&mut unbilled, false), (&mut invoiced, true)] {
                start(acme.on(day), plan, at_once);
                acme.grant(benefit.clone(), Some(months));
            }
            let saved = [first, unbilled, invoiced].map(|mut acme| Money(full.0 - total_after(&mut acme, 14).0));
            assert_eq!(saved.map(|saved| saved.to_string()), [worth; 3], "{plan} {day} {benefit:?} {months} {bucket}");
        }
    }
}

#[test]
fn a_coupon_follows_the_end_of_a_trial() {
    for (trial_until, expected) in [("2025-01-25", "1100"), ("2025-04-10", "1100")] {
        let mut acme = customer("day");
        start(acme.on(20), "year-trial", true);
        acme.grant(percent("100"), Some(1));
        assert!(acme.on(22).subscribe("main", json!({ "trial_until": trial_until })));
        check([total_after(&mut acme, 6)], [expected]);
    }
}

#[test]
fn a_switch_gets_only_the_months_that_are_left() {
    // January and February are free on the monthly plan, and one month of the year from March.
    let mut acme = customer("day");
    start(&mut acme, "month", true);
    total_after(acme.grant(percent("100"), Some(3)), 2);
    assert!(acme.subscribe("main", json!({ "plan": "year" })));
    check([total_after(&mut acme, 4)], ["1100"]);
}

#[test]
fn an_added_seat_does_not_shorten_a_coupon() {
    // The first month costs 30. The seat's 10 days and the renewal on 20 February are free, and March costs 60.
    let mut acme = customer("day");
    start(acme.on(20), "month", true);
    acme.close();
    assert!(acme.on(5).grant(percent("100"), Some(1)).on(10).subscribe("main", json!({ "seats": "2" })));
    check([total_after(&mut acme, 2)], ["90"]);
}

#[test]
fn a_cancellation_credits_the_same_in_any_order() {
    // 184 of 365 days are left on 1 July: 1,100 - 604.93.
    let [mut first, mut invoiced] = [(); 2].map(|()| customer("day"));
    start(first.grant(percent("100"), Some(1)), "year", true);
    start(&mut invoiced, "year", true);
    invoiced.grant(percent("100"), Some(1));
    for mut acme in [first, invoiced] {
        total_after(&mut acme, 6);
        assert!(acme.subscribe("main", Value::Null));
        check([total_after(&mut acme, 1)], ["495.07"]);
    }
}

#[test]
fn a_credit_runs_from_the_day_of_its_grant() {
    // Usage of 10 on 27 and on 28 February, and on 1 March.
    for bucket in ["day", "month"] {
        let mut acme = customer(bucket);
        acme.on(28).grant(Benefit::Credit("100".parse().unwrap(), Default::default()), Some(1)).close();
        acme.on(27).uses("api", 100).on(28).uses("api", 100).close();
        check([total_after(acme.uses("api", 100), 1)], ["20"]);
    }
}

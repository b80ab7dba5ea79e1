//! Coupons for a yearly fee that is already invoiced. The plan `year` costs 1 a day from 1 January.

use reckoner_core::base::money::Money;
use reckoner_terms::changes::grant_request::Benefit;
use serde_json::{Value, json};

use crate::customer::Customer;
use crate::documents::{vat, wallet};
use crate::stories::{check, customer, subscriber};

fn percent(share: &str) -> Benefit {
    Benefit::PercentOff(share.to_owned())
}

fn amount(off: &str) -> Benefit {
    Benefit::AmountOff(off.parse().unwrap())
}

/// The bill for a change on the first day of a month.
fn billed_in(acme: &mut Customer, month: u32, change: Value) -> Money {
    while acme.cycle().to_string() < format!("2025-{month:02}") {
        acme.close();
    }
    let before = acme.total();
    assert!(acme.subscribe("main", change));
    Money(acme.total().0 - before.0)
}

#[test]
fn the_days_after_a_coupon_return_at_their_full_price() {
    // 184 days are left on 1 July.
    for (benefit, months) in [(percent("100"), 1), (percent("20"), 3), (percent("50"), 6), (amount("25"), 1)] {
        for (clauses, credit) in [(vec![], "-184"), (vec![vat("19")], "-218.96")] {
            let mut acme = subscriber("year", &clauses);
            acme.grant(benefit.clone(), Some(months));
            check([billed_in(&mut acme, 7, Value::Null)], [credit]);
        }
    }
}

#[test]
fn the_days_of_a_coupon_return_at_their_discounted_price() {
    // 20 % of three months are 18.25, and 59 of their 90 days are unused: 334 - 18.25 x 59 / 90 = 322.04.
    let mut acme = subscriber("year", &[]);
    acme.grant(percent("20"), Some(3));
    check([billed_in(&mut acme, 2, Value::Null)], ["-322.04"]);

    // A coupon without an end discounts every day: 184 x 0.8.
    let mut forever = subscriber("year", &[]);
    forever.grant(percent("20"), None);
    check([billed_in(&mut forever, 7, Value::Null)], ["-147.2"]);
}

#[test]
fn an_amount_beyond_the_price_of_its_month_discounts_the_whole_year() {
    // 265 were paid for eleven twelfths of the year: 265 x 184 / 334.58 = 145.73.
    let mut acme = subscriber("year", &[]);
    acme.grant(amount("100"), Some(1));
    check([billed_in(&mut acme, 7, Value::Null)], ["-145.73"]);
}

#[test]
fn upgrades_removed_seats_and_prepayments_get_the_full_price_too() {
    // `large` costs 2 x 184, also after two coupons.
    let mut acme = subscriber("year", &[]);
    acme.grant(percent("50"), Some(1)).grant(percent("100"), Some(2));
    check([billed_in(&mut acme, 7, json!({ "plan": "large" }))], ["184"]);

    // Two seats go on 1 April with 275 days each, and the last one on 1 July.
    let mut acme = customer(&[]);
    acme.subscribe("main", json!({ "plan": "year", "seats": "3", "at_once": true }));
    acme.grant(percent("100"), Some(1));
    check([billed_in(&mut acme, 4, json!({ "seats": "1" })), billed_in(&mut acme, 7, Value::Null)], ["-550", "-184"]);

    // The prepayment pays 365 - 30.42 and gets 184 back.
    let mut acme = subscriber("year", &[wallet("400")]);
    acme.grant(percent("100"), Some(1));
    billed_in(&mut acme, 7, Value::Null);
    check([acme.balance().round(2, Default::default()).unwrap()], ["249.42"]);
}

#[test]
fn a_coupon_does_not_cover_days_that_were_credited() {
    // One seat is free for 30.42 days, and the other for the 14 days that it is used.
    let mut acme = customer(&[]);
    acme.subscribe("main", json!({ "plan": "year", "seats": "2", "at_once": true }));
    acme.on(15).subscribe("main", json!({ "seats": "1" }));
    check([acme.grant(percent("100"), Some(1)).close(), billed_in(&mut acme, 7, Value::Null)], ["-44.42", "-184"]);
}

#[test]
fn a_coupon_that_misses_a_paid_fee_is_warned_of() {
    for (plan, is_warned) in [("year", true), ("month", false), ("free", false)] {
        let mut acme = subscriber(plan, &[]);
        assert_eq!(acme.coupon_warnings(percent("10"), Some(1)), [""; 0]);
        acme.close();
        for (benefit, months) in [(percent("10"), Some(1)), (percent("10"), None), (amount("5"), Some(3))] {
            let warnings = acme.coupon_warnings(benefit, months).concat();
            assert_eq!(warnings.contains("year/seat before its renewal on 2026-01-01"), is_warned, "{warnings}");
            assert_eq!(warnings.is_empty(), !is_warned, "{warnings}");
        }
        acme.subscribe("main", Value::Null);
        assert_eq!(acme.coupon_warnings(percent("10"), Some(1)), [""; 0]);
    }
}

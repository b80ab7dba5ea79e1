//! The recurring revenue of fees that get a discount after their invoice. The plan `year` is 365 / 12 = 30.42 a month.

use std::collections::BTreeMap;

use reckoner_core::base::money::Money;
use reckoner_core::base::time::CycleId;
use reckoner_ledger::fee_shares::{credited_cycles, fee_shares, has_dated_discount};
use reckoner_ledger::revenue::RevenueSums;
use reckoner_render::books::revenue::{recurring_revenue, revenue_shares};
use reckoner_terms::changes::grant_request::Benefit;
use serde_json::{Value, json};

use crate::customer::Customer;
use crate::documents::vat;
use crate::stories::{customer, subscriber};

fn percent(share: &str) -> Benefit {
    Benefit::PercentOff(share.to_owned())
}

/// The sums of January to April and of December, in cents.
fn by_month(amounts: impl IntoIterator<Item = (CycleId, Money)>) -> String {
    let mut sums = BTreeMap::<u8, i128>::new();
    amounts.into_iter().for_each(|(month, amount)| *sums.entry(month.month()).or_default() += amount.0);
    let sum = |month| Money(sums.get(&month).copied().unwrap_or_default()).round(2, Default::default()).unwrap();
    [1, 2, 3, 4, 12].map(|month| sum(month).to_string()).join(" ")
}

/// The column of `receivables revenue`.
fn billed_report(acme: &Customer) -> String {
    let mut sums = RevenueSums::default();
    for body in &acme.documents {
        let mut cycles = credited_cycles(body);
        cycles.extend(has_dated_discount(body).then_some(body.cycle));
        let earlier = Vec::from_iter(acme.documents.iter().filter(|other| cycles.contains(&other.cycle)).cloned());
        sums.add_bill_with(body, &fee_shares(body, &earlier), &|_| false);
    }
    by_month(sums.rows().map(|row| (row.month, row.recurring)))
}

/// The recurring and the earned revenue of `books revenue`.
fn earned_report(acme: &Customer) -> [String; 2] {
    let (mut recurring, mut earned) = (Vec::new(), Vec::new());
    for body in &acme.documents {
        let mut invoice = acme.invoice(body);
        let bill = match &mut invoice.refunds {
            Some(voided) => &mut **voided,
            None => &mut invoice,
        };
        bill.amends.fee_shares = fee_shares(&bill.body, &acme.documents);
        recurring.extend(recurring_revenue(&invoice).unwrap().into_iter().map(|(_, month, amount)| (month, amount)));
        earned.extend(revenue_shares(&invoice).unwrap().into_iter().map(|share| (share.month, share.amount)));
    }
    [by_month(recurring), by_month(earned)]
}

#[test]
fn a_coupon_lowers_the_months_that_it_covers() {
    for (benefit, months, expected) in [
        (percent("100"), Some(1), "0 30.42 30.42 30.42 30.42"),
        (percent("50"), Some(3), "15.21 15.21 15.21 30.42 30.42"),
        (percent("20"), None, "24.33 24.33 24.33 24.33 24.33"),
        (Benefit::AmountOff("25".parse().unwrap()), Some(1), "5.42 30.42 30.42 30.42 30.42"),
        // 265 are paid for 334.58 days, and a month has 30.42 of them.
        (Benefit::AmountOff("100".parse().unwrap()), Some(1), "0 24.08 24.08 24.08 24.08"),
    ] {
        for (clauses, is_voided) in [(vec![], false), (vec![vat("19")], true)] {
            let mut acme = subscriber("year", &clauses);
            acme.grant(benefit.clone(), months).close();
            if is_voided {
                acme.void(2, None);
            }
            assert_eq!([billed_report(&acme), earned_report(&acme)[0].clone()], [expected; 2], "{benefit:?}");
        }
    }
}

#[test]
fn a_coupon_is_earned_in_its_months() {
    // Three seats are 91.25 a month, and 40 % of that are 36.50.
    let mut acme = customer(&[]);
    acme.subscribe("main", json!({ "plan": "year", "seats": "3", "at_once": true }));
    acme.grant(percent("40"), Some(3)).close();
    assert_eq!(earned_report(&acme), ["54.75 54.75 54.75 91.25 91.25"; 2]);
}

#[test]
fn a_coupon_before_the_invoice_is_earned_in_its_months_too() {
    // Half of 30.42 for three months, and nothing after the end on 1 March.
    let mut acme = customer(&[]);
    acme.grant(percent("50"), Some(3)).subscribe("main", json!({ "plan": "year", "at_once": true }));
    acme.close();
    assert_eq!([billed_report(&acme), earned_report(&acme)[0].clone()], ["15.21 15.21 15.21 30.42 30.42"; 2]);
    acme.close();
    acme.subscribe("main", Value::Null);
    acme.close();
    assert_eq!(billed_report(&acme), "15.21 15.21 0 0 0");
}

#[test]
fn a_monthly_fee_has_its_coupon_from_the_first_month_on() {
    let mut acme = subscriber("month", &[]);
    acme.grant(percent("50"), Some(2));
    (0..3).for_each(|_| _ = acme.close());
    assert_eq!([billed_report(&acme), earned_report(&acme)[0].clone()], ["15.5 15.5 31 0 0"; 2]);
}

#[test]
fn ended_seats_have_no_recurring_revenue_during_or_after_a_coupon() {
    // Two seats are 60.83 a month, and half of that for three months.
    for (closes, change, expected) in [
        (1, Value::Null, "30.42 0 0 0 0"),
        (2, Value::Null, "30.42 30.42 0 0 0"),
        (3, Value::Null, "30.42 30.42 30.42 0 0"),
        (1, json!({ "seats": "1" }), "30.42 15.21 15.21 30.42 30.42"),
    ] {
        let mut acme = customer(&[]);
        acme.subscribe("main", json!({ "plan": "year", "seats": "2", "at_once": true }));
        acme.grant(percent("50"), Some(3));
        (0..closes).for_each(|_| _ = acme.close());
        acme.subscribe("main", change);
        assert_eq!(billed_report(&acme), expected);
    }
}

#[test]
fn a_fee_that_ends_in_the_cycle_of_its_coupon_leaves_nothing_in_later_months() {
    let mut acme = subscriber("year", &[]);
    acme.grant(percent("50"), Some(3)).on(10).interim();
    acme.on(15).subscribe("main", Value::Null);
    acme.close();
    assert!(billed_report(&acme).ends_with(" 0 0 0 0"), "{}", billed_report(&acme));
}

//! Ordinary stories, with their amounts worked out beside them.

use reckoner_core::base::money::Money;
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::base::time::Timestamp;
use reckoner_shard::machine::command::{Command, CommandOutcome};
use reckoner_terms::changes::grant_request::Benefit;
use serde_json::{Value, json};

use crate::customer::Customer;
use crate::documents::{dollars, vat, wallet};

pub const ALL: &str = "1000000";

#[track_caller]
pub fn check<const N: usize>(amounts: [Money; N], expected: [&str; N]) {
    assert_eq!(amounts.map(|amount| amount.to_string()), expected);
}

fn new_year() -> Timestamp {
    "2025-01-01".parse().unwrap()
}

pub fn customer(clauses: &[Value]) -> Customer {
    Customer::new(MACHINE_VERSION, clauses)
}

/// The plan is invoiced on 1 January as bill 1.
pub fn subscriber(plan: &str, clauses: &[Value]) -> Customer {
    let mut acme = customer(clauses);
    assert!(acme.subscribe("main", json!({ "plan": plan, "at_once": true })));
    acme
}

/// The bills for a change on day 4 of the running cycle.
pub fn billed_for(acme: &mut Customer, change: Value) -> Money {
    let before = acme.total();
    assert!(acme.on(4).subscribe("main", change));
    Money(acme.total().0 - before.0)
}

fn credit(amount: &str) -> Benefit {
    Benefit::Credit(amount.parse().unwrap(), Default::default())
}

#[test]
fn a_credited_year_pays_for_nothing_else() {
    // 2,000 calls cost 238. With the year ordered again they cost 238 + 434.35, and with `large` 238 + 722 x 1.19.
    for (change, again, total) in
        [(Value::Null, false, "238"), (Value::Null, true, "672.35"), (json!({ "plan": "large" }), false, "1097.18")]
    {
        let mut acme = subscriber("year", &[vat("19")]);
        check([acme.credit(1, ALL, None)], ["434.35"]);
        acme.on(5).subscribe("main", change);
        again.then(|| acme.subscribe("second", json!({ "plan": "year", "at_once": true })));
        acme.uses("api", 2_000).close();
        check([acme.total()], [total]);
    }
}

#[test]
fn a_credit_note_follows_a_fee_to_another_plan_unless_it_took_all_of_it() {
    // The upgrade on 1 February costs 668 - 334. An end on 1 March returns 612, less a credit note that has moved.
    for (note, upgrade, end) in [("50", "334", "-562"), (ALL, "668", "-612")] {
        let mut acme = subscriber("year", &[]);
        acme.credit(1, note, None);
        for (change, expected) in [(json!({ "plan": "large" }), upgrade), (Value::Null, end)] {
            acme.close();
            acme.subscribe("main", change);
            check([acme.documents.last().unwrap().payable], [expected]);
        }
    }
}

#[test]
fn only_the_used_days_are_open_after_an_end() {
    let mut acme = subscriber("year", &[vat("19")]);
    acme.uses("api", 1_000).on(11).subscribe("main", Value::Null);
    acme.close();
    check([acme.credit(1, ALL, None), acme.total()], ["11.9", "119"]);
}

#[test]
fn a_correction_returns_nothing_that_was_credited_under_any_version() {
    for version in 1..=MACHINE_VERSION {
        let mut acme = Customer::new(version, &[vat("19")]);
        acme.subscribe("main", json!({ "plan": "year", "at_once": false }));
        check([acme.uses("api", 1_000).close()], ["553.35"]);
        acme.subscribe("main", Value::Null);
        check([acme.close(), acme.credit(1, ALL, None)], ["-397.46", "155.89"]);
        acme.upgrade(MACHINE_VERSION);
        check([acme.used(new_year(), "api", -1_000).total(), acme.void(1, None)], ["0", "0"]);
    }
}

#[test]
fn a_withheld_credit_note_is_released_if_its_charge_rises_again() {
    let mut acme = customer(&[]);
    acme.uses("api", 200).uses("books", 300).close();
    acme.credit(1, ALL, Some("api"));
    check([-200, 150, 100].map(|units| acme.used(new_year(), "api", units).total()), ["30", "30", "35"]);
}

#[test]
fn a_credit_skips_the_amount_of_a_credit_note() {
    // The credit pays the calls. Late usage makes the books the larger charge, but only 30 of them are still owed.
    let mut acme = customer(&[]);
    check(
        [acme.grant(credit("100"), None).uses("api", 1_000).uses("books", 800).close(), acme.credit(1, ALL, None)],
        ["80", "80"],
    );
    check([acme.used(new_year(), "books", 300).total()], ["30"]);

    let mut acme = subscriber("month", &[]);
    acme.credit(1, "21", None);
    check([acme.grant(credit("50"), None).balance(), acme.close()], ["40", "-10"]);
}

#[test]
fn a_wallet_moves_to_the_charges_that_a_correction_leaves() {
    let mut acme = customer(&[wallet("100")]);
    check(
        [acme.uses("api", 1_000).uses("books", 1_000).close(), acme.used(new_year(), "api", -1_000).total()],
        ["200", "100"],
    );
}

#[test]
fn a_void_issues_a_credit_note_again_for_its_net_amount() {
    for (clause, bill, note) in [(vat("19"), "1190", "-11.9"), (vat("0"), "1000", "-10"), (dollars(), "1080", "-10.8")]
    {
        let mut acme = customer(&[vat("19")]);
        acme.uses("api", 10_000).close();
        acme.credit(1, "11.9", None);
        let contract = acme.contract_with(clause);
        acme.void(1, Some(contract));
        check([2, 3, 4, 5].map(|at| acme.documents[at].payable), ["-1190", "11.9", bill, note]);
        acme.machine.restore();
        acme.void(5, None);
        acme.credit(9, ALL, None);
        check([acme.total()], ["0"]);
    }
}

#[test]
fn a_top_up_is_invoiced_in_full_and_pays_only_later_charges() {
    let mut acme = subscriber("month", &[]);
    acme.uses("api", 100).interim();
    check([acme.top_up("25"), acme.balance(), acme.uses("api", 30).balance(), acme.close()], ["25", "25", "22", "0"]);
}

/// The wallet that a top-up opens by itself pays only for usage.
fn wallet_for_fees() -> Value {
    json!({ "id": "prepaid", "mechanism": "prepayment", "amount": "0", "purchase": true })
}

#[test]
fn a_balance_pays_a_plan_change_after_the_proration_credit() {
    // From 4 January, `pro` costs 56 and `month` gives back 28. A second seat costs 28.
    for change in [json!({ "plan": "pro" }), json!({ "seats": "2" })] {
        for (top_up, payable, left) in [("40", "0", "12"), ("28", "0", "0"), ("10", "18", "0")] {
            let mut acme = subscriber("month", &[wallet_for_fees()]);
            acme.top_up(top_up);
            check([billed_for(&mut acme, change.clone()), acme.balance()], [payable, left]);
        }
    }

    // The year was paid in an earlier cycle. From 4 February, `large` costs 2 x 331 and `year` gives back 331.
    let discount = json!({ "id": "half", "mechanism": "percent", "kind": "cross_service", "percent": "50" });
    for (clauses, is_credit, left) in [
        (vec![], false, "69"),
        (vec![], true, "69"),
        (vec![vat("19")], false, "69"),
        (vec![discount.clone()], false, "234.5"),
        // A credit pays before the discount.
        (vec![discount], true, "69"),
    ] {
        let mut acme = subscriber("year", &[clauses, vec![wallet_for_fees()]].concat());
        acme.close();
        match is_credit {
            true => _ = acme.grant(credit("400"), None),
            false => _ = acme.top_up("400"),
        }
        check([billed_for(&mut acme, json!({ "plan": "large" })), acme.balance(), acme.close()], ["0", left, "0"]);
    }
}

#[test]
fn a_balance_pays_the_part_of_a_plan_change_that_a_credit_note_has_returned() {
    let mut acme = subscriber("month", &[wallet_for_fees()]);
    acme.credit(1, ALL, None);
    acme.top_up("100");
    check([billed_for(&mut acme, json!({ "plan": "pro" })), acme.balance()], ["0", "44"]);

    // The money stays with its own subscription.
    let mut acme = subscriber("month", &[wallet_for_fees()]);
    acme.top_up("100");
    check([billed_for(&mut acme, Value::Null), acme.balance()], ["-28", "100"]);
    acme.subscribe("other", json!({ "plan": "pro", "at_once": true }));
    check([acme.balance()], ["44"]);
}

#[test]
fn a_balance_counts_credit_notes_but_no_future_renewal() {
    let mut acme = customer(&[wallet_for_fees()]);
    check(
        [acme.top_up("50"), acme.credit(1, ALL, None), acme.top_up("20"), acme.uses("api", 30).balance()],
        ["50", "50", "20", "17"],
    );
    acme.on(20).subscribe("main", json!({ "plan": "year", "at_once": false }));
    check([acme.on(19).balance(), acme.on(20).balance()], ["17", "0"]);
}

#[test]
fn a_coupon_covers_its_months_of_an_invoiced_fee() {
    // 365 / 12 = 30.42, and 20 % of three months are 18.25.
    for (percent, months, credit) in [("100", Some(1), "-30.42"), ("20", Some(3), "-18.25"), ("20", None, "-73")] {
        check([subscriber("year", &[]).grant(Benefit::PercentOff(percent.into()), months).close()], [credit]);
    }
    // Half of the 20 that a credit note has left.
    let mut acme = subscriber("month", &[]);
    acme.credit(1, "11", None);
    check([acme.grant(Benefit::PercentOff("50".into()), Some(1)).close()], ["-10"]);
}

#[test]
fn included_usage_stays_included_unless_the_fees_fall() {
    for day in 2..=31 {
        let bill = |plan, units, change| {
            let mut acme = subscriber(plan, &[]);
            acme.uses("api", units).on(day).subscribe("main", change);
            acme.close();
            acme.total()
        };
        // `pro` costs 2 a day and includes 100 calls a day, which are worth 10.
        let (before, after) = (day - 1, 32 - day);
        check(
            [bill("free", 1_000, json!({ "plan": "pro" })), bill("free", 1_000, Value::Null)],
            [&(2 * after).to_string(), "0"],
        );
        check([bill("pro", 3_100, Value::Null)], [&(2 * before + 10 * after).to_string()]);
    }
}

#[test]
fn repriced_months_keep_their_minimum_and_their_private_rate() {
    let minimum = |amount| json!({ "id": "floor", "mechanism": "minimum", "amount": amount });
    let private =
        |rate| json!({ "id": "deal", "mechanism": "private_rate", "scope": { "service": "rising" }, "rate": rate });
    // At 0.05, the months cost 45 and 15. At a private rate, they cost 1,200 times that rate.
    for (clause, service, total) in [
        (minimum("80"), "falling", "160"),
        (minimum("100"), "falling", "200"),
        (minimum("20"), "falling", "65"),
        (json!({ "id": "floor", "mechanism": "minimum", "amount": "80", "until": "2025-02" }), "falling", "95"),
        (private("0.08"), "rising", "96"),
        (private("0.15"), "rising", "180"),
        (private("0.3"), "rising", "240"),
    ] {
        let mut acme = customer(&[clause]);
        acme.uses(service, 900).close();
        acme.uses(service, 300).close();
        check([acme.total()], [total]);
    }
}

#[test]
fn a_void_without_changes_repeats_its_bill_and_its_credit_note() {
    let mut acme = customer(&[vat("19")]);
    acme.uses("api", 1_000).uses("books", 1_000).close();
    acme.credit(1, "113", None);
    acme.used(new_year(), "api", -1_000).void(1, None);
    check([5, 6].map(|at| acme.documents[at].payable), ["226", "-113"]);
}

#[test]
fn a_corrected_contract_outlasts_a_later_plan_change() {
    let mut acme = subscriber("month", &[vat("19")]);
    acme.close();
    let contract = acme.contract_with(vat("0"));
    acme.subscribe("main", json!({ "seats": "2" }));
    acme.void(1, Some(contract));
    acme.close();
    check([acme.total()], ["93"]);
}

#[test]
fn a_credit_note_that_follows_a_fee_is_booked_once() {
    let mut acme = subscriber("year", &[vat("19")]);
    acme.credit(1, "119", None);
    acme.close();
    acme.subscribe("main", json!({ "plan": "large" }));
    check(["Income:Sales:Fees", "Income:Refunds"].map(|account| Money(acme.accounts[account])), ["-699", "100"]);
}

#[test]
fn top_ups_pay_in_full_after_a_credited_prepayment_was_refilled() {
    // The prepayment pays for the year and is credited, so the 334 of unused time cannot be spent again.
    let mut acme = subscriber("year", &[wallet("365")]);
    acme.credit(1, ALL, None);
    acme.close();
    acme.subscribe("main", Value::Null);
    check([acme.balance(), acme.top_up("20"), acme.uses("api", 50).interim()], ["0", "20", "0"]);
    check([acme.uses("api", 100).close(), acme.balance()], ["0", "5"]);
}

#[test]
fn a_credit_for_some_seats_has_their_number() {
    let mut acme = customer(&[]);
    acme.subscribe("main", json!({ "plan": "year", "seats": "5", "at_once": true }));
    acme.close();
    acme.subscribe("main", json!({ "seats": "3" }));
    let line = &acme.documents.last().unwrap().lines[0];
    assert_eq!([line.quantity.unwrap().to_string(), line.amount.to_string()], ["-2", "-668"]);
}

#[test]
fn a_prepayment_cannot_take_the_id_of_a_billed_fee() {
    let fees = [
        json!({ "id": "prepaid", "mechanism": "fee", "amount": "50" }),
        json!({ "id": "prepaid", "mechanism": "custom_line", "amount": "50" }),
    ];
    for fee in fees {
        let mut acme = customer(&[fee]);
        let is_accepted = |acme: &mut Customer, id: &str| {
            let mut contract = acme.contract_with(wallet("100"));
            (contract["clauses"][0]["id"], contract["effective"]) = (json!(id), json!(acme.cycle()));
            let put = Command::PutContract { document: contract.to_string().into_bytes(), job: String::new() };
            matches!(acme.machine.command(put), CommandOutcome::Done(_))
        };
        acme.uses("api", 10).interim();
        assert_eq!(["prepaid", "other", "prepaid"].map(|id| is_accepted(&mut acme, id)), [false, true, false]);
        acme.close();
        assert!(is_accepted(&mut acme, "prepaid"));
    }
}

#[test]
fn a_void_leaves_a_balance_that_has_become_free_since_its_bill() {
    for is_credit in [false, true] {
        let mut acme = customer(&[]);
        if is_credit {
            acme.grant(Benefit::Credit("100".parse().unwrap(), Default::default()), None);
        } else {
            acme.top_up("100");
        }
        let january = acme.machine.stamp;
        check([acme.uses("api", 1_000).close(), acme.uses("api", 500).close()], ["0", "50"]);
        let february = acme.documents.len();
        acme.used(january, "api", -300);
        check([acme.void(february, None), acme.balance()], ["0", "30"]);
    }
}

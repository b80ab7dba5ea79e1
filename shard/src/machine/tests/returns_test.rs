//! What comes back of a fee paid in advance or of a shortfall, by hand arithmetic: once, whatever was refunded before
//! or is refunded after.

use reckoner_core::base::money::Money;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_rating::body::explain::explain;
use reckoner_rating::invoicing::kind::{Cause, Refund};
use serde_json::json;

use super::support::test_bill_store::{TestBillStore, money};
use super::support::test_shard::{TestShard, account, document};

/// Account `a` has a plan from October on, 92 a quarter in advance, and gives it up on the 1st of December: 31 of 92
/// days are left. Bytes cost a cent.
fn plan(clauses: &str) -> TestBillStore {
    let mut shard = TestShard::acme();
    let mut document = document("2024-09", "0.01", &[]);
    document["fees"] = json!([{"id": "plan", "amount": "92", "period": "quarter", "in": "advance"}]);
    let document = serde_json::from_value(document).unwrap();
    shard.activate(Catalogue::compile(&document).unwrap_or_else(|problems| panic!("{problems:#?}")), 2).unwrap();
    let mut store = TestBillStore::of(shard);
    store.contract(&format!(
        r#""clauses":[{clauses}],"subscriptions":[
        {{"id":"seat","account":"a","fee":"plan","from":"2024-10-01","to":"2024-12-01"}}]"#
    ));
    store
}

/// Pays back of the latest bill of a month that is no refund.
fn refund(store: &mut TestBillStore, name: &str, amount: &str) -> Vec<Money> {
    let bills = store.listed(name);
    let (number, ..) = bills.iter().rfind(|(_, kind, _)| *kind != "refund").unwrap();
    let asked = Refund {
        payer: account("acme"),
        number: *number,
        amount: amount.parse().unwrap(),
        reason: "asked for".to_owned(),
        reference: format!("r{}", bills.len()),
        line: None,
        service: None,
        unspent: Vec::new(),
    };
    store.run_for(name, Cause::Refund(asked))
}

#[test]
fn a_fee_comes_back_without_what_was_refunded_of_it() {
    fn check(clauses: &str, refunds: &[&str], october: &str, december: &str) {
        let mut store = plan(clauses);
        store.close("2024-09");
        assert_eq!(store.close("2024-10"), money(&[october]));
        for amount in refunds {
            assert_eq!(refund(&mut store, "2024-10", amount), money(&[&format!("-{amount}")]));
        }
        store.close("2024-11");
        store.restart();
        assert_eq!(store.close("2024-12"), money(&[december]), "{refunds:?}");
        // What comes late in December finds what its bill gave back.
        store.push("2024-12", 200);
        let late = if clauses.is_empty() { "2" } else { "2.2" };
        assert_eq!(store.start_run("2024-12"), money(&[late]), "{refunds:?}");
    }
    check("", &[], "92", "-31");
    check("", &["10"], "92", "-21");
    check("", &["31"], "92", "0");
    check("", &["20", "30"], "92", "0");
    check("", &["92"], "92", "0");
    // With its taxes: 34.1 are 31 and 10 % of it.
    let tax = r#"{"id":"vat","mechanism":"tax","rates":[{"name":"VAT","percent":"10"}]}"#;
    check(tax, &["11"], "101.2", "-23.1");
    check(tax, &["34.1"], "101.2", "0");
}

#[test]
fn a_fee_comes_back_as_the_price_list_of_then_says() {
    // The list changes in November, after October's bill had the whole quarter.
    fn check([then, now]: [&str; 2], amount: &str, december: &str) {
        let list = |effective: &str, prorate: &str, amount: &str| {
            let mut document = document(effective, "0.01", &[]);
            document["fees"] =
                json!([{"id": "plan", "amount": amount, "period": "quarter", "in": "advance", "prorate": prorate}]);
            Catalogue::compile(&serde_json::from_value(document).unwrap()).unwrap()
        };
        let mut store = TestBillStore::of(TestShard::acme());
        store.shard.activate(list("2024-09", then, "92"), 2).unwrap();
        store.contract(
            r#""clauses":[],"subscriptions":[
            {"id":"seat","account":"a","fee":"plan","from":"2024-10-01","to":"2024-12-01"}]"#,
        );
        store.close("2024-09");
        assert_eq!(store.close("2024-10"), money(&["92"]));
        store.shard.activate(list("2024-11", now, amount), 3).unwrap();
        store.close("2024-11");
        store.push("2024-12", 100);
        assert_eq!(store.close("2024-12"), money(&[december]), "{then} {now} {amount}");
    }
    check(["days", "days"], "184", "-30");
    check(["days", "none"], "92", "-30");
    check(["days", "days"], "0", "-30");
    // What was not to come back then does not now.
    check(["none", "days"], "92", "1");
}

#[test]
fn a_credit_note_counts_for_each_fee_by_its_share() {
    // Two seats of 92 a quarter on one bill, of which 31 are refunded; 31 of 92 days are left on the 1st of December.
    fn check(ends: [&str; 2], refunded: &str, december: &str) {
        let mut shard = TestShard::acme();
        let mut document = document("2024-09", "0.01", &[]);
        document["fees"] = json!([{"id": "plan", "amount": "92", "period": "quarter", "in": "advance"}]);
        shard.activate(Catalogue::compile(&serde_json::from_value(document).unwrap()).unwrap(), 2).unwrap();
        let mut store = TestBillStore::of(shard);
        let seat =
            |id: &str, ends: &str| format!(r#"{{"id":"{id}","account":"a","fee":"plan","from":"2024-10-01"{ends}}}"#);
        let seats = [seat("one", ends[0]), seat("two", ends[1])].join(",");
        store.contract(&format!(r#""clauses":[],"subscriptions":[{seats}]"#));
        store.close("2024-09");
        assert_eq!(store.close("2024-10"), money(&["184"]));
        assert_eq!(refund(&mut store, "2024-10", refunded), money(&[&format!("-{refunded}")]));
        store.close("2024-11");
        assert_eq!(store.close("2024-12"), money(&[december]), "{ends:?} {refunded}");
    }
    let (goes_on, ends) = ("", r#","to":"2024-12-01""#);
    check([ends, goes_on], "31", "-15.5");
    check([goes_on, ends], "31", "-15.5");
    check([goes_on, ends], "20", "-21");
    check([ends, ends], "31", "-31");
    check([ends, ends], "50", "-12");
}

#[test]
fn a_fee_comes_back_with_the_taxes_of_then() {
    fn check(then: &str, now: &str, october: &str, december: &str) {
        let tax = |percent: &str| match percent {
            "" => String::new(),
            percent => format!(r#"{{"id":"vat","mechanism":"tax","rates":[{{"name":"VAT","percent":"{percent}"}}]}}"#),
        };
        let mut store = plan(&tax(then));
        store.contract_from(
            "2024-11",
            &format!(
                r#""clauses":[{}],"subscriptions":[
                {{"id":"seat","account":"a","fee":"plan","from":"2024-10-01","to":"2024-12-01"}}]"#,
                tax(now)
            ),
        );
        store.close("2024-09");
        assert_eq!(store.close("2024-10"), money(&[october]));
        store.close("2024-11");
        store.restart();
        // 31 of 92 days come back, and what is used has the tax of now.
        store.push("2024-12", 1_000);
        assert_eq!(store.close("2024-12"), money(&[december]), "{then} {now}");
    }
    check("", "20", "92", "-19"); // -31 + 12
    check("20", "", "110.4", "-27.2"); // -37.2 + 10
    check("20", "10", "110.4", "-26.2"); // -37.2 + 11
}

#[test]
fn a_fee_comes_back_at_the_exchange_rate_of_then() {
    let euros = r#"{"id":"eur","mechanism":"currency","from":"USD","to":"EUR","rates":[
        {"effective":"2024-09-01","rate":"0.5"},{"effective":"2024-12-01","rate":"0.8"}]}"#;
    let mut store = plan(euros);
    store.close("2024-09");
    assert_eq!(store.close("2024-10"), money(&["46"]));
    assert_eq!(refund(&mut store, "2024-10", "3"), money(&["-3"]));
    store.close("2024-11");
    // Of 31 USD, 15.50 EUR of then, refunds have paid back 3 EUR.
    assert_eq!(store.close("2024-12"), money(&["-12.5"]));
    // 46 were paid, and 3 and 12.50 came back.
    assert_eq!(refund(&mut store, "2024-10", "46"), money(&["-30.5"]));
}

#[test]
fn a_fee_that_a_prepayment_paid_comes_back_to_it() {
    let mut store = plan(r#"{"id":"prepaid","mechanism":"prepayment","amount":"100"}"#);
    store.close("2024-09");
    assert_eq!(store.close("2024-10"), money(&["0"]));
    store.close("2024-11");
    assert_eq!(store.close("2024-12"), money(&["0"]));
    // 8 were left, and 31 came back.
    store.push("2025-01", 5_000);
    assert_eq!(store.close("2025-01"), money(&["11"]));
}

#[test]
fn a_bill_says_what_of_a_returned_fee_was_refunded_before() {
    let mut store = plan("");
    ["2024-09", "2024-10"].iter().for_each(|name| drop(store.close(name)));
    refund(&mut store, "2024-10", "10");
    ["2024-11", "2024-12"].iter().for_each(|name| drop(store.close(name)));
    let body = store.bodies.values().find(|body| body.cycle.to_string() == "2024-12").unwrap();
    let lines: Vec<(String, String)> =
        body.lines.iter().map(|line| (line.kind().name().to_owned(), line.amount.to_string())).collect();
    assert_eq!(lines, [("fee", "-31"), ("refund", "10")].map(|(kind, amount)| (kind.to_owned(), amount.to_owned())));
    let why = explain(body, 2).unwrap().to_string();
    assert!(why.contains("keeps what refunds have paid back before of -31.00 USD that come back"), "{why}");
}

#[test]
fn what_a_credit_paid_of_a_fee_that_comes_back_can_be_used_again() {
    fn check(amount: &str, october: &str, december: &str, left: &str) {
        let mut store = plan(&format!(r#"{{"id":"promo","mechanism":"credit","amount":"{amount}"}}"#));
        store.close("2024-09");
        assert_eq!(store.close("2024-10"), money(&[october]));
        store.close("2024-11");
        assert_eq!(store.close("2024-12"), money(&[december]), "{amount}");
        store.restart();
        store.push("2025-01", 10_000);
        let january: Money = "100".parse().unwrap();
        assert_eq!(store.close("2025-01"), [january.checked_sub(left.parse().unwrap()).unwrap()], "{amount}");
        // Of December nothing changes, though January has used what came back.
        store.push("2024-12", 100);
        assert_eq!(store.start_run("2024-12"), money(&["1"]), "{amount}");
    }
    // 31 of 92 days come back: half of them were paid with 46 of the credit, all with 92 of 100.
    check("46", "46", "-15.5", "15.5");
    check("92", "0", "0", "31");
    check("100", "0", "0", "39");
}

#[test]
fn a_refund_leaves_out_what_came_back_since() {
    let mut store = plan("");
    ["2024-09", "2024-10", "2024-11", "2024-12"].iter().for_each(|name| drop(store.close(name)));
    assert_eq!(refund(&mut store, "2024-10", "92"), money(&["-61"]));
    // Nor does a correction of December take the refund for one of what it gave back.
    store.push("2024-12", 200);
    assert_eq!(store.start_run("2024-12"), money(&["2"]));
}

#[test]
fn a_shortfall_shrinks_without_what_was_refunded_of_it() {
    let mut store = TestBillStore::new(Some(r#"{"id":"edp","mechanism":"commitment","years":["12","0"]}"#));
    for month in 9..=20 {
        store.close(&format!("{}-{:02}", 2024 + (month - 1) / 12, (month - 1) % 12 + 1));
    }
    // Of 12 that were missing 2 shrink in money, 5 are refunded, and of 7 more only 2 come back.
    store.push("2024-10", 200);
    assert_eq!(store.start_run("2024-10"), money(&["0"]));
    assert_eq!(refund(&mut store, "2025-08", "5"), money(&["-5"]));
    store.push("2024-10", 300);
    assert_eq!(store.start_run("2024-10"), money(&["3"]));
    store.push("2024-11", 400);
    assert_eq!(store.start_run("2024-11"), money(&["2"]));
    // 3 are still missing, and that is all that is left to pay back.
    assert_eq!(refund(&mut store, "2025-08", "12"), money(&["-3"]));
}

#[test]
fn an_account_that_had_left_before_a_cycle_was_closed_has_its_fees_back() {
    // A quarter is paid with 92 and a month with 31, 1 for each day that is not used. In January it is told that the
    // account had left on the 16th of November.
    let mut store = plan("");
    let mut document = document("2024-09", "0.01", &[]);
    document["fees"] = json!([
        {"id": "plan", "amount": "92", "period": "quarter", "in": "advance"},
        {"id": "room", "amount": "31", "period": "month", "in": "advance", "days": 31},
    ]);
    let document = serde_json::from_value(document).unwrap();
    store.shard.activate(Catalogue::compile(&document).unwrap_or_else(|problems| panic!("{problems:#?}")), 3).unwrap();
    store.contract(
        r#""clauses":[],"subscriptions":[
        {"id":"seat","account":"a","fee":"plan","from":"2024-10-01"},
        {"id":"desk","account":"a","fee":"room","from":"2024-10-01"}]"#,
    );
    let months = ["2024-09", "2024-10", "2024-11", "2024-12"];
    assert_eq!(months.map(|name| store.close(name)), [&[][..], &["123"], &["31"], &["31"]].map(money));
    let left = r#","accounts":[{"id":"a","until":"2024-11-16"},{"id":"b"}]"#;
    store.shard.put("acme", left).unwrap();
    store.restart();
    assert_eq!(store.due("2025-01-02"), None);
    assert_eq!(store.close("2025-01"), money(&[]), "and nothing is due from then on");
    // 46 days of the quarter and 16 of November, whose fee counts 31; then all of December.
    assert_eq!(store.due("2025-02-01"), Some(("2024-11".to_owned(), Cause::Late)));
    assert_eq!(store.run_for("2024-11", Cause::Late), money(&["-62"]));
    assert_eq!(store.due("2025-02-01"), Some(("2024-12".to_owned(), Cause::Late)));
    assert_eq!(store.run_for("2024-12", Cause::Late), money(&["-31"]));
    assert_eq!(store.due("2025-02-01"), None);
}

#[test]
fn what_is_taken_back_moves_later_months_down_a_clauses_ladder() {
    // 8,000 bytes in September and 4,000 in October, at a cent each; then 2,000 of September are taken back.
    fn check(clause: &str, bills: [&str; 4]) {
        let clause = format!(r#"{{"id":"year","period":"contract_year",{clause}}}"#);
        let mut store = TestBillStore::new(Some(&clause));
        store.push("2024-09", 8_000);
        assert_eq!(store.close("2024-09"), money(&bills[..1]), "{clause}");
        store.push("2024-10", 4_000);
        assert_eq!(store.close("2024-10"), money(&bills[1..2]), "{clause}");
        store.push("2024-09", -2_000);
        assert_eq!(store.correct("2024-09"), money(&bills[2..]), "{clause}");
    }
    // 10,000 are left of the year, just within the first step of each.
    check(r#""mechanism":"usage_commitment","quantity":"10000","overage_factor":"2""#, ["80", "60", "-20", "-20"]);
    check(r#""mechanism":"usage_commitment","amount":"100","overage_factor":"2""#, ["80", "60", "-20", "-20"]);
    let tiers = r#""tiers":[{"up_to":"10000","rate":"0.009"},{"rate":"0.005"}]"#;
    check(&format!(r#""mechanism":"private_rate","scope":{{}},{tiers}"#), ["72", "28", "-18", "8"]);
    let bands = r#""bands":[{"up_to":"100","percent":"0"},{"percent":"50"}]"#;
    check(&format!(r#""mechanism":"volume","model":"graduated",{bands}"#), ["80", "30", "-20", "10"]);
}

#[test]
fn a_refunded_prepayment_pays_for_nothing() {
    fn check(late: bool, refunds: &[&str], october: &str) {
        let mut store =
            TestBillStore::new(Some(r#"{"id":"pp","mechanism":"prepayment","amount":"90","purchase":true}"#));
        // 30 of the 90 that September's bill charges are used up.
        store.push("2024-09", 3_000);
        assert_eq!(store.close("2024-09"), money(&["90"]));
        for amount in refunds {
            assert_eq!(refund(&mut store, "2024-09", amount), money(&[&format!("-{amount}")]));
        }
        store.restart();
        // In its own month too.
        if late {
            store.push("2024-09", 8_000);
            assert_eq!(store.start_run("2024-09"), money(&[october]), "{refunds:?}");
        } else {
            store.push("2024-10", 8_000);
            assert_eq!(store.close("2024-10"), money(&[october]), "{refunds:?}");
        }
    }
    for late in [false, true] {
        check(late, &[], "20");
        check(late, &["20"], "40");
        check(late, &["20", "10"], "50");
        check(late, &["90"], "80");
    }
}

#[test]
fn what_comes_back_to_a_refunded_prepayment_pays_for_nothing() {
    // 30 of 90 are used up, all 90 are refunded, and then the 30 are taken back.
    let mut store = TestBillStore::new(Some(r#"{"id":"pp","mechanism":"prepayment","amount":"90","purchase":true}"#));
    store.push("2024-09", 3_000);
    assert_eq!(store.close("2024-09"), money(&["90"]));
    assert_eq!(refund(&mut store, "2024-09", "90"), money(&["-90"]));
    store.push("2024-09", -3_000);
    assert_eq!(store.start_run("2024-09"), money(&["0"]));
    store.push("2024-10", 10_000);
    assert_eq!(store.close("2024-10"), money(&["100"]));
}

#[test]
fn the_refund_of_a_top_up_leaves_what_an_earlier_month_bought() {
    fn check(october: i128, (month, refunded): (&str, &str), late: &str) {
        let bought = |amount| {
            format!(r#""clauses":[{{"id":"pp","mechanism":"prepayment","amount":"{amount}","purchase":true}}]"#)
        };
        let mut store = TestBillStore::new(None);
        store.contract(&bought(100));
        store.contract_from("2024-10", &bought(200));
        assert_eq!(store.close("2024-09"), money(&["100"]));
        store.push("2024-10", october);
        assert_eq!(store.close("2024-10"), money(&["100"]));
        assert_eq!(refund(&mut store, month, refunded), money(&[&format!("-{refunded}")]));
        store.push("2024-09", 12_000);
        assert_eq!(store.start_run("2024-09"), money(&[late]));
    }
    // Of 120 that come late, September's 100 pay what October and the refund have left.
    check(0, ("2024-10", "100"), "20");
    check(6_000, ("2024-10", "30"), "20");
    check(6_000, ("2024-10", "100"), "80");
    check(0, ("2024-09", "30"), "50");
}

#[test]
fn later_usage_does_not_free_what_a_refunded_prepayment_has_forfeited() {
    // All 90 are used up, 20 are refunded, and the usage is taken back: the 70 that stay paid pay for 30 and 40.
    let mut store = TestBillStore::new(Some(r#"{"id":"pp","mechanism":"prepayment","amount":"90","purchase":true}"#));
    store.push("2024-09", 9_000);
    assert_eq!(store.close("2024-09"), money(&["90"]));
    assert_eq!(refund(&mut store, "2024-09", "20"), money(&["-20"]));
    store.push("2024-09", -9_000);
    assert_eq!(store.start_run("2024-09"), money(&["0"]));
    store.push("2024-10", 3_000);
    assert_eq!(store.close("2024-10"), money(&["0"]));
    store.push("2024-11", 10_000);
    assert_eq!(store.close("2024-11"), money(&["60"]));
}

#[test]
fn what_came_back_of_a_fee_follows_what_was_paid_for_it() {
    // Above 50 a month a tenth of everything is off, the fee too.
    let volume = r#"{"id":"more","mechanism":"volume","bands":[{"up_to":"100","percent":"0"},{"percent":"10"}]}"#;
    let mut store = plan(volume);
    store.close("2024-09");
    assert_eq!(store.close("2024-10"), money(&["92"]));
    store.close("2024-11");
    assert_eq!(store.close("2024-12"), money(&["-31"]));
    // October comes to 192 and 19.20 less: 9.20 of that are the fee's, of which 3.10 came back too much.
    store.push("2024-10", 10_000);
    store.close("2025-01");
    assert_eq!(store.due("2025-02-01"), Some(("2024-10".to_owned(), Cause::Late)));
    assert_eq!(store.run_for("2024-10", Cause::Late), money(&["80.8"]));
    assert_eq!(store.due("2025-02-01"), Some(("2024-12".to_owned(), Cause::Late)));
    assert_eq!(store.run_for("2024-12", Cause::Late), money(&["3.1"]));
    assert_eq!(store.due("2025-02-01"), None);
}

#[test]
fn what_came_back_to_a_credit_and_was_used_since_is_charged_where_less_comes_back() {
    fn check(mechanism: &str, used: i128, january: &str, december: &str) {
        let mut store = plan(&format!(
            r#"{{"id":"more","mechanism":"volume","bands":[{{"up_to":"100","percent":"0"}},{{"percent":"10"}}]}},
            {{"id":"promo","mechanism":"{mechanism}","amount":"46"}}"#
        ));
        store.close("2024-09");
        assert_eq!(store.close("2024-10"), money(&["46"]));
        store.close("2024-11");
        // 15.50 come back in money, as much to the credit.
        assert_eq!(store.close("2024-12"), money(&["-15.5"]));
        store.push("2025-01", used);
        assert_eq!(store.close("2025-01"), money(&[january]));

        // Late usage makes October cheaper by a tenth, and takes the credit away from the fee.
        store.push("2024-10", 10_000);
        assert_eq!(store.run_for("2024-10", Cause::Asked), money(&["80.8"]));
        assert_eq!(store.run_for("2024-12", Cause::Late), money(&[december]), "{mechanism}");

        // It stays so, and nothing is left of the credit.
        store.restart();
        store.push("2024-12", 100);
        assert_eq!(store.start_run("2024-12"), money(&["1"]), "{mechanism}");
        store.push("2025-02", 5_000);
        assert_eq!(store.close("2025-02"), money(&["50"]), "{mechanism}");
    }
    // 27.90 of the fee come back instead of 31, whoever paid them. Of the credit 46 can be used in all.
    for mechanism in ["credit", "prepayment"] {
        check(mechanism, 5_000, "34.5", "3.1");
    }
    // January has used 5 of what came back, and the rest comes back in money: 27.90 - 5 - 15.50.
    check("credit", 500, "0", "-7.4");
}

#[test]
fn a_balance_is_not_overdrawn_by_a_month_that_its_clause_does_not_reach() {
    for mechanism in ["credit", "prepayment"] {
        let mut store = plan(&format!(
            r#"{{"id":"more","mechanism":"volume","bands":[{{"up_to":"100","percent":"0"}},{{"percent":"10"}}]}},
            {{"id":"promo","mechanism":"{mechanism}","amount":"146","until":"2024-12"}}"#
        ));
        store.close("2024-09");
        // The fee of 92 and November's 54 use it up. December gives 31 of the fee back to it.
        store.push("2024-11", 5_400);
        for month in ["2024-10", "2024-11", "2024-12"] {
            assert_eq!(store.close(month), money(&["0"]), "{mechanism} {month}");
        }

        // October comes to 172.80 now and draws those 31 too. Then only 27.90 of the fee come back.
        store.push("2024-10", 10_000);
        assert_eq!(store.run_for("2024-10", Cause::Asked), money(&["49.8"]), "{mechanism}");
        assert_eq!(store.run_for("2024-12", Cause::Late), money(&["3.1"]), "{mechanism}");
    }
}

#[test]
fn a_shortfall_shrinks_with_its_taxes_month_after_month() {
    let mut store = TestBillStore::new(Some(
        r#"{"id":"edp","mechanism":"commitment","years":["100","0"]},
        {"id":"vat","mechanism":"tax","rates":[{"name":"VAT","percent":"20"}]}"#,
    ));
    for month in 9..=20 {
        store.close(&format!("{}-{:02}", 2024 + (month - 1) / 12, (month - 1) % 12 + 1));
    }
    // What is used late was paid as a shortfall, taxes and all.
    for (month, bytes) in [("2024-10", 1_000), ("2024-11", 2_000), ("2025-08", 3_000)] {
        store.push(month, bytes);
        assert_eq!(store.start_run(month), money(&["0"]), "{month}");
    }
}

#[test]
fn what_comes_back_of_a_fee_follows_who_paid_it() {
    // 92 of 100 are left of the credit once October has used nothing but the fee.
    let mut store = plan(r#"{"id":"promo","mechanism":"credit","amount":"92"}"#);
    store.close("2024-09");
    store.push("2024-10", 20_000);
    // 200 of usage take the credit first, and the fee is paid in money.
    assert_eq!(store.close("2024-10"), money(&["200"]));
    store.close("2024-11");
    assert_eq!(store.close("2024-12"), money(&["-31"]));
    // All usage is taken back, so that the credit paid the fee: it gets back what came back in money.
    store.push("2024-10", -20_000);
    assert_eq!(store.start_run("2024-10"), money(&["-200"]));
    assert_eq!(store.run_for("2024-12", Cause::Late), money(&["31"]));
    store.push("2025-01", 5_000);
    assert_eq!(store.close("2025-01"), money(&["19"]));
}

#[test]
fn percentages_of_a_fee_come_back_with_it() {
    fn check(clauses: &str, refunded: Option<&str>, december: &str) {
        let mut store = plan(&format!(r#"{clauses}{{"id":"support","mechanism":"percent_fee","percent":"10"}}"#));
        ["2024-09", "2024-10"].iter().for_each(|name| drop(store.close(name)));
        refunded.iter().for_each(|amount| drop(refund(&mut store, "2024-10", amount)));
        store.close("2024-11");
        store.push("2024-12", 5_000);
        assert_eq!(store.close("2024-12"), money(&[december]), "{clauses} {refunded:?}");
    }
    // 50 were used with 5 of support; 31 come back, and the 3.10 that they had cost.
    check("", None, "20.9");
    check("", Some("10"), "30.9");
    // The 31 go back to the prepayment, and their support, which it had not paid, comes back in money.
    check(r#"{"id":"prepaid","mechanism":"prepayment","amount":"92","scope":{"service":"fees"}},"#, None, "51.9");
}

#[test]
fn a_discount_that_came_late_leaves_the_rest_to_be_refunded() {
    let volume = r#"{"id":"more","mechanism":"volume","bands":[{"up_to":"100","percent":"0"},{"percent":"10"}]}"#;
    let mut store = plan(volume);
    store.close("2024-09");
    assert_eq!(store.close("2024-10"), money(&["92"]));
    // 192 less a tenth.
    store.push("2024-10", 10_000);
    assert_eq!(store.start_run("2024-10"), money(&["80.8"]));
    assert_eq!(refund(&mut store, "2024-10", "80.8"), money(&["-80.8"]));
    let first = Refund {
        payer: account("acme"),
        number: 1,
        amount: "92".parse().unwrap(),
        reason: "asked for".to_owned(),
        reference: "first".to_owned(),
        line: None,
        service: None,
        unspent: Vec::new(),
    };
    // After the discount, the fee has 82.80 and the usage 90.
    assert_eq!(store.run_for("2024-10", Cause::Refund(first)), money(&["-82.8"]));
    assert_eq!(refund(&mut store, "2024-10", "100"), money(&["-9.2"]));
}

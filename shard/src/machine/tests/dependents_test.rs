//! What a correction or a contract's end does to other months, by hand arithmetic. Bytes cost a cent.

use reckoner_core::base::refusal::Reason;
use reckoner_core::pricing::catalogue::Catalogue;
use serde_json::json;

use super::support::test_bill_store::{TestBillStore, money};
use super::support::test_shard::{TestShard, document};
use crate::machine::command::Command;

const VAT: &str = r#"{"id":"vat","mechanism":"tax","rates":[{"name":"VAT","percent":"20"}]}"#;
const COMMITMENT: &str = r#"{"id":"deal","mechanism":"commitment","years":["100"]}"#;

#[test]
fn a_later_month_climbs_a_clauses_ladder_again_on_its_own_terms() {
    /// September and October use 100 each, with half off beyond 100. September is taken back, and then October.
    fn check(other: &str, expected: [&str; 5]) {
        let band = r#"{"id":"band","mechanism":"volume","period":"contract_year","model":"graduated",
            "bands":[{"up_to":"100","percent":"0"},{"percent":"50"}]}"#;
        let mut store = TestBillStore::new(Some(&format!("{band},{other}")));
        let mut bills = Vec::new();
        for month in ["2024-09", "2024-10"] {
            store.push(month, 10_000);
            bills.extend(store.close(month));
        }
        for month in ["2024-09", "2024-10"] {
            store.push(month, -10_000);
            bills.extend(store.correct(month));
        }
        assert_eq!(bills, money(&expected), "{other}");
    }
    check(VAT, ["120", "60", "-120", "60", "-120"]);
    check(
        r#"{"id":"off","mechanism":"percent","kind":"cross_service","percent":"10"}"#,
        ["90", "45", "-90", "45", "-90"],
    );
    check(r#"{"id":"cap","mechanism":"maximum","amount":"30"}"#, ["30", "30", "-30", "0", "-30"]);
    // Who paid nothing gets no money back.
    check(r#"{"id":"promo","mechanism":"credit","amount":"500"}"#, ["0"; 5]);
}

#[test]
fn a_shortfall_grows_and_shrinks_with_its_taxes() {
    let mut store = TestBillStore::new(None);
    store.contract(&format!(r#""until":"2024-12","clauses":[{COMMITMENT},{VAT}]"#));
    store.push("2024-09", 5_000);
    let bills = ["2024-09", "2024-10", "2024-11"].map(|month| store.close(month)).concat();
    assert_eq!(bills, money(&["60", "60"]));

    // As long as usage stays within the commitment, the year costs 120.
    for (month, bytes) in [("2024-09", -2_000), ("2024-11", 1_000), ("2024-10", 6_000)] {
        store.push(month, bytes);
        assert_eq!(store.correct(month), money(&["0"]), "{month}");
    }
}

/// A plan of 92 a quarter from October on, under a contract that ends with November: 61 of 92 days are used.
fn plan_until_december(due: &str, clause: &str) -> TestBillStore {
    let mut shard = TestShard::acme();
    let mut list = document("2024-09", "0.01", &[]);
    list["fees"] = json!([{"id": "plan", "amount": "92", "period": "quarter", "in": due}]);
    shard.activate(Catalogue::compile(&serde_json::from_value(list).unwrap()).unwrap(), 2).unwrap();
    let mut store = TestBillStore::of(shard);
    store.contract(&format!(r#""until":"2024-12","clauses":[{clause}],{}"#, subscribed("2024-10-01")));
    store.close("2024-09");
    store
}

fn subscribed(from: &str) -> String {
    format!(r#""subscriptions":[{{"id":"seat","account":"a","fee":"plan","from":"{from}"}}]"#)
}

#[test]
fn a_contracts_last_bill_settles_its_fees_under_its_clauses() {
    fn check(due: &str, clause: &str, expected: [&[&str]; 3]) {
        let mut store = plan_until_december(due, clause);
        let bills = ["2024-10", "2024-11", "2024-12"].map(|month| store.close(month));
        assert_eq!(bills, expected.map(money), "{due} {clause}");
    }
    check("arrears", VAT, [&[], &["73.2"], &[]]);
    check("arrears", COMMITMENT, [&[], &["100"], &[]]);
    check("advance", VAT, [&["110.4"], &["-37.2"], &[]]);
    // 31 come back, and 39 are missing of the commitment.
    check("advance", COMMITMENT, [&["92"], &["8"], &[]]);
}

#[test]
fn a_contract_that_follows_one_that_ended_begins_its_subscriptions_anew() {
    for due in ["arrears", "advance"] {
        let mut store = plan_until_december(due, "");
        let settled =
            format!(r#"{{"kind":"Contract","customer":"acme","effective":"2024-12",{}}}"#, subscribed("2024-10-01"));
        let goes_on = Command::PutContract { document: settled.into_bytes(), job: String::new() };
        assert_eq!(store.shard.command(goes_on), Err(Reason::InvalidDocument));
        store.contract_from("2024-12", &subscribed("2024-12-01"));
        let [.., december] = ["2024-10", "2024-11", "2024-12"].map(|month| store.close(month));
        assert_eq!(december, money(&["31"]), "{due}");
    }
}

#[test]
fn late_usage_finds_what_was_left_before_a_top_up() {
    let prepaid = |amount: u32| format!(r#""clauses":[{{"id":"paid","mechanism":"prepayment","amount":"{amount}"}}]"#);
    let mut store = TestBillStore::new(None);
    store.contract(&prepaid(100));
    store.contract_from("2024-11", &prepaid(1_000));
    for (month, cents) in [("2024-09", 5_000), ("2024-10", 3_000), ("2024-11", 20_000)] {
        store.push(month, cents);
        assert_eq!(store.close(month), money(&["0"]));
    }
    // October left 20 of the first 100, and November had the top-up.
    store.push("2024-09", 2_500);
    assert_eq!(store.correct("2024-09"), money(&["5"]));
}

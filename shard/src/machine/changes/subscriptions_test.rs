//! Subscription changes beside scheduled contracts and older files. A seat on `team` costs 30.00 a month in advance.

use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::{DAY, Timestamp};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_terms::changes::request::{ChangeRequest, SubscriptionRequest};
use serde_json::{Value, json};

use super::grants_test::{VAT, apply};
use crate::machine::command::Done;
use crate::machine::tests::support::test_bill_store::{TestBillStore, money};
use crate::machine::tests::support::test_shard::{document, time};

pub(in crate::machine) fn with_plans() -> TestBillStore {
    with_plans_in(TestBillStore::new(None))
}

pub(in crate::machine) fn with_plans_in(mut store: TestBillStore) -> TestBillStore {
    let plan = |(name, amount, period, anchor, trial_days)| {
        let fees = [json!({"id": "seat", "amount": amount, "period": period, "in": "advance", "per_seat": true})];
        json!({"kind": "Plan", "name": name, "catalogue": "c", "effective": "2024-09-01", "anchor": anchor,
            "trial_days": trial_days, "fees": fees})
    };
    let plans = [
        ("team", "30", "month", "calendar", 0),
        ("trial", "60", "month", "start", 14),
        ("weekly", "7", "week", "start", 0),
        ("yearly", "365", "year", "start", 0),
    ];
    let mut catalogue = document("2024-09", "0.01", &[]);
    catalogue["plans"] = json!(plans.map(plan));
    store.shard.activate(Catalogue::compile(&serde_json::from_value(catalogue).unwrap()).unwrap(), 2).unwrap();
    store
}

/// A request with an `id` is a start.
pub(super) fn request(day: Timestamp, mut fields: Value) -> SubscriptionRequest {
    fields["from"] = json!(day);
    match fields["id"].is_string() {
        true => SubscriptionRequest::Start(serde_json::from_str(&fields.to_string()).unwrap()),
        false => SubscriptionRequest::Change("main".to_owned(), serde_json::from_str(&fields.to_string()).unwrap()),
    }
}

pub(in crate::machine) fn change(store: &mut TestBillStore, day: &str, fields: Value) -> Result<Done, Reason> {
    store.change(ChangeRequest::Subscription(request(time(day), fields)))
}

pub(in crate::machine) fn start(plan: &str) -> Value {
    json!({"id": "main", "plan": plan})
}

pub(super) fn cancel() -> Value {
    json!({"status": "cancelled"})
}

/// The totals of September to December.
fn totals(store: &mut TestBillStore) -> Vec<Money> {
    let total = |month| Money(store.close(month).iter().map(|bill| bill.0).sum());
    ["2024-09", "2024-10", "2024-11", "2024-12"].map(total).into()
}

fn main_with(changes: &str) -> String {
    format!(r#""subscriptions":[{{"id":"main","plan":"team","from":"2024-09-01","changes":[{changes}]}}]"#)
}

#[test]
fn a_scheduled_contract_blocks_no_change_and_its_file_undoes_none() {
    let taxed = format!(r#""clauses":[{VAT}]"#);
    for file in [taxed.clone(), format!("{taxed},{}", main_with(""))] {
        for (day, fields, expected) in [
            ("2024-09-20", cancel(), ["30", "0", "0", "0"]),
            ("2024-11-20", cancel(), ["30", "30", "36", "0"]),
            ("2024-09-16", json!({"seats": "3"}), ["60", "90", "108", "108"]),
            ("2024-10-01", json!({"id": "other", "plan": "team"}), ["30", "60", "72", "72"]),
        ] {
            let mut store = with_plans();
            change(&mut store, "2024-09-01", start("team")).unwrap();
            apply(&mut store, "2024-11", &file).unwrap();
            assert_eq!(change(&mut store, day, fields.clone()), Ok(Done::Changed));
            assert_eq!(change(&mut store, day, fields), Ok(Done::Unchanged));
            apply(&mut store, "2024-11", &file).unwrap();
            assert_eq!(totals(&mut store), money(&expected), "{day} {file}");
        }
    }
}

#[test]
fn a_cancellation_drops_the_changes_after_its_end() {
    let (mut store, file) =
        (with_plans(), main_with(r#"{"from":"2024-10-01","seats":"2"},{"from":"2024-12-01","seats":"5"}"#));
    store.contract(&file);
    change(&mut store, "2024-10-10", cancel()).unwrap();
    assert_eq!(apply(&mut store, "2024-09", &file), Err(Reason::InvalidDocument));
    assert_eq!(totals(&mut store), money(&["30", "60", "0", "0"]));
}

#[test]
fn a_file_that_may_replace_a_running_subscription_is_rejected() {
    let mut store = with_plans();
    change(&mut store, "2024-09-01", json!({"id": "old", "plan": "team"})).unwrap();
    assert_eq!(apply(&mut store, "2024-09", &main_with("")), Err(Reason::InvalidDocument));
}

#[test]
fn a_customer_subscribes_again_under_the_same_id() {
    for (plan, cancelled, again, expected) in [
        ("team", "2024-09-01", "2024-09-01", ["30", "30", "30", "0"]),
        ("team", "2024-09-10", "2024-09-20", ["30", "30", "30", "0"]),
        ("team", "2024-09-10", "2024-10-01", ["30", "30", "30", "0"]),
        ("team", "2024-09-10", "2024-11-16", ["30", "0", "15", "0"]),
        // There is no second trial, so the periods start on the 18th.
        ("trial", "2024-09-10", "2024-10-18", ["0", "60", "60", "0"]),
    ] {
        let mut store = with_plans();
        change(&mut store, "2024-09-01", start(plan)).unwrap();
        store.contract_from("2024-11", r#""clauses":[]"#);
        change(&mut store, cancelled, cancel()).unwrap();
        assert_eq!(change(&mut store, again, start(plan)), Ok(Done::Changed));
        for day in ["2024-09-01", again] {
            assert_eq!(change(&mut store, day, start(plan)), Ok(Done::Unchanged), "{again}");
        }
        assert_eq!(change(&mut store, "2024-11-19", start(plan)), Err(Reason::VersionConflict));
        change(&mut store, "2024-11-20", cancel()).unwrap();
        assert_eq!(totals(&mut store), money(&expected), "{plan} {again}");
    }
}

#[test]
fn a_reinstated_subscription_cannot_overlap_its_restart() {
    let mut store = with_plans();
    for (day, fields) in [("2024-09-01", start("team")), ("2024-09-10", cancel()), ("2024-11-01", start("team"))] {
        change(&mut store, day, fields).unwrap();
    }
    assert_eq!(change(&mut store, "2024-09-20", json!({"status": "reinstated"})), Err(Reason::VersionConflict));
}

#[test]
fn no_number_of_changes_blocks_a_cancellation() {
    let day = |number: i64| Timestamp(time("2024-09-01").0 + number / 1_000 * DAY);
    let changes = (0..10_000).map(|number| format!(r#"{{"from":"{}","seats":"2"}}"#, day(number)));
    let mut store = with_plans();
    store.contract(&main_with(&Vec::from_iter(changes).join(",")));
    assert_eq!(change(&mut store, "2024-09-20", json!({"seats": "3"})), Err(Reason::InvalidDocument));
    change(&mut store, "2024-09-20", cancel()).unwrap();
    assert_eq!(totals(&mut store), money(&["60", "0", "0", "0"]));
}

//! A contract version cannot restate the past of a subscription, or split usage that was counted without days.

use reckoner_core::base::refusal::Reason;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::segment_writer::HeadMode;
use serde_json::{Value, json};

use crate::machine::command::{Command, Done};
use crate::machine::tests::support::test_bill_store::{TestBillStore, money};
use crate::machine::tests::support::test_shard::{Row, TestShard, document, rows, time};

fn put(store: &mut TestBillStore, effective: &str, list: &str, entries: Value) -> Result<Done, Reason> {
    let document = json!({"kind": "Contract", "customer": "acme", "effective": effective, list: entries});
    store.shard.command(Command::PutContract { document: document.to_string().into(), job: String::new() })
}

/// Five desks from 1 September, with one field replaced.
fn desks(field: &str, value: &str) -> Value {
    let mut own = json!({"id": "desks", "account": "a", "fee": "desk", "quantity": "5", "from": "2024-09-01"});
    own[field] = json!(value);
    own
}

/// September is billed: 5 x 40.00.
fn after_september(machine: u32) -> TestBillStore {
    let (mut shard, mut prices) = (TestShard::under(machine, 1 << 20), document("2024-09", "0.01", &[]));
    prices["fees"] = ["desk", "booth"].map(|id| json!({"id": id, "amount": "40", "period": "month"})).into();
    prices["prices"] = json!([{"id": "least", "model": "per_unit", "rate": "1", "minimum": "7"}]);
    prices["skus"] = json!([{"id": "all", "match": {"usage_type": "bytes"}, "unit": "B", "price": "least"}]);
    shard.put("acme", r#","accounts":[{"id":"a"},{"id":"b"}]"#).unwrap();
    shard.activate(Catalogue::compile(&serde_json::from_value(prices).unwrap()).unwrap(), 2).unwrap();
    let mut store = TestBillStore::of(shard);
    put(&mut store, "2024-09", "subscriptions", json!([desks("quantity", "5")])).unwrap();
    assert_eq!(store.close("2024-09"), money(&["200"]));
    store
}

#[test]
fn backdated_terms_are_rejected_and_the_advice_works() {
    let mut store = after_september(2);
    let minimum = |id, from| json!({"id": id, "account": "a", "sku": "all", "from": from});
    let changes = [("quantity", "2"), ("quantity", "6"), ("fee", "booth"), ("account", "b")];
    let changes = changes.map(|(field, value)| desks(field, value)).into_iter();
    for own in changes.chain(["desks", "new"].map(|id| minimum(id, "2024-09-01"))) {
        assert_eq!(put(&mut store, "2024-10", "subscriptions", json!([own])), Err(Reason::InvalidDocument), "{own}");
    }

    let two = json!({"id": "two", "account": "a", "fee": "desk", "quantity": "2", "from": "2024-10-01"});
    let advised = json!([desks("to", "2024-10-01"), two, minimum("new", "2024-10-01")]);
    put(&mut store, "2024-10", "subscriptions", advised).unwrap();
    // 2 x 40.00 + 7.00
    assert_eq!(store.close("2024-10"), money(&["87"]));
}

#[test]
fn a_version_that_the_first_release_accepted_can_be_extended() {
    let mut store = after_september(1);
    put(&mut store, "2024-10", "subscriptions", json!([desks("quantity", "2")])).unwrap();
    store.shard.ok(Command::UpgradeStateMachine { version: 2 });
    let booth = json!({"id": "booth", "fee": "booth", "from": "2024-10-01"});
    assert_eq!(put(&mut store, "2024-10", "subscriptions", json!([desks("quantity", "2"), booth])), Ok(Done::Changed));
}

#[test]
fn a_clause_cannot_divide_usage_from_before_the_upgrade() {
    let mut store = TestBillStore::of(TestShard::under(3, 1 << 20));
    store.shard.put("acme", r#","accounts":[{"id":"a"}]"#).unwrap();
    store.push("2024-09", 1_000);
    store.shard.stamp = time("2024-09-15T12:00:00Z");
    store.shard.ok(Command::UpgradeStateMachine { version: 4 });
    store.restart();
    for (day, expected) in [("2024-09-14", Err(Reason::EffectiveTooEarly)), ("2024-09-15", Ok(Done::Changed))] {
        let half =
            json!({"id": "c", "mechanism": "percent", "kind": "cross_service", "percent": "50", "effective": day});
        assert_eq!(put(&mut store, "2024-09", "clauses", json!([half])), expected);
    }

    // 10.00 from before the upgrade, and half of 4.00.
    let later = Row { start: time("2024-09-25"), ..rows("a", 1, &[400]).remove(0) };
    assert_eq!(store.shard.send("acme", "ids", HeadMode::ById, &[later]), "1 accepted");
    assert_eq!(store.close("2024-09"), money(&["12"]));
}

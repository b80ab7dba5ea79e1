//! No outcome depends on whether a customer's row is decoded, and the record of an ordinary customer is small.

use reckoner_core::base::rules::MACHINE_VERSION;
use serde_json::json;

use super::customer::TEST_BODY_BYTES_MAX;
use crate::machine::changes::grants_test::{credit, grant, top_up};
use crate::machine::changes::subscriptions_test::{change, start, with_plans_in};
use crate::machine::command::Command;
use crate::machine::state::State;
use crate::machine::tests::support::test_bill_store::TestBillStore;
use crate::machine::tests::support::test_shard::{TestShard, account, enrolment, standard, time};

/// A customer that has changed its plan, got a credit and bought a top-up, after its first close.
pub(in crate::machine) fn after_a_month(machine: u32) -> TestBillStore {
    let mut shard = TestShard::under(machine, 1 << 20);
    shard.put("acme", r#","accounts":[{"id":"a"},{"id":"b"}]"#).unwrap();
    let mut store = with_plans_in(TestBillStore::of(shard));
    store.shard.stamp = time("2024-09-25");
    change(&mut store, "2024-09-01", start("team")).unwrap();
    grant(&mut store, &credit("welcome", "5")).unwrap();
    change(&mut store, "2024-09-25", json!({"plan": "yearly", "settle": "time"})).unwrap();
    grant(&mut store, &top_up("order-1", "50")).unwrap();
    store.push("2024-09", 100);
    store.close("2024-09");
    store
}

#[test]
fn replicas_agree_whether_or_not_they_keep_rows_decoded() {
    for machine in [3, MACHINE_VERSION] {
        let mut store = after_a_month(machine);
        store.push("2024-09", 7);
        store.correct("2024-09");
        for month in ["2024-10", "2024-11", "2024-12"] {
            store.close(month);
            store.store_old_cycles();
        }
        let mut replicas = [0, usize::MAX].map(|limit| (limit, State::new(store.shard.state.shard())));
        for (index, entry) in (1..).zip(&store.shard.log) {
            let [decoded, encoded] = replicas.each_mut().map(|(limit, state)| {
                TEST_BODY_BYTES_MAX.set(*limit);
                let (applied, view) = (state.apply(index, entry, &store.shard.blobs), state.view());
                let contents = Vec::from_iter(view.billed_cycles().into_iter().map(|cycle| view.contents_of(cycle)));
                (applied, view.digest(), contents, state.due(view.stamp, 10))
            });
            assert_eq!(decoded, encoded, "entry {index} of version {machine}");
        }
        let is_decoded = |state: &mut State| state.view().root(&account("acme")).unwrap().decoded_row().is_some();
        assert_eq!(replicas.map(|(_, mut state)| is_decoded(&mut state)), [true, false]);
    }
}

#[test]
fn a_record_does_not_grow_with_the_months() {
    let mut store = after_a_month(MACHINE_VERSION);
    let mut bytes_after = |months: usize| {
        for _ in 0..months {
            let month = store.shard.state.view().cycles(&account("acme")).unwrap().open.to_string();
            store.push(&month, 100);
            store.close(&month);
        }
        store.shard.state.view().root(&account("acme")).unwrap().stored().body.as_deref().unwrap().len()
    };
    let (early, late) = (bytes_after(14), bytes_after(36));
    assert!(late <= early + 64 && late < 1_500, "{early} bytes, and {late} three years later");
}

#[test]
fn a_sign_up_and_its_calls_store_no_contract_document() {
    let mut store = with_plans_in(TestBillStore::of(TestShard::new()));
    let plan = r#","subscriptions":[{"id":"main","account":"$customer","plan":"team","from":"1970-01-01"}]"#;
    store.shard.ok(Command::Enrol(enrolment(&[("acme", 1)], Some(&standard("", plan)))));
    let body =
        |store: &mut TestBillStore| store.shard.state.view().root(&account("acme")).unwrap().stored().body.clone();
    assert_eq!(body(&mut store), None);

    store.shard.stamp = time("2024-09-25");
    change(&mut store, "2024-09-25", json!({"plan": "yearly", "settle": "time"})).unwrap();
    grant(&mut store, &credit("welcome", "5")).unwrap();
    grant(&mut store, &top_up("order-1", "50")).unwrap();
    let body = body(&mut store).unwrap();
    assert!(!String::from_utf8_lossy(&body).contains(r#""kind""#) && body.len() < 1_500, "{} bytes", body.len());
}

//! Packing changes a customer's memory and nothing else.

use std::sync::Arc;

use prost::Message as _;
use serde_json::json;

use super::grants_test::{credit, grant, top_up};
use super::subscriptions_test::{change, start, with_plans, with_plans_in};
use crate::base::hash::hex;
use crate::machine::customers::packing::READ_PERIODS;
use crate::machine::customers::roots::Root;
use crate::machine::encoding::snapshot_root::row_to_wire;
use crate::machine::encoding::{derived_hashes, wire_state};
use crate::machine::state::State;
use crate::machine::tests::test_bill_store::TestBillStore;
use crate::machine::tests::test_shard::{TestShard, account, cycle, time};

fn after_a_month() -> TestBillStore {
    after_a_month_in(with_plans())
}

fn after_a_month_in(mut store: TestBillStore) -> TestBillStore {
    store.shard.stamp = time("2024-09-25");
    change(&mut store, "2024-09-01", start("team")).unwrap();
    grant(&mut store, &credit("welcome", "5")).unwrap();
    change(&mut store, "2024-09-25", json!({"plan": "yearly", "settle": "time"})).unwrap();
    grant(&mut store, &top_up("order-1", "50")).unwrap();
    store.push("2024-09", 100);
    store.close("2024-09");
    store.shard.state.pack_all_customers();
    store
}

fn packed_bytes(state: &mut State) -> Option<Vec<u8>> {
    let Root::Packed(packed) = state.view().root(&account("acme")).unwrap().clone() else { return None };
    Some(packed.bytes.to_vec())
}

#[test]
fn replicas_agree_whether_or_not_they_pack() {
    let mut store = after_a_month();
    store.push("2024-09", 7);
    store.correct("2024-09");
    for month in ["2024-10", "2024-11", "2024-12"] {
        store.close(month);
        store.store_old_cycles();
    }
    let [mut eager, mut lazy] = [(); 2].map(|()| State::new(store.shard.state.shard()));
    for (index, entry) in (1..).zip(&store.shard.log) {
        assert_eq!(eager.apply(index, entry, &store.shard.blobs), lazy.apply(index, entry, &store.shard.blobs));
        eager.pack_all_customers();
        let [packed, unpacked] = [&mut eager, &mut lazy].map(|state| {
            let view = state.view();
            let contents = Vec::from_iter(view.billed_cycles().into_iter().map(|cycle| view.contents_of(cycle)));
            (view.digest(), contents, state.due(view.stamp, 10))
        });
        assert_eq!(packed, unpacked, "entry {index}");
    }
    assert!(packed_bytes(&mut eager).is_some() && packed_bytes(&mut lazy).is_none());
}

#[test]
fn a_customer_is_packed_after_a_period_without_a_change() {
    let state = &mut after_a_month().shard.state;
    let mut is_packed_after = |changes: bool| {
        if changes {
            let (live, number) = state.root_mut(&account("acme")).unwrap();
            live.row_mut(number);
        }
        state.find_idle_customers();
        assert!(!state.pack_idle_customers(1));
        packed_bytes(state).is_some()
    };
    assert_eq!([true, true, false, true].map(&mut is_packed_after), [false, false, true, false]);
}

#[test]
fn a_customer_that_is_only_read_stays_unpacked_for_a_while() {
    let state = &mut after_a_month().shard.state;
    let read = state.view().cycles(&account("acme")).unwrap();
    let is_unpacked = |state: &mut State| {
        state.find_idle_customers();
        state.pack_idle_customers(1);
        Arc::strong_count(&read) > 1
    };
    assert_eq!((0..100).map(|_| u64::from(is_unpacked(state))).sum::<u64>(), 1 + READ_PERIODS);
}

#[test]
fn scans_unpack_nobody_and_due_work_waits_for_its_limit() {
    let mut store = after_a_month();
    store.push("2024-09", 7);
    store.close("2024-10");
    store.restart();
    let (state, now) = (&mut store.shard.state, store.shard.stamp);
    let view = state.view();
    assert_eq!((view.halted().len(), view.unbillable().len(), view.contents_of(cycle("2024-09")).len()), (0, 0, 3));
    for limit in [0, 1] {
        state.limit_unpacking(Some(limit));
        assert_eq!(state.due(now, 10).len(), limit);
    }
    state.find_idle_customers();
    assert!(state.packing.used.is_empty());
}

#[test]
fn only_hashes_that_can_be_computed_are_omitted() {
    let view = after_a_month().shard.state.view();
    let sound = row_to_wire(&view.root(&account("acme")).unwrap().peek());
    let omitted_bytes = |original: &wire_state::Root| {
        let mut root = original.clone();
        derived_hashes::omit(&mut root);
        let bytes = original.encoded_len() - root.encoded_len();
        derived_hashes::restore(&mut root);
        assert_eq!(root, *original);
        bytes
    };

    // Each contract has one hash and each bill two. The chain has one, and so has each run of bills.
    let cycles = sound.cycles.as_ref().unwrap();
    let runs = cycles.cut.iter().map(|cut| cut.bills.len()).chain(cycles.off_cycle.iter().map(|run| run.bills.len()));
    let hashes = sound.contracts.len() + 1 + runs.map(|bills| 1 + 2 * bills).sum::<usize>();
    assert!(omitted_bytes(&sound) >= hashes * 34);

    let damages: [fn(&mut wire_state::Root); 4] = [
        |root| root.contracts[0].hash[0] ^= 1,
        |root| root.cycles.as_mut().unwrap().cut[0].bills[0].previous[0] ^= 1,
        |root| root.cycles.as_mut().unwrap().off_cycle[0].bills[0].hash[0] ^= 1,
        |root| root.cycles.as_mut().unwrap().chains[0].hash.truncate(5),
    ];
    for damage in damages {
        let mut root = sound.clone();
        damage(&mut root);
        assert!(omitted_bytes(&root) < omitted_bytes(&sound));
    }
}

/// Replicas compare these bytes, so they never change for a released machine version.
#[test]
fn the_packed_bytes_are_pinned() {
    let mut shard = TestShard::under(3, 1 << 20);
    shard.put("acme", r#","accounts":[{"id":"a"},{"id":"b"}]"#).unwrap();
    let bytes = packed_bytes(&mut after_a_month_in(with_plans_in(TestBillStore::of(shard))).shard.state).unwrap();
    assert_eq!((bytes.len(), &hex(blake3::hash(&bytes).as_bytes())[..16]), (716, "c7cafafb1e5cf052"));
}

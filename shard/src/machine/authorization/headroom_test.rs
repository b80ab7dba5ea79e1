//! Rounds with headroom against rounds that rate every time. A byte costs 0.01.

use std::sync::Arc;

use proptest::prelude::RngExt as _;
use proptest::test_runner::{RngAlgorithm, TestRng};
use reckoner_core::base::time::{HOUR, SECOND};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::segment_writer::HeadMode;
use reckoner_terms::document::ContractDocument;
use serde_json::{Value, json};

use super::call::{AuthorizationCall, Denial};
use super::headroom::Headroom;
use super::round::RoundResult;
use crate::machine::command::Command;
use crate::machine::tests::support::test_shard::{Row, TestShard, account, document, rows, time};

struct Leader {
    shard: TestShard,
    headroom: Option<Arc<Headroom>>,
    /// The number of the latest record.
    number: u64,
    covered_rounds: usize,
}

impl Leader {
    /// The plan `small` caps its account at 500 bytes.
    fn new(contract: Value) -> Leader {
        let mut leader = Leader { shard: TestShard::new(), headroom: None, number: 0, covered_rounds: 0 };
        leader.shard.stamp = time("2024-09-10T10:00:00Z");
        leader.set_price(json!({"model": "per_unit", "rate": "0.01"}), "2024-09");
        leader.shard.put("acme", r#","accounts":[{"id":"a"},{"id":"b"}]"#).unwrap();
        leader.set_contract(contract);
        leader
    }

    fn set_price(&mut self, mut price: Value, effective: &str) {
        let (mut list, caps) = (document(effective, "0", &[]), json!([{"id": "small", "spend": "5"}]));
        list["skus"][0].as_object_mut().unwrap().remove("rate");
        (list["skus"][0]["price"], price["id"]) = (json!("bytes"), json!("bytes"));
        list["prices"] = json!([price]);
        list["plans"] = json!([{"kind": "Plan", "name": "small", "catalogue": "c", "effective": "2024-09-01", "caps": caps},
                {"kind": "Plan", "name": "open", "catalogue": "c", "effective": "2024-09-01"}]);
        self.number += 1;
        let catalogue = Catalogue::compile(&serde_json::from_value(list).unwrap()).unwrap();
        self.shard.activate(catalogue, 1 + self.number).unwrap();
    }

    fn set_contract(&mut self, mut contract: Value) {
        (contract["kind"], contract["customer"]) = (json!("Contract"), json!("acme"));
        contract["effective"] = json!("2024-09");
        let document = serde_json::from_value::<ContractDocument>(contract).unwrap().canonical();
        self.shard.ok(Command::PutContract { document, job: String::new() });
    }

    fn call(&mut self, name: &str, bytes: i128) -> AuthorizationCall {
        self.number += 1;
        self.shard.call(name, self.number, bytes)
    }

    fn report(&mut self, name: &str, bytes: i128) {
        self.number += 1;
        let row = Row { start: self.shard.stamp, ..rows(name, self.number, &[bytes]).remove(0) };
        self.shard.send("acme", "gw", HeadMode::ById, &[row]);
    }

    /// Stores a round that has the same result as one that rates. Returns its first denial.
    fn decide(&mut self, calls: &[AuthorizationCall]) -> Option<Denial> {
        let rated = Vec::from_iter(calls.iter().map(|call| AuthorizationCall { wants_balances: true, ..call.clone() }));
        let expected = self.shard.round(&rated);
        let screening = self.shard.state.screen(&account("acme"), (calls, self.headroom.clone()), self.shard.stamp);
        self.covered_rounds += usize::from(screening.unwrap().covered_cycles().is_some());
        let RoundResult { decisions, change, headroom, .. } = self.shard.round_with(calls, self.headroom.clone());
        assert_eq!(format!("{decisions:?} {change:?}"), format!("{:?} {:?}", expected.decisions, expected.change));

        self.headroom = headroom.map(Arc::new).or(self.headroom.take());
        change.into_iter().for_each(|change| _ = self.shard.ok(Command::ChangeHolds(Box::new(change))));
        decisions.into_iter().find_map(|decision| decision.unwrap().denial)
    }

    fn allows(&mut self, name: &str, bytes: i128) -> bool {
        let call = self.call(name, bytes);
        self.decide(&[call]).is_none()
    }
}

fn spend(limit: &str) -> Value {
    json!({"caps": [{"id": "all", "spend": limit}]})
}

#[test]
fn calls_far_from_a_cap_need_no_rating() {
    let mut leader = Leader::new(spend("100"));
    assert!((0..120).all(|call| leader.allows(["a", "b"][call % 2], 1)));
    assert_eq!(leader.covered_rounds, 118);

    // 10,000 bytes fit.
    leader.report("a", 9_870);
    assert_eq!((0..20).filter(|call| leader.allows(["b", "a"][call % 2], 1)).count(), 10);
}

#[test]
fn headroom_ends_with_the_terms_that_it_was_rated_under() {
    let mut contract = spend("1000");
    contract["subscriptions"] = json!([
        {"id": "first", "plan": "open", "account": "a", "from": "2024-09-01"},
        {"id": "main", "plan": "small", "account": "a", "from": "2024-09-11"},
    ]);
    let changes: [fn(&mut Leader); 3] = [
        |leader| leader.shard.stamp = time("2024-09-11T00:00:00Z"),
        |leader| leader.set_contract(spend("5")),
        |leader| leader.set_price(json!({"model": "per_unit", "rate": "2"}), "2024-09"),
    ];
    for change in changes {
        let mut leader = Leader::new(contract.clone());
        assert!(leader.allows("a", 600) && leader.allows("a", 600));
        change(&mut leader);
        assert!(!leader.allows("a", 600));
        assert_eq!(leader.covered_rounds, 1);
    }
}

#[test]
fn a_cap_without_a_guarantee_has_no_headroom() {
    // 650 bytes cost 6.50, but 20 cost 20.00.
    let mut leader = Leader::new(spend("15"));
    leader.set_price(json!({"model": "volume", "tiers": [{"up_to": "100", "rate": "1"}, {"rate": "0.01"}]}), "2024-09");
    assert_eq!([leader.allows("a", 10), leader.allows("a", 10)], [true, false]);
}

#[test]
fn an_open_earlier_cycle_leaves_no_headroom() {
    let credit = json!([{"id": "fund", "mechanism": "credit", "amount": "100"}]);
    let mut leader = Leader::new(json!({"clauses": credit, "caps": [{"id": "paid", "unfunded": "0"}]}));
    for now in ["2024-09-30T23:58:00Z", "2024-10-02T10:00:00Z"] {
        leader.shard.stamp = time(now);
        assert!(leader.allows("a", 1) && leader.allows("a", 1));
    }
    assert_eq!(leader.covered_rounds, 0);
}

#[test]
fn headroom_changes_no_decision() {
    let (mut covered_rounds, mut denials) = (0, 0);
    for seed in crate::sample::seeds(40).map(|seed| seed as u8) {
        let mut random = TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]);
        let contract = |funds: u32| {
            let mechanism = ["credit", "prepayment"][usize::from(seed) % 2];
            let caps = json!([{"id": "paid", "unfunded": "0"}, {"id": "b", "spend": "9", "scope": {"account": "b"}}]);
            let plan = json!([{"id": "main", "plan": "small", "account": "a", "from": "2024-09-11"}]);
            let clauses = json!([{"id": "fund", "mechanism": mechanism, "amount": funds.to_string()}]);
            json!({"clauses": clauses, "caps": &caps.as_array().unwrap()[..1 + usize::from(seed) % 3 / 2], "subscriptions": plan})
        };
        let (mut leader, mut sent) = (Leader::new(contract(20)), Vec::new());
        for _ in 0..100 {
            let name = ["a", "b"][random.random_range(0..2)];
            match random.random_range(0..40) {
                0 => leader.set_contract(contract(random.random_range(1..40))),
                1 => leader.shard.stamp.0 += 5 * HOUR,
                2..5 => leader.shard.stamp.0 += 40 * SECOND,
                5..9 => leader.report(name, random.random_range(1..300)),
                _ => {
                    let mut calls = Vec::from_iter((0..random.random_range(1..3)).map(|_| {
                        let call = leader.call(name, random.random_range(1..8));
                        let ttl_seconds = random.random_bool(0.7).then_some(60);
                        AuthorizationCall { ttl_seconds, is_dry_run: random.random_ratio(1, 10), ..call }
                    }));
                    let is_recent = |call: &AuthorizationCall| call.records[0].start == leader.shard.stamp;
                    calls.extend(sent.pop().filter(|call| is_recent(call) && random.random_ratio(1, 5)));
                    denials += usize::from(leader.decide(&calls).is_some());
                    sent = calls;
                }
            }
        }
        covered_rounds += leader.covered_rounds;
    }
    let least = if crate::sample::is_whole(40) { 100 } else { 1 };
    assert!(
        covered_rounds > 5 * least && denials > 2 * least,
        "{covered_rounds} rounds are covered, and {denials} deny"
    );
}

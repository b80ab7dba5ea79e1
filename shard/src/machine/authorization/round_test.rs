//! Rounds against a shard, with their commands delayed, repeated and overtaken. A byte costs 0.01.

use std::sync::Arc;

use proptest::prelude::*;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::{SECOND, Timestamp};
use reckoner_core::usage::segment_writer::{HeadMode, Writer};
use reckoner_terms::document::ContractDocument;
use serde_json::json;

use super::call::{AuthorizationCall, Denial, ExpectedRecord};
use super::change::{HoldAction, HoldChange};
use super::headroom::Headroom;
use super::holds::{HOLDS_PER_SLOT_MAX, Hold, UnheldRecords};
use super::round::{RoundResult, decide};
use crate::machine::command::{Command, Done};
use crate::machine::offboarding::request::{OffboardingAction, OffboardingRequest};
use crate::machine::state::State;
use crate::machine::tests::support::test_shard::{Row, TestShard, account, key, producer, rows};

/// `acme` may use 100 bytes, and its account `a` 30.
fn capped(ids_bytes_max: u64) -> TestShard {
    let mut shard = TestShard::with_ids(ids_bytes_max);
    shard.put("acme", r#","accounts":[{"id":"a"},{"id":"b"}]"#).unwrap();
    let caps = json!([{"id": "all", "spend": "1"}, {"id": "a", "spend": "0.3", "scope": {"account": "a"}}]);
    let contract = json!({"kind": "Contract", "customer": "acme", "effective": "2024-09", "caps": caps});
    let document = serde_json::from_value::<ContractDocument>(contract).unwrap().canonical();
    shard.ok(Command::PutContract { document, job: String::new() });
    shard
}

impl TestShard {
    /// A call of `acme` for a hold of a minute.
    pub(in crate::machine) fn call(&self, name: &str, number: u64, quantity: i128) -> AuthorizationCall {
        let record = ExpectedRecord {
            properties: String::new(),
            producer: producer("gw"),
            id: format!("r-{number}"),
            account: account(name),
            dimensions: key(name, "bytes").dimensions,
            quantity,
            scale: 0,
            start: self.stamp,
            end: None,
            amount: None,
        };
        let (customer, account, records) = (account("acme"), account(name), vec![record]);
        AuthorizationCall {
            customer,
            account,
            records,
            feature: None,
            ttl_seconds: Some(60),
            is_dry_run: false,
            wants_balances: false,
        }
    }

    pub(in crate::machine) fn round(&mut self, calls: &[AuthorizationCall]) -> RoundResult<()> {
        self.round_with(calls, None)
    }

    pub(super) fn round_with(
        &mut self,
        calls: &[AuthorizationCall],
        headroom: Option<Arc<Headroom>>,
    ) -> RoundResult<()> {
        let (root, now, view) = (&calls[0].customer, self.stamp, self.state.view());
        self.state.load(&self.blobs).unwrap();
        let mut screening = self.state.screen(root, (calls, headroom), now).unwrap();
        if !screening.search.probes.is_empty() {
            let (mut writer, sent) = (Writer::new(), Vec::from_iter(calls.iter().map(row_of)));
            crate::machine::tests::support::test_shard::write(&mut writer, "acme", "gw", HeadMode::ById, &sent);
            screening.add_findings(&self.search(&writer.finish()));
        }
        let cycles = Vec::from_iter(view.authorizing_cycles(root, now).unwrap().into_iter().map(|cycle| {
            let mut source = view.fold_source(root, cycle, &self.blobs).unwrap();
            source.counters.extend(view.held_usage(root, now).unwrap().counters(&source));
            (source, Vec::new())
        }));
        decide((calls, &screening), (screening.covered_cycles().unwrap_or(&cycles), now), &|_, _, _| ()).unwrap()
    }

    /// A word for each call of a round that is applied at once.
    fn answers(&mut self, calls: &[AuthorizationCall]) -> String {
        let RoundResult { decisions, change, .. } = self.round(calls);
        change.into_iter().for_each(|change| assert_eq!(self.store(change), Ok(Done::Authorized(Vec::new()))));
        let words = decisions.into_iter().map(|decision| match decision.map(|it| (it.denial, it.is_duplicate)) {
            Ok((None, false)) => "yes".to_owned(),
            Ok((None, true)) => "again".to_owned(),
            Ok((Some(Denial::Cap(cap, _)), _)) => cap.to_string(),
            Ok((Some(denial), _)) => format!("{denial:?}"),
            Err(refusal) => refusal.reason.code(),
        });
        Vec::from_iter(words).join(" ")
    }

    fn store(&mut self, change: HoldChange) -> Result<Done, Reason> {
        self.command(Command::ChangeHolds(Box::new(change)))
    }

    fn settle(&mut self, call: &AuthorizationCall, quantity: i128) {
        self.send("acme", "gw", HeadMode::ById, &[Row { quantity, ..row_of(call) }]);
    }

    /// The bytes of an account that are counted, and those that are held.
    fn bytes_of(&mut self, name: &str) -> [i128; 2] {
        let (view, root) = (self.state.view(), account("acme"));
        let holds = view.usage_holds(&root, self.stamp).unwrap().filter(|hold| hold.counter.account.as_str() == name);
        [self.value("acme", "2024-09", &key(name, "bytes")).0, holds.map(|hold| hold.value).sum()]
    }
}

fn row_of(call: &AuthorizationCall) -> Row {
    let ExpectedRecord { id, account, quantity, start, .. } = &call.records[0];
    Row { start: *start, ..rows(account.as_str(), id[2..].parse().unwrap(), &[*quantity]).remove(0) }
}

fn counting(call: AuthorizationCall) -> AuthorizationCall {
    AuthorizationCall { ttl_seconds: None, ..call }
}

#[test]
fn a_round_tries_its_calls_in_order() {
    let mut shard = capped(1 << 20);
    let calls = [("a", 1, 31), ("a", 2, 30), ("a", 2, 30), ("a", 2, 5), ("b", 3, 71), ("b", 4, 70), ("b", 5, 1)];
    let calls = calls.map(|(name, number, quantity)| shard.call(name, number, quantity));
    assert_eq!(shard.answers(&calls), "a yes again ID_REUSED all yes all");
    assert_eq!(["a", "b"].map(|name| shard.bytes_of(name)), [[0, 30], [0, 70]]);

    // An account above its own cap does not stop the others.
    shard.settle(&calls[1], 40);
    shard.stamp.0 += 60 * SECOND;
    shard.settle(&calls[5], 10);
    assert_eq!(shard.state.take_unheld_records(), UnheldRecords { above_hold: 1, without_hold: 1 });
    let dry_run = AuthorizationCall { is_dry_run: true, ..shard.call("b", 6, 50) };
    assert_eq!(shard.answers(&[dry_run.clone(), dry_run, shard.call("a", 7, 1)]), "yes yes a");
    assert_eq!(shard.answers(&[counting(shard.call("b", 6, 50)), shard.call("b", 8, 1)]), "yes all");
    assert_eq!(["a", "b"].map(|name| shard.bytes_of(name)), [[40, 0], [60, 0]]);
}

#[test]
fn a_stale_round_is_rejected_and_an_overtaken_hold_is_skipped() {
    let mut shard = capped(1 << 20);
    let calls = [1, 2].map(|number| shard.call("b", number, 60));
    let [first, second] = calls.clone().map(|call| shard.round(&[call]).change.unwrap());
    shard.settle(&calls[0], 20);
    assert_eq!([first, second].map(|change| shard.store(change).err()), [None, Some(Reason::OutOfOrder)]);
    assert_eq!(shard.bytes_of("b"), [20, 0]);
}

#[test]
fn ids_on_disk_are_recognised() {
    let mut shard = capped(256);
    let calls = Vec::from_iter((0..100).map(|number| counting(shard.call("b", number, 1))));
    calls.chunks(2).for_each(|pair| assert_eq!(shard.answers(pair), "yes yes"));
    assert!(!shard.state.id_runs().runs.is_empty());
    assert_eq!(
        shard.answers(&[calls[0].clone(), shard.call("b", 1, 9), counting(shard.call("b", 2, 9))]),
        "again again ID_REUSED"
    );
    assert_eq!(shard.bytes_of("b"), [100, 0]);
}

#[test]
fn a_full_slot_has_room_again_when_its_holds_expire() {
    let mut shard = TestShard::acme();
    let mut change = shard.round(&[shard.call("a", 0, 1)]).change.unwrap();
    let HoldAction::Authorize { holds, .. } = &mut change.action else { unreachable!() };
    *holds = (0..HOLDS_PER_SLOT_MAX).map(|number| Hold { id: number.to_string().into(), ..holds[0].clone() }).collect();
    shard.store(change).unwrap();
    let one_more = shard.round(&[shard.call("b", 1, 1)]).change.unwrap();
    assert_eq!(shard.store(one_more), Err(Reason::LimitReached));
    shard.stamp.0 += 60 * SECOND;
    assert_eq!(shard.answers(&[shard.call("b", 1, 1)]), "yes");
    assert_eq!(shard.state.view().held_usage(&account("acme"), Timestamp(0)).unwrap().records(), 1);
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::with_cases(48) })]

    #[test]
    fn no_order_of_rounds_exceeds_a_cap(steps in prop::collection::vec((0..8, 0..100_usize, 1..40_i128), 40)) {
        let (mut shard, mut proposed, mut held) = (capped(1 << 20), Vec::new(), Vec::<AuthorizationCall>::new());
        for (number, (step, choice, quantity)) in (0..).zip(steps) {
            let [a, b] = ["a", "b"].map(|name| shard.bytes_of(name).iter().sum::<i128>());
            prop_assert!(a <= 30 && a + b <= 100, "{a} and {b} bytes");
            held.retain(|call| shard.stamp.0 < call.records[0].start.0 + 60 * SECOND);
            match step {
                0..3 => {
                    let call = shard.call(["a", "b"][choice % 2], number, quantity);
                    let call = if choice < 10 { counting(call) } else { call };
                    let change = shard.round(std::slice::from_ref(&call)).change;
                    prop_assert_eq!(change.is_some(), a + b + quantity <= 100 && (choice % 2 == 1 || a + quantity <= 30));
                    proposed.extend(change.map(|change| (call, change)));
                }
                3..6 if !proposed.is_empty() => {
                    let (call, change) = proposed[proposed.len() - 1 - choice % proposed.len().min(3)].clone();
                    held.extend(shard.store(change).ok().map(|_| call));
                }
                6 if let Some(call) = held.pop() => shard.settle(&call, quantity.min(call.records[0].quantity)),
                _ => {
                    let (mut parts, hash) = (Vec::new(), shard.state.hash());
                    shard.state.view().write(&mut |section, bytes| parts.push((section, bytes.to_vec())));
                    shard.state = State::restore(parts).unwrap();
                    prop_assert_eq!(shard.state.hash(), hash);
                    shard.stamp.0 += quantity as i64 * SECOND;
                }
            }
        }
    }
}

#[test]
fn the_id_of_an_event_ends_its_holds_on_all_meters() {
    let mut shard = capped(1 << 20);
    let part = |shard: &TestShard, number| {
        let mut call = shard.call("b", number, 40);
        call.records[0].id += "/bytes";
        call
    };
    assert_eq!(shard.answers(&[part(&shard, 1), part(&shard, 2), part(&shard, 3)]), "yes yes all");

    let action = HoldAction::Release { producer: producer("gw"), id: "r-1".into() };
    assert_eq!(shard.store(HoldChange { root: account("acme"), action }), Ok(Done::Changed));
    assert_eq!(shard.bytes_of("b"), [0, 40]);
    shard.settle(&shard.call("b", 2, 40), 25);
    assert_eq!(shard.bytes_of("b"), [25, 0]);
}

#[test]
fn a_hold_keeps_its_customer_and_its_account() {
    let mut shard = capped(1 << 20);
    assert_eq!(shard.answers(&[shard.call("b", 1, 40)]), "yes");
    let delete = Command::Offboard(OffboardingRequest { root: account("acme"), action: OffboardingAction::Delete });
    assert_eq!(shard.command(delete.clone()), Err(Reason::InUse));
    assert!(shard.put("acme", r#","accounts":[{"id":"a"}]"#).is_err());
    shard.stamp.0 += 60 * SECOND;
    assert_eq!(shard.command(delete), Ok(Done::Count(0)));
}

//! Retroactive amendments, by hand arithmetic. Usage is service `s`, at 0.01 a byte, and the first cycle is 2024-09.

use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Reason;
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_rating::body::bill::Source;
use reckoner_rating::invoicing::kind::{Cause, Kind, Void};
use reckoner_terms::balance::BalanceKind;
use reckoner_terms::document::ContractDocument;
use serde_json::{Value, json};

use super::support::test_bill_store::{TestBillStore, money};
use super::support::test_shard::{TestShard, account, cycle, document};
use crate::machine::command::{BilledRoot, Command, Done};

const MONTHS: [&str; 3] = ["2024-09", "2024-10", "2024-11"];

fn discount(percent: &str) -> Value {
    json!({"id": "off", "mechanism": "percent", "kind": "service", "scope": {"service": "s"}, "percent": percent})
}

fn vat(percent: &str) -> Value {
    json!({"id": "vat", "mechanism": "tax", "rates": [{"name": "VAT", "percent": percent}]})
}

fn from(mut clause: Value, start: &str) -> Value {
    clause["effective"] = start.into();
    clause
}

fn contract(effective: &str, clauses: &[Value]) -> Value {
    json!({"kind": "Contract", "customer": "acme", "effective": effective, "clauses": clauses})
}

fn canonical(contract: &Value) -> Vec<u8> {
    ContractDocument::from_json(contract.to_string().as_bytes()).unwrap().canonical()
}

fn put(contract: &Value) -> Command {
    Command::PutContract { document: canonical(contract), job: String::new() }
}

fn backdate(contract: &Value) -> Command {
    Command::BackdateContract { document: canonical(contract), job: String::new() }
}

fn close(store: &mut TestBillStore, month: &str, spend: i128) -> Vec<Money> {
    store.push(month, 100 * spend);
    store.close(month)
}

/// A customer who has spent 100, 200 and 300 under some clauses.
fn billed_under(clauses: &[Value]) -> TestBillStore {
    let mut store = TestBillStore::new(None);
    store.shard.ok(put(&contract("2024-09", clauses)));
    MONTHS.into_iter().zip([100, 200, 300]).for_each(|(month, spend)| drop(close(&mut store, month, spend)));
    store
}

/// Issues the corrections that are due, each after a restart.
fn corrections(store: &mut TestBillStore) -> Vec<Money> {
    let mut bills = Vec::new();
    loop {
        store.restart();
        let oldest = store.shard.state.view().cycles(&account("acme")).unwrap().late.keys().next().copied();
        oldest.iter().for_each(|cycle| store.recall(&cycle.to_string()));
        let Some((month, cause)) = store.due(&store.shard.stamp.to_string()) else { return bills };
        bills.extend(store.run_for(&month, cause));
    }
}

fn amend(store: &mut TestBillStore, contract: &Value) -> Vec<Money> {
    assert_eq!(store.shard.ok(backdate(contract)), Done::Changed);
    corrections(store)
}

fn late(store: &mut TestBillStore, month: &str, spend: i128) -> Vec<Money> {
    store.push(month, 100 * spend);
    store.start_run(month)
}

/// Sends a command that must change nothing.
fn without_effect(store: &mut TestBillStore, command: Command) -> Result<Done, Reason> {
    let state = |store: &mut TestBillStore| {
        let view = store.shard.state.view();
        (view.cycles(&account("acme")).unwrap(), view.contracts(&account("acme")).unwrap())
    };
    let before = state(store);
    let result = store.shard.command(command);
    assert_eq!(state(store), before);
    result
}

fn counted_spend(store: &mut TestBillStore) -> Vec<Money> {
    let balances = store.shard.state.view().cycles(&account("acme")).unwrap().balances.clone();
    balances.into_iter().filter(|(key, _)| key.kind == BalanceKind::Retired).map(|(_, spend)| spend).collect()
}

#[test]
fn a_retroactive_discount_leaves_the_invoices_and_lowers_the_counted_spend() {
    let commitment = json!({"id": "edp", "mechanism": "commitment", "years": ["5000000"]});
    let mut store = TestBillStore::new(Some(&commitment.to_string()));
    for (month, spend) in MONTHS.into_iter().zip([400_000, 450_000, 500_000]) {
        close(&mut store, month, spend);
    }
    assert_eq!(counted_spend(&mut store), money(&["1350000"]));

    let amendment = contract("2024-09", &[commitment, discount("5")]);
    assert_eq!(without_effect(&mut store, put(&amendment)), Err(Reason::EffectiveTooEarly));
    assert_eq!(amend(&mut store, &amendment), money(&["-20000", "-22500", "-25000"]));
    assert_eq!(counted_spend(&mut store), money(&["1282500"]));
    for month in MONTHS {
        let kinds = Vec::from_iter(store.listed(month).into_iter().map(|(_, kind, _)| kind));
        assert_eq!(kinds, [Kind::Anniversary.name(), Kind::Correction.name()]);
    }
    for line in store.bodies.values().filter(|bill| bill.difference.is_some()).flat_map(|bill| &bill.lines) {
        assert!(matches!(&line.source, Source::Clause { clause, .. } if clause.as_str() == "off"), "{line:?}");
    }

    assert_eq!(corrections(&mut store), []);
    assert_eq!(late(&mut store, "2024-10", 10_000), money(&["9500"]));
    assert_eq!(close(&mut store, "2024-12", 1_000), money(&["950"]));
}

#[test]
fn a_repeated_amendment_bills_nothing_twice() {
    let (mut store, amendment) = (billed_under(&[]), contract("2024-10", &[discount("5")]));
    let job = Command::BackdateContract { document: canonical(&amendment), job: "j".into() };
    store.shard.ok(job.clone());
    assert_eq!(store.run_for("2024-10", Cause::Late), money(&["-10"]));
    assert_eq!(without_effect(&mut store, backdate(&amendment)), Ok(Done::Unchanged));
    assert_eq!(corrections(&mut store), money(&["-15"]));

    // The job stays done after another amendment, which raises the amounts again.
    assert_eq!(amend(&mut store, &contract("2024-10", &[discount("1")])), money(&["8", "12"]));
    assert_eq!(without_effect(&mut store, job), Ok(Done::Unchanged));
}

#[test]
fn the_bills_add_up_as_if_the_terms_had_been_there_from_the_start() {
    let band = json!({"id": "band", "mechanism": "volume", "period": "contract_year", "model": "graduated",
        "bands": [{"up_to": "200", "percent": "0"}, {"percent": "50"}]});
    let rate = json!({"id": "rate", "mechanism": "private_rate", "scope": {"service": "s"}, "rate": "0.006"});
    let credit = json!({"id": "promo", "mechanism": "credit", "amount": "250"});
    let fee = json!({"id": "support", "mechanism": "fee", "amount": "7"});
    let commitment =
        |amount: &str| json!({"id": "edp", "mechanism": "commitment", "years": [amount], "until": "2024-12"});
    let cases = [
        (vec![discount("10")], vec![], "600"),
        (vec![vat("20")], vec![fee, vat("20")], "745.2"),
        (vec![], vec![credit.clone()], "350"),
        (vec![credit.clone()], vec![], "600"),
        (vec![credit.clone()], vec![rate.clone(), credit], "110"),
        (vec![band.clone()], vec![rate, band], "280"),
        (vec![commitment("1000")], vec![commitment("1000"), discount("10")], "1000"),
        (vec![commitment("580")], vec![commitment("580"), discount("10")], "580"),
        (vec![commitment("1000")], vec![commitment("700")], "700"),
        (vec![], vec![commitment("700")], "700"),
    ];
    let total = |store: &TestBillStore| vec![Money(store.bodies.values().map(|bill| bill.payable.0).sum())];
    for (old, new, expected) in cases {
        let mut store = billed_under(&old);
        amend(&mut store, &contract("2024-09", &new));
        assert_eq!([total(&store), total(&billed_under(&new))].concat(), money(&[expected; 2]), "{old:?} {new:?}");
    }
}

#[test]
fn a_backdated_clause_joins_the_terms_of_each_cycle() {
    let mut store = TestBillStore::new(None);
    let fee = json!({"id": "support", "mechanism": "fee", "amount": "7"});
    store.shard.ok(put(&contract("2024-11", &[fee])));
    MONTHS.into_iter().for_each(|month| drop(close(&mut store, month, 100)));

    // October had no contract. November and December keep their fee, which the version from January drops.
    let amendment = contract("2025-01", &[from(discount("5"), "2024-10")]);
    assert_eq!(without_effect(&mut store, put(&amendment)), Err(Reason::EffectiveTooEarly));
    assert_eq!(amend(&mut store, &amendment), money(&["-5", "-5"]));
    assert_eq!(without_effect(&mut store, backdate(&amendment)), Ok(Done::Unchanged));
    assert_eq!(["2024-12", "2025-01"].map(|month| close(&mut store, month, 100)).concat(), money(&["102", "95"]));

    // A clause that keeps its start only continues.
    store.shard.ok(put(&contract("2025-02", &[from(discount("8"), "2024-10")])));
    assert_eq!((corrections(&mut store), late(&mut store, "2024-11", 100)), (vec![], money(&["95"])));
}

#[test]
fn an_archived_cycle_without_a_difference_bills_late_usage_under_the_amendment() {
    let mut store = TestBillStore::new(None);
    assert_eq!(store.close("2024-09"), []);
    ["2024-10", "2024-11", "2024-12"].into_iter().for_each(|month| drop(close(&mut store, month, 100)));
    store.store_old_cycles();
    assert_eq!(amend(&mut store, &contract("2024-09", &[discount("5")])), money(&["-5", "-5", "-5"]));
    close(&mut store, "2025-01", 100);
    store.store_old_cycles();
    store.restart();
    assert_eq!(late(&mut store, "2024-09", 100), money(&["95"]));
}

#[test]
fn later_voids_and_amendments_keep_it() {
    let mut store = billed_under(&[]);
    assert_eq!(amend(&mut store, &contract("2024-10", &[discount("5")])), money(&["-10", "-15"]));
    let void = |number, contract: Option<Value>| {
        let contract = contract.as_ref().map(canonical);
        Cause::Void(Void { contract, ..Void::new(account("acme"), number, "wrong".into()) })
    };

    // October's correction stays, so its new bill is 190 + 10.
    assert_eq!(store.run_for("2024-10", void(2, None)), money(&["-200", "200"]));
    assert_eq!(store.run_for("2024-09", void(1, Some(contract("2024-09", &[discount("1")])))), money(&["-100", "99"]));
    assert_eq!(amend(&mut store, &contract("2024-09", &[discount("2")])), money(&["-1"]));
    assert_eq!(amend(&mut store, &contract("2024-11", &[discount("10")])), money(&["-15"]));
    assert_eq!(MONTHS.map(|month| late(&mut store, month, 100)).concat(), money(&["98", "95", "90"]));

    // A void with a contract is newer than the amendment.
    assert_eq!(store.run_for("2024-11", void(3, Some(contract("2024-11", &[])))), money(&["-300", "340"]));
    assert_eq!(late(&mut store, "2024-11", 100), money(&["100"]));
}

#[test]
fn it_keeps_the_plan_changes_of_each_cycle() {
    let (mut store, mut prices) = (TestBillStore::new(None), document("2024-09", "0.01", &[]));
    let plan = |name: &str, amount: &str| {
        let fee = json!({"id": "base", "amount": amount, "period": "month", "in": "arrears"});
        json!({"kind": "Plan", "name": name, "catalogue": "c", "effective": "2024-09-01", "fees": [fee]})
    };
    prices["plans"] = json!([plan("small", "10"), plan("large", "30")]);
    store.shard.activate(Catalogue::compile(&serde_json::from_value(prices).unwrap()).unwrap(), 2).unwrap();
    let mut terms = contract("2024-09", &[]);
    terms["subscriptions"] = json!([{"id": "main", "plan": "small", "from": "2024-09-01"}]);
    store.shard.ok(put(&terms));
    assert_eq!(close(&mut store, "2024-09", 100), money(&["110"]));
    terms["subscriptions"][0]["changes"] = json!([{"from": "2024-10-01", "plan": "large"}]);
    store.shard.ok(put(&terms));
    assert_eq!(close(&mut store, "2024-10", 100), money(&["130"]));

    // The file may omit the subscription, or list it as it is now.
    assert_eq!(amend(&mut store, &contract("2024-09", &[discount("5")])), money(&["-5", "-5"]));
    terms["clauses"] = json!([discount("7")]);
    assert_eq!(amend(&mut store, &terms), money(&["-2", "-2"]));
    assert_eq!(close(&mut store, "2024-11", 100), money(&["123"]));

    terms["clauses"] = json!([]);
    terms["subscriptions"] = json!([{"id": "main", "plan": "large", "from": "2024-09-01"}]);
    assert_eq!(without_effect(&mut store, backdate(&terms)), Err(Reason::InvalidDocument));
}

#[test]
fn a_correction_that_fails_is_issued_later() {
    let mut store = billed_under(&[]);
    store.shard.ok(backdate(&contract("2024-11", &[discount("5")])));
    store.recall("2024-11");
    let (root, cycle) = (account("acme"), cycle("2024-11"));
    store.shard.ok(Command::StartBillingRun { root: root.clone(), cycle, cause: Cause::Late });
    let run = Some(store.shard.state.index());
    let other = backdate(&contract("2024-11", &[discount("6")]));
    assert_eq!(without_effect(&mut store, other), Err(Reason::CloseOldestFirst));

    let (bills, payables, sales, postings, archive, unpriced) = Default::default();
    let failure = Some("out of memory".to_owned());
    let failed = BilledRoot {
        root,
        cycle,
        bills,
        payables,
        taxed_at_zero: Vec::new(),
        bodies: Vec::new(),
        sales,
        postings,
        run,
        archive,
        unpriced,
        failure,
    };
    store.shard.ok(Command::Billed { slot: slot_of("acme"), roots: vec![failed] });
    store.shard.stamp = cycle.next().end();
    assert_eq!(corrections(&mut store), money(&["-15"]));
}

#[test]
fn terms_that_a_correction_cannot_bill_are_rejected() {
    let prepayment = |amount: &str| json!({"id": "p", "mechanism": "prepayment", "amount": amount, "purchase": true});
    let fee = json!({"id": "p", "mechanism": "fee", "amount": "7"});
    let cases = [
        (vec![], contract("2024-08", &[discount("5")]), Reason::EffectiveTooEarly),
        (vec![vat("20")], contract("2024-10", &[vat("7")]), Reason::InvalidDocument),
        (vec![prepayment("500")], contract("2024-09", &[prepayment("200")]), Reason::InvalidDocument),
        (vec![fee], contract("2024-09", &[prepayment("7")]), Reason::InvalidDocument),
        // The backdated clause is valid, but its version is not.
        (vec![], contract("2024-12", &[from(discount("5"), "2024-10"), vat("x")]), Reason::InvalidDocument),
    ];
    for (old, amendment, reason) in cases {
        // A node's preview checks an amendment with its cycles loaded.
        let mut store = billed_under(&old);
        store.recall("2024-09");
        assert_eq!(without_effect(&mut store, backdate(&amendment)), Err(reason), "{amendment}");
    }

    // A later version would drop the new commitment in the middle of its year.
    let mut store = billed_under(&[]);
    store.shard.ok(put(&contract("2024-12", &[discount("5")])));
    let amendment = contract("2024-09", &[json!({"id": "edp", "mechanism": "commitment", "years": ["900"]})]);
    assert_eq!(without_effect(&mut store, backdate(&amendment)), Err(Reason::InvalidDocument));
}

#[test]
fn it_waits_for_the_upgrade_and_keeps_the_rules_of_each_cycle() {
    let mut store = TestBillStore::of(TestShard::under(3, 1 << 20));
    store.shard.put("acme", r#","accounts":[{"id":"a"}]"#).unwrap();
    close(&mut store, "2024-09", 100);
    let amendment = contract("2024-09", &[discount("5")]);
    assert_eq!(without_effect(&mut store, backdate(&amendment)), Err(Reason::InvalidDocument));
    store.shard.ok(put(&contract("2024-10", &[from(discount("1"), "2024-09")])));

    // The clause that the older version has accepted without an effect on September stays that way.
    store.shard.ok(Command::UpgradeStateMachine { version: 4 });
    store.shard.ok(put(&contract("2024-11", &[from(discount("2"), "2024-09")])));
    let mut newer = amendment.clone();
    newer["grants"] = json!({"clauses": ["off"], "durations": [{"clause": "off", "from": "2024-09", "months": 1}]});
    let rejection = store.shard.state.view().rehearse(&[backdate(&newer)], store.shard.stamp, &store.shard.blobs);
    assert!(rejection.unwrap().1.detail.contains("billing rules of an earlier release"));
    assert_eq!(amend(&mut store, &amendment), money(&["-5"]));
    assert!(store.bodies.values().all(|bill| bill.machine == 3));
}

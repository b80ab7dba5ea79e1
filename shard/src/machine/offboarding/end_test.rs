//! Tests the final bill of a customer that ends, and the months after it. Amounts are worked out beside each case.

use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Reason;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::segment_writer::HeadMode;
use reckoner_ledger::day::Day;
use reckoner_rating::invoicing::kind::Cause;
use serde_json::{Value, json};

use super::request::{OffboardingAction, OffboardingRequest};
use crate::machine::command::{Command, Done};
use crate::machine::invoicing::due::DueStep;
use crate::machine::tests::support::test_bill_store::{TestBillStore, money};
use crate::machine::tests::support::test_shard::{
    Row, TestShard, account, cycle, document, enrolment, key, standard, subscription_events, time,
};

const VAT: &str = r#"{"id":"vat","mechanism":"tax","rates":[{"name":"VAT","percent":"20"}]}"#;

/// A unit of the meters `monthly` and `daily` costs `rate`. A `level` of 1 for a whole month costs 30.
fn prices(effective: &str, rate: &str) -> Catalogue {
    prices_with(effective, rate, |_| ())
}

fn prices_with(effective: &str, rate: &str, change_meters: fn(&mut Vec<Value>)) -> Catalogue {
    let mut all = document(effective, "0.01", &["monthly"]);
    all["meters"].as_array_mut().unwrap().extend([
        json!({"id": "daily", "service": "s", "usage_type": "daily", "scale": 0, "bucket": "day"}),
        json!({"id": "level", "service": "s", "usage_type": "level", "scale": 0, "aggregation": "time_weighted"}),
    ]);
    change_meters(all["meters"].as_array_mut().unwrap());
    let sku = |(id, rate)| json!({"id": id, "match": {"service": "s", "usage_type": id}, "unit": "u", "rate": rate});
    all["skus"] = [("monthly", rate), ("daily", rate), ("level", "30")].map(sku).into();
    all["fees"] = json!([
        {"id": "arrears", "amount": "31", "period": "month", "in": "arrears"},
        {"id": "advance", "amount": "62", "period": "month", "in": "advance"},
    ]);
    let plan = |(name, amount)| {
        let fees = json!([{"id": "base", "amount": amount, "period": "year", "in": "advance"}]);
        json!({"kind": "Plan", "name": name, "catalogue": "c", "effective": "2024-09-01", "anchor": "start", "fees": fees})
    };
    all["plans"] = [("up", "7300"), ("year", "3650")].map(plan).into();
    all["terms"] = json!([{"name": "standard"}]);
    Catalogue::compile(&serde_json::from_value(all).unwrap()).unwrap()
}

/// `acme` starts in September 2024: as a plain customer, or else with the further account `a`.
pub(super) fn customer(is_plain: bool, clauses: &str, subscription: &str) -> TestBillStore {
    let mut store = TestBillStore::of(TestShard::new());
    store.shard.activate(prices("2024-09", "0.10"), 2).unwrap();
    let subscriptions = |who: &str, from: &str| match subscription {
        "" => String::new(),
        _ => format!(r#","subscriptions":[{{"id":"main","account":"{who}",{subscription},"from":"{from}"}}]"#),
    };
    if is_plain {
        let contract = standard(clauses, &subscriptions("$customer", "1970-01-01"));
        store.shard.ok(Command::Enrol(enrolment(&[("acme", 1)], Some(&contract))));
    } else {
        store.shard.put("acme", r#","accounts":[{"id":"a"}]"#).unwrap();
        store.contract(&format!(r#""clauses":[{clauses}]{}"#, subscriptions("a", "2024-09-01")));
    }
    store
}

pub(super) fn act(store: &mut TestBillStore, action: OffboardingAction) -> Result<Done, Reason> {
    store.shard.command(Command::Offboard(OffboardingRequest { root: account("acme"), action }))
}

pub(super) fn end_on(store: &mut TestBillStore, day: &str) -> Result<Done, Reason> {
    act(store, OffboardingAction::EndOn(Day::of(time(day))))
}

pub(super) fn send(store: &mut TestBillStore, name: &str, meter: &str, quantity: i128, at: &str) -> String {
    let (number, key) = (store.shard.index, key(name, meter));
    let row = Row { number, key, scale: 0, quantity, start: time(at), corrects: quantity < 0 };
    store.shard.send("acme", "ids", HeadMode::ById, &[row])
}

/// Does everything that the scheduler lists at a time, and returns the amounts billed.
pub(super) fn run_until(store: &mut TestBillStore, now: &str) -> Vec<Money> {
    store.shard.stamp = time(now);
    let mut bills = Vec::new();
    while let Some(due) = store.shard.state.due(time(now), 1).pop() {
        let name = due.cycle.to_string();
        match due.step {
            DueStep::Cut => drop(store.shard.ok(Command::Cut { root: due.root, cycle: due.cycle, manual: false })),
            DueStep::Bill { .. } => bills.extend(store.bill(&name)),
            DueStep::BillingRun(cause) => bills.extend(store.run_for(&name, cause)),
            DueStep::Store => store.store_old_cycles(),
            DueStep::Recall => store.recall(&name),
            DueStep::SubscriptionEvents => drop(store.shard.ok(subscription_events(due.root))),
            DueStep::Expiries => drop(store.raise_expiries()),
            DueStep::Compact => panic!("a customer with an end date must not become plain"),
        }
    }
    bills
}

#[test]
fn a_customer_leaves_in_mid_month() {
    for (is_plain, name, meter) in [(false, "a", "daily"), (false, "a", "monthly"), (true, "acme", "monthly")] {
        let store = &mut customer(is_plain, "", r#""fee":"arrears""#);
        store.shard.stamp = time("2024-12-11T09:00:00Z");
        assert_eq!(send(store, name, meter, 100, "2024-12-05"), "1 accepted");
        assert_eq!(act(store, OffboardingAction::EndNow), Ok(Done::Changed));
        assert_eq!(send(store, name, meter, 50, "2024-12-11T08:00:00Z"), "1 accepted");
        assert_eq!(send(store, name, meter, 1, "2024-12-12"), "1 TOO_FAR_AHEAD");

        // Three months were still open. December: 31 * 11 / 31 + 150 * 0.10.
        assert_eq!(run_until(store, "2024-12-12"), money(&["31", "31", "31", "26"]));
        store.restart();
        assert_eq!(run_until(store, "2024-12-20"), []);
        for at in ["2024-12-20", "2025-01-02"] {
            assert_eq!(send(store, name, meter, 700, at), "1 TOO_FAR_AHEAD");
        }
        assert_eq!(
            [act(store, OffboardingAction::EndNow), end_on(store, "2024-12-12")],
            [const { Ok(Done::Unchanged) }; 2]
        );
        assert_eq!(end_on(store, "2024-12-13"), Err(Reason::CycleClosed));
        assert_eq!(act(store, OffboardingAction::WithdrawEnd), Err(Reason::CycleClosed));
        assert_eq!(store.shard.state.due(time("2030-01-01"), 9), []);
    }
}

#[test]
fn the_final_bill_keeps_the_terms_of_the_contract() {
    let minimum = r#"{"id":"m","mechanism":"minimum","amount":"50","payer":"acme"}"#;
    let commitment = |more| format!(r#"{{"id":"edp","mechanism":"commitment","years":["1200"]{more}}}"#);
    let upgrade = r#""plan":"year","changes":[{"from":"2024-10-20","plan":"up","settle":"difference"}]"#;
    let cases: [(&str, &str, &[&str]); 8] = [
        // October has 10 of 31 days, and usage of 10.
        (VAT, r#""fee":"arrears""#, &["37.2", "24"]),
        ("", r#""fee":"advance""#, &["62", "30"]),
        // 325 of 365 days come back at 10 each: (10 - 3,250) * 1.2.
        (VAT, r#""plan":"year""#, &["4380", "-3888"]),
        // An upgrade that was scheduled for after the end changes nothing: 10 - 3,250.
        ("", upgrade, &["3650", "-3240"]),
        (minimum, "", &["50", "50"]),
        (&commitment(""), "", &["1200"]),
        (&commitment(r#","own_bill":true"#), "", &["10", "1190"]),
        // 2 of 12 cycles.
        (&commitment(r#","prorate":true"#), "", &["200"]),
    ];
    for (clauses, subscription, expected) in cases {
        let store = &mut customer(false, clauses, subscription);
        store.shard.stamp = time("2024-11-20");
        send(store, "a", "daily", 100, "2024-10-05");
        end_on(store, "2024-10-11").unwrap();
        assert_eq!(run_until(store, "2024-11-20"), money(expected), "{clauses} {subscription}");
    }
}

#[test]
fn a_level_is_charged_until_the_end() {
    let store = &mut customer(false, "", "");
    send(store, "a", "level", 2, "2024-09-01");
    end_on(store, "2024-09-11").unwrap();
    // 2 * 30 * 10 / 30.
    assert_eq!(run_until(store, "2024-09-11"), money(&["20"]));
}

#[test]
fn an_end_on_the_first_settles_alike_before_and_after_the_close() {
    // 30 days of the year cost 300.
    for (is_closed, expected) in [(false, "300"), (true, "-3350")] {
        let store = &mut customer(false, "", r#""plan":"year""#);
        if is_closed {
            assert_eq!(store.close("2024-09"), money(&["3650"]));
            assert_eq!(end_on(store, "2024-09-30"), Err(Reason::EffectiveTooEarly));
        }
        end_on(store, "2024-10-01").unwrap();
        assert_eq!(run_until(store, "2024-10-01"), money(&[expected]));
        assert_eq!(run_until(store, "2026-01-01"), []);
    }
}

#[test]
fn a_scheduled_end_can_move_and_survives_documents() {
    let store = &mut customer(false, "", r#""fee":"arrears""#);
    end_on(store, "2024-09-20").unwrap();
    assert_eq!(act(store, OffboardingAction::WithdrawEnd), Ok(Done::Changed));
    assert_eq!(send(store, "a", "monthly", 10, "2024-09-25"), "1 accepted");
    end_on(store, "2024-10-21").unwrap();
    end_on(store, "2024-10-11").unwrap();
    store.shard.put("acme", r#","accounts":[{"id":"a"},{"id":"b"}]"#).unwrap();
    assert_eq!(send(store, "b", "monthly", 10, "2024-10-10T23:59:59Z"), "1 accepted");
    assert_eq!(send(store, "b", "monthly", 10, "2024-10-11"), "1 TOO_FAR_AHEAD");

    let mut exported = store.shard.state.view().hierarchy(&account("acme")).unwrap().document(None);
    store.shard.ok(Command::PutHierarchy { document: exported.canonical(), job: String::new() });
    exported.cycles.ends_on = Some(time("2024-10-12"));
    let moved = Command::PutHierarchy { document: exported.canonical(), job: String::new() };
    assert_eq!(store.shard.command(moved), Err(Reason::VersionConflict));

    assert_eq!(run_until(store, "2024-10-10T23:59:59Z"), []);
    assert_eq!(run_until(store, "2024-10-11"), money(&["32", "11"]));
}

#[test]
fn counted_usage_limits_the_end_date() {
    let store = &mut customer(false, "", "");
    assert_eq!(end_on(store, "2024-09-01"), Err(Reason::EffectiveTooEarly));
    assert_eq!(act(store, OffboardingAction::EndOn(Day(i32::MAX))), Err(Reason::InvalidValue));
    let (key, start) = (key("a", "monthly"), time("2024-10-20"));
    store.shard.send(
        "acme",
        "ids",
        HeadMode::ById,
        &[Row { number: 0, key, scale: 0, quantity: 5, start, corrects: false }],
    );
    assert_eq!(act(store, OffboardingAction::EndNow), Err(Reason::EffectiveTooEarly));
    send(store, "a", "monthly", -5, "2024-10-20");

    // Today has usage, so it is the last day, and the cycle can close at once.
    send(store, "a", "daily", 100, "2024-09-10");
    assert_eq!(end_on(store, "2024-09-10"), Err(Reason::EffectiveTooEarly));
    assert_eq!(act(store, OffboardingAction::EndNow), Ok(Done::Changed));
    assert_eq!(end_on(store, "2024-09-11"), Ok(Done::Unchanged));
    store.shard.ok(Command::Cut { root: account("acme"), cycle: cycle("2024-09"), manual: true });
    assert_eq!(store.bill("2024-09"), money(&["10"]));
}

#[test]
fn the_end_date_is_a_day_of_the_customers_calendar() {
    let store = &mut TestBillStore::of(TestShard::new());
    store.shard.activate(prices("2024-09", "0.10"), 2).unwrap();
    let cycles = json!({"first": "2024-09", "day": 15, "zone": "+09:00"});
    let document = json!({"kind": "Hierarchy", "customer": "acme", "catalogue": "c", "cycles": cycles});
    store.shard.ok(Command::PutHierarchy { document: document.to_string().into(), job: String::new() });
    store.contract(r#""subscriptions":[{"id":"main","account":"acme","fee":"advance","from":"2024-09-15"}]"#);
    end_on(store, "2024-10-03").unwrap();
    assert_eq!(send(store, "acme", "daily", 10, "2024-10-02T14:59:59Z"), "1 accepted");
    assert_eq!(send(store, "acme", "daily", 10, "2024-10-02T15:00:00Z"), "1 TOO_FAR_AHEAD");
    // 62 * 18 / 30 + 1.
    assert_eq!(run_until(store, "2024-10-02T15:00:00Z"), money(&["38.2"]));
}

#[test]
fn late_usage_is_corrected_once_a_day_at_the_prices_of_the_final_bill() {
    let store = &mut customer(false, VAT, "");
    send(store, "a", "monthly", 100, "2024-09-05");
    end_on(store, "2024-09-11").unwrap();
    assert_eq!(run_until(store, "2024-09-11"), money(&["12"]));
    assert_eq!(store.shard.activate(prices("2024-09", "0.50"), 3), Ok(Done::Changed));

    for (before, due) in [("2024-09-11T23:00:00Z", "2024-09-12"), ("2024-09-12T23:00:00Z", "2024-09-13")] {
        for quantity in [20, 30] {
            assert_eq!(send(store, "a", "monthly", quantity, "2024-09-10"), "1 late");
            assert_eq!(run_until(store, before), []);
        }
        // 50 * 0.10 * 1.2.
        assert_eq!(run_until(store, due), money(&["6"]));
    }
}

#[test]
fn nothing_is_accepted_for_later_cycles() {
    let store = &mut customer(true, "", "");
    end_on(store, "2024-09-11").unwrap();
    run_until(store, "2024-12-01");
    let (root, cycle) = (account("acme"), cycle("2024-10"));
    let document = br#"{"kind":"Contract","customer":"acme","effective":"2024-10"}"#.to_vec();
    for (command, expected) in [
        (Command::Cut { root: root.clone(), cycle, manual: true }, Err(Reason::CycleNotOpen)),
        (Command::StartBillingRun { root, cycle, cause: Cause::Asked }, Err(Reason::CycleNotOpen)),
        (Command::PutContract { document, job: String::new() }, Err(Reason::InvalidValue)),
    ] {
        assert_eq!(store.shard.command(command), expected);
    }
}

#[test]
fn the_first_machine_version_rejects_offboarding() {
    let store = &mut TestBillStore::of(TestShard::under(1, 1 << 20));
    store.shard.put("acme", "").unwrap();
    assert_eq!(act(store, OffboardingAction::EndNow), Err(Reason::InvalidValue));
}

#[test]
fn late_usage_is_rejected_if_its_meter_is_newer_than_the_final_bill() {
    let store = &mut customer(false, "", "");
    end_on(store, "2024-09-11").unwrap();
    run_until(store, "2024-09-11");
    let changed = prices_with("2024-09", "0.10", |meters| {
        meters.iter_mut().find(|meter| meter["id"] == "daily").unwrap()["bucket"] = json!("hour");
        meters.push(json!({"id": "added", "service": "s", "usage_type": "added", "scale": 0}));
    });
    store.shard.activate(changed, 3).unwrap();

    for now in ["2024-09-20", "2025-03-01"] {
        run_until(store, now);
        store.restart();
        for meter in ["daily", "added"] {
            assert_eq!(send(store, "a", meter, 100, "2024-09-10T05:00:00Z"), "1 UNKNOWN_METER", "{meter} on {now}");
        }
        // 100 * 0.10 on a meter that has not changed.
        assert_eq!(send(store, "a", "monthly", 100, "2024-09-10"), "1 late");
        assert_eq!(store.start_run("2024-09"), money(&["10"]));
    }
}

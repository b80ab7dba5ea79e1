//! Long and random histories of changes.

use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_rating::invoicing::kind::Cause;
use reckoner_terms::changes::grant_request::{Benefit, ClauseGrant, GrantRequest};
use reckoner_terms::changes::request::ChangeRequest;
use serde_json::json;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::grants_test::{VAT, credit, grant, top_up};
use super::subscriptions_test::{cancel, change, request, start, with_plans};
use crate::machine::command::{Command, Done};
use crate::machine::query::View;
use crate::machine::tests::support::test_bill_store::{TestBillStore, money};
use crate::machine::tests::support::test_shard::{account, cycle, time};

fn billed(store: &TestBillStore) -> i128 {
    store.bodies.values().map(|bill| bill.payable.0).sum()
}

/// Starts the runs that the scheduler lists, and returns their number.
fn run_due(store: &mut TestBillStore) -> usize {
    let run = || store.due(&store.shard.stamp.to_string()).map(|(month, cause)| store.run_for(&month, cause));
    std::iter::from_fn(run).count()
}

/// Makes a change as machine version 2 does. Returns whether it was accepted.
fn amend(store: &mut TestBillStore, request: &ChangeRequest) -> bool {
    let (view, root) = (View { machine: 2, ..store.shard.state.view() }, account("acme"));
    let cycle = if let ChangeRequest::Grant(_) = request { store.shard.stamp.cycle() } else { CycleId::FIRST };
    let Ok(proposal) = view.propose(&root, (request.clone(), &[]), cycle, &store.shard.blobs) else { return false };
    if proposal.effective().is_some() {
        let replaces = view.contracts(&root).unwrap().last().unwrap().hash;
        store.shard.ok(Command::AmendContract { document: proposal.document().to_vec(), replaces, event: None });
    }
    true
}

/// Whole versions do not record what was invoiced before a grant. So a history with `at_once` has no top-ups, and its
/// coupons start with the next cycle.
#[test]
fn entries_bill_on_the_same_days_as_whole_versions_with_daily_runs() {
    for seed in crate::sample::seeds(20) {
        let (at_once, archives, mut count) = (seed % 2 == 0, seed % 4 < 2, 0_u64);
        let mut draw = |below: u64| {
            count += 1;
            xxh3_64_with_seed(&count.to_le_bytes(), seed) % below
        };
        let mut stores = [with_plans(), with_plans()];
        // The wallet that a top-up opens has another scope in machine version 2.
        let wallet = r#"{"id":"prepaid","mechanism":"prepayment","amount":"0","purchase":true}"#;
        stores.iter_mut().for_each(|store| store.contract(&format!(r#""clauses":[{VAT},{wallet}]"#)));
        let [entries, versions] = &mut stores;
        let mut latest_change = Timestamp::FIRST;
        for number in 0..425 {
            let (day, id) = (Timestamp(time("2024-09-25").0 + number * DAY), format!("g{number}"));
            let (month, usage) = (day.cycle().to_string(), i128::from(draw(500)) + 1);
            let corrected = (number > 200 && draw(40) == 0).then_some("2024-11");
            for store in [&mut *entries, &mut *versions] {
                if day == day.cycle().start() {
                    store.close(&day.cycle().previous().to_string());
                }
                store.shard.stamp = day;
                store.push(corrected.unwrap_or(&month), usage);
            }
            if archives && day == day.cycle().start() {
                entries.store_old_cycles();
                entries.restart();
            }

            let plan = ["team", "trial", "weekly", "yearly"][draw(4) as usize];
            let from = Timestamp(day.0 + (draw(2) * draw(9)) as i64 * DAY);
            let subscription = |fields| Some(ChangeRequest::Subscription(request(from, fields)));
            let request = match draw(40) {
                _ if number == 0 => subscription(json!({"id": "main", "plan": plan, "at_once": at_once})),
                0 => subscription(json!({"plan": plan, "settle": "time"})),
                1 => subscription(json!({"seats": (1 + draw(5)).to_string()})),
                2 => subscription(json!({"status": if draw(3) == 0 { "paused" } else { "active" }})),
                3 if number > 330 => subscription(cancel()),
                4 => Some(ChangeRequest::Grant(credit(&id, "15"))),
                5 => {
                    let (benefit, effective) = (Benefit::AmountOff(Money::ONE), at_once.then(|| day.cycle().next()));
                    let coupon = ClauseGrant { id, text: None, benefit, effective, months: None, requested_at: None };
                    Some(ChangeRequest::Grant(GrantRequest::Clause(coupon)))
                }
                6..14 if !at_once => Some(ChangeRequest::Grant(top_up(&id, &(1 + draw(30)).to_string()))),
                _ => None,
            };
            if let Some(request) = request {
                if at_once && matches!(request, ChangeRequest::Subscription(_)) {
                    latest_change = latest_change.max(from);
                }
                assert_eq!(amend(versions, &request), entries.change(request).is_ok());
            }
            versions.run_for(&month, Cause::Purchases);
            run_due(entries);
            if let Some(month) = corrected {
                assert_eq!(entries.correct(month), versions.correct(month), "seed {seed}, {day}");
            }
            // A daily run bills part of a scheduled change early, if the change splits a pause.
            if latest_change <= day {
                assert_eq!(billed(entries), billed(versions), "seed {seed}, {day}");
            }
        }
        assert!(billed(entries) > 0);
    }
}

#[test]
fn an_idle_customer_gets_a_run_only_for_its_renewals() {
    let (mut store, mut days) = (with_plans(), Vec::new());
    store.shard.stamp = time("2024-09-25");
    grant(&mut store, &top_up("order", "10")).unwrap();
    change(&mut store, "2024-09-26", json!({"id": "main", "plan": "trial", "at_once": true})).unwrap();
    for day in (0..90).map(|number| Timestamp(time("2024-09-25").0 + number * DAY)) {
        if day == day.cycle().start() {
            store.close(&day.cycle().previous().to_string());
        }
        store.shard.stamp = day;
        days.extend((0..run_due(&mut store)).map(|_| day.date().to_string()));
    }
    assert_eq!(days, ["2024-09-26", "2024-10-10", "2024-11-10", "2024-12-10"]);
}

#[test]
fn ten_thousand_top_ups_leave_a_short_contract() {
    let (mut store, mut month) = (with_plans(), cycle("2024-09"));
    change(&mut store, "2024-09-01", start("team")).unwrap();
    // Each of 60 months has top-ups of 167 in all. The first takes what a sample of them leaves out.
    let monthly = crate::sample::seeds(167).count().clamp(2, 167);
    for first in (0..60 * monthly).step_by(monthly) {
        for number in first..first + monthly {
            let amount = if number == first { 168 - monthly } else { 1 };
            grant(&mut store, &top_up(&format!("order-{number}"), &amount.to_string())).unwrap();
        }
        store.push(&month.to_string(), 16_600);
        assert_eq!(store.close(&month.to_string()), money(&["30"]));
        store.store_old_cycles();
        month = month.next();
    }
    store.restart();
    let versions = |store: &mut TestBillStore| store.shard.state.view().contracts(&account("acme")).unwrap();
    assert_eq!(versions(&mut store).len(), 60);
    assert!(versions(&mut store).iter().all(|version| version.json().len() < 2_000));
    for id in ["order-1", "order-77", &format!("order-{}", 60 * monthly - 1)] {
        assert_eq!(grant(&mut store, &top_up(id, "1.00")), Ok(Done::Unchanged));
        assert_eq!(grant(&mut store, &top_up(id, "2")), Err(Reason::VersionConflict));
    }

    // Each month has left 167 - 166 in the wallet, so the last one costs 30 + 100 - 60.
    change(&mut store, "2029-09-10", cancel()).unwrap();
    store.push("2029-09", 10_000);
    assert_eq!(store.close("2029-09"), money(&["70"]));
    assert_eq!(billed(&store), (60 * (167 + 30) + 70) * Money::ONE.0);
    store.recall("2029-05");
    let known = versions(&mut store);
    for bill in store.bodies.values().filter(|bill| bill.cycle >= cycle("2029-05")) {
        assert!(known.iter().any(|version| version.hash == bill.contract.as_ref().unwrap().hash));
    }
}

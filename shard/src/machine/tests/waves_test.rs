//! Shadow bills, cutover and rollback, for imported customers and for those with documents of their own.

use reckoner_core::base::refusal::Reason;
use reckoner_ledger::notify::event::EventKind;
use reckoner_rating::invoicing::kind::Cause;
use serde_json::{Value, json};

use super::support::test_node::*;
use super::support::test_shard::*;
use crate::machine::command::{Command, Done, Enrolment};

/// Applies a version that differs from the others only in its waves.
pub(super) fn set_waves(node: &mut TestNode, effective: &str, waves: Value) -> Result<Done, Reason> {
    let version = node.shard.index;
    node.shard.activate(prices_changed(effective, "0.02", |document| document["waves"] = waves), version)
}

/// An imported customer and one with a document in each of the waves `pilot` and `rest`, and one without a wave.
fn five_customers(contract: Option<&str>) -> (TestNode, Vec<String>) {
    let (mut node, names) = (TestNode::new(), neighbours(5));
    set_waves(&mut node, "2024-09", json!({ "pilot": "shadow", "rest": "shadow" })).unwrap();
    for (pair, wave) in names.chunks(2).zip([Some("pilot"), Some("rest"), None]) {
        let row = Enrolment { wave: wave.map(|own| own.parse().unwrap()), ..enrolment(&[(&pair[0], 1)], contract) };
        node.shard.ok(Command::Enrol(row));
        if let (Some(name), Some(wave)) = (pair.get(1), wave) {
            node.apply_documents(name, 1, contract);
            node.shard.put(name, &format!(r#","wave":"{wave}""#)).unwrap();
        }
    }
    (node, names)
}

fn push_all(node: &mut TestNode, names: &[String], month: &str, id: u64) {
    node.shard.stamp = node.shard.stamp.max(cycle(month).start());
    names.iter().for_each(|name| drop(node.push((name, "bytes"), cycle(month), 60, id)));
}

/// For each customer, how many of a month's bills the feed has announced.
fn announced(node: &mut TestNode, names: &[String], month: &str) -> Vec<usize> {
    let mut events = node.feed();
    events.retain(|own| matches!(own.kind, EventKind::BillIssued { cycle: of, .. } if of == cycle(month)));
    names.iter().map(|name| events.iter().filter(|own| own.customer == Some(account(name))).count()).collect()
}

#[test]
fn a_shadow_bill_is_stored_but_not_booked_and_its_correction_follows_it() {
    let (mut node, names) = five_customers(None);
    push_all(&mut node, &names, "2024-09", 1);
    node.close("2024-09");
    set_waves(&mut node, "2024-10", json!({ "pilot": "live", "rest": "shadow" })).unwrap();
    push_all(&mut node, &names, "2024-09", 2);
    push_all(&mut node, &names, "2024-10", 3);
    node.restart();
    node.close("2024-10");

    // 50 units at 0.02; then 50 more at 0.02 and 10 at 0.005.
    for name in &names {
        assert_eq!(
            (node.payables(name, "2024-09"), node.payables(name, "2024-10")),
            (vec!["1".into(), "1.05".into()], vec!["1".into()])
        );
    }
    assert_eq!(announced(&mut node, &names, "2024-09"), [0, 0, 0, 0, 2]);
    assert_eq!(announced(&mut node, &names, "2024-10"), [1, 1, 0, 0, 1]);
    let view = node.shard.state.view();
    for (month, expected) in [("2024-09", 4), ("2024-10", 2)] {
        assert_eq!(view.slots.values().map(|slot| slot.closing_bills(cycle(month)).1).sum::<u64>(), expected);
    }
    for name in &names[..2] {
        assert_eq!(node.refund(name, cycle("2024-09"), "0.5"), Err(Reason::InvalidValue));
        assert_eq!(node.refund(name, cycle("2024-10"), "0.5"), Ok(()));
    }
}

#[test]
fn a_rollback_returns_only_cycles_without_a_bill_to_shadow() {
    let (mut node, names) = five_customers(None);
    set_waves(&mut node, "2024-09", json!({ "pilot": "live", "rest": "live" })).unwrap();
    push_all(&mut node, &names, "2024-09", 1);
    node.shard.ok(Command::StartBillingRun { root: account(&names[1]), cycle: cycle("2024-09"), cause: Cause::Asked });
    node.shard.stamp = cycle("2024-09").end();
    node.shard.ok(Command::Cut { root: account(&names[3]), cycle: cycle("2024-09"), manual: true });
    node.settle();

    // A real bill does not stand in the way of another cutover.
    for state in ["shadow", "live", "shadow"] {
        set_waves(&mut node, "2024-09", json!({ "pilot": state, "rest": state })).unwrap();
    }
    push_all(&mut node, &names[..3], "2024-09", 2);
    node.close("2024-09");
    assert_eq!(announced(&mut node, &names, "2024-09"), [0, 2, 0, 1, 1]);
}

#[test]
fn waves_that_would_leave_a_customer_unbilled_are_rejected() {
    let (mut node, names) = five_customers(None);
    assert_eq!(node.shard.put("other", r#","wave":"pliot""#), Err(Reason::InvalidDocument));
    assert_eq!(node.shard.put(&names[1], r#","wave":"pliot""#), Err(Reason::InvalidDocument));
    assert_eq!(set_waves(&mut node, "2024-10", json!({ "pilot": "live" })), Err(Reason::VersionConflict));
    node.close("2024-09");
    let live = json!({ "pilot": "live", "rest": "shadow" });
    assert_eq!(set_waves(&mut node, "2024-09", live.clone()), Err(Reason::EffectiveTooEarly));
    assert_eq!(set_waves(&mut node, "2024-10", live), Ok(Done::Changed));
    let stale = prices_changed("2024-11", "0.03", |own| own["waves"] = json!({ "pilot": "shadow", "rest": "shadow" }));
    assert_eq!(node.shard.activate(stale, node.shard.index), Err(Reason::VersionConflict));

    // A document without the field keeps the wave, and an empty name removes it.
    for (rest, wave) in [(r#","groups":["g"]"#, Some("rest")), (r#","wave":"""#, None)] {
        node.shard.put(&names[3], rest).unwrap();
        assert_eq!(node.shard.state.view().root(&account(&names[3])).unwrap().wave().map(|own| own.as_str()), wave);
    }
}

#[test]
fn shadow_months_build_the_same_balances_as_live_ones() {
    const MONTHS: [&str; 4] = ["2024-09", "2024-10", "2024-11", "2024-12"];
    for (case, clauses) in [CREDIT, MINIMUM, &format!("{DISCOUNT},{CREDIT},{TAX}"), EUROS].into_iter().enumerate() {
        for (shadow_months, subscriptions) in (1..MONTHS.len()).zip([PLAN, FEE, ""].into_iter().cycle().skip(case)) {
            let (mut node, names) = five_customers(Some(&standard(clauses, subscriptions)));
            set_waves(&mut node, MONTHS[shadow_months], json!({ "pilot": "live", "rest": "live" })).unwrap();
            for (number, month) in (0..).zip(MONTHS) {
                node.shard.stamp = node.shard.stamp.max(cycle(month).start());
                for (id, meter) in (number * 8..).zip(["bytes", "yearly", "level", "daily"]) {
                    let quantity = i128::from((id * 37 + case as u64 * 11) % 90 + 5);
                    names.iter().for_each(|name| {
                        assert_eq!(node.push((name, meter), cycle(month), quantity, id), "1 accepted")
                    });
                }
                node.close(month);
                let always_live = node.payables(&names[4], month);
                names[..4].iter().for_each(|name| assert_eq!(node.payables(name, month), always_live));
                let is_live = usize::from(number as usize >= shadow_months && !always_live.is_empty());
                assert_eq!(announced(&mut node, &names[..4], month), [is_live; 4], "{clauses} {month}");
            }
        }
    }
}

//! Tests conditional changes, rehearsals and dated prices in the state machine.

use reckoner_core::account::directory::ALWAYS;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::parties::profile::ProfileChange;
use reckoner_core::pricing::catalogue::Catalogue;
use serde_json::{Value, json};

use super::etags;
use crate::machine::command::{Command, Done};
use crate::machine::tests::support::test_shard::*;

const OUTDATED: Result<Done, Reason> = Err(Reason::PreconditionFailed);

fn with_account(id: &str, more: &str) -> Command {
    let document = hierarchy("acme", "2024-09", &format!(r#","accounts":[{{"id":"{id}"}}]{more}"#));
    Command::PutHierarchy { document, job: id.to_owned() }
}

fn contract(effective: &str) -> Command {
    let document = json!({"kind": "Contract", "customer": "acme", "effective": effective}).to_string().into();
    Command::PutContract { document, job: effective.to_owned() }
}

#[test]
fn a_change_of_an_outdated_customer_is_rejected() {
    let (mut shard, acme) = (TestShard::new(), account("acme"));
    assert_eq!(shard.command(with_account("a", "").if_match(&acme, "*")), OUTDATED);
    shard.ok(with_account("a", "").if_match(&acme, etags::ABSENT));
    assert_eq!(shard.command(with_account("b", "").if_match(&acme, etags::ABSENT)), OUTDATED);

    // A new contract outdates the whole ETag, but not the part for the hierarchy.
    let read = shard.state.view().etag(&acme).unwrap();
    shard.ok(contract("2024-09").if_match(&acme, &read));
    assert_eq!(shard.command(contract("2024-10").if_match(&acme, &read)), OUTDATED);
    assert_eq!(shard.command(with_account("b", "").if_match(&acme, &read)), OUTDATED);
    let change = with_account("b", "").if_match(&acme, etags::hierarchy_part(&read));
    assert_eq!([shard.ok(change.clone()), shard.ok(change)], [Done::Changed, Done::Unchanged]);

    let read = shard.state.view().etag(&acme).unwrap();
    shard.ok(with_account("c", r#","partial":true"#));
    assert_eq!(shard.command(with_account("d", "").if_match(&acme, etags::hierarchy_part(&read))), OUTDATED);
    assert!(shard.state.view().hierarchy(&acme).unwrap().account(&account("c")).is_some());
    assert_eq!(shard.command(Command::Tick.if_match(&acme, "*")), Err(Reason::Malformed));
}

#[test]
fn a_change_of_an_outdated_profile_is_rejected() {
    let (mut shard, root) = (TestShard::acme(), account("acme"));
    let read = etags::of_profile(&shard.state.view().profile(&root).unwrap());
    let results = ["One", "Two", "One"].map(|name| {
        let change = Box::new(ProfileChange { name: Some(name.to_owned()), ..ProfileChange::default() });
        shard.command(Command::UpdateProfile { root: root.clone(), change }.if_match(&root, &read))
    });
    assert_eq!(results, [Ok(Done::Changed), OUTDATED, Ok(Done::Unchanged)]);
}

#[test]
fn a_rehearsal_sees_its_own_steps_and_changes_nothing() {
    let mut shard = TestShard::acme();
    let (before, commands) = (shard.state.hash(), [with_account("x", ""), contract("2024-11"), contract("2024-10")]);
    let rejection = shard.state.view().rehearse(&commands, shard.stamp, &shard.blobs).unwrap();
    assert_eq!((rejection.0, rejection.1.reason, shard.state.hash()), (2, Reason::EffectiveTooEarly, before));
    assert_eq!(commands.map(|command| shard.command(command).err()), [None, None, Some(Reason::EffectiveTooEarly)]);
}

fn priced(effective: &str, rate: &str, change: Option<&str>, meters: &[&str]) -> Catalogue {
    let mut document = document(effective, "0.01", meters);
    let changes = Value::from_iter(change.map(|from| json!({"from": from, "rate": "1"})));
    document["skus"] = json!([{"id": "days", "match": {"usage_type": "days"}, "unit": "days", "price": "days"}]);
    document["prices"] = json!([{"id": "days", "model": "per_unit", "rate": rate, "changes": changes}]);
    Catalogue::compile(&serde_json::from_value(document).unwrap()).unwrap()
}

/// The price is 3, September is closed, and a version is scheduled for next March.
#[test]
fn a_version_may_change_only_what_is_still_open() {
    let cases = [
        (priced("2024-09", "3", Some("2024-10-01"), &[]), true),
        (priced("2024-01", "3", Some("2024-10-10"), &[]), true),
        (priced("2024-10", "2", None, &[]), true),
        (priced("2024-09", "3", Some("2024-09-30"), &[]), false),
        (priced("2024-09", "2", Some("2024-10-10"), &[]), false),
        (priced("2024-10", "3", None, &["new"]), false),
        (priced("2023-12", "3", Some("2024-10-10"), &[]), false),
    ];
    for (case, (version, is_allowed)) in cases.into_iter().enumerate() {
        for machine in [2, MACHINE_VERSION] {
            let mut shard = TestShard::under(machine, 1 << 20);
            shard.activate(priced("2024-01", "3", None, &[]), 2).unwrap();
            shard.activate(priced("2025-03", "4", None, &["new"]), 3).unwrap();
            shard.put("acme", "").unwrap();
            shard.stamp = time("2024-10-05");
            shard.close("acme", "2024-09");
            let expected = (!is_allowed || machine == 2).then_some(Reason::EffectiveTooEarly);
            assert_eq!(shard.activate(version.clone(), 4).err(), expected, "case {case}, version {machine}");
        }
    }
}

#[test]
fn one_command_creates_the_customer_that_a_job_would() {
    let create = |name: &str, first: &str, more: &str, job: &str| Command::CreateCustomer {
        document: hierarchy(name, first, more),
        job: job.to_owned(),
    };
    let claim = |name: &str, root: &str| Command::PutDirectory {
        account: account(name),
        root: account(root),
        periods: vec![ALWAYS],
    };
    let slots = |shard: &mut TestShard| shard.state.view().digest().slots;
    let (mut shard, mut by_job) = (TestShard::new(), TestShard::new());
    shard.ok(create("acme", "2024-09", "", "first"));
    by_job.ok(Command::PutHierarchy { document: hierarchy("acme", "2024-09", ""), job: "first".to_owned() });
    by_job.ok(claim("acme", "acme"));
    assert_eq!(slots(&mut shard), slots(&mut by_job));

    shard.ok(claim("team", "acme"));
    shard.ok(Command::Enrol(enrolment(&[("imported", 1)], None)));
    let before = slots(&mut shard);
    for (command, expected) in [
        (create("acme", "2024-09", "", "first"), Ok(Done::Unchanged)),
        (create("acme", "2024-09", "", "second"), Err(Reason::VersionConflict)),
        (create("team", "2024-09", "", "job"), Err(Reason::VersionConflict)),
        (create("imported", "2024-09", "", "job"), Err(Reason::VersionConflict)),
        (create("new", "2020-01", "", "job"), Err(Reason::EffectiveTooEarly)),
        (create("new", "2024-09", r#","accounts":[{"id":"a"}]"#, "job"), Err(Reason::InvalidDocument)),
        (create("new", "2024-09", r#","partial":true"#, "job"), Err(Reason::InvalidDocument)),
    ] {
        assert_eq!(shard.command(command), expected);
        assert_eq!(slots(&mut shard), before);
    }
}

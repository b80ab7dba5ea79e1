//! Profiles: sign-up, partial changes, and the version that each bill uses.

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::refusal::Reason;
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::parties::profile::{CustomerProfile, ProfileChange};

use super::support::test_node::*;
use super::support::test_shard::*;
use crate::machine::command::*;
use crate::machine::customers::profiles::ProfileHistory;

fn name(text: &str) -> ProfileChange {
    ProfileChange { name: Some(text.to_owned()), ..ProfileChange::default() }
}

fn email(text: &str) -> ProfileChange {
    ProfileChange { email: Some(text.to_owned()), ..ProfileChange::default() }
}

fn metadata(pairs: impl IntoIterator<Item = (impl ToString, impl ToString)>) -> ProfileChange {
    let metadata = pairs.into_iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
    ProfileChange { metadata, ..ProfileChange::default() }
}

fn sign_up(day: u8, profile: ProfileChange) -> Enrolment {
    Enrolment { profiles: vec![profile], ..enrolment(&[("c0", day)], Some(&standard("", FEE))) }
}

/// Whether the customer was created.
fn enrol(node: &mut TestNode, enrolment: Enrolment) -> Result<bool, Reason> {
    let Done::Enrolled { same, refused } = node.shard.command(Command::Enrol(enrolment))? else { panic!() };
    refused.first().map_or(Ok(same.is_empty()), |(_, refusal)| Err(refusal.reason))
}

fn update(node: &mut TestNode, change: ProfileChange) -> Result<Done, Reason> {
    node.shard.command(Command::UpdateProfile { root: account("c0"), change: change.into() })
}

fn history(node: &mut TestNode) -> ProfileHistory {
    node.shard.state.view().profile_history(&account("c0")).unwrap()
}

#[test]
fn each_bill_keeps_the_profile_that_it_was_issued_under() {
    let mut node = TestNode::new();
    enrol(&mut node, sign_up(1, email("a@example.com"))).unwrap();
    node.close("2024-09");
    update(&mut node, name("Typo")).unwrap();
    update(&mut node, name("First")).unwrap();
    assert_eq!(node.plain(), 1);
    node.close("2024-10");
    update(&mut node, email("b@example.com")).unwrap();

    // The credit note is bill 3, and the customer is stored individually until the next close.
    node.refund("c0", cycle("2024-10"), "1").unwrap();
    node.settle();
    update(&mut node, name("Second")).unwrap();
    node.close("2024-11");
    update(&mut node, name("Unused")).unwrap();
    node.restart();
    let names = |all: &ProfileHistory| [1, 2, 3, 4, 5].map(|bill| all.of_bill(bill).unwrap_or_default().name);
    assert_eq!(names(&history(&mut node)), ["", "First", "First", "Second", "Unused"]);

    assert!(node.shard.state.erase_profile(slot(), 0));
    let erased = history(&mut node);
    assert_eq!(names(&erased), ["", "First", "First", "Second", ""]);
    assert_eq!(erased.earlier.len(), 2);
    assert!(!format!("{erased:?}").contains("example.com"));
}

#[test]
fn changes_are_merged_and_invalid_ones_change_nothing() {
    let mut node = TestNode::new();
    assert_eq!(update(&mut node, name("Acme")), Err(Reason::UnknownCustomer));
    enrol(&mut node, sign_up(1, metadata([("crm", "7"), ("tier", "gold")]))).unwrap();
    let address = |text: &str| ProfileChange { address: vec![text.to_owned()], ..ProfileChange::default() };
    let country = |text: &str| ProfileChange { country: Some(text.to_owned()), ..ProfileChange::default() };
    for change in [name(" Acme "), address("a\r\n\nb"), country("de"), metadata([("tier", "")])] {
        assert_eq!(update(&mut node, change.clone()), Ok(Done::Changed));
        assert_eq!(update(&mut node, change), Ok(Done::Unchanged));
    }
    for change in [
        name("a\nb"),
        name(&"a".repeat(301)),
        email("acme"),
        email("a@example.com, b@example.com"),
        country("UK"),
        ProfileChange { tax_id: Some("n/a".to_owned()), ..ProfileChange::default() },
        address(&"a\n".repeat(9)),
        metadata([("", "a")]),
        metadata((0..50).map(|key| (key, "a"))),
        metadata((0..30).map(|key| (key, "a".repeat(300)))),
    ] {
        assert_eq!(update(&mut node, change.clone()), Err(Reason::InvalidValue), "{change:?}");
    }
    let profile = history(&mut node).current;
    assert_eq!([&profile.name, &profile.address.join("|"), &profile.country], ["Acme", "a|b", "DE"]);
    assert_eq!(profile.metadata, metadata([("crm", "7")]).metadata);
}

#[test]
fn a_sign_up_is_atomic_and_can_be_repeated_in_a_later_month() {
    let mut node = TestNode::new();
    assert_eq!(enrol(&mut node, sign_up(18, email("acme"))), Err(Reason::InvalidValue));
    assert_eq!(enrol(&mut node, sign_up(18, name("Acme"))), Ok(true));
    update(&mut node, email("a@example.com")).unwrap();
    node.close("2024-09");

    let later = |text| Enrolment { first: cycle("2024-10"), is_start_implied: true, ..sign_up(2, name(text)) };
    for _ in 0..2 {
        assert_eq!(enrol(&mut node, later("Acme")), Ok(false));
        let dated = Enrolment { is_start_implied: false, ..later("Acme") };
        for other in [later("Globex"), dated, Enrolment { contract: None, ..later("Acme") }] {
            assert_eq!(enrol(&mut node, other), Err(Reason::VersionConflict));
        }
        node.refund("c0", cycle("2024-09"), "1").unwrap();
        node.settle();
    }
}

#[test]
fn profiles_wait_for_the_upgrade() {
    let mut node = TestNode::under(1);
    assert_eq!(enrol(&mut node, sign_up(1, name("Acme"))), Err(Reason::ResourceExhausted));
    assert_eq!(enrol(&mut node, enrolment(&[("c0", 1)], None)), Ok(true));
    assert_eq!(update(&mut node, name("Acme")), Err(Reason::ResourceExhausted));
}

#[test]
fn a_search_pages_through_all_slots() {
    let mut node = TestNode::new();
    let profiles = ["x", "y", "x", "x"].map(name).to_vec();
    enrol(&mut node, Enrolment { profiles, ..enrolment(&["a", "b", "c", "d"].map(|id| (id, 1)), None) }).unwrap();
    node.apply_documents("e", 1, Some(&standard("", r#","bill_to":[{"name":"x"}]"#)));
    let view = node.shard.state.view();
    for (after, expected) in [(None, "ac"), (Some("c"), "de"), (Some("e"), "")] {
        let found = view.roots_matching(after.map(account).as_ref(), 2, &|_, profile| profile.name == "x");
        assert_eq!(found.iter().map(|id| id.as_str()).collect::<String>(), expected);
    }
}

#[test]
fn unset_fields_come_from_the_contract() {
    let entry = |name: &str| BillToDocument {
        name: Some(name.to_owned()),
        address: vec!["1 Main Street".to_owned()],
        payment_days: Some(10),
        ..BillToDocument::default()
    };
    let profile = CustomerProfile::default().changed(&name("New")).unwrap();
    assert_eq!(profile.recipient(Some(&entry("Old"))), entry("New"));
}

/// Starts on 3 October, in the cycle that begins on 20 September.
fn sign_up_in_india(dates: SignUpDates) -> Enrolment {
    let (zone, dates) =
        (Calendar::new(None, Some("+05:30"), &[]).unwrap(), SignUpDates { billing_day: Some(20), ..dates });
    Enrolment { zone, dates: vec![dates], ..sign_up(14, name("Acme")) }
}

#[test]
fn a_sign_up_stores_its_calendar_and_can_be_repeated_under_other_defaults() {
    let (mut node, named) = (TestNode::new(), SignUpDates { names_zone: true, names_day: true, ..Default::default() });
    assert_eq!(enrol(&mut TestNode::under(2), sign_up_in_india(named)), Err(Reason::ResourceExhausted));
    assert_eq!(
        enrol(&mut node, sign_up_in_india(SignUpDates { trial_until: Some(1), ..named })),
        Err(Reason::InvalidValue)
    );
    assert_eq!(enrol(&mut node, sign_up_in_india(named)), Ok(true));
    node.restart();
    let view = node.shard.state.view();
    assert_eq!(view.cycles(&account("c0")).unwrap().end(cycle("2024-09")), time("2024-10-19T18:30:00Z"));
    let contract = view.contracts(&account("c0")).unwrap()[0].compile().unwrap();
    assert_eq!((contract.effective, contract.subscriptions[0].span.from), (cycle("2024-09"), time("2024-10-03")));

    let in_utc = |day, dates| Enrolment { first: cycle("2024-10"), dates: vec![dates], ..sign_up(day, name("Acme")) };
    for (repetition, verdict) in [
        (sign_up_in_india(named), Ok(false)),
        (in_utc(3, SignUpDates::default()), Ok(false)),
        (Enrolment { is_start_implied: true, ..in_utc(25, SignUpDates::default()) }, Ok(false)),
        (in_utc(4, SignUpDates::default()), Err(Reason::VersionConflict)),
        (in_utc(3, SignUpDates { names_zone: false, ..named }), Err(Reason::VersionConflict)),
        (in_utc(3, SignUpDates { names_day: false, ..named }), Err(Reason::VersionConflict)),
    ] {
        assert_eq!(enrol(&mut node, repetition), verdict);
    }
}

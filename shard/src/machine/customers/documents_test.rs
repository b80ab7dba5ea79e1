//! What documents do to a shard: hierarchies, producers, contracts and price lists.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::collection::{btree_map, vec};
use reckoner_core::base::id::Slot;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::{DAY, Timestamp};
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::segment_writer::HeadMode;
use serde_json::json;

use crate::machine::command::*;
use crate::machine::encoding::codec::encode_commands;
use crate::machine::state::State;
use crate::machine::tests::support::test_shard::*;

#[test]
fn hierarchies_are_put_once_and_amended() {
    let mut shard = TestShard::acme();
    let rest = r#","accounts":[{"id":"a"},{"id":"b"}]"#;
    assert_eq!(shard.put("acme", rest), Ok(Done::Unchanged));
    let with_job = |rest: &str, job: &str| {
        let document = hierarchy("acme", "2024-09", rest);
        Command::PutHierarchy { document, job: job.to_owned() }
    };
    assert_eq!(shard.ok(with_job("", "j-1")), Done::Changed);
    assert_eq!(shard.ok(with_job(rest, "j-2")), Done::Changed);
    // A late repeat of an older job does not undo the newer.
    assert_eq!(shard.ok(with_job("", "j-1")), Done::Unchanged);
    assert_eq!(shard.state.view().hierarchy(&account("acme")).unwrap().accounts().len(), 3);
    assert_eq!(shard.put("acme", r#","accounts":[{"id":"a","payer":"x"}]"#), Err(Reason::InvalidDocument));
    let unreadable = Command::PutHierarchy { document: b"{}".to_vec(), job: String::new() };
    assert_eq!(shard.command(unreadable), Err(Reason::InvalidDocument));
    let early = Command::PutHierarchy { document: hierarchy("x", "2023-12", ""), job: String::new() };
    assert_eq!(shard.command(early), Err(Reason::EffectiveTooEarly));
    let other = String::from_utf8(hierarchy("x", "2024-09", "")).unwrap().replace(r#""c""#, r#""d""#);
    let other = Command::PutHierarchy { document: other.into_bytes(), job: String::new() };
    assert_eq!(shard.command(other), Err(Reason::UnknownCatalogue));
    assert_eq!(shard.put("y", r#","currency":"EUR""#), Err(Reason::InvalidDocument));
}

proptest::proptest! {
    /// Each step gives some of twelve accounts a payer and a time.
    #[test]
    fn partial_documents_come_to_what_whole_ones_do(
        steps in vec(btree_map(0..12_u8, (0..2_usize, 0..3_usize), 0..6), 1..6),
    ) {
        let text = |rows: &BTreeMap<u8, (usize, usize)>, partial: bool| {
            let row = |(id, (payer, time)): (&u8, &(usize, usize))| {
                let (payer, until) = (["acme", "pay"][*payer], [None, Some("2024-09-10"), Some("2024-12-01")][*time]);
                json!({"id": format!("{id}"), "payer": payer, "until": until, "added_by_call": !partial && *id != 5})
            };
            let rows: Vec<_> = rows.iter().map(row).collect();
            format!(r#","payers":["acme","pay"],"partial":{partial},"accounts":{}"#, json!(rows))
        };
        let (mut whole, mut parts, mut all) = (TestShard::new(), TestShard::new(), BTreeMap::from([(5, (0, 0))]));
        for shard in [&mut whole, &mut parts] {
            shard.put("acme", &text(&all, false)).unwrap();
            assert_eq!(shard.send("acme", "ids", HeadMode::ById, &rows("5", 1, &[1])), "1 accepted");
        }
        for step in steps {
            let next = all.clone().into_iter().chain(step.clone()).collect();
            let answer = whole.put("acme", &text(&next, false)).map(drop);
            assert_eq!(parts.put("acme", &text(&step, true)).map(drop), answer);
            all = if answer.is_ok() { next } else { all };

            let [one, other] = [&mut whole, &mut parts].map(|shard| {
                let sent = (0..12).map(|id| rows(&id.to_string(), 100 + id, &[0])).filter(|_| all.len() > 8);
                let verdicts: Vec<_> = sent.map(|rows| shard.send("acme", "ids", HeadMode::ById, &rows)).collect();
                (shard.state.view().hierarchy(&account("acme")), verdicts)
            });
            assert_eq!(one, other);
        }
        let (mut shard, mut parts) = (parts, Vec::new());
        shard.state.view().write(&mut |section, bytes| parts.push((section, bytes.to_vec())));
        let root = account("acme");
        assert_eq!(State::restore(parts).unwrap().view().hierarchy(&root), shard.state.view().hierarchy(&root));
    }
}

#[test]
fn a_partial_document_needs_its_hierarchy_and_its_payers() {
    let mut shard = TestShard::acme();
    assert_eq!(shard.put("nobody", r#","partial":true"#), Err(Reason::UnknownCustomer));
    assert_eq!(shard.put("acme", r#","partial":true,"payers":["acme","a"]"#), Err(Reason::VersionConflict));
}

#[test]
fn the_directory_finds_roots() {
    let mut shard = TestShard::acme();
    let period = |from: &str, until: &str| reckoner_core::base::time::Period { from: time(from), until: time(until) };
    let put = |root: &str, periods| Command::PutDirectory { account: account("a"), root: account(root), periods };
    let september = period("2024-09-01", "2024-10-01");
    assert_eq!(shard.ok(put("acme", vec![september])), Done::Changed);
    assert_eq!(shard.ok(put("acme", vec![september])), Done::Unchanged);
    assert_eq!(shard.command(put("globex", vec![september])), Err(Reason::VersionConflict));
    shard.ok(put("globex", vec![period("2024-10-01", "2024-11-01")]));
    let view = shard.state.view();
    let resolve = |at: &str| view.resolve(&account("a"), time(at)).map(|(root, slot)| (root.to_string(), slot));
    assert_eq!(resolve("2024-09-30"), Some(("acme".to_owned(), slot_of("acme"))));
    assert_eq!(resolve("2024-10-01"), Some(("globex".to_owned(), slot_of("globex"))));
    assert_eq!(resolve("2024-11-01"), None);
}

#[test]
fn producers_are_opened_at_home() {
    let mut shard = TestShard::acme();
    let progress = |lines, digest| FileProgress { lines, digest: [digest; 32] };
    let open = |epoch, file| Command::OpenProducer { slot: home("p"), producer: producer("p"), epoch, file };
    assert_eq!(shard.ok(open(None, None)), Done::Producer { epoch: 1, file: None });
    let file = Some(progress(10, 1));
    assert_eq!(shard.ok(open(Some(1), file)), Done::Producer { epoch: 1, file });
    assert_eq!(shard.ok(open(None, None)), Done::Producer { epoch: 2, file });
    assert_eq!(shard.command(open(Some(1), Some(progress(12, 2)))), Err(Reason::StaleEpoch));
    assert_eq!(shard.command(open(None, Some(progress(10, 2)))), Err(Reason::ProducerMismatch));
    assert_eq!(shard.ok(open(None, file)), Done::Producer { epoch: 3, file });
    let elsewhere = Command::OpenProducer {
        slot: Slot((home("p").0 + 1) % 4096),
        producer: producer("p"),
        epoch: None,
        file: None,
    };
    assert_eq!(shard.command(elsewhere), Err(Reason::WrongShard));
    assert_eq!(shard.state.view().producer(&producer("p")).unwrap().epoch, 3);
}

#[test]
fn producers_that_are_used_once_cost_nothing_for_ever() {
    let mut shard = TestShard::acme();
    let open =
        |name: &str, epoch| Command::OpenProducer { slot: home(name), producer: producer(name), epoch, file: None };
    for pod in 0..2_000 {
        shard.ok(open(&format!("pod-{pod}"), None));
    }
    shard.ok(open("steady", None));
    let at_home =
        |shard: &TestShard| shard.state.slots.iter().flatten().map(|live| live.data.homes.len()).sum::<usize>();
    // The steady one asks every day; what the others leave is gone within three months.
    for day in 0..92 {
        shard.stamp = Timestamp(shard.stamp.0 + DAY);
        shard.ok(open("steady", Some(1)));
        assert!(day > 61 || at_home(&shard) == 2_001, "day {day}");
    }
    assert_eq!(at_home(&shard), 1);
    assert_eq!(shard.command(open("pod-7", Some(1))), Err(Reason::StaleEpoch));
    assert_eq!(shard.ok(open("pod-7", None)), Done::Producer { epoch: 1, file: None });
}

/// A contract of `acme` with more JSON fields.
fn contract_of_acme(effective: &str, rest: &str) -> Command {
    let text = format!(r#"{{"kind":"Contract","customer":"acme","effective":"{effective}"{rest}}}"#);
    let document: reckoner_terms::document::ContractDocument = serde_json::from_str(&text).unwrap();
    Command::PutContract { document: document.canonical(), job: String::new() }
}

#[test]
fn a_running_commitment_goes_on_or_ends() {
    let mut shard = TestShard::acme();
    let edp = |more: &str| format!(r#","clauses":[{{"id":"edp","mechanism":"commitment","years":["100"]{more}}}]"#);
    assert_eq!(shard.ok(contract_of_acme("2024-09", &edp(""))), Done::Changed);
    assert_eq!(shard.command(contract_of_acme("2024-11", "")), Err(Reason::InvalidDocument));
    let other = edp("").replace("edp", "other");
    assert_eq!(shard.command(contract_of_acme("2024-11", &other)), Err(Reason::InvalidDocument));
    // The contract year ends with August.
    assert_eq!(shard.ok(contract_of_acme("2024-11", &edp(r#","starts":"2024-09","until":"2024-12""#))), Done::Changed);
    assert_eq!(shard.ok(contract_of_acme("2024-12", "")), Done::Changed);
    assert_eq!(shard.ok(contract_of_acme("2025-01", &edp(r#","starts":"2024-02""#))), Done::Changed);
    assert_eq!(shard.ok(contract_of_acme("2025-02", "")), Done::Changed);
}

#[test]
fn what_a_contract_names_is_known() {
    let mut shard = TestShard::acme();
    let currency = |from: &str, payer: &str| {
        let rates = r#"[{"effective":"2024-09-30","rate":"0.9"}]"#;
        format!(
            r#","clauses":[{{"id":"c","mechanism":"currency","from":"{from}","to":"JPY","payer":"{payer}","rates":{rates}}}]"#
        )
    };
    assert_eq!(shard.command(contract_of_acme("2024-09", &currency("EUR", "acme"))), Err(Reason::InvalidDocument));
    assert_eq!(shard.command(contract_of_acme("2024-09", &currency("USD", "nobody"))), Err(Reason::InvalidDocument));
    assert_eq!(shard.ok(contract_of_acme("2024-09", &currency("USD", "acme"))), Done::Changed);
    let group = r#","pro_forma":[{"group":"red","account":"acme"}]"#;
    assert_eq!(shard.command(contract_of_acme("2024-10", group)), Err(Reason::InvalidDocument));
    shard.put("acme", r#","groups":["red"],"accounts":[{"id":"a"},{"id":"b"}]"#).unwrap();
    assert_eq!(shard.ok(contract_of_acme("2024-10", group)), Done::Changed);
    let stranger = r#","pro_forma":[{"group":"red","account":"nobody"}]"#;
    assert_eq!(shard.command(contract_of_acme("2024-11", stranger)), Err(Reason::InvalidDocument));
}

#[test]
fn contracts_have_versions() {
    let mut shard = TestShard::acme();
    let contract = |effective: &str, share: &str| {
        let document = format!(
            r#"{{"kind":"Contract","customer":"acme","effective":"{effective}","clauses":[{{"id":"d","mechanism":"percent","kind":"cross_service","percent":"{share}"}}]}}"#
        );
        let document: reckoner_terms::document::ContractDocument = serde_json::from_str(&document).unwrap();
        Command::PutContract { document: document.canonical(), job: String::new() }
    };
    assert_eq!(shard.command(contract("2024-08", "5")), Err(Reason::EffectiveTooEarly));
    assert_eq!(shard.ok(contract("2024-09", "5")), Done::Changed);
    assert_eq!(shard.ok(contract("2024-09", "5")), Done::Unchanged);
    assert_eq!(shard.ok(contract("2024-11", "7")), Done::Changed);
    assert_eq!(shard.command(contract("2024-10", "6")), Err(Reason::EffectiveTooEarly));
    let source = |shard: &mut TestShard, name: &str| {
        let view = shard.state.view();
        let source = view.fold_source(&account("acme"), cycle(name), &shard.blobs).unwrap();
        source.contract.map(|contract| contract.version)
    };
    assert_eq!((source(&mut shard, "2024-09"), source(&mut shard, "2024-10")), (Some(1), Some(1)));
    shard.stamp = time("2024-10-01");
    shard.ok(Command::Cut { root: account("acme"), cycle: cycle("2024-09"), manual: true });
    assert_eq!(shard.command(contract("2024-09", "8")), Err(Reason::EffectiveTooEarly));
    assert_eq!(source(&mut shard, "2024-11"), Some(2));
    let stranger = r#"{"kind":"Contract","customer":"nobody","effective":"2024-09"}"#;
    let stranger = Command::PutContract { document: stranger.into(), job: String::new() };
    assert_eq!(shard.command(stranger), Err(Reason::UnknownCustomer));
}

#[test]
fn catalogue_versions_take_effect_at_open_cycles() {
    let mut shard = TestShard::acme();
    let (root, september) = (account("acme"), cycle("2024-09"));
    shard.stamp = time("2024-10-01");
    shard.ok(Command::Cut { root: root.clone(), cycle: september, manual: true });
    assert_eq!(shard.activate(catalogue("2024-09", "0.02", &[]), 2), Err(Reason::EffectiveTooEarly));
    assert_eq!(shard.activate(catalogue("2024-11", "0.02", &["new"]), 1), Err(Reason::VersionConflict));
    assert_eq!(shard.activate(catalogue("2024-11", "0.02", &["new"]), 2), Ok(Done::Changed));
    assert_eq!(shard.activate(catalogue("2024-11", "0.02", &["new"]), 2), Ok(Done::Unchanged));
    assert_eq!(shard.activate(catalogue("2024-10", "0.03", &["new"]), 3), Err(Reason::EffectiveTooEarly));
    // A meter never goes away.
    assert_eq!(shard.activate(catalogue("2024-12", "0.03", &[]), 3), Err(Reason::VersionConflict));
    let version = |shard: &mut TestShard, name: &str| {
        shard.state.view().fold_source(&root, cycle(name), &shard.blobs).unwrap().version.version
    };
    assert_eq!(
        (version(&mut shard, "2024-09"), version(&mut shard, "2024-10"), version(&mut shard, "2024-11")),
        (1, 1, 2)
    );
    // The new meter counts from its first cycle on.
    let mut sent = rows("a", 1, &[1, 2]);
    (sent[0].key, sent[1].key) = (key("a", "new"), key("a", "new"));
    (sent[0].start, sent[1].start) = (time("2024-10-31"), time("2024-11-01"));
    assert_eq!(
        shard.send("acme", "p", HeadMode::Sequenced { epoch: 1, previous: None }, &sent),
        "1 UNKNOWN_METER, 1 accepted"
    );
}

#[test]
fn what_a_price_list_is_for_waits_while_others_are_asked() {
    let mut shard = TestShard::acme();
    shard.stamp = time("2024-12-01");
    let next = catalogue("2024-10", "0.02", &[]);
    let (name, hash, effective) = (next.name.clone(), next.hash, next.effective);
    let hold = |holds| {
        let (name, not_for) = (name.clone(), Arc::default());
        Command::HoldCatalogue {
            name,
            hash,
            effective,
            stages: u32::MAX,
            not_for,
            changed_meters: Vec::new(),
            waves: Box::default(),
            changes_from: None,
            holds,
        }
    };
    let cut = |name: &str| Command::Cut { root: account("acme"), cycle: cycle(name), manual: true };
    assert_eq!((shard.ok(hold(true)), shard.ok(hold(true))), (Done::Changed, Done::Unchanged));
    // September has its price, October has not; nor can anybody come who would have to have it.
    shard.close("acme", "2024-09");
    assert_eq!(shard.command(cut("2024-10")), Err(Reason::CatalogueChanging));
    assert_eq!(shard.put("new", ""), Err(Reason::CatalogueChanging));
    let mut parts = Vec::new();
    shard.state.view().write(&mut |section, bytes| parts.push((section, bytes.to_vec())));
    assert_eq!(State::restore(parts).unwrap().hash(), shard.state.hash(), "a snapshot knows it");
    assert_eq!((shard.ok(hold(false)), shard.ok(hold(false))), (Done::Changed, Done::Unchanged));
    // Whoever asked and was never heard of again holds up nobody for longer than a day.
    shard.ok(hold(true));
    shard.stamp = time("2024-12-02");
    assert!(matches!(shard.ok(cut("2024-10")), Done::Cut { .. }));
    // Now it comes too late, and the answer says whose cycles stand in its way.
    let entry = encode_commands(shard.stamp, 1, &[hold(true)]);
    let Outcome::Commands(outcomes) = shard.apply(entry) else { panic!("commands come back as commands") };
    let CommandOutcome::Refused(refused) = &outcomes[0] else { panic!("{outcomes:?}") };
    assert!(
        refused.detail.contains("closed for 1 customers: acme; the earliest possible cycle is 2024-11"),
        "{refused}"
    );
}

#[test]
fn customers_may_stay_on_the_price_list_before_by_name() {
    let mut shard = TestShard::acme();
    shard.put("globex", "").unwrap();
    shard.stamp = time("2024-12-01");
    shard.close("acme", "2024-09");
    shard.close("acme", "2024-10");
    let version = |effective: &str, rate: &str, more: &[&str], not_for: &[&str]| {
        let mut document = document(effective, rate, more);
        document["not_for"] = json!(not_for);
        Catalogue::compile(&serde_json::from_value(document).unwrap()).unwrap()
    };
    // October is closed for acme, so that the new price is for all others, or for nobody.
    assert_eq!(shard.activate(version("2024-10", "0.02", &[], &[]), 2), Err(Reason::EffectiveTooEarly));
    assert_eq!(shard.activate(version("2024-10", "0.02", &["new"], &["acme"]), 2), Err(Reason::VersionConflict));
    assert_eq!(shard.activate(version("2024-10", "0.02", &[], &["acme"]), 2), Ok(Done::Changed));
    let governs = |shard: &mut TestShard, root: &str, name: &str| {
        shard.state.view().fold_source(&account(root), cycle(name), &shard.blobs).unwrap().version.version
    };
    assert_eq!((governs(&mut shard, "globex", "2024-09"), governs(&mut shard, "globex", "2024-10")), (1, 2));
    assert_eq!((governs(&mut shard, "acme", "2024-11"), governs(&mut shard, "acme", "2024-12")), (1, 1));
    let mut parts = Vec::new();
    shard.state.view().write(&mut |section, bytes| parts.push((section, bytes.to_vec())));
    assert_eq!(State::restore(parts).unwrap().hash(), shard.state.hash(), "a snapshot knows who stayed");
    // The next version is theirs again.
    assert_eq!(shard.activate(version("2024-12", "0.03", &[], &[]), 3), Ok(Done::Changed));
    assert_eq!((governs(&mut shard, "acme", "2024-11"), governs(&mut shard, "acme", "2024-12")), (1, 3));
}

//! Golden logs: entries as a version of the machine wrote them, with the bills that they were billed with and the state
//! that they gave. Replayed they must give the same bytes for good, whatever the code has become; what is to be
//! otherwise is a new version of the machine (`MACHINE_VERSION`), and the old logs stay.
//!
//! A new one is written by `RECKONER_GOLDEN=write cargo test -p reckoner-shard --lib golden`, only where there is none
//! of the version.
//!
//! ```text
//! machine 1               the version
//! catalogue {...}         a document that entries name
//! shard 1                 a log begins
//! entry <hex>             the next of it
//! bill <hash>             a body that the entry before it had billed here
//! state <hash>            after the last entry
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::base::hash::{Hash, hex};
use reckoner_core::base::id::{ShardId, Slot};
use reckoner_core::base::money::Money;
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::content::ContentId;
use reckoner_core::parties::profile::ProfileChange;
use reckoner_core::placement::{SlotRange, slot_of};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::segment_writer::{HeadMode, Writer};
use reckoner_ledger::action::{BooksCommand, SlotAction};
use reckoner_ledger::notify::watch::WatchRule;
use reckoner_rating::adjustments::refund::refund_under;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::body::codec::{body_hash, decode, encode};
use reckoner_rating::invoicing::cycle::Status;
use reckoner_rating::invoicing::kind::{Cause, OneOff, OneOffLine, Refund, Void};
use reckoner_terms::changes::grant_request::GrantRequest;
use reckoner_terms::changes::request::ChangeRequest;
use reckoner_terms::document::ContractDocument;

use super::codec::{Entry, decode_entry};
use crate::machine::command::*;
use crate::machine::customers::amendment::NO_CONTRACT;
use crate::machine::invoicing::billing_runs::UsageSelection;
use crate::machine::moves::slot_migration_test::empty;
use crate::machine::numbering::register::{NumberRange, Reservation, Reservations};
use crate::machine::offboarding::request::{OffboardingAction, OffboardingRequest};
use crate::machine::record::customer::TEST_BODY_BYTES_MAX;
use crate::machine::records::ArchiveCommand;
use crate::machine::state::State;
use crate::machine::takeover::request::{InheritedProducers, NumberedProducer, Takeover};
use crate::machine::tests::support::test_bill_store::TestBillStore;
use crate::machine::tests::support::test_node::TestNode;
use crate::machine::tests::support::test_shard::*;
use crate::machine::v3::plain_fold::DoubleFold;

/// Where the log of a version is.
fn path(version: u32) -> String {
    format!("{}/golden/v{version}.log", env!("CARGO_MANIFEST_DIR"))
}

const CLAUSES: &str = r#"{"id":"d","mechanism":"percent","kind":"cross_service","percent":"10"}"#;

/// The catalogue of [`TestShard::new`].
fn priced() -> serde_json::Value {
    document("2024-01", "0.01", &[])
}

/// A second catalogue, with tax rates and a shared contract.
fn with_shared_terms() -> serde_json::Value {
    let shared = format!(
        r#"[{{"kind":"TaxRates","catalogue":"eu","effective":"2024-01",
              "rates":[{{"name":"TVA","countries":["FR"],"percent":"20"}},{{"name":"VAT","percent":"24"}}]}},
            {{"kind":"SharedContract","name":"starter","catalogue":"eu","effective":"2024-01","clauses":[{CLAUSES}]}}]"#
    );
    let mut document = priced();
    (document["name"], document["shared"]) = ("eu".into(), shared.parse().unwrap());
    document
}

/// A history of two shards in which every command is done: hierarchies and a contract, usage of all kinds, a billing
/// run, closes, late usage, an account that moves, slots that move.
fn history() -> Vec<TestShard> {
    let mut store = TestBillStore::new(Some(CLAUSES));
    store.shard.put("globex", r#","accounts":[{"id":"g"}]"#).unwrap();
    store.shard.ok(Command::UpgradeStateMachine { version: MACHINE_VERSION });
    let file = Some(FileProgress { lines: 10, digest: [7; 32] });
    let open = |epoch, file| Command::OpenProducer { slot: home("p"), producer: producer("p"), epoch, file };
    store.shard.ok(open(None, None));
    store.shard.ok(open(Some(1), file));
    let periods = vec![reckoner_core::base::time::Period { from: time("2024-09-01"), until: time("2025-01-01") }];
    store.shard.ok(Command::PutDirectory { account: account("b"), root: account("acme"), periods });

    // Usage arrives numbered, by id and rerouted.
    store.push("2024-09", 150);
    store.push_of("b", "2024-09", 30);
    let mut fine = rows("a", 1, &[25, 26]);
    for row in &mut fine {
        (row.key, row.scale) = (key("a", "days"), 2);
    }
    assert_eq!(store.shard.send("acme", "ids", HeadMode::ById, &fine), "2 accepted");
    assert_eq!(store.shard.send("acme", "ids", HeadMode::ById, &fine), "2 duplicate");
    let rerouted = HeadMode::Rerouted { epoch: 1 };
    assert_eq!(store.shard.send("globex", "p", rerouted, &rows("g", 900, &[4])), "1 accepted");

    // September gets an interim bill, its close and late usage.
    store.start_run("2024-09");
    store.push("2024-09", 50);
    store.shard.ok(Command::Tick);
    store.close("2024-09");
    store.push("2024-09", 5);
    store.push("2024-10", 70);
    store.shard.ok(Command::Digest);

    let priced = Catalogue::compile(&serde_json::from_value(priced()).unwrap()).unwrap();
    let (name, hash, effective) = (priced.name, priced.hash, priced.effective);
    store.shard.ok(Command::HoldCatalogue {
        name,
        hash,
        effective,
        stages: u32::MAX,
        not_for: Arc::default(),
        changed_meters: Vec::new(),
        waves: Box::default(),
        changes_from: None,
        holds: true,
    });

    // A conditional change adds an account. The log pins the ETag's value.
    let etag = store.shard.state.view().etag(&account("globex")).unwrap();
    let document = hierarchy("globex", "2024-09", r#","accounts":[{"id":"g"},{"id":"h"}]"#);
    store.shard.ok(Command::PutHierarchy { document, job: String::new() }.if_match(&account("globex"), &etag));

    store.shard.ok(Command::CreateCustomer { document: hierarchy("solo", "2024-10", ""), job: "solo".to_owned() });

    // A round holds one record and counts another.
    let mut calls = [1, 2].map(|number| store.shard.call("solo", number, 5));
    calls.iter_mut().for_each(|call| call.customer = account("solo"));
    calls[1].ttl_seconds = None;
    let change = store.shard.round(&calls).change.unwrap();
    store.shard.ok(Command::ChangeHolds(Box::new(change)));

    // A top-up issues its invoice, and the second one has an audit record.
    for id in ["first", "second"] {
        let top_up = GrantRequest::TopUp {
            id: id.into(),
            prepayment: None,
            amount: Money::ONE,
            is_automatic: false,
            expires_after: None,
        };
        let command = store.propose(ChangeRequest::Grant(top_up)).unwrap().unwrap();
        let audited = Command::Audited {
            root: account("acme"),
            record: r#""who":"app""#.into(),
            command: command.clone().into(),
        };
        assert!(store.execute(if id == "first" { command } else { audited }).unwrap().1.is_some());
    }

    // Account b transfers to globex before October closes.
    let transfer = AccountTransfer {
        account: account("b"),
        from: account("acme"),
        to: account("globex"),
        at: time("2024-11-01"),
        payer: None,
        group: None,
        job: "move".to_owned(),
    };
    for step in [TransferStep::End, TransferStep::Begin, TransferStep::Learn, TransferStep::Settle] {
        store.shard.ok(Command::TransferAccount { step, transfer: transfer.clone() });
    }
    let AccountTransfer { account: moved, from, at, .. } = transfer;
    store.shard.ok(Command::HandOverLevels { account: moved, root: from, at });
    store.shard.ok(Command::ForgetLevelRecords { slot: slot_of("acme"), numbers: vec![1] });
    store.close("2024-10");
    store.run_for("2024-09", Cause::Late);
    let (amount, reason) = ("0.5".parse().unwrap(), "outage".to_owned());
    let refund = Refund {
        payer: account("acme"),
        number: 1,
        amount,
        reference: reason.clone(),
        reason,
        line: None,
        service: None,
        unspent: Vec::new(),
    };
    assert_eq!(store.run_for("2024-09", Cause::Refund(refund)), [-amount]);
    let october = store.listed("2024-10")[0].0;
    assert_eq!(store.run_for("2024-10", Cause::Void(Void::new(account("acme"), october, "address".into()))).len(), 2);
    let clauses = CLAUSES.replace("10", "15");
    let document = format!(r#"{{"kind":"Contract","customer":"acme","effective":"2024-10","clauses":[{clauses}]}}"#);
    store.shard.ok(Command::BackdateContract { document: document.into_bytes(), job: String::new() });
    assert_eq!(store.run_for("2024-10", Cause::Late).len(), 1);
    let (quantity, unit_price, tax) = ("2".parse().unwrap(), "4.5".parse().unwrap(), "0.07".parse().ok());
    let line = OneOffLine { description: "Book".into(), quantity, unit_price, service: String::new(), tax };
    store.run_for("2024-11", Cause::OneOff(OneOff::new(account("acme"), "order".into(), vec![line])));

    let document = ContractDocument::empty(&account("globex"), cycle("2024-11"), cycle("2024-11")).canonical();
    store.shard.ok(Command::AmendContract { document, replaces: NO_CONTRACT, event: None });

    // An imported customer's bills go into pages. It has a balance and late usage, and then a new contract.
    let credit = r#"{"id":"c","mechanism":"credit","amount":"1"}"#;
    store.shard.ok(Command::Enrol(enrolment(&[("initech", 18)], Some(&standard(&format!("{CLAUSES},{credit}"), "")))));
    let mut usage = rows("initech", 1, &[70, 30]);
    (usage[0].start, usage[1].start) = (time("2024-09-25"), time("2024-09-18"));
    assert_eq!(store.shard.send("initech", "ids", HeadMode::ById, &usage), "2 accepted");
    close_in_page(&mut store.shard, "initech", "2024-09");
    let change = ProfileChange { name: Some("Initech Inc.".to_owned()), ..ProfileChange::default() };
    store.shard.ok(Command::UpdateProfile { root: account("initech"), change: change.into() });
    let late = Row { start: time("2024-09-20"), ..rows("initech", 3, &[90]).remove(0) };
    assert_eq!(store.shard.send("initech", "ids", HeadMode::ById, &[late]), "1 late");
    close_in_page(&mut store.shard, "initech", "2024-10");
    let document = ContractDocument::empty(&account("initech"), cycle("2024-11"), cycle("2024-11")).canonical();
    store.shard.ok(Command::PutContract { document, job: String::new() });

    let ranges = vec![NumberRange { pattern: "2024-{n:04}".into(), first: 413, count: 2 }];
    let slots = vec![Reservation { slot: slot_of("acme").0.into(), sequence: 0, ranges }];
    store.shard.ok(Command::GrantNumbers(Reservations { cluster: vec![1; 16], slots }));

    let (name, rule) = ("month".into(), Some(WatchRule::Budget { amount: "50".parse().unwrap() }));
    let action = SlotAction::Watch { root: account("acme"), name, rule };
    store.shard.ok(Command::Books(Box::new(BooksCommand { slot: slot_of("acme"), cluster: 1, action })));

    // One customer ends, and another is deleted.
    store.shard.ok(Command::Enrol(enrolment(&[("hooli", 1), ("soylent", 1)], None)));
    for (name, action) in [("hooli", OffboardingAction::EndNow), ("soylent", OffboardingAction::Delete)] {
        store.shard.ok(Command::Offboard(OffboardingRequest { root: account(name), action }));
    }

    // The archive keeps a record with properties, and then has rows waiting.
    store.shard.ok(Command::Archive(ArchiveCommand::Configure { version: 1, is_recording: true }));
    let mut writer = Writer::new();
    write(&mut writer, "acme", "p", rerouted, &[Row { start: time("2024-11-02"), ..rows("a", 950, &[3]).remove(0) }]);
    writer.set_properties(br#"{"user":"ann"}"#);
    assert_eq!(words(&store.shard.push(writer), 0, 1), "1 accepted");
    store.shard.ok(Command::Archive(ArchiveCommand::Cut));
    store.shard.ok(Command::Archive(ArchiveCommand::Published { number: 1, version: 1 }));

    // A total is restated.
    for total in [40, 70] {
        let mut writer = Writer::of_totals(time("2024-11-02"));
        write(
            &mut writer,
            "acme",
            "export",
            HeadMode::ById,
            &[Row { start: time("2024-11-02"), ..rows("a", 1, &[total]).remove(0) }],
        );
        assert_eq!(words(&store.shard.push(writer), 0, 1), "1 accepted");
    }

    // The slot of acme migrates to a second shard.
    let mut other = empty(reckoner_core::usage::ids::ID_BYTES);
    let (id, slot) = (1, slot_of("acme").0);
    let slots = SlotRange { first: slot, last: slot };
    store.shard.ok(Command::FreezeSlots { id, slots });
    let (chunks, manifest) = store.shard.state.view().pack_slots(slots).unwrap();
    for (at, chunk) in chunks.into_iter().enumerate() {
        other.ok(Command::ImportSlots { id, slots, at: at as u32, chunk });
    }
    other.ok(Command::VerifySlots { id, slots, manifest });
    other.ok(Command::FinishMigration { id, slots, epoch: Some(2) });
    store.shard.ok(Command::FinishMigration { id, slots, epoch: None });

    // The second shard takes over the billing.
    other.stamp = store.shard.stamp;
    other.effects.extend(store.shard.effects.iter().cloned());
    std::mem::swap(&mut store.shard, &mut other);
    store.push("2024-11", 9);
    store.close("2024-11");
    store.recall("2024-09");

    // Its memory holds one id, so the others move to disk, are found there and expire.
    let mut december = rows("a", 3, &[1, 2, 3]);
    december.iter_mut().for_each(|row| row.start = time("2024-12-01"));
    assert_eq!(store.shard.send("acme", "ids", HeadMode::ById, &december), "3 accepted");
    assert_eq!(store.shard.send("acme", "ids", HeadMode::ById, &december), "3 duplicate");
    store.shard.ok(Command::ExpireIds { before: time("2030-01-01") });
    assert_eq!(store.shard.send("acme", "ids", HeadMode::ById, &december), "2 ID_TOO_OLD, 1 duplicate");

    // Shared terms replace the imported credit: 10 less 10%, with 20% of tax.
    other.activate(Catalogue::compile(&serde_json::from_value(with_shared_terms()).unwrap()).unwrap(), 1).unwrap();
    let profiles = vec![ProfileChange { country: Some("FR".to_owned()), ..ProfileChange::default() }];
    let imported = enrolment(&[("umbrella", 1)], Some(&standard(credit, r#","name":"starter""#)));
    other.ok(Command::Enrol(Enrolment { catalogue: "eu".parse().unwrap(), profiles, ..imported }));
    assert_eq!(other.send("umbrella", "ids", HeadMode::ById, &rows("umbrella", 1, &[1_000])), "1 accepted");
    assert_eq!(close_in_page(&mut other, "umbrella", "2024-09"), "10.8");

    // A customer's history is loaded and closed in shadow, and its next cycle is live.
    let mut arrival = HierarchyDocument::from_json(&hierarchy("wayne", "2024-09", "")).unwrap();
    arrival.cycles.live_from = Some(cycle("2024-10"));
    other.ok(Command::PutHierarchy { document: arrival.canonical(), job: String::new() });
    assert_eq!(other.send("wayne", "ids", HeadMode::ById, &rows("wayne", 1, &[300])), "1 accepted");
    let (root, slot) = (account("wayne"), slot_of("wayne").0);
    let archive = other.state.view().packed(&root, cycle("2024-09")).unwrap();
    let numbered = vec![NumberedProducer { name: producer("old"), ranges: vec![(0, 4), (6, 9)] }];
    let (names, ids) = (vec![producer("ids")], vec![[1, 2, 3]]);
    for request in [
        Takeover::Counters { root: root.clone(), archive, clears: true },
        Takeover::BillCounts { root: root.clone(), counts: vec![(root.clone(), 7)] },
        Takeover::Producers(InheritedProducers { slot, numbered, names, known_from: Some(5), ids }),
    ] {
        other.ok(Command::TakeOver(Box::new(request)));
    }
    other.ok(Command::Cut { root, cycle: cycle("2024-09"), manual: true });
    vec![other, store.shard]
}

/// Closes a month with its bills in the log, and returns what is payable.
fn close_in_page(shard: &mut TestShard, customer: &str, month: &str) -> String {
    let (root, cycle) = (account(customer), cycle(month));
    shard.ok(Command::Cut { root: root.clone(), cycle, manual: true });
    let mut node = TestNode::of(std::mem::replace(shard, TestShard::new()));
    let billed = node.fold(root, cycle, None);
    *shard = node.shard;
    let payable = billed.payables.iter().map(Money::to_string).collect();
    shard.ok(Command::Billed { slot: slot_of(customer), roots: vec![billed] });
    payable
}

/// The pages of history are among `effects`.
fn fold_slot(state: &mut State, slot: Slot, blobs: &Shelf, effects: &[Effect]) -> Vec<PlainBill> {
    let pages = |id: &ContentId| {
        effects.iter().find_map(|effect| match effect {
            Effect::ContentMade { hash, bytes, .. } if *hash == id.hash => Some(bytes.to_vec()),
            _ => None,
        })
    };
    let fold =
        state.view().fold_plain_with_corrections(slot, (blobs, &pages), DoubleFold::Drawn, &mut Default::default());
    fold.unwrap().bills
}

/// What is replayed and what comes of it.
struct Replay {
    state: State,
    index: u64,
    blobs: Shelf,
    bodies: BTreeMap<Hash, BillBody>,
    archives: BTreeMap<Hash, Vec<u8>>,
    effects: Vec<Effect>,
    /// Bodies that the last entry billed.
    billed: Vec<Hash>,
}

impl Replay {
    fn new(shard: u32, blobs: &Shelf) -> Replay {
        let (bodies, archives) = (BTreeMap::new(), BTreeMap::new());
        Replay {
            state: State::new(ShardId(shard)),
            index: 0,
            blobs: blobs.clone(),
            bodies,
            archives,
            effects: Vec::new(),
            billed: Vec::new(),
        }
    }

    /// Applies an entry; what it says of bills and archives is computed here too.
    fn entry(&mut self, bytes: &[u8]) {
        self.billed.clear();
        if let Entry::Commands { commands, .. } = decode_entry(bytes).expect("an entry is read for good") {
            for command in &commands {
                if let Command::Billed { roots, .. } = command {
                    roots.iter().for_each(|agreed| self.bill(agreed));
                }
                if let Command::BilledPlain { slot, bills, .. } = command {
                    let folded = fold_slot(&mut self.state, *slot, &self.blobs, &self.effects);
                    assert_eq!(&folded, bills, "plain bills are other bytes than they were");
                    self.billed.extend(bills.iter().filter_map(|bill| bill.body));
                }
            }
        }
        self.index += 1;
        let applied = self.state.apply(self.index, bytes, &self.blobs).expect("an entry applies for good");
        if let [Effect::ContentMade { hash, bytes, .. }, Effect::TopUpInvoiced, ..] = &applied.effects[..] {
            self.bodies.insert(*hash, decode(bytes).unwrap());
            self.billed.push(*hash);
        }
        self.effects.extend(applied.effects);
    }

    fn bill(&mut self, agreed: &BilledRoot) {
        let view = self.state.view();
        let (root, cycle) = (&agreed.root, agreed.cycle);
        let run = view.run_of(root, cycle);
        let is_it = run.as_ref().map(|run| run.index) == agreed.run;
        if !is_it || run.is_none() && view.cycle_status(root, cycle) != Ok(Status::Closing) {
            // Told once more.
            return;
        }
        if let Some((Cause::Refund(asked), machine)) = run.as_ref().map(|run| (&run.cause, run.inputs.machine)) {
            let cycles = view.cycles(root).unwrap();
            let (billed, others) = cycles.refund_of(cycle, asked).unwrap();
            let others: Vec<BillBody> = others.iter().map(|hash| self.bodies[hash].clone()).collect();
            let body = refund_under(machine, &self.bodies[&billed], &others, &cycles.posted(), asked).unwrap();
            return self.compare(agreed, body.into_iter().collect());
        }
        let archive = view.archives_of(root, cycle).map(|hashes| self.archives[&hashes[0]].as_slice());
        let what = if run.is_some() { UsageSelection::AtRun(archive) } else { UsageSelection::OnTime };
        let source = view.fold_source_for(root, cycle, &self.blobs, what).unwrap();
        let earlier: Vec<BillBody> = source.earlier.iter().map(|bill| self.bodies[&bill.body_hash].clone()).collect();
        let (cause, cycles) = (run.map(|run| run.cause), view.cycles(root).unwrap());
        let voided: Vec<BillBody> = cycles.bills_being_voided().iter().map(|hash| self.bodies[hash].clone()).collect();
        let bodies = source.documents(cause.as_ref(), &earlier, &voided).unwrap().bodies;
        if agreed.archive.is_none() {
            return self.compare(agreed, bodies);
        }
        let archive = match source.run {
            Some((_, archive)) => archive,
            None => view.archive(root, cycle).unwrap(),
        };
        let hash = *blake3::hash(&archive).as_bytes();
        assert_eq!(Some(hash), agreed.archive, "the counters of {root} for {cycle} are other bytes than they were");
        self.archives.insert(hash, archive);
        self.compare(agreed, bodies);
    }

    /// Checks that the bodies are those that the log agreed on.
    fn compare(&mut self, agreed: &BilledRoot, bodies: Vec<BillBody>) {
        let (root, cycle) = (&agreed.root, agreed.cycle);
        let hashes: Vec<Hash> = bodies.iter().map(|body| body_hash(&encode(body))).collect();
        let told: Vec<Hash> = agreed.bills.iter().map(|bill| bill.body_hash).collect();
        assert_eq!(hashes, told, "the bills of {root} for {cycle} are other bytes than they were");
        self.billed.extend(&hashes);
        self.bodies.extend(hashes.into_iter().zip(bodies));
    }
}

/// The log of a history as text.
fn written() -> String {
    let mut text = format!("machine {MACHINE_VERSION}\ncatalogue {}\ncatalogue {}\n", priced(), with_shared_terms());
    let blobs = shelf(&[priced(), with_shared_terms()]);
    for shard in history() {
        let id = shard.state.shard();
        let mut replay = Replay::new(id.0, &blobs);
        text.push_str(&format!("shard {id}\n"));
        for entry in &shard.log {
            replay.entry(entry);
            let bytes: String = entry.iter().map(|byte| format!("{byte:02x}")).collect();
            text.push_str(&format!("entry {bytes}\n"));
            replay.billed.iter().for_each(|hash| text.push_str(&format!("bill {}\n", hex(hash))));
        }
        text.push_str(&format!("state {}\n", hex(&replay.state.hash())));
    }
    text
}

fn shelf(documents: &[serde_json::Value]) -> Shelf {
    let compiled = documents.iter().map(|document| {
        let catalogue = Catalogue::compile(&serde_json::from_value(document.clone()).unwrap()).unwrap();
        (catalogue.hash, Arc::new(catalogue))
    });
    Shelf(compiled.collect())
}

fn unhex(text: &str) -> Vec<u8> {
    (0..text.len()).step_by(2).map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap()).collect()
}

/// The word for each command; a new one has to be in the newest log.
fn kind(command: &Command) -> &'static str {
    match command {
        Command::Genesis { .. } => "genesis",
        Command::OpenProducer { .. } => "open-producer",
        Command::FenceProducer { .. } => "fence-producer",
        Command::PutHierarchy { .. } => "put-hierarchy",
        Command::PutDirectory { .. } => "put-directory",
        Command::PutContract { .. } => "put-contract",
        Command::BackdateContract { .. } => "backdate-contract",
        Command::AmendContract { .. } => "amend-contract",
        Command::Books(_) => "books",
        Command::ActivateCatalogue { .. } => "activate-catalogue",
        Command::HoldCatalogue { .. } => "hold-catalogue",
        Command::Cut { .. } => "cut",
        Command::CutDue { .. } => "cut-due",
        Command::StartBillingRun { .. } => "claim",
        Command::Billed { .. } => "billed",
        Command::FreezeSlots { .. } => "freeze-slots",
        Command::ImportSlots { .. } => "stage-slots",
        Command::VerifySlots { .. } => "manifest-slots",
        Command::FinishMigration { .. } => "settle-slots",
        Command::TransferAccount { .. } => "move-account",
        Command::HandOverLevels { .. } => "hand-over-levels",
        Command::ForgetLevelRecords { .. } => "forget-level-records",
        Command::StoreCycle { .. } => "store-cycle",
        Command::RecallCycle { .. } => "recall-cycle",
        Command::Enrol(_) => "enrol",
        Command::UpdateProfile { .. } => "update profile",
        Command::Compact { .. } => "compact",
        Command::CutPlain { .. } => "cut-plain",
        Command::BilledPlain { .. } => "billed-plain",
        Command::ExpireIds { .. } => "expire-ids",
        Command::GrantNumbers(_) => "grant-numbers",
        Command::Offboard(_) => "offboard",
        Command::TakeOver(_) => "take-over",
        Command::IfMatch { .. } => "if-match",
        Command::ChangeCustomer(_) => "change-customer",
        Command::Audited { .. } => "audited",
        Command::ChangeHolds(_) => "change-holds",
        Command::CreateCustomer { .. } => "create-customer",
        Command::Archive(_) => "archive",
        Command::Tick => "tick",
        Command::Digest => "digest",
        Command::UpgradeStateMachine { .. } => "raise",
    }
}

/// All but the five that only machine versions 1 to 3 take.
const KINDS: usize = 37;

#[test]
fn golden_logs_give_the_same_bytes() {
    if std::env::var("RECKONER_GOLDEN").as_deref() == Ok("write") {
        let path = path(MACHINE_VERSION);
        let known = std::fs::read_to_string(&path).unwrap_or_default();
        assert!(known.is_empty(), "{path} is there: what a version did is not rewritten, raise MACHINE_VERSION");
        std::fs::write(&path, written()).unwrap();
        return;
    }

    // The log of every version must replay to its recorded bills and states, whichever rows stay decoded.
    let limits = [TEST_BODY_BYTES_MAX.get(), 0, usize::MAX];
    for (version, limit) in (1..=MACHINE_VERSION).flat_map(|version| limits.map(|limit| (version, limit))) {
        TEST_BODY_BYTES_MAX.set(limit);
        let text = std::fs::read_to_string(path(version)).expect("every version has its log");
        let mut kinds = BTreeSet::new();
        let mut documents = Vec::new();
        let mut replay: Option<Replay> = None;
        let (mut states, mut bills) = (0, 0);
        for (at, line) in text.lines().enumerate() {
            let (word, rest) = line.split_once(' ').unwrap();
            match word {
                "machine" => assert_eq!(rest, version.to_string()),
                "catalogue" => documents.push(serde_json::from_str(rest).unwrap()),
                "shard" => replay = Some(Replay::new(rest.parse().unwrap(), &shelf(&documents))),
                "entry" => {
                    let bytes = unhex(rest);
                    if let Entry::Commands { commands, .. } = decode_entry(&bytes).unwrap() {
                        kinds.extend(commands.iter().map(kind));
                    }
                    replay.as_mut().unwrap().entry(&bytes);
                }
                "bill" => {
                    let billed = &mut replay.as_mut().unwrap().billed;
                    assert_eq!(hex(&billed.remove(0)), rest, "version {version}, line {}", at + 1);
                    bills += 1;
                }
                "state" => {
                    let hash = hex(&replay.as_mut().unwrap().state.hash());
                    assert_eq!(hash, rest, "version {version}, line {}: the same log gives another state", at + 1);
                    states += 1;
                }
                other => panic!("line {} begins with {other}", at + 1),
            }
        }

        // The log must not be trivial, and the newest must hold every kind of command.
        assert!(states == 2 && bills >= 4, "{states} states, {bills} bills");
        if version == MACHINE_VERSION {
            assert_eq!(kinds.len(), KINDS, "the log of version {version} has only {kinds:?}");
        }
    }
}

#[test]
fn versions_rise_by_an_entry_and_are_not_guessed_at() {
    let mut shard = TestShard::acme();
    let raise =
        |version| super::codec::encode_commands(time("2024-09-10"), 1, &[Command::UpgradeStateMachine { version }]);
    let before = shard.state.hash();
    let index = shard.index + 1;
    let halt = shard.state.apply(index, &raise(MACHINE_VERSION + 1), &shard.blobs).unwrap_err();
    let known = MACHINE_VERSION;
    assert_eq!(halt, Halt::NewerMachine { index, version: known + 1, known });
    assert_eq!(shard.state.hash(), before, "nothing was done");
    // As a newer program would.
    let mut newer = State::new(ShardId(1)).supporting(MACHINE_VERSION + 1);
    shard.log.iter().zip(1..).for_each(|(entry, index)| drop(newer.apply(index, entry, &shard.blobs).unwrap()));
    assert_eq!((newer.hash(), newer.machine()), (before, MACHINE_VERSION));
    newer.apply(index, &raise(MACHINE_VERSION + 1), &shard.blobs).unwrap();
    assert_eq!(newer.machine(), MACHINE_VERSION + 1);
    newer.apply(index + 1, &raise(MACHINE_VERSION), &shard.blobs).unwrap();
    assert_eq!(newer.machine(), MACHINE_VERSION + 1, "versions only rise");
    let mut parts = Vec::new();
    newer.view().write(&mut |section, bytes| parts.push((section, bytes.to_vec())));
    let refused = State::restore(parts.clone()).unwrap_err().to_string();
    let expected =
        format!("uses state machine version {}, but this binary supports only versions up to {known}", known + 1);
    assert!(refused.contains(&expected), "{refused}");
    let mut again = State::restore_supporting(MACHINE_VERSION + 1, parts).unwrap();
    assert_eq!(again.hash(), newer.hash());
    // What is cut now is billed by the version of now, and says so.
    let root = account("acme");
    let source = again.view().fold_source(&root, cycle("2024-09"), &shard.blobs).unwrap();
    assert_eq!(source.machine, MACHINE_VERSION + 1);
    let bodies = source.bills(&[]).unwrap();
    assert!(bodies.iter().all(|body| body.machine == MACHINE_VERSION + 1));
    let decoded = bodies.iter().map(|body| decode(&encode(body)).unwrap());
    assert_eq!(decoded.collect::<Vec<_>>(), bodies);
}

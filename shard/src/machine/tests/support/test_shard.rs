//! What the machine's tests share: a shard with a catalogue, short ways to command and to push, verdicts as words.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::account::document::{Close, Grace};
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, ProducerId, ShardId, Slot};
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::placement::{SLOTS, SlotRange, slot_of};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::id_runs::{IdFindings, decode_ids, run_entries};
use reckoner_core::usage::segment::{Batch, Reference};
use reckoner_core::usage::segment_writer::{Head, HeadMode, PackedRecord, Writer};
use reckoner_core::usage::series::SeriesKey;
use reckoner_core::usage::verdict::{BatchVerdict, VerdictRange};
use reckoner_ledger::action::{BooksCommand, SlotAction};
use reckoner_rating::invoicing::cycle::BillHash;
use serde_json::{Value, json};

use crate::machine::command::*;
use crate::machine::encoding::codec::{decode_outcome, encode_commands, encode_noted_usage_entry, encode_usage_entry};
use crate::machine::invoicing::history::HistoryPage;
use crate::machine::state::{Blobs, State};

/// Compiled catalogues by hash.
#[derive(Clone, Default)]
pub struct Shelf(pub BTreeMap<Hash, Arc<Catalogue>>);

impl Blobs for Shelf {
    fn catalogue(&self, hash: &Hash) -> Option<Arc<Catalogue>> {
        self.0.get(hash).cloned()
    }
}

/// The command that the scheduler proposes for `DueStep::SubscriptionEvents`.
pub fn subscription_events(root: AccountId) -> Command {
    let slot = slot_of(root.as_str());
    Command::Books(Box::new(BooksCommand { slot, cluster: 1, action: SlotAction::SubscriptionEvents { root } }))
}

/// A shard that owns every slot, its log, and what it was fed.
pub struct TestShard {
    pub state: State,
    pub blobs: Shelf,
    pub index: u64,
    pub stamp: Timestamp,
    pub effects: Vec<Effect>,
    /// Every entry so far.
    pub log: Vec<Vec<u8>>,
    /// Drawn into every entry.
    pub generation: u32,
}

pub fn account(name: &str) -> AccountId {
    AccountId::new(name).unwrap()
}

pub fn cycle(name: &str) -> CycleId {
    name.parse().unwrap()
}

pub fn time(text: &str) -> Timestamp {
    text.parse().unwrap()
}

/// A catalogue with a meter of each kind: `bytes` (sum, scale 0), `fine` (sum, scale 12), `calls` (count), `hours` and
/// `days` (buckets, scale 2); `more` adds meters.
pub fn catalogue(effective: &str, rate: &str, more: &[&str]) -> Catalogue {
    Catalogue::compile(&serde_json::from_value(document(effective, rate, more)).unwrap()).unwrap()
}

/// The same as a document.
pub fn document(effective: &str, rate: &str, more: &[&str]) -> Value {
    let mut meters = vec![
        json!({"id": "bytes", "service": "s", "usage_type": "bytes", "scale": 0, "attributes": ["class"]}),
        json!({"id": "fine", "service": "s", "usage_type": "fine"}),
        json!({"id": "calls", "service": "s", "usage_type": "calls", "aggregation": "count"}),
        json!({"id": "hours", "service": "s", "usage_type": "hours", "scale": 2, "bucket": "hour"}),
        json!({"id": "days", "service": "s", "usage_type": "days", "scale": 2, "bucket": "day"}),
    ];
    meters.extend(more.iter().map(|name| json!({"id": name, "service": "s", "usage_type": name, "scale": 0})));
    json!({
        "kind": "Catalogue", "name": "c", "currency": "USD", "effective": effective, "meters": meters,
        "skus": [{"id": "all", "match": {"service": "s", "usage_type": "bytes"}, "unit": "B", "rate": rate}],
    })
}

/// A price list of bytes at a price whose pools last a contract year.
pub fn yearly_list(effective: &str, price: &Value) -> Catalogue {
    let mut document = document(effective, "0", &[]);
    let sku = document["skus"][0].as_object_mut().unwrap();
    sku.remove("rate");
    sku.insert("price".to_owned(), json!("year"));
    document["prices"] = json!([{"id": "year", "pool": {"period": "contract_year"}}]);
    document["prices"][0].as_object_mut().unwrap().extend(price.as_object().unwrap().clone());
    Catalogue::compile(&serde_json::from_value(document).unwrap()).unwrap()
}

/// A hierarchy document; `rest` is more JSON fields, beginning with a comma.
pub fn hierarchy(root: &str, first: &str, rest: &str) -> Vec<u8> {
    let text = format!(
        r#"{{"kind":"Hierarchy","customer":"{root}","catalogue":"c","cycles":{{"first":"{first}","close":"manual"}}{rest}}}"#
    );
    let document: reckoner_core::account::document::HierarchyDocument = serde_json::from_str(&text).unwrap();
    document.canonical()
}

/// A standard contract with these clauses; `rest` is more JSON fields, beginning with a comma.
pub fn standard(clauses: &str, rest: &str) -> String {
    format!(r#"{{"kind":"Contract","customer":"$customer","effective":"1970-01","clauses":[{clauses}]{rest}}}"#)
}

/// Customers who begin on these days of 2024-09, and are closed by hand.
pub fn enrolment(customers: &[(&str, u8)], contract: Option<&str>) -> Enrolment {
    Enrolment {
        catalogue: "c".parse().unwrap(),
        close: Close::Manual,
        grace: Grace::default(),
        contract: contract.map(|text| text.into()),
        first: cycle("2024-09"),
        customers: customers.iter().map(|(name, day)| (account(name), *day)).collect(),
        profiles: Vec::new(),
        is_start_implied: false,
        zone: Default::default(),
        dates: Vec::new(),
        wave: None,
    }
}

/// The series of an account on a meter of [`catalogue`].
pub fn key(account_name: &str, usage_type: &str) -> SeriesKey {
    SeriesKey::new(account(account_name), "s", usage_type, "", "", Vec::new())
}

/// One record of a test: series, quantity at scale 0, start.
#[derive(Clone, Debug)]
pub struct Row {
    pub number: u64,
    pub key: SeriesKey,
    pub scale: u32,
    pub quantity: i128,
    pub start: Timestamp,
    pub corrects: bool,
}

impl TestShard {
    /// With the catalogue in use from 2024-01 and no hierarchies.
    pub fn new() -> TestShard {
        TestShard::with_ids(1 << 20)
    }

    pub fn with_ids(ids_bytes_max: u64) -> TestShard {
        TestShard::under(MACHINE_VERSION, ids_bytes_max)
    }

    /// The same under a machine version.
    pub fn under(version: u32, ids_bytes_max: u64) -> TestShard {
        let state = State::new(ShardId(1));
        let mut shard = TestShard {
            state,
            blobs: Shelf::default(),
            index: 0,
            stamp: time("2024-09-10"),
            effects: Vec::new(),
            log: Vec::new(),
            generation: 77,
        };
        let slots = vec![SlotRange { first: 0, last: SLOTS - 1 }];
        let genesis = Command::Genesis { shard: ShardId(1), slots, epoch: 1, ids_bytes_max };
        shard.apply(encode_commands(
            shard.stamp,
            shard.generation,
            &[genesis, Command::UpgradeStateMachine { version }],
        ));
        shard.activate(catalogue("2024-01", "0.01", &[]), 1).unwrap();
        shard
    }

    /// With hierarchy `acme` (accounts `acme`, `a`, `b`) from 2024-09 on, closed by hand.
    pub fn acme() -> TestShard {
        let mut shard = TestShard::new();
        shard.put("acme", r#","accounts":[{"id":"a"},{"id":"b"}]"#).unwrap();
        shard
    }

    pub fn put(&mut self, root: &str, rest: &str) -> Result<Done, Reason> {
        self.command(Command::PutHierarchy { document: hierarchy(root, "2024-09", rest), job: String::new() })
    }

    pub fn activate(&mut self, catalogue: Catalogue, version: u64) -> Result<Done, Reason> {
        let (name, hash, effective) = (catalogue.name.clone(), catalogue.hash, catalogue.effective);
        self.blobs.0.insert(hash, Arc::new(catalogue));
        self.command(Command::ActivateCatalogue { name, version, hash, effective })
    }

    /// Tests write a cutoff as `Command::Cut` under every machine version.
    pub fn command(&mut self, command: Command) -> Result<Done, Reason> {
        match command {
            Command::Cut { root, cycle, manual } => {
                self.literally(Command::cut(self.state.machine(), root, cycle, manual))
            }
            command => self.literally(command),
        }
    }

    pub fn literally(&mut self, command: Command) -> Result<Done, Reason> {
        let entry = encode_commands(self.stamp, self.generation, &[command]);
        match self.apply(entry) {
            Outcome::Commands(mut outcomes) => match outcomes.remove(0) {
                CommandOutcome::Done(done) => Ok(done),
                CommandOutcome::Refused(refusal) => Err(refusal.reason),
            },
            Outcome::Usage(_) => panic!("commands come back as commands"),
        }
    }

    pub fn ok(&mut self, command: Command) -> Done {
        self.command(command.clone())
            .unwrap_or_else(|reason| panic!("assertion failed: {command:?} is refused {reason:?}"))
    }

    /// A page of history or an archive that the machine has made.
    pub fn content(&self, wanted: &Hash) -> &[u8] {
        let found = self.effects.iter().find_map(|effect| match effect {
            Effect::ContentMade { hash, bytes, .. } if hash == wanted => Some(bytes),
            _ => None,
        });
        found.expect("the state names only what was made")
    }

    /// The command that brings a hierarchy's newest stored cycle back.
    pub fn recall_newest(&mut self, root: &AccountId) -> Command {
        let view = self.state.view();
        let cycle = view.cycles(root).unwrap().oldest_in_memory().previous();
        Command::RecallCycle { root: root.clone(), cycle, stored: self.stored(root, cycle) }
    }

    /// A command for `DueStep::Expiries` that raises no event.
    pub fn skip_expiries(&mut self, root: &AccountId) -> Command {
        let action = self.state.view().due_expiries(root, self.stamp).unwrap().into_action();
        Command::Books(Box::new(BooksCommand { slot: slot_of(root.as_str()), cluster: 1, action }))
    }

    /// Brings a cycle back if it is stored.
    pub fn recall(&mut self, root: &AccountId, cycle: CycleId) {
        while self.state.view().cycles(root).unwrap().is_stored(cycle) {
            let command = self.recall_newest(root);
            assert_eq!((self.ok(command.clone()), self.ok(command)), (Done::Changed, Done::Unchanged));
        }
    }

    /// A hierarchy's cycle from its newest page.
    pub fn stored(&mut self, root: &AccountId, cycle: CycleId) -> StoredCycle {
        let mut search = self.state.view().search_pages(root, cycle).unwrap();
        let read =
            || Some(HistoryPage::read(self.content(&search.next()?)).unwrap()).inspect(|page| search.expand(page));
        let pages = Vec::from_iter(std::iter::from_fn(read));
        let newer = |at: usize| pages[..at].iter().find(|page| page.corrects(root));
        (0..pages.len()).find_map(|at| pages[at].corrected_cycle_of(root, newer(at), &self.blobs).unwrap()).unwrap()
    }

    pub fn apply(&mut self, entry: Vec<u8>) -> Outcome {
        self.index += 1;
        let applied = self.state.apply(self.index, &entry, &self.blobs).unwrap();
        self.log.push(entry);
        self.effects.extend(applied.effects);
        decode_outcome(&applied.outcome).unwrap()
    }

    pub fn push(&mut self, writer: Writer) -> BatchVerdict {
        if self.state.epochs().get("p", self.stamp).is_none() {
            self.ok(Command::FenceProducer { producer: producer("p"), epoch: 1 });
        }
        let batch = writer.finish();
        if self.state.id_runs().runs.is_empty() {
            return self.apply_usage(encode_usage_entry(self.stamp, self.generation, &batch));
        }
        self.push_noted(&UsageNotes { findings: self.search(&batch), ..UsageNotes::default() }, &batch)
    }

    pub fn push_noted(&mut self, notes: &UsageNotes, batch: &[u8]) -> BatchVerdict {
        self.apply_usage(encode_noted_usage_entry(self.stamp, self.generation, notes, batch))
    }

    fn apply_usage(&mut self, entry: Vec<u8>) -> BatchVerdict {
        match self.apply(entry) {
            Outcome::Usage(verdict) => verdict,
            Outcome::Commands(_) => panic!("usage comes back as usage"),
        }
    }

    /// Searches the runs of ids as a leader would. The files are in `effects`.
    pub fn search(&self, batch: &[u8]) -> IdFindings {
        let search = self.state.id_search(&Batch::read(batch).unwrap());
        let (mut found, mut unreadable) = (Vec::new(), Vec::new());
        let covered =
            BTreeMap::from_iter(search.candidates().map(|(run, probes)| (run.number, Vec::from_iter(probes))));
        for run in search.runs.runs.iter().rev() {
            let covered = covered.get(&run.number).map_or(&[][..], Vec::as_slice);
            if !self.effects.iter().any(|own| matches!(own, Effect::ContentMade { hash, .. } if *hash == run.hash)) {
                unreadable.extend(covered.iter().map(|probe| probe.key));
                continue;
            }
            let probes = search.probes.iter().filter(|probe| search.at_any_time.is_some() || covered.contains(probe));
            let ids = decode_ids(run_entries(self.content(&run.hash)).unwrap());
            found.extend(ids.filter(|id| probes.clone().any(|probe| probe.key == { id.entry }.key)));
        }
        search.findings(found, unreadable)
    }

    /// One segment of rows, each series defined; answers the verdicts as words. A producer that the shard does not know
    /// is opened first.
    pub fn send(&mut self, root: &str, producer: &str, mode: HeadMode, rows: &[Row]) -> String {
        let epoch = match mode {
            HeadMode::Sequenced { epoch, .. } | HeadMode::Rerouted { epoch } | HeadMode::Unordered { epoch } => {
                Some(epoch)
            }
            HeadMode::ById => None,
        };
        if let Some(epoch) = epoch.filter(|_| self.state.epochs().get(producer, self.stamp).is_none()) {
            self.ok(Command::FenceProducer { producer: ProducerId::new(producer).unwrap(), epoch });
        }
        let mut writer = Writer::new();
        write(&mut writer, root, producer, mode, rows);
        words(&self.push(writer), 0, rows.len())
    }

    /// `a` of `acme` adds quantities to `bytes`, numbered from `first` on.
    pub fn sequence(&mut self, previous: Option<u64>, first: u64, quantities: &[i128]) -> String {
        let rows = rows("a", first, quantities);
        self.send("acme", "p", HeadMode::Sequenced { epoch: 1, previous }, &rows)
    }

    pub fn value(&mut self, root: &str, cycle_name: &str, key: &SeriesKey) -> (i128, u64, i128, u64) {
        let lines = self.state.view().usage(&account(root), cycle(cycle_name)).unwrap();
        let of = lines.iter().filter(|line| line.series == *key);
        of.fold((0, 0, 0, 0), |sum, line| {
            (sum.0 + line.value, sum.1 + line.records, sum.2 + line.late_value, sum.3 + line.late_records)
        })
    }

    /// Closes a cycle: cut, and billed with one bill of the root.
    pub fn close(&mut self, root: &str, name: &str) {
        let (root, cycle) = (account(root), cycle(name));
        self.ok(Command::Cut { root: root.clone(), cycle, manual: true });
        self.ok(billed(&root, cycle, 1));
    }
}

pub fn billed(root: &AccountId, cycle: CycleId, body: u8) -> Command {
    let bill = BillHash { payer: root.clone(), currency: "USD".parse().unwrap(), body_hash: [body; 32] };
    let (root, slot) = (root.clone(), slot_of(root.as_str()));
    let billed = BilledRoot {
        root,
        cycle,
        bills: vec![bill],
        payables: vec![reckoner_core::base::money::Money::ONE],
        sales: Vec::new(),
        postings: Vec::new(),
        run: None,
        archive: Some([9; 32]),
        unpriced: None,
        taxed_at_zero: Vec::new(),
        bodies: Vec::new(),
        failure: None,
    };
    Command::Billed { slot, roots: vec![billed] }
}

pub fn rows(account_name: &str, first: u64, quantities: &[i128]) -> Vec<Row> {
    let row = |(index, quantity): (usize, &i128)| Row {
        number: first + index as u64,
        key: key(account_name, "bytes"),
        scale: 0,
        quantity: *quantity,
        start: time("2024-09-10T10:00:00Z"),
        corrects: false,
    };
    quantities.iter().enumerate().map(row).collect()
}

pub fn write(writer: &mut Writer, root: &str, producer: &str, mode: HeadMode, rows: &[Row]) {
    writer.segment(&Head { slot: slot_of(root), generation: 0, producer, mode });
    let mut defined: BTreeMap<(SeriesKey, u32), Reference> = BTreeMap::new();
    for row in rows {
        let index = defined.entry((row.key.clone(), row.scale));
        let series = *index.or_insert_with(|| writer.define(&row.key, row.scale));
        let id = format!("r-{}", row.number);
        writer.push(&PackedRecord {
            series,
            number: row.number,
            id: id.as_bytes(),
            quantity: row.quantity,
            start: row.start,
            end: None,
            amount: None,
            corrects: if row.corrects { b"r-0" } else { b"" },
        });
    }
}

/// Verdicts as words: `3 accepted, 1 late, 2 duplicate, 1 INVALID_VALUE`, or `whole: OUT_OF_ORDER`.
pub fn words(verdict: &BatchVerdict, segment: u32, records: usize) -> String {
    if let Some(refused) = &verdict.refused {
        return format!("batch: {}", refused.reason.code());
    }
    let Some(segment) = verdict.segment(segment) else {
        return format!("{records} accepted");
    };
    if let Some(whole) = &segment.whole {
        return format!("whole: {}", whole.reason.code());
    }
    let total: u32 = segment.ranges.iter().map(|range| range.count).sum();
    assert_eq!(total as usize, records, "every record has a verdict");
    let word = |range: &VerdictRange| {
        let word = match &range.verdict {
            Verdict::Accepted { late: false } => "accepted".to_owned(),
            Verdict::Accepted { late: true } => "late".to_owned(),
            Verdict::Duplicate => "duplicate".to_owned(),
            Verdict::Refused(refusal) => refusal.reason.code(),
        };
        format!("{} {word}", range.count)
    };
    segment.ranges.iter().map(word).collect::<Vec<_>>().join(", ")
}

pub fn producer(name: &str) -> ProducerId {
    ProducerId::new(name).unwrap()
}

pub fn home(name: &str) -> Slot {
    slot_of(name)
}

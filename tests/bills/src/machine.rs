//! The machine driven by hand: one shard without Raft, its entries numbered here and kept, its catalogues handed in
//! beside them as a node would. What is sent to it, and what it should answer, is up to the test.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, ShardId};
use reckoner_core::base::rules::{Feature, MACHINE_VERSION, supports};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::placement::{SLOTS, SlotRange, slot_of};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_core::usage::id_runs::{ID_RUN_SLOT, IdFindings, decode_ids, run_entries};
use reckoner_core::usage::record::UsageRecord;
use reckoner_core::usage::segment::Reference;
use reckoner_core::usage::segment_writer::{Head, HeadMode, PackedRecord, Writer};
use reckoner_core::usage::series::SeriesKey;
use reckoner_core::usage::verdict::{BatchVerdict, Verdict};
use reckoner_rating::body::bill::{BillBody, postings};
use reckoner_rating::body::codec::{body_hash, encode};
use reckoner_rating::fold::fold;
use reckoner_rating::invoicing::cycle::BillHash;
use reckoner_rating::pro_forma::pro_forma;
use reckoner_shard::machine::command::{BilledRoot, Command, CommandOutcome, Done, Effect, Outcome, UsageNotes};
use reckoner_shard::machine::encoding::codec::{decode_outcome, encode_commands, encode_noted_usage_entry};
use reckoner_shard::machine::invoicing::billing_runs::UsageSelection;
use reckoner_shard::machine::invoicing::history::HistoryPage;
use reckoner_shard::machine::state::{Blobs, State};
use reckoner_terms::document::ContractDocument;

/// Bytes of ids that the machine keeps: enough that no test outlives them.
const IDS_BYTES_MAX: u64 = 64 << 20;

/// Compiled catalogues by hash, as a node keeps them.
#[derive(Default)]
pub struct Store(BTreeMap<Hash, Arc<Catalogue>>);

impl Blobs for Store {
    fn catalogue(&self, hash: &Hash) -> Option<Arc<Catalogue>> {
        self.0.get(hash).cloned()
    }
}

/// One shard that owns every slot.
pub struct Machine {
    pub state: State,
    pub store: Store,
    /// Every entry applied, to be replayed.
    log: Vec<Vec<u8>>,
    /// Stamped on the next entry.
    pub stamp: Timestamp,
    /// Every id that has moved to disk. Each batch is told of all, which the reference model can predict exactly.
    sealed: IdFindings,
    /// The pages and archives that a node would keep on disk.
    pub contents: BTreeMap<Hash, Vec<u8>>,
    generation: u32,
    version: u64,
}

impl Machine {
    pub fn new(stamp: Timestamp) -> Machine {
        Machine::with_ids(stamp, IDS_BYTES_MAX)
    }

    /// A machine that keeps at most so many bytes of ids.
    pub fn with_ids(stamp: Timestamp, ids_bytes_max: u64) -> Machine {
        Machine::under(MACHINE_VERSION, stamp, ids_bytes_max)
    }

    /// The same at a given machine version.
    pub fn under(version: u32, stamp: Timestamp, ids_bytes_max: u64) -> Machine {
        let (store, log, sealed, contents) = Default::default();
        let mut machine =
            Machine { state: State::new(ShardId(1)), store, log, stamp, sealed, contents, generation: 1, version: 0 };
        let slots = vec![SlotRange { first: 0, last: SLOTS - 1 }];
        machine.done(Command::Genesis { shard: ShardId(1), slots, epoch: 1, ids_bytes_max });
        machine.done(Command::UpgradeStateMachine { version });
        machine
    }

    fn apply(&mut self, entry: Vec<u8>) -> Outcome {
        let index = self.log.len() as u64 + 1;
        let applied = self.state.apply(index, &entry, &self.store).expect("no entry halts the machine");
        self.log.push(entry);
        for effect in &applied.effects {
            if let Effect::ContentMade { slot: ID_RUN_SLOT, bytes, .. } = effect {
                // A corrected record is sealed again, and its newest entry counts.
                self.sealed.found.splice(..0, decode_ids(run_entries(bytes).expect("a run is read")));
                self.sealed.found.sort_by_key(|id| id.entry.key);
                self.sealed.found.dedup_by_key(|id| id.entry);
                self.sealed.searched = self.state.id_runs().newest;
            } else if let Effect::ContentMade { hash, bytes, .. } = effect {
                self.contents.insert(*hash, bytes.clone());
            }
        }
        decode_outcome(&applied.outcome).expect("an outcome that the machine wrote")
    }

    /// A command, whatever it comes to.
    pub fn command(&mut self, command: Command) -> CommandOutcome {
        self.generation += 1;
        match self.apply(encode_commands(self.stamp, self.generation, &[command])) {
            Outcome::Commands(mut outcomes) if outcomes.len() == 1 => outcomes.remove(0),
            other => panic!("one command gave {other:?}"),
        }
    }

    /// A command that must be done.
    pub fn done(&mut self, command: Command) -> Done {
        match self.command(command) {
            CommandOutcome::Done(done) => done,
            CommandOutcome::Refused(refusal) => panic!("a command was refused: {refusal}"),
        }
    }

    /// Cuts a cycle by hand.
    pub fn cut(&mut self, root: &AccountId, cycle: CycleId) -> Done {
        self.done(Command::cut(self.state.machine(), root.clone(), cycle, true))
    }

    /// Archives all cycles of a customer that can leave memory. From machine version 4 on, the close does that.
    pub fn archive_cycles(&mut self, root: &AccountId) {
        let (slot, is_separate) = (slot_of(root.as_str()), !supports(self.state.machine(), Feature::OneClose));
        while is_separate && let Some(cycle) = self.state.view_of(slot).cycles(root).expect("a customer").storable() {
            assert_eq!(self.done(Command::StoreCycle { slot, cycle }), Done::Changed);
        }
    }

    /// Brings a customer's archived cycles back into memory, from the newest to `first`.
    pub fn recall_cycles(&mut self, root: &AccountId, first: CycleId) {
        loop {
            let view = self.state.view_of(slot_of(root.as_str()));
            let cycles = view.cycles(root).expect("a customer");
            if !cycles.is_stored(first) {
                return;
            }
            let cycle = cycles.oldest_in_memory().previous();
            let mut search = view.search_pages(root, cycle).expect("a customer");
            let stored = loop {
                let hash = search.next().expect("a page has the cycle");
                let page = HistoryPage::read(&self.contents[&hash]).expect("a page that the machine wrote");
                search.expand(&page);
                if let Some(stored) = page.cycle_of(root, &self.store).expect("all catalogues are at hand") {
                    break stored;
                }
            };
            self.done(Command::RecallCycle { root: root.clone(), cycle, stored });
        }
    }

    /// A batch of usage.
    pub fn usage(&mut self, batch: &[u8]) -> BatchVerdict {
        self.generation += 1;
        let notes = UsageNotes { findings: self.sealed.clone(), ..UsageNotes::default() };
        match self.apply(encode_noted_usage_entry(self.stamp, self.generation, &notes, batch)) {
            Outcome::Usage(verdict) => verdict,
            other => panic!("usage was answered with {other:?}"),
        }
    }

    /// Compiles a catalogue and brings it into use from its effective cycle on.
    pub fn activate(&mut self, document: &CatalogueDocument) {
        let catalogue = Catalogue::compile(document).unwrap_or_else(|problems| panic!("{problems:#?}"));
        self.activate_compiled(Arc::new(catalogue));
    }

    pub fn activate_compiled(&mut self, catalogue: Arc<Catalogue>) {
        let (name, hash, effective) = (catalogue.name.clone(), catalogue.hash, catalogue.effective);
        self.store.0.insert(hash, catalogue);
        self.version += 1;
        self.done(Command::ActivateCatalogue { name, version: self.version, hash, effective });
    }

    pub fn put_hierarchy(&mut self, document: &HierarchyDocument, job: &str) -> Done {
        self.done(Command::PutHierarchy { document: document.canonical(), job: job.to_owned() })
    }

    pub fn put_contract(&mut self, document: &ContractDocument, job: &str) -> Done {
        self.done(Command::PutContract { document: document.canonical(), job: job.to_owned() })
    }

    /// The bills of a cycle as they stand: an estimate, or after the cut the bills.
    pub fn bills(&mut self, root: &AccountId, cycle: CycleId) -> Vec<BillBody> {
        let source = self.state.view().fold_source(root, cycle, &self.store).expect("a cycle in memory");
        fold(&source.input()).expect("nothing here overflows")
    }

    /// The pro forma bills of a cycle as they stand, of all billing groups that the contract prices.
    pub fn pro_forma(&mut self, root: &AccountId, cycle: CycleId) -> Vec<BillBody> {
        let source = self.state.view().fold_source(root, cycle, &self.store).expect("a cycle in memory");
        pro_forma(&source.input()).expect("nothing here overflows")
    }

    /// Cuts and bills the oldest cycle of a root, once it has ended.
    pub fn close(&mut self, root: &AccountId, cycle: CycleId) {
        let hierarchy = self.state.view().hierarchy(root).expect("a customer");
        self.stamp = self.stamp.max(hierarchy.calendar.instants(cycle).until);
        self.cut(root, cycle);
        let bodies = self.bills(root, cycle);
        let hash = |body: &BillBody| BillHash {
            payer: body.payer.clone(),
            currency: body.currency,
            body_hash: body_hash(&encode(body)),
        };
        let (bills, postings) = (bodies.iter().map(hash).collect(), postings(&bodies));
        let archive = self.state.view().archive(root, cycle).expect("a cycle that is cut");
        let hash = Some(*blake3::hash(&archive).as_bytes());
        let billed = BilledRoot {
            root: root.clone(),
            cycle,
            bills,
            payables: bodies.iter().map(|body| body.payable).collect(),
            sales: Vec::new(),
            postings,
            run: None,
            archive: hash,
            unpriced: None,
            taxed_at_zero: Vec::new(),
            bodies: Vec::new(),
            failure: None,
        };
        self.done(Command::Billed { slot: slot_of(root.as_str()), roots: vec![billed] });
        self.recall_cycles(root, cycle);
        let known = UsageSelection::WithLate(&archive);
        let again = self.state.view().fold_source_for(root, cycle, &self.store, known).expect("a closed cycle");
        let again = fold(&again.input()).expect("nothing here overflows");
        assert_eq!(again, bodies, "a recorded bill is folded again from the same balances");
    }

    /// A snapshot of the state takes its place; it must hash alike.
    pub fn restore(&mut self) {
        let before = self.state.hash();
        let mut parts = Vec::new();
        self.state.view().write(&mut |section, bytes| parts.push((section, bytes.to_vec())));
        self.state = State::restore(parts).expect("a snapshot restores");
        assert_eq!(self.state.hash(), before, "a restored state hashes alike");
    }

    /// The whole log on a fresh machine gives the same state.
    pub fn replay(&mut self) {
        let mut fresh = State::new(ShardId(1));
        for (index, entry) in self.log.iter().enumerate() {
            fresh.apply(index as u64 + 1, entry, &self.store).expect("what was applied applies again");
        }
        assert_eq!(fresh.hash(), self.state.hash(), "same log, same bytes");
    }
}

/// Pushes rows by id into a hierarchy's slot; every one must be accepted in time.
pub fn push_rows(machine: &mut Machine, root: &AccountId, catalogue: &CatalogueDocument, records: &[UsageRecord]) {
    let catalogue = Catalogue::compile(catalogue).unwrap_or_else(|problems| panic!("{problems:#?}"));
    let slot = slot_of(root.as_str());
    // Well below the limit of a batch.
    for records in records.chunks(1_000) {
        let mut writer = Writer::new();
        writer.segment(&Head { slot, generation: 0, producer: "table", mode: HeadMode::ById });
        let mut defined: BTreeMap<SeriesKey, Reference> = BTreeMap::new();
        for record in records {
            let key = record.series();
            let meter = catalogue.meter_of(&key.service, &key.usage_type, &key.operation, &key.region, &key.attributes);
            let scale = catalogue.meter(meter.expect("usage of a table has a meter")).scale;
            let series = *defined.entry(key).or_insert_with_key(|key| writer.define(key, scale));
            let quantity = record.scaled(scale).expect("as fine as its meter keeps");
            let (id, start, end) = (record.id.as_bytes(), record.start, record.end);
            let corrects = record.corrects.as_deref().unwrap_or("").as_bytes();
            let amount = record.amount.map(|amount| amount.0);
            writer.push(&PackedRecord { series, number: 0, id, quantity, start, end, amount, corrects });
        }
        let verdict = machine.usage(&writer.finish());
        assert_eq!(verdict.refused, None);
        let segment = verdict.segment(0).expect("definitions are always answered");
        assert_eq!(segment.whole, None);
        for range in &segment.ranges {
            assert_eq!(range.verdict, Verdict::Accepted { late: false }, "record {} on", range.first);
        }
    }
}

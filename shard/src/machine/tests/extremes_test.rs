//! Whatever is sent, the machine answers: random commands and batches of extreme values among normal ones, on states
//! that are deep because due steps are taken as a node takes them. After each entry the snapshot gives the same state
//! again, and from time to time every question is asked that a node asks, folds of bills among them. A seed gives the
//! same history each time.
//!
//! `tests/support/sample.rs` chooses the seeds.

use std::collections::{BTreeMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::{CycleId, DAY, HOUR, Timestamp};
use reckoner_core::placement::{SlotRange, slot_of};
use reckoner_core::usage::segment::Reference;
use reckoner_core::usage::segment_writer::{Head, HeadMode, PackedRecord, Writer};
use reckoner_rating::adjustments::refund::refund_under;
use reckoner_rating::body::bill::{BillBody, postings};
use reckoner_rating::body::codec::{body_hash, encode};
use reckoner_rating::invoicing::cycle::BillHash;
use reckoner_rating::invoicing::kind::Cause;

use super::processor_time::processor_time;
use super::support::extremes_draw::{Draw, NAMES, ROOTS, USAGE_TYPES, catalogues, command, contract, hierarchy};
use super::support::test_shard::{Row, TestShard, account, key, rows, subscription_events};
use crate::machine::command::*;
use crate::machine::encoding::codec::{decode_outcome, encode_commands, encode_usage_entry};
use crate::machine::invoicing::billing_runs::UsageSelection;
use crate::machine::invoicing::due::{Due, DueStep};
use crate::machine::query::View;
use crate::machine::state::State;

/// Histories of a normal run, and entries of each.
const SEEDS: u64 = 24;
const ENTRIES: usize = 150;

/// Far more processor time than any of these small entries or queries needs.
const TIME_MAX: Duration = Duration::from_secs(5);

/// Slot and producer, with the last number and the epoch.
type SentNumbers = ((u16, String), Option<(u64, u64)>);

struct World {
    shard: TestShard,
    draw: Draw,
    /// Commands that follow from earlier ones, in order.
    next: VecDeque<Command>,
    /// The last number that a producer sent to a slot, and its epoch.
    numbers: BTreeMap<(u16, String), (u64, u64)>,
    bodies: BTreeMap<Hash, BillBody>,
    archives: BTreeMap<Hash, Vec<u8>>,
    /// Moves of slots and accounts so far.
    moves: u64,
    /// How often a part of an entry had which answer.
    answers: BTreeMap<String, usize>,
    /// The latest entries, for whoever reads a failure.
    latest: VecDeque<String>,
}

impl World {
    fn new(seed: u64) -> World {
        let mut shard = TestShard::new();
        let versions = catalogues();
        for catalogue in &versions {
            shard.blobs.0.insert(catalogue.hash, catalogue.clone());
        }
        shard.activate((*versions[0]).clone(), 2).unwrap();
        for root in &ROOTS[..2] {
            let accounts: Vec<String> = NAMES[..4].iter().map(|name| format!(r#"{{"id":"{name}-{root}"}}"#)).collect();
            shard
                .put(root, &format!(r#","payers":["{root}","a-{root}"],"accounts":[{}]"#, accounts.join(",")))
                .unwrap();
        }
        let (next, latest) = (VecDeque::new(), VecDeque::new());
        let (numbers, bodies, archives) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        let answers = BTreeMap::new();
        World { shard, draw: Draw::new(seed), next, numbers, bodies, archives, moves: 0, answers, latest }
    }

    fn run(&mut self) {
        for step in 0..ENTRIES {
            self.pass_time();
            match self.draw.below(10) {
                0..=3 => self.push(),
                4..=6 => self.go_on(),
                _ => {
                    let drawn = command(&mut self.draw, self.shard.stamp);
                    if let Command::FreezeSlots { id, slots } = &drawn {
                        // Frozen for good, a state would learn nothing more.
                        self.next.push_front(Command::FinishMigration { id: *id, slots: *slots, epoch: Some(2) });
                    }
                    self.send(vec![drawn]);
                }
            }
            if step % 16 == 15 {
                self.ask();
            }
        }
        self.ask();
    }

    /// Mostly hours and days, so that months come to their ends; now and then a clock that is wrong.
    fn pass_time(&mut self) {
        let step = match self.draw.below(400) {
            0..=150 => HOUR,
            151..=180 => 3 * DAY,
            181..=188 => 25 * DAY,
            _ => 0,
        };
        self.shard.stamp = match self.draw.below(3_000) {
            0 => Timestamp(i64::MAX),
            1..=3 => Timestamp(i64::MIN),
            _ => Timestamp(self.shard.state.stamp().0.saturating_add(step)),
        };
    }

    /// One entry, perhaps with damaged bytes: applied in time or refused as a whole, and the snapshot tells the same
    /// state.
    fn apply(&mut self, what: String, entry: Vec<u8>) -> Option<Outcome> {
        self.latest.push_back(what);
        if self.latest.len() > 6 {
            self.latest.pop_front();
        }
        let mut copy = if self.draw.one_in(6) { Some(restored(&mut self.shard.state)) } else { None };
        let before = self.shard.state.hash();
        let begun = processor_time();
        let applied = self.shard.state.apply(self.shard.index + 1, &entry, &self.shard.blobs);
        let spent = processor_time() - begun;
        assert!(spent < TIME_MAX, "an entry took {spent:?}");
        if let Some(copy) = &mut copy {
            let careful = copy.apply_carefully(self.shard.index + 1, &entry, &self.shard.blobs);
            assert_eq!(
                careful,
                applied.clone().map(|applied| (applied, Vec::new())),
                "part by part it comes to the same"
            );
            assert_eq!(copy.hash(), self.shard.state.hash(), "part by part it gives the same");
        }
        let outcome = match applied {
            Ok(applied) => decode_outcome(&applied.outcome).unwrap(),
            Err(halt) => {
                assert_eq!(self.shard.state.hash(), before, "{halt} has changed something");
                return None;
            }
        };
        self.shard.index += 1;
        self.note(&outcome);
        let mut again = restored(&mut self.shard.state);
        assert_eq!(again.hash(), self.shard.state.hash(), "a snapshot tells all");
        assert_eq!(again.id_memory.shares, self.shard.state.id_memory.shares, "ids are counted as they are");
        assert_eq!(again.queue_sizes, self.shard.state.queue_sizes);
        if self.draw.one_in(4) {
            self.shard.state = again;
        }
        Some(outcome)
    }

    fn note(&mut self, outcome: &Outcome) {
        let mut count = |answer: String| *self.answers.entry(answer).or_default() += 1;
        match outcome {
            Outcome::Commands(outcomes) => outcomes.iter().for_each(|outcome| match outcome {
                CommandOutcome::Done(Done::Unchanged) => count("unchanged".to_owned()),
                CommandOutcome::Done(_) => count("done".to_owned()),
                CommandOutcome::Refused(refusal) => count(refusal.reason.code()),
            }),
            Outcome::Usage(verdict) => {
                verdict.refused.iter().for_each(|refusal| count(refusal.reason.code()));
                for segment in &verdict.segments {
                    segment.whole.iter().for_each(|refusal| count(format!("whole {}", refusal.reason.code())));
                    segment.ranges.iter().for_each(|range| match &range.verdict {
                        Verdict::Refused(refusal) => count(format!("record {}", refusal.reason.code())),
                        verdict => count(format!("{verdict:?}")),
                    });
                }
            }
        }
    }

    fn send(&mut self, commands: Vec<Command>) {
        let mut what = format!("{commands:?}");
        what.truncate(what.char_indices().nth(2_000).map_or(what.len(), |(at, _)| at));
        let mut entry = encode_commands(self.shard.stamp, self.shard.generation, &commands);
        if self.draw.one_in(20) {
            self.draw.damage(&mut entry);
            what.push_str(" damaged");
        }
        self.apply(what, entry);
    }

    /// The next step of something that goes on: a close, a billing run, a move.
    fn go_on(&mut self) {
        if let Some(next) = self.next.pop_front() {
            return self.send(vec![next]);
        }
        match self.draw.below(14) {
            0 => self.transfer_account(),
            1 => self.move_slot(),
            2 => {
                let document = contract(&mut self.draw, self.shard.stamp).into_bytes();
                self.send(vec![Command::PutContract { document, job: String::new() }]);
            }
            3 => {
                let document = hierarchy(&mut self.draw).into_bytes();
                self.send(vec![Command::PutHierarchy { document, job: String::new() }]);
            }
            _ => {
                let view = self.shard.state.view();
                let due = self.due();
                let Some(due) = due.get(self.draw.below(due.len().max(1))) else { return };
                let steps = self.steps(&view, due);
                self.send(steps);
            }
        }
    }

    /// What is due now, which is the same as if nothing was remembered.
    fn due(&mut self) -> Vec<Due> {
        let now = self.shard.state.stamp();
        let sorted = |mut due: Vec<Due>| {
            due.sort_by(|one, other| one.root.cmp(&other.root));
            due
        };
        let remembered = sorted(self.shard.state.due(now, usize::MAX));
        self.shard.state.forget_due_times();
        assert_eq!(remembered, sorted(self.shard.state.due(now, usize::MAX)));
        remembered
    }

    /// What a leader proposes for what is due.
    fn steps(&mut self, view: &View, due: &Due) -> Vec<Command> {
        let (root, cycle) = (due.root.clone(), due.cycle);
        vec![match &due.step {
            DueStep::Cut => Command::Cut { root, cycle, manual: false },
            DueStep::BillingRun(cause) => Command::StartBillingRun { root, cycle, cause: cause.clone() },
            DueStep::Compact => Command::Compact { slot: due.slot, cycle },
            DueStep::Store => Command::StoreCycle { slot: due.slot, cycle },
            DueStep::SubscriptionEvents => subscription_events(root),
            DueStep::Expiries => self.shard.skip_expiries(&root),
            DueStep::Recall => self.shard.recall_newest(&root),
            DueStep::Bill { .. } => match self.billed(view, &root, cycle) {
                Some(billed) => Command::Billed { slot: due.slot, roots: vec![billed] },
                None => Command::Tick,
            },
        }]
    }

    /// Folds cut cycles and billing runs, as every replica does; `None` where an archive that was made up has no bytes.
    fn billed(&mut self, view: &View, root: &AccountId, cycle: CycleId) -> Option<BilledRoot> {
        let run = view.run_of(root, cycle);
        let body_of = |hash: &Hash| self.bodies.get(hash).cloned();

        // A refund needs only earlier bills; any other cause folds usage and leaves an archive.
        let (bodies, archive) = match run.as_ref().map(|run| &run.cause) {
            Some(Cause::Refund(asked)) => {
                let cycles = view.cycles(root).unwrap();
                let (billed, earlier) = cycles.refund_of(cycle, asked).unwrap();
                let earlier: Vec<BillBody> = earlier.iter().filter_map(body_of).collect();
                let machine = run.as_ref()?.inputs.machine;
                let body = body_of(&billed)
                    .and_then(|billed| refund_under(machine, &billed, &earlier, &cycles.posted(), asked).ok()?);
                (body.into_iter().collect(), None)
            }
            _ => {
                let archive = view.archives_of(root, cycle).map(|hashes| hashes[0]);
                let archive =
                    archive.map(|hash| self.archives.get(&hash).cloned()).map_or(Some(None), |own| own.map(Some));
                let what = match &run {
                    Some(_) => UsageSelection::AtRun(archive.as_ref()?.as_deref()),
                    None => UsageSelection::OnTime,
                };
                let source = view.fold_source_for(root, cycle, &self.shard.blobs, what).unwrap();
                let earlier: Vec<BillBody> =
                    source.earlier.iter().filter_map(|bill| body_of(&bill.body_hash)).collect();
                let bodies = source.bills(&earlier).unwrap_or_else(|error| panic!("{root} {cycle}: {error}"));
                let archive = match source.run {
                    Some((_, archive)) => archive,
                    None => view.archive(root, cycle).unwrap(),
                };
                let hash = *blake3::hash(&archive).as_bytes();
                self.archives.insert(hash, archive);
                (bodies, Some(hash))
            }
        };

        // Store the bodies for later corrections and refunds; the shard gets their hashes.
        let mut bills = Vec::new();
        for body in &bodies {
            let hash = body_hash(&encode(body));
            bills.push(BillHash { payer: body.payer.clone(), currency: body.currency, body_hash: hash });
            self.bodies.insert(hash, body.clone());
        }
        bills.sort();
        let run = run.map(|run| run.index);
        Some(BilledRoot {
            root: root.clone(),
            cycle,
            bills,
            payables: bodies.iter().map(|body| body.payable).collect(),
            sales: Vec::new(),
            postings: postings(&bodies),
            run,
            archive,
            unpriced: None,
            taxed_at_zero: Vec::new(),
            bodies: Vec::new(),
            failure: None,
        })
    }

    /// All steps of an account's way, of which the first comes now.
    fn transfer_account(&mut self) {
        self.moves += 1;
        let [from, to] = [self.draw.of(&ROOTS[..2]), self.draw.of(&ROOTS[..2])];
        let transfer = AccountTransfer {
            account: account(&format!("{}-{}", self.draw.of(&NAMES[..4]), self.draw.of(&ROOTS[..2]))),
            from: account(from),
            to: account(to),
            at: self.draw.time(self.shard.stamp),
            payer: None,
            group: None,
            job: format!("way {}", self.moves),
        };
        let last = if self.draw.one_in(4) { TransferStep::Cancel } else { TransferStep::Settle };
        let steps = [TransferStep::End, TransferStep::Begin, TransferStep::Learn, last];
        self.next.extend(steps.map(|step| Command::TransferAccount { step, transfer: transfer.clone() }));
    }

    /// A hierarchy's slot leaves, and comes back as it was.
    fn move_slot(&mut self) {
        let slot = slot_of(self.draw.of(&ROOTS[..2])).0;
        let slots = SlotRange { first: slot, last: slot };
        let (away, back) = (1_000 + 2 * self.moves, 1_001 + 2 * self.moves);
        self.moves += 1;
        self.send(vec![Command::FreezeSlots { id: away, slots }]);
        let Ok((chunks, manifest)) = self.shard.state.view().pack_slots(slots) else { return };
        if self.draw.one_in(4) {
            return self.next.push_back(Command::FinishMigration { id: away, slots, epoch: Some(back) });
        }
        self.next.push_back(Command::FinishMigration { id: away, slots, epoch: None });
        let staged = (0..).zip(chunks).map(|(at, chunk)| Command::ImportSlots { id: back, slots, at, chunk });
        self.next.extend(staged);
        self.next.push_back(Command::VerifySlots { id: back, slots, manifest });
        self.next.push_back(Command::FinishMigration { id: back, slots, epoch: Some(back) });
    }

    /// A batch of a few segments, perhaps damaged.
    fn push(&mut self) {
        // Writers are mostly known, as a node sees to it.
        for name in ["p", "q", "r", "s"] {
            let is_known = self.shard.state.epochs().get(name, self.shard.stamp).is_some();
            if !is_known && !self.draw.one_in(10) {
                self.send(vec![Command::FenceProducer {
                    producer: super::support::test_shard::producer(name),
                    epoch: 1,
                }]);
            }
        }
        let mut writer = Writer::new();
        let (mut what, mut last) = ("usage".to_owned(), Vec::new());
        for _ in 0..=self.draw.below(3) {
            let (words, sent) = self.segment(&mut writer);
            what.push_str(&words);
            last.push(sent);
        }
        let mut batch = writer.finish();
        let is_damaged = self.draw.one_in(8);
        if is_damaged {
            self.draw.damage(&mut batch);
            what.push_str(" damaged");
        }
        let outcome = self.apply(what, encode_usage_entry(self.shard.stamp, self.shard.generation, &batch));
        let Some(Outcome::Usage(verdict)) = outcome.filter(|_| !is_damaged) else { return };
        for (at, (sender, sent)) in (0..).zip(last) {
            if let Some(sent) = sent.filter(|_| verdict.segment(at).is_none_or(|segment| segment.whole.is_none())) {
                self.numbers.insert(sender, sent);
            }
        }
    }

    /// Writes a segment. Answers what is in it, and for whom which number and epoch are the last if it is taken.
    fn segment(&mut self, writer: &mut Writer) -> (String, SentNumbers) {
        let (root, draw) = (self.draw.of(&ROOTS[..2]), &mut self.draw);
        let slot = if draw.one_in(12) { slot_of(draw.of(&NAMES)) } else { slot_of(root) };
        let producer = draw.of(&["p", "q", "r", "s"]);
        let live = self.shard.state.slots[usize::from(slot.0)].as_ref();
        let (table, rows) =
            live.map_or((0, 0), |live| (live.data.series.generation, live.data.series.rows.len() as u32));
        let generation = if draw.one_in(3) { table } else { 0 };

        // Most segments continue the producer's numbers; a few repeat one or jump.
        let sender = (slot.0, producer.to_owned());
        let known = self.numbers.get(&sender).copied();
        let (last, epoch) = (known.map(|(last, _)| last), known.map_or(1, |(_, epoch)| epoch));
        let (first, epoch) = match draw.below(24) {
            0 => (draw.number().max(1), draw.number()),
            1 | 2 => (last.unwrap_or(1), epoch),
            _ => (last.map_or(1, |last| last.saturating_add(1)), epoch),
        };

        // Half of it is of the cycle that waits for its close, which may be long over.
        let open = self.shard.state.view_of(slot_of(root)).cycles(&account(root)).map(|cycles| cycles.open);
        let running = open.map_or(self.shard.stamp, |open| self.shard.stamp.min(Timestamp(open.end().0 - 1)));
        let now = if draw.one_in(2) { running } else { self.shard.stamp };
        let mode = match (producer, draw.below(12)) {
            ("p" | "q", 0) => HeadMode::Rerouted { epoch },
            ("p" | "q", 1 | 2) => HeadMode::Unordered { epoch },
            ("p" | "q", _) | (_, 0) => HeadMode::Sequenced { epoch, previous: last.filter(|last| *last < first) },
            _ => HeadMode::ById,
        };
        writer.segment(&Head { slot, generation, producer, mode });

        // The records mix valid values with unknown series, wrong scales and extremes.
        let (mut sent, mut reached) = (Vec::new(), None);
        for index in 0..draw.below(6) as u64 {
            let Some(number) = first.checked_add(index) else { break };
            let usage_type = draw.of(&USAGE_TYPES);
            let name =
                if draw.one_in(20) { draw.of(&NAMES).to_owned() } else { format!("{}-{root}", draw.of(&NAMES[..4])) };
            let series = match generation {
                0 => writer.define(&key(&name, usage_type.0), if draw.one_in(20) { 255 } else { usage_type.1 }),
                _ if draw.one_in(20) => Reference::Number(u32::MAX - 1),
                _ => Reference::Number(draw.below(rows.max(1) as usize) as u32),
            };
            let start = draw.time(now);
            let end = draw.one_in(2).then(|| match draw.below(4) {
                0 => draw.time(now).max(start),
                _ => Timestamp(start.0.saturating_add(draw.below(100) as i64 * HOUR)),
            });
            let quantity = draw.quantity();
            sent.push(format!("{name} {usage_type:?} #{number} {quantity} {start:?} {end:?}"));
            writer.push(&PackedRecord {
                series,
                number,
                id: format!("r-{}", draw.below(200)).as_bytes(),
                quantity,
                start,
                end,
                amount: (usage_type.0 == "money" || draw.one_in(4)).then(|| draw.quantity()),
                corrects: if draw.one_in(8) { b"r-0" } else { b"" },
            });
            reached = matches!(mode, HeadMode::Sequenced { .. }).then_some((number, epoch));
        }
        (format!(" [{slot} {producer} {mode:?}: {}]", sent.join(", ")), (sender, reached))
    }

    /// Everything that a node asks a view for.
    fn ask(&mut self) {
        let begun = processor_time();
        let view = self.shard.state.view();
        let stamp = view.stamp;
        drop((self.due(), self.shard.state.due(Timestamp(i64::MAX), 1), self.shard.state.thresholds(stamp)));
        // What was remembered at the end of time says nothing of today.
        self.shard.state.forget_due_times();
        let named: usize = view.billed_cycles().into_iter().map(|cycle| view.contents_of(cycle).len()).sum();
        drop((named, view.halted()));
        for name in NAMES {
            for at in [Timestamp(i64::MIN), stamp, Timestamp(i64::MAX)] {
                drop(view.resolve(&account(name), at));
            }
        }
        let roots: Vec<AccountId> = view.roots().map(|(_, root)| root.clone()).collect();
        for root in &roots {
            let cycles = view.cycles(root).unwrap();
            drop((view.is_busy(root), view.hierarchy(root).unwrap().document(None).canonical()));
            for cycle in [CycleId::FIRST, cycles.open.previous(), cycles.open, cycles.open.next(), CycleId::LAST] {
                drop((view.usage(root, cycle), view.cycle_status(root, cycle), view.versions_of(root, cycle)));
                let Ok(source) = view.fold_source(root, cycle, &self.shard.blobs) else { continue };
                let earlier = source.earlier.iter().filter_map(|bill| self.bodies.get(&bill.body_hash).cloned());
                let earlier: Vec<BillBody> = earlier.collect();
                if let Err(error) = source.bills(&earlier) {
                    panic!("{root} {cycle} cannot be billed: {error}");
                }
            }
        }
        let spent = processor_time() - begun;
        assert!(spent < TIME_MAX * 4, "the questions took {spent:?}");
    }
}

/// The state as its snapshot tells it.
fn restored(state: &mut State) -> State {
    let mut parts = Vec::new();
    state.view().write(&mut |section, bytes| parts.push((section, bytes.to_vec())));
    State::restore(parts).unwrap()
}

#[test]
fn whatever_is_sent_is_answered() {
    let mut answers: BTreeMap<String, usize> = BTreeMap::new();
    let mut closed = 0;
    for seed in crate::sample::seeds(SEEDS) {
        let mut world = World::new(seed);
        if catch_unwind(AssertUnwindSafe(|| world.run())).is_err() {
            let latest: Vec<String> = world.latest.into_iter().collect();
            panic!("seed {seed}, entry {}, after\n{}", world.shard.index + 1, latest.join("\n"));
        }
        world.answers.into_iter().for_each(|(answer, count)| *answers.entry(answer).or_default() += count);
        let view = world.shard.state.view();
        closed += view.roots().map(|(_, root)| view.cycles(root).unwrap().cut.len()).sum::<usize>();
    }
    println!("{closed} months closed, {answers:#?}");
}

#[test]
fn the_same_seed_gives_the_same_history() {
    let hash = |seed| {
        let mut world = World::new(seed);
        world.run();
        world.shard.state.hash()
    };
    assert_eq!(hash(1), hash(1));
}

#[test]
fn the_least_number_names_nothing() {
    let mut shard = World::new(0).shard;
    let of =
        |quantity| Row { key: key("a-acme", "users"), quantity, corrects: true, ..rows("a-acme", 1, &[0])[0].clone() };
    let mut send =
        |quantity| shard.send("acme", "numbers", HeadMode::Sequenced { epoch: 1, previous: None }, &[of(quantity)]);
    assert_eq!(send(i128::MIN), "1 QUANTITY_TOO_LARGE", "it has no opposite");
    assert_eq!(send(i128::MIN + 1), "1 CORRECTION_TOO_LARGE", "it never came");
}

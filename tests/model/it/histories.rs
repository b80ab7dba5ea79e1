//! Random histories on the machine and on the reference model side by side: usage by number and by id, rerouted,
//! resends cut differently, corrections, late and flawed records, ids on disk, producers and their files, closes,
//! prices, snapshots and restores. Verdicts, counters and bills must agree to the last digit, and the log replayed must
//! give the same state.
//!
//! [`sample`] chooses the seeds.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use rand::{Rng, SeedableRng, rngs::SmallRng, seq::SliceRandom};
use reckoner_core::base::money::Money;
use reckoner_model::differential::{DifferentialTest, Push, slot_of_root};
use reckoner_model::draw::words::{chance, one, quantity};
use reckoner_model::draw::{catalogue, contract, fees, hierarchy, refine, spread, usage};
use reckoner_model::model::calendar::{Cycle, cycle_name, start_of};
use reckoner_model::model::ledger::{SendMode, SentRecord};
use reckoner_model::model::record::Row;
use reckoner_model::model::series::{is_summed, list, text};
use reckoner_model::sample;
use reckoner_rating::invoicing::kind::Cause;
use serde_json::{Value, json};

/// Histories of one run: the quick suite's share of two minutes.
const HISTORIES: u64 = 1_000;
/// Histories that are told twice, in another order.
const ORDERS: u64 = 150;
const HOUR: i64 = 3_600_000_000_000;
/// 2026-09, in months since year 0.
const FIRST: Cycle = 2026 * 12 + 8;

/// What the histories of one run must come across.
const MEETS: &[&str] = &[
    "Accepted { late: false }",
    "Accepted { late: true }",
    "Duplicate",
    "Refused(\"UNKNOWN_ACCOUNT\")",
    "Refused(\"UNKNOWN_METER\")",
    "Refused(\"UNKNOWN_ATTRIBUTE\")",
    "Refused(\"NEGATIVE_QUANTITY\")",
    "Refused(\"TOO_EARLY\")",
    "Refused(\"TOO_FAR_AHEAD\")",
    "Refused(\"ID_REUSED\")",
    "ids on disk",
    "Refused(\"CORRECTION_TOO_LARGE\")",
    "STALE_EPOCH",
    "UNKNOWN_EPOCH",
    "STALE_SERIES",
    "PRODUCER_KIND",
    "close",
    "interim",
    "day",
    "no day",
    "reached",
    "not reached",
    "refund",
    "refund cut",
    "nothing to refund",
    "late billed",
    "nothing late",
    "rerouted",
    "rerouted again",
    "several segments",
    "correction",
    "Refused(\"INVALID_VALUE\")",
    "spread",
    "purchases",
    "nothing bought",
    "a year cut short",
    "open",
    "open PRODUCER_MISMATCH",
    "open STALE_EPOCH",
    "directory true",
    "directory false",
    "directory VERSION_CONFLICT",
    "directory INVALID_DOCUMENT",
];

/// What one in some thousand histories meets.
const RARE: &[&str] = &["bought"];

/// A producer's conversation with one slot.
struct Sender {
    producer: String,
    root: String,
    /// `None` = by id.
    epoch: Option<u64>,
    /// Everything it ever sent here, in order.
    sent: Vec<SentRecord>,
    /// What it sent as rerouted, and for which root.
    rerouted: Vec<(String, SentRecord)>,
    next: u64,
}

struct History {
    rng: SmallRng,
    test: DifferentialTest,
    catalogue: Value,
    roots: Vec<String>,
    senders: Vec<Sender>,
    jobs: u32,
}

impl History {
    fn new(seed: u64) -> History {
        let mut rng = SmallRng::seed_from_u64(seed);
        // Mostly all ids stay in memory; in some histories there is room for a few hours of them, or for next to none.
        let ids = match rng.random_range(0..100) {
            0..15 => rng.random_range(1..=3),
            15..35 => rng.random_range(10..=100),
            _ => 1_000_000,
        };
        let mut test = DifferentialTest::new(start_of(FIRST) + HOUR, ids);
        let first = cycle_name(FIRST);
        let mut catalogue = catalogue::catalogue(&mut rng, &first);
        catalogue["fees"] = fees::fees(&mut rng);
        refine::pool_years(&mut rng, &mut catalogue, 20);
        spread::meters(&mut rng, &mut catalogue, 25);
        test.activate(&catalogue, FIRST);
        let roots: Vec<String> = (0..rng.random_range(1..=2)).map(|index| format!("root{index}")).collect();
        for root in &roots {
            let hierarchy = hierarchy::hierarchy(&mut rng, root, &first);
            test.put_hierarchy(&hierarchy, FIRST, &catalogue, &format!("create {root}"));
        }
        let mut senders = Vec::new();
        for index in 0..rng.random_range(1..=4) {
            let (producer, root) = (format!("p{index}"), one(&mut rng, &roots).clone());
            let epoch =
                chance(&mut rng, 70).then(|| test.open(&producer, None, None).expect("nothing is recorded yet"));
            senders.push(Sender { producer, root, epoch, sent: Vec::new(), rerouted: Vec::new(), next: 1 });
        }
        History { rng, test, catalogue, roots, senders, jobs: 0 }
    }

    /// Runs to the end and says what it met.
    fn run(mut self) -> BTreeMap<String, u64> {
        for _ in 0..self.rng.random_range(10..=30) {
            match self.rng.random_range(0..100) {
                0..39 => self.send(),
                39..45 => self.together(),
                45..57 => self.resend(),
                57..62 => self.rerouted(),
                62..65 => self.skip(),
                65..72 => self.open(),
                72..74 => self.directory(),
                74..77 => self.reopen(),
                77..78 => self.mistake(),
                78..86 => self.close(),
                86..89 => self.issue(),
                89..90 => self.pay_back(),
                90..91 => self.amend(),
                91..93 => self.reprice(),
                93..94 => self.agree(),
                94..98 => self.test.machine.restore(),
                _ => self.estimate(),
            }
        }
        self.estimate();
        self.test.machine.replay();
        self.test.met
    }

    /// New records, one batch.
    fn send(&mut self) {
        let at = self.rng.random_range(0..self.senders.len());
        let root = self.senders[at].root.clone();
        let count = self.rng.random_range(1..=12);
        let rows: Vec<Row> = (0..count).map(|_| self.correction(at).unwrap_or_else(|| self.row(&root))).collect();
        let sender = &mut self.senders[at];
        let from = sender.sent.len();
        for row in rows {
            sender.next += if chance(&mut self.rng, 80) { 1 } else { self.rng.random_range(1..5) };
            let (number, id) = (sender.next, format!("r-{}", sender.next));
            sender.sent.push(SentRecord { number, id, row });
        }
        self.push(at, from, from + count);
    }

    /// Sometimes, a correction that retracts, repeats or confirms one of a sender's earlier records.
    fn correction(&mut self, at: usize) -> Option<Row> {
        let (rng, sent) = (&mut self.rng, &self.senders[at].sent);
        let SentRecord { id, row, .. } = sent.get(rng.random_range(0..=8 * sent.len()))?;
        list(&self.catalogue, "meters")
            .iter()
            .find(|meter| meter["usage_type"] == *row.series.usage_type && is_summed(meter))?;
        let size = row.quantity.trim_start_matches('-');
        let quantity = one(rng, &[format!("-{size}"), format!("-{size}"), size.to_owned(), "0".to_owned()]).clone();
        Some(Row { quantity, corrects: Some(id.clone()), ..row.clone() })
    }

    /// One batch with a segment of every sender: their slots may be the same or not.
    fn together(&mut self) {
        let mut spans = Vec::new();
        for at in 0..self.senders.len() {
            let root = self.senders[at].root.clone();
            let count = self.rng.random_range(1..=4);
            let rows: Vec<Row> = (0..count).map(|_| self.row(&root)).collect();
            let sender = &mut self.senders[at];
            // Some send what they sent before once more.
            let from = if chance(&mut self.rng, 20) { sender.sent.len() / 2 } else { sender.sent.len() };
            for row in rows {
                sender.next += 1;
                sender.sent.push(SentRecord { number: sender.next, id: format!("r-{}", sender.next), row });
            }
            spans.push((from, chance(&mut self.rng, 70)));
        }
        let pushes: Vec<Push<'_>> = self
            .senders
            .iter()
            .zip(&spans)
            .map(|(sender, (from, numbered))| {
                let previous = from.checked_sub(1).map(|before| sender.sent[before].number);
                let sending = sender.epoch.map_or(SendMode::ById, |epoch| SendMode::Sequenced { epoch, previous });
                let (root, producer, records) = (sender.root.as_str(), sender.producer.as_str(), &sender.sent[*from..]);
                Push { root, producer, sending, records, numbered: *numbered }
            })
            .collect();
        self.test.push_all(&pushes);
        self.met("several segments");
    }

    /// Records by number that belong to another root: recognised like ids, also when they come again.
    fn rerouted(&mut self) {
        let Some(at) = self.senders.iter().position(|sender| sender.epoch.is_some()) else { return };
        let root = one(&mut self.rng, &self.roots).clone();
        let known: Vec<SentRecord> =
            self.senders[at].rerouted.iter().filter(|(own, _)| *own == root).map(|(_, sent)| sent.clone()).collect();
        let records = if !known.is_empty() && chance(&mut self.rng, 40) {
            let from = self.rng.random_range(0..known.len());
            let mut records = known[from..known.len().min(from + 10)].to_vec();
            if chance(&mut self.rng, 20) {
                records[0].row.start += HOUR;
                records[0].row.end += HOUR;
            }
            self.met("rerouted again");
            records
        } else {
            let count = self.rng.random_range(1..=6);
            let rows: Vec<Row> = (0..count).map(|_| self.row(&root)).collect();
            let sender = &mut self.senders[at];
            let mut records = Vec::new();
            for row in rows {
                sender.next += 1;
                records.push(SentRecord { number: sender.next, id: String::new(), row });
            }
            sender.rerouted.extend(records.iter().map(|sent| (root.clone(), sent.clone())));
            self.met("rerouted");
            records
        };
        let sender = &self.senders[at];
        let (epoch, producer) = (sender.epoch.expect("sequenced"), sender.producer.clone());
        let numbered = chance(&mut self.rng, 70);
        self.test.push(&root, &producer, SendMode::Rerouted { epoch }, &records, numbered);
    }

    /// Draws an epoch or records progress of a file, rightly or wrongly.
    fn open(&mut self) {
        let producer = one(&mut self.rng, &self.senders).producer.clone();
        let file = chance(&mut self.rng, 70).then(|| (self.rng.random_range(1..4) * 10, self.rng.random_range(0..2)));
        let sender = self.senders.iter().position(|sender| sender.producer == producer && sender.epoch.is_some());
        if let Some(at) = sender.filter(|_| chance(&mut self.rng, 60)) {
            let epoch = self.senders[at].epoch.map(|epoch| if chance(&mut self.rng, 80) { epoch } else { epoch + 1 });
            self.test.open(&producer, epoch, file);
            return;
        }
        let opened = self.test.open(&producer, None, file);
        if let (Some(epoch), Some(at)) = (opened, sender) {
            self.senders[at].epoch = Some(epoch);
        }
    }

    /// Puts times of an account with a root into the directory; another root may have it already.
    fn directory(&mut self) {
        let rng = &mut self.rng;
        let (account, root) =
            (format!("moving{}", rng.random_range(0..2)), one(rng, &["root0", "root1", "root2"]).to_string());
        let count = rng.random_range(0..=2);
        let mut times = Vec::new();
        let mut from = start_of(FIRST) + rng.random_range(0..6) * HOUR;
        for _ in 0..count {
            let shortest = i64::from(!chance(rng, 5));
            let until = from + rng.random_range(shortest..4) * HOUR;
            times.push((from, until));
            from = until + rng.random_range(0..2) * HOUR;
        }
        self.test.put_directory(&account, &root, &times);
    }

    fn met(&mut self, what: &str) {
        *self.test.met.entry(what.to_owned()).or_default() += 1;
    }

    /// Sends a part of what was sent before once more, cut anywhere; by id some with another body.
    fn resend(&mut self) {
        let at = self.rng.random_range(0..self.senders.len());
        let sender = &self.senders[at];
        if sender.sent.is_empty() {
            return;
        }
        let from = self.rng.random_range(0..sender.sent.len());
        let until = self.rng.random_range(from + 1..=sender.sent.len().min(from + 20));
        if sender.epoch.is_none() && chance(&mut self.rng, 20) {
            let mut changed = self.senders[at].sent[from].clone();
            changed.row.start += HOUR;
            changed.row.end += HOUR;
            let sender = &self.senders[at];
            let (root, producer) = (sender.root.clone(), sender.producer.clone());
            return self.test.push(&root, &producer, SendMode::ById, &[changed], true);
        }
        self.push(at, from, until);
    }

    /// Sends the records `from..until` of a sender's list.
    fn push(&mut self, at: usize, from: usize, until: usize) {
        let numbered = chance(&mut self.rng, 70);
        let sender = &self.senders[at];
        let previous = from.checked_sub(1).map(|before| sender.sent[before].number);
        let sending = sender.epoch.map_or(SendMode::ById, |epoch| SendMode::Sequenced { epoch, previous });
        self.test.push(&sender.root, &sender.producer, sending, &sender.sent[from..until], numbered);
    }

    /// A segment that follows one that never arrived, then that one, then the first again: each record counts once.
    fn skip(&mut self) {
        let Some(at) = self.senders.iter().position(|sender| sender.epoch.is_some()) else { return };
        let root = self.senders[at].root.clone();
        let rows = [self.row(&root), self.row(&root)];
        let sender = &mut self.senders[at];
        let from = sender.sent.len();
        for row in rows {
            sender.next += 1;
            sender.sent.push(SentRecord { number: sender.next, id: format!("r-{}", sender.next), row });
        }
        self.push(at, from + 1, from + 2);
        self.push(at, from, from + 1);
        self.push(at, from + 1, from + 2);
    }

    /// What a broken client does: numbers of another table, or the other kind of producer. Nothing of it moves
    /// anything.
    fn mistake(&mut self) {
        let at = self.rng.random_range(0..self.senders.len());
        let root = self.senders[at].root.clone();
        let row = self.row(&root);
        let sender = &self.senders[at];
        if sender.sent.is_empty() {
            return;
        }
        let sent = SentRecord { number: sender.next + 1, id: "mistake".to_owned(), row };
        let producer = sender.producer.clone();
        let (own, other) = match sender.epoch {
            Some(epoch) => (SendMode::Sequenced { epoch, previous: Some(sender.next) }, SendMode::ById),
            None => (SendMode::ById, SendMode::Sequenced { epoch: 1, previous: None }),
        };
        self.test.push_stale(&root, &producer, own, &sent);
        self.test.push(&root, &producer, other, &[sent], false);
    }

    /// Another writer opens the producer's next epoch; what the older one still sends is refused once the new one
    /// spoke.
    fn reopen(&mut self) {
        let Some(at) = self.senders.iter().position(|sender| sender.epoch.is_some()) else { return };
        let old = self.senders[at].epoch;
        self.senders[at].epoch = self.test.open(&self.senders[at].producer, None, None);
        if self.senders[at].sent.is_empty() {
            return;
        }
        let last = self.senders[at].sent.len();
        self.push(at, last - 1, last);
        let sender = &self.senders[at];
        let sending = SendMode::Sequenced { epoch: old.expect("sequenced"), previous: None };
        self.test.push(&sender.root, &sender.producer, sending, &sender.sent[..1], false);
    }

    /// Ends the oldest cycle of a root and bills it.
    fn close(&mut self) {
        let root = one(&mut self.rng, &self.roots).clone();
        self.test.close(&root);
    }

    /// Bills outside a close: of the open cycle, or of one that is closed.
    fn issue(&mut self) {
        let root = one(&mut self.rng, &self.roots).clone();
        let cycle = self.rng.random_range(FIRST..=self.test.ledger.roots[&root].open);
        let restores = chance(&mut self.rng, 30);
        let cause = match self.rng.random_range(0..5) {
            // Days, thresholds and purchases are of the open cycle.
            4 if cycle == self.test.ledger.roots[&root].open => Cause::Purchases,
            0 if cycle == self.test.ledger.roots[&root].open => Cause::Day(self.rng.random_range(2..=28)),
            1 if cycle == self.test.ledger.roots[&root].open => {
                Cause::Spend(Money(Money::ONE.0 * self.rng.random_range(1..200)))
            }
            _ => Cause::Asked,
        };
        self.test.issue(&root, cycle, cause, |test| {
            if restores {
                test.machine.restore();
            }
        });
    }

    /// Pays back of a bill, sometimes of nothing or more than there is.
    fn pay_back(&mut self) {
        let root = one(&mut self.rng, &self.roots).clone();
        let restores = chance(&mut self.rng, 30);
        for cycle in FIRST..=self.test.ledger.roots[&root].open {
            let pick = self.rng.random_range(0..100);
            let cents = self.rng.random_range(1..10_000);
            self.test.pay_back(&root, cycle, pick, cents, |test| {
                if restores {
                    test.machine.restore();
                }
            });
        }
    }

    /// Adds an account to a hierarchy, or puts the same document once more.
    fn amend(&mut self) {
        let root = one(&mut self.rng, &self.roots).clone();
        let known = &self.test.ledger.roots[&root];
        let mut hierarchy = known.hierarchy.clone();
        if chance(&mut self.rng, 70) {
            self.jobs += 1;
            let added = json!({ "id": format!("{root}-new{}", self.jobs) });
            hierarchy["accounts"].as_array_mut().expect("a list").push(added);
        }
        let job = format!("amend {}", self.jobs);
        self.test.put_hierarchy(&hierarchy, FIRST, &self.catalogue, &job);
    }

    /// Other SKUs, prices and pools from the first cycle on that no root has open.
    fn reprice(&mut self) {
        let open = self.test.ledger.roots.values().map(|root| root.open).max().expect("a root");
        catalogue::reprice(&mut self.rng, &mut self.catalogue);
        refine::pool_years(&mut self.rng, &mut self.catalogue, 20);
        self.catalogue["effective"] = json!(cycle_name(open + 1));
        self.test.activate(&self.catalogue, open + 1);
    }

    /// Another contract, from the open cycle or the next on.
    fn agree(&mut self) {
        let root = one(&mut self.rng, &self.roots).clone();
        let known = &self.test.ledger.roots[&root];
        let latest = known.contracts.last().map_or(known.open, |(from, _)| *from);
        let effective = latest.max(known.open + self.rng.random_range(0..=1));
        let mut contract = contract::contract(&mut self.rng, &root, effective, &self.catalogue);
        refine::starts(&mut self.rng, &mut contract, effective);
        if chance(&mut self.rng, 60) {
            let own = fees::subscriptions(&mut self.rng, &self.catalogue, &known.hierarchy, effective);
            let changes = effective == known.first || chance(&mut self.rng, 25);
            let before = known.contracts.last().map(|(_, before)| before);
            contract["subscriptions"] = if changes { own } else { fees::further(own, before, effective, self.jobs) };
            refine::at_once(&mut self.rng, &mut contract, &self.catalogue);
        }
        self.jobs += 1;
        self.test.put_contract(&contract, effective, &format!("agree {}", self.jobs));
    }

    fn estimate(&mut self) {
        for root in self.roots.clone() {
            let open = self.test.ledger.roots[&root].open;
            for cycle in FIRST..=open + 1 {
                self.test.compare_counters(&root, cycle);
            }
            self.test.compare_bills(&root, open);
        }
    }

    /// A record of a root's usage; about one in ten has a flaw.
    fn row(&mut self, root: &str) -> Row {
        let rng = &mut self.rng;
        let known = &self.test.ledger.roots[root];
        let accounts = usage::accounts(&known.hierarchy);
        let meter = one(rng, list(&self.catalogue, "meters"));
        let flaw = if chance(rng, 10) { rng.random_range(0..5) } else { 5 };
        let scale = if flaw == 1 { 0 } else { usage::scale_of(meter) };
        let quantity = quantity(rng, scale);
        let is_something = quantity.bytes().any(|byte| byte.is_ascii_digit() && byte != b'0');
        // Most corrections take back, some add.
        let kind = text(&meter["aggregation"], "sum");
        let can_be_corrected =
            ["sum", "count", "unique", "percentile_95"].contains(&kind) && meter["keep_records"] != true;
        let corrects =
            (flaw == 5 && can_be_corrected && chance(rng, 12)).then(|| format!("r-{}", rng.random_range(2..20)));
        let changes = meter["level"]["records"] == "change";
        let below = changes && is_something && flaw != 3 && chance(rng, 25);
        let below = below || is_something && (flaw == 3 || (corrects.is_some() && chance(rng, 80)));
        let cycle = match rng.random_range(0..100) {
            0..82 => known.open,
            82..94 => known.open + 1,
            94..98 => known.open.saturating_sub(1),
            98..99 => known.first - 1,
            _ => known.open + 2,
        };
        // One flaw at a time, so that which reason is looked for first does not matter.
        let cycle = if flaw < 5 { known.open } else { cycle };
        let alone = (1..5).contains(&flaw) || cycle < known.first || cycle > known.open + 1;
        let length = (start_of(cycle + 1) - start_of(cycle)) / HOUR;
        // Half of the usage in few hours, so that accounts meet in them and an hour of ids fills up.
        let hour = if chance(rng, 50) { length - 1 - rng.random_range(0..3) } else { rng.random_range(0..length) };
        let start = start_of(cycle) + hour * HOUR + rng.random_range(0..4) * HOUR / 4;
        let account = match flaw {
            0 => "nobody".to_owned(),
            _ if alone => root.to_owned(),
            _ => one(rng, &accounts).to_string(),
        };
        let mut series = usage::series(rng, meter, account);
        match flaw {
            1 => series.usage_type = "nothing".to_owned(),
            2 => series.attributes.push(("shade".to_owned(), "x".to_owned())),
            _ => {}
        }
        let lasts = meter["spread"] == "time" && flaw == 5 && !alone && chance(rng, 60);
        // A day longer than the longest is too long.
        let end = start
            + match kind {
                "latest" => *one(rng, &[0, 0, HOUR]),
                _ if lasts && chance(rng, 4) => 32 * 24 * HOUR,
                _ if lasts => spread::length(rng, meter),
                _ => 0,
            };
        if corrects.is_some() {
            self.met("correction");
        }
        if lasts {
            self.met("spread");
        }
        Row { series, quantity: if below { format!("-{quantity}") } else { quantity }, start, end, corrects }
    }
}

#[test]
fn machine_and_model_agree() {
    let seeds = sample::seeds(HISTORIES);
    let count = seeds.end - seeds.start;
    let mut met: BTreeMap<String, u64> = BTreeMap::new();
    for seed in seeds {
        match catch_unwind(AssertUnwindSafe(|| History::new(seed).run())) {
            Ok(own) => own.into_iter().for_each(|(what, count)| *met.entry(what).or_default() += count),
            Err(_) => panic!("history {seed} failed as said above; run it again with RECKONER_SEED={seed}"),
        }
    }
    // What no history meets is not tested.
    let rare = RARE.iter().filter(|_| count >= 6_000);
    let never: Vec<&&str> = MEETS.iter().chain(rare).filter(|what| !met.contains_key(**what)).collect();
    assert!(count < 500 || never.is_empty(), "no history met {never:?}; met {met:#?}");
}

/// The same records in another order, cut into other batches, by id or by number, give the same bytes.
#[test]
fn any_order_and_batching_bills_alike() {
    for seed in sample::seeds(ORDERS) {
        let History { mut rng, mut test, catalogue, roots, .. } = History::new(seed);
        let root = roots[0].clone();
        let mut other = DifferentialTest::new(start_of(FIRST) + HOUR, 1_000_000);
        other.activate(&catalogue, FIRST);
        let hierarchy = test.ledger.roots[&root].hierarchy.clone();
        other.put_hierarchy(&hierarchy, FIRST, &catalogue, "create");
        let accounts = usage::accounts(&hierarchy);
        let mut sent: Vec<SentRecord> = Vec::new();
        for number in 1..=rng.random_range(5..40) {
            let meter = one(&mut rng, list(&catalogue, "meters")).clone();
            let account = one(&mut rng, &accounts).clone();
            let series = usage::series(&mut rng, &meter, account);
            let quantity = quantity(&mut rng, usage::scale_of(&meter));
            let start = start_of(FIRST) + rng.random_range(0..700) * HOUR;
            let lasts = meter["spread"] == "time" && chance(&mut rng, 50);
            let end = start + if lasts { spread::length(&mut rng, &meter) } else { 0 };
            let row = Row { series, quantity, start, end, corrects: None };
            // Numbers and ids are in one order, which tells apart what is of one time.
            sent.push(SentRecord { number, id: format!("r-{number:05}"), row });
        }
        let epoch = test.open("numbered", None, None).expect("a new producer");
        let mut previous = None;
        for records in sent.chunks(rng.random_range(1..=7)) {
            test.push(&root, "numbered", SendMode::Sequenced { epoch, previous }, records, true);
            previous = records.last().map(|sent| sent.number);
        }
        sent.shuffle(&mut rng);
        for records in sent.chunks(rng.random_range(1..=7)) {
            other.push(&root, "by id", SendMode::ById, records, false);
        }
        assert_eq!(test.bills(&root, FIRST), other.bills(&root, FIRST), "seed {seed}");
    }
}

#[test]
fn roots_of_a_history_hash_to_slots() {
    // Not equal by chance: histories rely on several slots being in play.
    assert_ne!(slot_of_root("root0"), slot_of_root("root1"));
}

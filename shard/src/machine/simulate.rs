//! What a catalogue, a contract and a hierarchy would make of usage rows: documents and rows in, bills out. The rows go
//! through a machine in memory, so that each counts or is refused as in a cluster; its counters are folded as for any
//! estimate. Nothing is stored and nobody is asked.

use std::collections::BTreeMap;
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, ProducerId, ShardId, Slot};
use reckoner_core::base::money::{Money, SCALE};
use reckoner_core::base::problem::Problem;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::base::wide::Rounding;
use reckoner_core::base::work::{CHECK_STEPS_MAX, Work};
use reckoner_core::placement::{SLOTS, SlotRange, slot_of};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_core::usage::counter::CYCLES_AHEAD_MAX;
use reckoner_core::usage::record::UsageRecord;
use reckoner_core::usage::segment::{BATCH_RECORDS_MAX, Reference};
use reckoner_core::usage::segment_writer::{Head, HeadMode, PackedRecord, Writer};
use reckoner_core::usage::series::SeriesKey;
use reckoner_core::usage::verdict::{BatchVerdict, Verdict};
use reckoner_rating::body::bill::{BillBody, drawn, postings};
use reckoner_rating::fold::fold;
use reckoner_rating::input::{FoldError, FoldInput};
use reckoner_rating::invoicing::cycle::{Posting, post};
use reckoner_rating::invoicing::difference::{after, further};
use reckoner_rating::pro_forma::pro_forma;
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::contract::{Clause, Contract, Mechanism};
use reckoner_terms::document::ContractDocument;
use reckoner_terms::shared::merge::TermsSource;

use super::command::{Command, CommandOutcome, Outcome};
use super::encoding::codec::{decode_outcome, encode_commands, encode_usage_entry};
use super::invoicing::fold_source::{FoldSource, NoSource};
use super::state::{Blobs, State};

/// A batch of as many bytes goes, as from a client.
const BATCH_BYTES: usize = 2 << 20;

/// What to simulate.
#[derive(Clone, Copy, Debug)]
pub struct Simulation<'a> {
    pub catalogue: &'a CatalogueDocument,
    pub contract: Option<&'a ContractDocument>,
    pub hierarchy: &'a HierarchyDocument,
    pub records: &'a [UsageRecord],
    pub cycle: CycleId,
    /// Bills that were issued already, oldest first, of any payer. Of those of the cycle the result is the difference;
    /// those of other cycles say what was used of lasting balances.
    pub billed: &'a [BillBody],
    /// Whether the cycle still counts: minima and shortfalls then wait, and a difference says so.
    pub interim: bool,
}

/// What came of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SimulationResult {
    /// One for each payer with usage, by payer.
    pub bodies: Vec<BillBody>,
    /// One for each billing group that the contract prices and that has anything on it; nobody owes them.
    pub pro_forma: Vec<BillBody>,
    pub rows: RowCounts,
}

/// What came of the rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RowCounts {
    pub counted: usize,
    /// Rows that repeat an earlier one word for word.
    pub duplicates: usize,
    /// Rows of other cycles; of a level that is carried they may count for what the cycle begins with.
    pub elsewhere: usize,
    /// Rows that were refused, by their place, with the reason.
    pub refused: Vec<(usize, Refusal)>,
}

/// Why nothing could be simulated.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SimulateError {
    #[error("the catalogue has problems")]
    Catalogue(Vec<Problem>),
    #[error("the contract has problems")]
    Contract(Vec<Problem>),
    #[error("the hierarchy has problems")]
    Hierarchy(Vec<Problem>),
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    Fold(#[from] FoldError),
}

/// Counts the rows and folds them.
pub fn simulate(simulation: &Simulation<'_>) -> Result<SimulationResult, SimulateError> {
    let Simulation { cycle, billed, interim, .. } = *simulation;
    let catalogue = Catalogue::compile(simulation.catalogue).map_err(SimulateError::Catalogue)?;
    let problems = simulation.hierarchy.check();
    if problems.iter().any(Problem::is_error) {
        return Err(SimulateError::Hierarchy(problems));
    }
    let hierarchy = Hierarchy::create(simulation.hierarchy);
    let work = Work::checking(CHECK_STEPS_MAX);
    let compile = |document| Contract::compile_within(document, Some(&catalogue), Some(&hierarchy), &work);
    let contract = simulation.contract.map(compile).transpose().map_err(SimulateError::Contract)?;
    let (customer, first, basis) = (&hierarchy.root, hierarchy.first, &Default::default());
    let terms = TermsSource {
        customer,
        first,
        cycle,
        own: simulation.contract,
        shared: &catalogue.shared,
        basis,
        rules: Rules::NEWEST,
    };
    let contract = terms.compile()?.or(contract);

    let (mut shard, rows) = count(&catalogue, simulation.hierarchy, cycle, simulation.records)?;
    let source = shard.source(&hierarchy.root, cycle)?;
    let mut input = FoldInput {
        hierarchy: &hierarchy,
        rules: Rules::NEWEST,
        catalogue: &catalogue,
        contract: contract.as_ref(),
        balances: drawn(billed, |own| own < cycle),
        drawn_later: drawn(billed, |own| own > cycle),
        interim,
        without_history: billed.iter().all(|body| body.cycle >= cycle),
        own_shortfalls: true,
        keeps_draws: false,
        overdrafts: Default::default(),
        ..after(source.input(), billed)
    };
    if input.without_history {
        input.balances = carried_over(&input, &mut shard)?;
    }
    let earlier: Vec<BillBody> = billed.iter().filter(|billed| billed.cycle == cycle).cloned().collect();
    let bodies = further(&input, fold(&input)?, &earlier)?;
    Ok(SimulationResult { bodies, pro_forma: pro_forma(&input)?, rows })
}

/// What the rows of earlier cycles leave of allowances and of what a minimum carries over, where no bills say that.
fn carried_over(
    input: &FoldInput<'_>,
    shard: &mut SimulatedShard,
) -> Result<BTreeMap<BalanceKey, Money>, SimulateError> {
    let carries = |clause: &Clause| matches!(&clause.mechanism, Mechanism::Minimum(limit) if limit.carries_over);
    let mut balances = BTreeMap::new();
    if !input.contract.is_some_and(|own| own.plans().next().is_some() || own.clauses.iter().any(carries)) {
        return Ok(balances);
    }
    let first = input.hierarchy.first.max(oldest(input.cycle));
    for cycle in (first.ordinal()..input.cycle.ordinal()).filter_map(CycleId::from_ordinal) {
        let source = shard.source(&input.hierarchy.root, cycle)?;
        let FoldInput { hierarchy, catalogue, contract, .. } = *input;
        let own = FoldInput {
            hierarchy,
            catalogue,
            contract,
            balances: balances.clone(),
            without_history: true,
            ..source.input()
        };
        let is_carried = |Posting { balance, .. }: &Posting| {
            balance.kind == BalanceKind::Allowance
                || balance.kind == BalanceKind::CarriedOver && balance.period.is_none()
        };
        postings(&fold(&own)?)
            .into_iter()
            .filter(is_carried)
            .for_each(|own| post(&mut balances, &own.balance, own.amount));
    }
    Ok(balances)
}

/// A machine that has counted the rows, without a contract.
fn count(
    catalogue: &Catalogue,
    hierarchy: &HierarchyDocument,
    cycle: CycleId,
    records: &[UsageRecord],
) -> Result<(SimulatedShard, RowCounts), Refusal> {
    let mut shard = SimulatedShard::new(catalogue, hierarchy, cycle)?;
    let mut sender = Sender::new(catalogue, cycle, hierarchy.cycles.calendar().unwrap_or_default());
    for (index, record) in records.iter().enumerate() {
        if let Err(refusal) = sender.push(index, record, shard.slot) {
            sender.counts.refused.push((index, refusal));
        }
        if sender.writer.records() == BATCH_RECORDS_MAX || sender.writer.bytes() > BATCH_BYTES {
            sender.send(&mut shard);
        }
    }
    sender.send(&mut shard);
    let mut counts = sender.counts;
    counts.refused.sort_by_key(|(index, _)| *index);
    Ok((shard, counts))
}

/// The one catalogue that there is.
struct Shelf(Arc<Catalogue>);

impl Blobs for Shelf {
    fn catalogue(&self, hash: &Hash) -> Option<Arc<Catalogue>> {
        Some(self.0.clone()).filter(|own| own.hash == *hash)
    }
}

/// A shard in memory with one hierarchy.
struct SimulatedShard {
    state: State,
    shelf: Shelf,
    slot: Slot,
    /// Of the latest entry.
    index: u64,
    stamp: Timestamp,
}

/// Names of the two producers: one gives its records ids, the other numbers them.
const BY_ID: &str = "ids";
const BY_NUMBER: &str = "lines";

impl SimulatedShard {
    /// One whose time is the end of the cycle, with all cycles before it open: as many as can be, for levels go on from
    /// them. The catalogue governs them all.
    fn new(catalogue: &Catalogue, hierarchy: &HierarchyDocument, cycle: CycleId) -> Result<SimulatedShard, Refusal> {
        let mut hierarchy = hierarchy.clone();
        hierarchy.cycles.first = hierarchy.cycles.first.max(oldest(cycle));
        (hierarchy.wave, hierarchy.cycles.live_from) = (None, None);
        let first = hierarchy.cycles.first;
        let mut catalogue = catalogue.clone();
        catalogue.effective = catalogue.effective.min(first);
        // There is no version before it that anybody could stay on.
        catalogue.not_for = Arc::default();

        let (name, hash, effective) = (catalogue.name.clone(), catalogue.hash, catalogue.effective);
        let (id, slot, stamp) = (ShardId(1), slot_of(hierarchy.root.as_str()), Timestamp(cycle.end().0 - 1));
        let mut shard = SimulatedShard {
            state: State { is_simulation: true, ..State::new(id) },
            shelf: Shelf(Arc::new(catalogue)),
            slot,
            index: 0,
            stamp,
        };
        let producer = ProducerId::new(BY_NUMBER).expect("a good name");
        let slots = vec![SlotRange { first: 0, last: SLOTS - 1 }];
        shard.command(vec![
            Command::Genesis { shard: id, slots, epoch: 1, ids_bytes_max: u64::MAX },
            Command::UpgradeStateMachine { version: Rules::NEWEST.machine },
            Command::ActivateCatalogue { name, version: 1, hash, effective },
            Command::PutHierarchy { document: hierarchy.canonical(), job: String::new() },
            Command::FenceProducer { producer, epoch: 1 },
        ])?;
        Ok(shard)
    }

    fn command(&mut self, commands: Vec<Command>) -> Result<(), Refusal> {
        let Outcome::Commands(outcomes) = self.apply(&encode_commands(self.stamp, 1, &commands)) else {
            unreachable!("commands are answered as commands");
        };
        let refused = outcomes.into_iter().find_map(|outcome| match outcome {
            CommandOutcome::Refused(refusal) => Some(refusal),
            CommandOutcome::Done(_) => None,
        });
        refused.map_or(Ok(()), Err)
    }

    fn usage(&mut self, batch: &[u8]) -> BatchVerdict {
        match self.apply(&encode_usage_entry(self.stamp, 1, batch)) {
            Outcome::Usage(verdict) => verdict,
            Outcome::Commands(_) => unreachable!("usage is answered as usage"),
        }
    }

    fn apply(&mut self, entry: &[u8]) -> Outcome {
        self.index += 1;
        let applied = self.state.apply(self.index, entry, &self.shelf);
        let applied = applied.expect("an entry that was just written can be applied");
        decode_outcome(&applied.outcome).expect("an outcome that was just written can be read")
    }

    fn source(&mut self, root: &AccountId, cycle: CycleId) -> Result<FoldSource, Refusal> {
        self.state.view_of(self.slot).fold_source(root, cycle, &self.shelf).map_err(|error| match error {
            NoSource::Refused(refusal) => refusal,
            NoSource::BlobMissing(_) => unreachable!("the catalogue is at hand"),
        })
    }
}

/// How records name a series.
type SeriesName<'a> = (&'a AccountId, [&'a str; 4], &'a BTreeMap<String, String>);

struct Series {
    key: SeriesKey,
    scale: u32,
    round: Option<Rounding>,
    /// Whether its records are cut where cycles end.
    spreads: bool,
    /// The latest segment that defines it, counted over all batches.
    defined: (usize, Reference),
}

/// A row on its way.
#[derive(Clone, Copy)]
struct SentRow {
    index: usize,
    is_of_cycle: bool,
}

/// Packs rows as a client does, and notes what each came to.
struct Sender<'a> {
    catalogue: &'a Catalogue,
    cycle: CycleId,
    calendar: Calendar,
    counts: RowCounts,
    series: HashMap<SeriesName<'a>, Series, FixedState>,
    writer: Writer,
    /// The rows of each segment of the batch.
    segments: Vec<Vec<SentRow>>,
    /// Segments so far.
    begun: usize,
    /// Whether the latest one is of records with ids.
    by_id: bool,
    /// Of the latest record without an id.
    number: u64,
}

impl<'a> Sender<'a> {
    fn new(catalogue: &'a Catalogue, cycle: CycleId, calendar: Calendar) -> Sender<'a> {
        let (counts, series, writer) = (RowCounts::default(), HashMap::default(), Writer::new());
        Sender {
            catalogue,
            cycle,
            calendar,
            counts,
            series,
            writer,
            segments: Vec::new(),
            begun: 0,
            by_id: false,
            number: 0,
        }
    }

    /// Packs a row. What cannot be packed is refused here, as by any client.
    fn push(&mut self, index: usize, record: &'a UsageRecord, slot: Slot) -> Result<(), Refusal> {
        record.check()?;
        let of = self.calendar.cycle_at(record.start);
        if of < oldest(self.cycle) || of > self.cycle.next() {
            self.counts.elsewhere += 1;
            return Ok(());
        }

        // Rows of one series share one lookup in the catalogue.
        let names = [&*record.service, &*record.usage_type, &*record.operation, &*record.region];
        let name = (&record.account, names, &record.attributes);
        let series = self.series.entry(name).or_insert_with(|| series_of(record, self.catalogue));
        let rounded = series.round.map(|mode| record.rounded(series.scale, mode));
        let (quantity, amount) =
            (rounded.as_ref().unwrap_or(record).scaled(series.scale)?, rounded.map_or(record.amount, |own| own.amount));

        // A segment holds either ids or numbers, and defines each of its series once.
        let by_id = !record.id.is_empty();
        if self.segments.is_empty() || by_id != self.by_id {
            let previous = Some(self.number).filter(|number| *number > 0);
            let (producer, mode) = match by_id {
                true => (BY_ID, HeadMode::ById),
                false => (BY_NUMBER, HeadMode::Sequenced { epoch: 1, previous }),
            };
            self.writer.segment(&Head { slot, generation: 0, producer, mode });
            self.segments.push(Vec::new());
            (self.by_id, self.begun) = (by_id, self.begun + 1);
        }
        if series.defined.0 != self.begun {
            series.defined = (self.begun, self.writer.define(&series.key, series.scale));
        }

        self.number += u64::from(!by_id);
        self.writer.push(&PackedRecord {
            series: series.defined.1,
            number: self.number,
            id: record.id.as_bytes(),
            quantity,
            start: record.start,
            end: record.end,
            amount: amount.map(|amount| amount.0),
            corrects: record.corrects.as_deref().unwrap_or_default().as_bytes(),
        });

        // An earlier record belongs to the cycle too if it is spread into it.
        let reaches = of < self.cycle
            && series.spreads
            && record.end.is_some_and(|end| self.calendar.local(end) > self.calendar.start(self.cycle));
        let row = SentRow { index, is_of_cycle: of == self.cycle || reaches };
        self.segments.last_mut().expect("one was begun").push(row);
        Ok(())
    }

    /// Sends the batch, and notes its verdicts.
    fn send(&mut self, shard: &mut SimulatedShard) {
        let verdict = shard.usage(&std::mem::take(&mut self.writer).finish());
        for (at, rows) in std::mem::take(&mut self.segments).iter().enumerate() {
            let segment = verdict.segment(at as u32);
            if let Some(refusal) = verdict.refused.as_ref().or(segment.and_then(|own| own.whole.as_ref())) {
                self.note(rows, &Verdict::Refused(refusal.clone()));
                continue;
            }
            let Some(segment) = segment else {
                self.note(rows, &Verdict::Accepted { late: false });
                continue;
            };
            for range in &segment.ranges {
                self.note(&rows[range.first as usize..][..range.count as usize], &range.verdict);
            }
        }
    }

    fn note(&mut self, rows: &[SentRow], verdict: &Verdict) {
        let counts = &mut self.counts;
        match verdict {
            Verdict::Accepted { .. } => {
                let of_cycle = rows.iter().filter(|row| row.is_of_cycle).count();
                counts.counted += of_cycle;
                counts.elsewhere += rows.len() - of_cycle;
            }
            Verdict::Duplicate => counts.duplicates += rows.len(),
            Verdict::Refused(refusal) => counts.refused.extend(rows.iter().map(|row| (row.index, refusal.clone()))),
        }
    }
}

/// The series of a record. Of one without a meter any scale will do: the machine says why.
fn series_of(record: &UsageRecord, catalogue: &Catalogue) -> Series {
    let key = record.series();
    let meter = catalogue.meter_of(&key.service, &key.usage_type, &key.operation, &key.region, &key.attributes);
    let meter = meter.ok().map(|meter| catalogue.meter(meter));
    let (scale, spreads) = meter.map_or((SCALE, false), |meter| (meter.scale, meter.spreads));
    Series { key, scale, round: meter.and_then(|meter| meter.round), spreads, defined: (0, Reference::Definition(0)) }
}

/// The first cycle that can be open beside a running one and the one after it.
fn oldest(running: CycleId) -> CycleId {
    CycleId::from_ordinal(running.ordinal().saturating_sub(CYCLES_AHEAD_MAX - 1)).unwrap_or(CycleId::FIRST)
}

#[cfg(test)]
#[path = "simulate_test.rs"]
mod tests;

//! Bills outside a close, as commands: a billing run fixes what is known of a cycle at one entry, until its bills are
//! agreed on. The rules are those of `invoicing::billing_run` in rating.

use std::sync::Arc;

use prost::Message;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_rating::invoicing::cycle::{BillingRun, Phase};
use reckoner_rating::invoicing::kind::{Cause, Kind};
use reckoner_terms::document::ContractDocument;

use super::archive::{archive, read_archive, with_late};
use super::fold_source::{FoldCounter, FoldSource, NoSource};
use super::run_inputs::RunContext;
use crate::machine::command::{Done, Effect};
use crate::machine::encoding::wire_state;
use crate::machine::query::View;
use crate::machine::state::{Blobs, FrozenCounters, LiveSlot, RootRow, SlotData, State};

/// The index of a run that is only previewed. It has no log entry, and reads the current counters.
const PREVIEW: u64 = u64::MAX;

impl State {
    /// Starts a billing run on what is known of a cycle now, or what the cause takes of it.
    pub(in crate::machine) fn start_run(
        &mut self,
        root: &AccountId,
        cycle: CycleId,
        cause: &Cause,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        if let Cause::Void(void) = cause
            && let Some(Ok(document)) = void.contract.as_ref().map(|json| ContractDocument::from_json(json))
        {
            self.check_clause_days(&document)?;
        }
        let (live, number) = self.root_mut(root)?;
        let mut row = live.data.roots.row(number).clone();
        let (catalogues, blobs) = (&*self.catalogues, &self.compiled);
        let context = RunContext { catalogues, blobs, machine: self.machine, index: self.index, at: self.stamp };
        let step = context.start(&mut row, cycle, cause)?;
        if step.changed {
            let (live, number) = self.root_mut(root)?;
            *live.row_mut(number) = row;
            live.hand_over_run(number, effects);
        }
        Ok(Done::Cut { index: step.now.index, at: step.now.at, ended_grace: false })
    }
}

impl LiveSlot {
    /// Freezes the counters of a run that has just started, and has every replica compute its bills.
    pub(in crate::machine) fn hand_over_run(&mut self, number: u32, effects: &mut Vec<Effect>) {
        let row = self.data.roots.row(number);
        let run = row.cycles.run.as_ref().expect("the run has started");
        effects.push(Effect::CycleCut { slot: self.data.slot, root: row.hierarchy.root.clone(), cycle: run.cycle });
        let frozen = if reads_counters(&run.cause) {
            let copy = self.freeze();
            self.thaw();
            FrozenCounters::Slot(copy)
        } else {
            FrozenCounters::Packed(Arc::default())
        };
        Arc::make_mut(&mut self.data.frozen).insert(number, frozen);
    }
}

/// Whether a run bills usage that no archive has yet.
fn reads_counters(cause: &Cause) -> bool {
    cause.rates_cycle() && *cause != Cause::Shortfall
}

impl RootRow {
    /// What a contract year is short of comes before whatever is billed after its close.
    pub(in crate::machine) fn check_settled(&self, cycle: CycleId) -> Result<(), Refusal> {
        match self.cycles.run_due(self.plan(Timestamp(i64::MIN)), Timestamp(i64::MIN)) {
            Some((last, Cause::Shortfall)) if self.cycles.find(cycle).is_none_or(|cut| cut.cycle == last) => {
                let detail = format!(
                    "the commitment shortfall of cycle {last} is being billed; try again after that bill is issued"
                );
                Err(Refusal::new(Reason::CloseOldestFirst, detail))
            }
            _ => Ok(()),
        }
    }
}

impl FrozenCounters {
    /// The series of a billing run: all, or those with late usage.
    pub(in crate::machine) fn series(&self, number: u32, run: &BillingRun) -> Vec<wire_state::ArchivedSeries> {
        match self {
            FrozenCounters::Packed(series) => series.to_vec(),
            FrozenCounters::Slot(slot) => known(slot, slot.roots.row(number), run.cycle, run.interim),
        }
    }
}

fn known(slot: &SlotData, row: &RootRow, cycle: CycleId, interim: bool) -> Vec<wire_state::ArchivedSeries> {
    if interim { slot.on_time(row, cycle).collect() } else { slot.late(row, cycle) }
}

/// What of a cycle is to be folded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UsageSelection<'a> {
    /// What is in memory and came in time.
    OnTime,
    /// All of an archived cycle, the late usage with it. The bytes are those of [`View::archives_of`].
    WithLate(&'a [u8]),
    /// What the billing run under way fixed; of an archived cycle with its archive.
    AtRun(Option<&'a [u8]>),
}

impl View {
    /// The billing run under way of a hierarchy, if it is of that cycle.
    pub fn run_of(&self, root: &AccountId, cycle: CycleId) -> Option<BillingRun> {
        let cycles = self.cycles(root).ok()?;
        cycles.run.clone().filter(|run| run.cycle == cycle)
    }

    /// This view as if a run had just started, for a preview of its bills.
    ///
    /// # Errors
    /// The run would be rejected.
    pub fn with_run(
        &self,
        root: &AccountId,
        cycle: CycleId,
        cause: &Cause,
        blobs: &dyn Blobs,
    ) -> Result<View, Refusal> {
        let mut row = self.root_row(root)?.into_owned();
        self.run_context(blobs).start(&mut row, cycle, cause)?;
        Ok(self.with_row(row))
    }

    fn run_context<'a>(&'a self, blobs: &'a dyn Blobs) -> RunContext<'a> {
        RunContext { catalogues: &self.catalogues, blobs, machine: self.machine, index: PREVIEW, at: self.stamp }
    }

    /// The input of a fold of an archived cycle with everything that came late, or of a billing run. The bytes of the
    /// archive come from the store.
    pub fn fold_source_for(
        &self,
        root: &AccountId,
        cycle: CycleId,
        blobs: &dyn Blobs,
        what: UsageSelection<'_>,
    ) -> Result<FoldSource, NoSource> {
        let bytes = match what {
            UsageSelection::OnTime => return self.fold_source(root, cycle, blobs),
            UsageSelection::WithLate(bytes) => Some(bytes),
            UsageSelection::AtRun(bytes) => bytes,
        };
        let slot = self.slot_of_root(root)?;
        let row = &*self.root_row(root)?;
        let number = slot.root_number(root)?;
        let run = match what {
            UsageSelection::AtRun(_) => Some(self.run_of(root, cycle).ok_or_else(|| no_run(root, cycle))?),
            _ => None,
        };
        let series = match &run {
            Some(run) if !reads_counters(&run.cause) => Vec::new(),
            Some(run) if run.index == PREVIEW => known(slot, row, cycle, run.interim),
            Some(run) => slot.frozen.get(&number).ok_or_else(|| no_run(root, cycle))?.series(number, run),
            None => slot.late(row, cycle),
        };
        let next = run.clone().unwrap_or_else(|| self.run_context(blobs).run(row, cycle, Cause::Asked));
        let mut source = self.source_of(row, cycle, Some(&next), blobs)?;
        source.kind = Kind::Correction;
        let broken = |why: String| {
            Refusal::new(Reason::InvalidDocument, format!("the usage archive of cycle {cycle} cannot be read: {why}"))
        };
        let (counters, packed) = joined(root, cycle, bytes, series, &source.catalogue).map_err(broken)?;
        source.counters = counters;
        if let Some(run) = run {
            source.kind = run.kind();
            source.until = run.at;
            if let Cause::Spend(least) = run.cause {
                source.least = Some(least);
            }
            if let Cause::Void(void) = &run.cause {
                let others = row.cycles.rated_documents(cycle).filter(|(_, bill)| !void.cancels(bill.key()));
                source.earlier = others.map(|(_, bill)| bill.content()).collect();
            }
            source.run = Some((run.index, packed));
        }
        Ok(source)
    }

    /// The archives of a closed cycle in memory: that of its close, then those of late usage. A fold takes their
    /// bytes one behind the other.
    pub fn archives_of(&self, root: &AccountId, cycle: CycleId) -> Option<Vec<Hash>> {
        let cycles = self.cycles(root).ok()?;
        let cut = cycles.find(cycle)?;
        match cut.phase {
            Phase::Issued { archive, .. } => Some([&[archive], &cut.late_archives[..]].concat()),
            Phase::Closing => None,
        }
    }
}

/// The counters of both, and the bytes that they are read from.
fn joined(
    root: &AccountId,
    cycle: CycleId,
    bytes: Option<&[u8]>,
    series: Vec<wire_state::ArchivedSeries>,
    catalogue: &Catalogue,
) -> Result<(Vec<FoldCounter>, Vec<u8>), String> {
    let whole = match bytes {
        Some(bytes) => with_late(bytes, &series, catalogue)?,
        None => archive(root, cycle, series),
    };
    let packed = whole.encode_to_vec();
    Ok((read_archive(&packed, catalogue)?, packed))
}

fn no_run(root: &AccountId, cycle: CycleId) -> Refusal {
    Refusal::new(Reason::CycleNotOpen, format!("no billing run is in progress for cycle {cycle} of customer '{root}'"))
}

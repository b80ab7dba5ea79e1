//! Which shard has which slots: what operators want, the moves that bring it about, and their decisions. Pure, like the
//! rest of the meta group's state: who carries slots is [`crate::background::moves::slot_migration`], what moves
//! replicas is [`super::plan`].

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};

use super::command::{
    Decide, MoveFinished, MoveRow, MoveState, Outcome, RangeRow, ReplicasRow, Retire, SetLayout, StartMove,
};
use super::plan;
use super::state::{MetaState, SLOTS, unchanged};

/// The configured limit of shards, as a length.
pub const SHARDS_MAX: usize = reckoner_runtime::config::SHARDS_MAX as usize;

/// Slots of one move: usage of them waits while they are carried, so few at a time.
pub const MOVE_SLOTS_MAX: u32 = 32;

/// Moves at once, each between other shards.
pub const MOVES_MAX: usize = 4;

/// Ids of changes that are kept for whoever sends one again because its answer was lost.
const RECENT_CHANGES_MAX: usize = 64;

/// What an operator asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LayoutChange {
    /// So many shards, with as many slots each, up to one.
    Scale(u32),
    /// Half of a shard's slots to a new one.
    Split(u32),
    /// All slots of one shard to another; the first is given up.
    Merge { from: u32, into: u32 },
    /// Some slots to a shard.
    Move { first: u32, last: u32, to: u32 },
    /// Nothing more than what is under way.
    Stop,
}

impl MetaState {
    /// Slot moves that are not over, by id.
    pub fn moves(&self) -> &[MoveRow] {
        &self.tables.moves
    }

    /// Where slots should be; where they are, unless an operator wants otherwise.
    pub fn desired(&self) -> &[RangeRow] {
        if self.tables.desired.is_empty() { &self.tables.ranges } else { &self.tables.desired }
    }

    /// Why slots did not go where they were desired; empty where nothing went wrong.
    pub fn halted(&self) -> &str {
        &self.tables.halted
    }

    /// How many slots are not where they should be.
    pub fn slots_to_move(&self) -> u32 {
        let (now, then) = (owners(self.ranges()), owners(self.desired()));
        now.iter().zip(&then).filter(|(now, then)| now != then).count() as u32
    }

    fn has_shard(&self, shard: u32) -> bool {
        self.replicas().iter().any(|row| row.shard == shard)
    }

    fn last_shard(&self) -> u32 {
        let known = self.replicas().iter().map(|row| row.shard).max().unwrap_or(0);
        self.tables.last_shard.max(known)
    }

    /// Whether a request under this id was heard.
    pub fn has_heard(&self, change: &str) -> bool {
        !change.is_empty() && self.tables.changes.iter().any(|heard| heard == change)
    }

    pub(super) fn set_layout(&mut self, layout: SetLayout) -> Result<Outcome, Refusal> {
        let invalid = |detail: String| Refusal::new(Reason::InvalidValue, detail);
        if self.has_heard(&layout.change) {
            return Ok(unchanged());
        }

        // New shards must take the next ids, have nodes, and stay within the limit.
        let last = self.last_shard();
        let follow = layout.shards.iter().zip(last + 1..).all(|(row, id)| row.shard == id);
        if !follow || layout.shards.iter().any(|row| row.nodes.is_empty()) {
            return Err(invalid(format!(
                "the shard plan is not valid: new shards must have consecutive ids starting at {}, and each needs at \
                 least one node; request the shard change again",
                last + 1
            )));
        }
        if self.replicas().len() + layout.shards.len() > SHARDS_MAX {
            let (now, new) = (self.replicas().len(), layout.shards.len());
            let detail = format!("the cluster has {now} shards, and {new} more would exceed the limit of {SHARDS_MAX}");
            return Err(Refusal::new(Reason::LimitReached, detail));
        }

        // The ranges, if any, must cover all slots in order and name only known shards.
        let mut next = 0;
        for range in &layout.ranges {
            let is_known = self.has_shard(range.shard) || layout.shards.iter().any(|row| row.shard == range.shard);
            if range.first != next || range.last < range.first || !is_known {
                return Err(invalid(format!(
                    "the shard plan does not assign slots {} to {} to a valid shard; request the shard change again",
                    range.first, range.last
                )));
            }
            next = range.last + 1;
        }
        if !layout.ranges.is_empty() && next != SLOTS {
            return Err(invalid(format!(
                "the shard plan leaves slot {next} and all later slots without a shard; request the shard change \
                 again"
            )));
        }

        // The request's id is remembered, so that a retry changes nothing.
        if !layout.change.is_empty() {
            self.tables.changes.push(layout.change);
            let surplus = self.tables.changes.len().saturating_sub(RECENT_CHANGES_MAX);
            self.tables.changes.drain(..surplus);
        }

        // A changed layout lifts a halt. Only new shards raise the epoch, since no slot has moved yet.
        let before = self.tables.desired.clone();
        self.tables.desired = layout.ranges;
        self.forget_fulfilled();
        if self.tables.desired == before && layout.shards.is_empty() {
            return Ok(unchanged());
        }
        self.tables.halted.clear();
        self.tables.last_shard = last + layout.shards.len() as u32;
        self.tables.epoch += u64::from(!layout.shards.is_empty());
        self.tables.replicas.extend(layout.shards);
        Ok(Outcome::default())
    }

    pub(super) fn start_move(&mut self, start: &StartMove) -> Result<Outcome, Refusal> {
        let conflict = |detail: String| Refusal::new(Reason::VersionConflict, detail);
        let StartMove { first, last, from, to } = *start;
        if let Some(job) = self.jobs().iter().find(|job| !job.ended()) {
            return Err(conflict(format!(
                "slots cannot move between shards while job {} is being applied; try again after the job finishes",
                job.id
            )));
        }
        let busy = |row: &MoveRow| [row.from, row.to].iter().any(|shard| [from, to].contains(shard));
        if let Some(row) = self.moves().iter().find(|row| busy(row)) {
            return Err(conflict(format!(
                "slot move {} is already in progress between shards {} and {}",
                row.id, row.from, row.to
            )));
        }
        let now = owners(self.ranges());
        let is_from = first <= last && last < SLOTS && (first..=last).all(|slot| now[slot as usize] == from);
        if !is_from || from == to || !self.has_shard(to) {
            return Err(conflict(format!(
                "slots {first} to {last} cannot move from shard {from} to shard {to}; the slots must all belong to the \
                 source shard, and the target must be a different, existing shard"
            )));
        }
        // Planned for a request that another one has taken the place of since.
        let then = owners(self.desired());
        if !(first..=last).all(|slot| then[slot as usize] == to) {
            return Err(conflict(format!(
                "the current shard plan does not move slots {first} to {last} to shard {to}"
            )));
        }
        self.tables.last_move += 1;
        let (id, state) = (self.tables.last_move, MoveState::Carrying as i32);
        self.tables.moves.push(MoveRow { id, first, last, from, to, state, finished: Vec::new(), epoch: 0 });
        Ok(Outcome::default())
    }

    pub(super) fn decide(&mut self, decide: Decide) -> Result<Outcome, Refusal> {
        let row = self.tables.moves.iter_mut().find(|row| row.id == decide.id);
        let Some(row) = row.filter(|row| row.state() == MoveState::Carrying) else { return Ok(unchanged()) };
        row.state = if decide.commit { MoveState::Committed } else { MoveState::Cancelled } as i32;
        self.tables.epoch += 1;
        row.epoch = self.tables.epoch;
        if decide.commit {
            let (first, last, to) = (row.first as usize, row.last as usize, row.to);
            let mut now = owners(&self.tables.ranges);
            now[first..=last].fill(to);
            self.tables.ranges = ranges(&now);
        }
        if !decide.halt.is_empty() {
            self.tables.desired = ranges(&self.after_moves());
            self.tables.halted = decide.halt;
        }
        self.forget_fulfilled();
        Ok(Outcome::default())
    }

    /// Nothing is desired any more that is not so; what is still being carried may yet come otherwise.
    fn forget_fulfilled(&mut self) {
        let carries = self.moves().iter().any(|row| row.state() == MoveState::Carrying);
        if !carries && owners(&self.tables.desired) == owners(&self.tables.ranges) {
            self.tables.desired.clear();
        }
    }

    /// The shard of each slot once everything that is being carried has arrived.
    fn after_moves(&self) -> Vec<u32> {
        let mut then = owners(self.ranges());
        for row in self.moves().iter().filter(|row| row.state() == MoveState::Carrying) {
            then[row.first as usize..=row.last as usize].fill(row.to);
        }
        then
    }

    pub(super) fn finished(&mut self, finished: &MoveFinished) -> Result<Outcome, Refusal> {
        let Some(row) = self.tables.moves.iter_mut().find(|row| row.id == finished.id) else { return Ok(unchanged()) };
        let is_of = finished.shard == row.from || finished.shard == row.to;
        if row.state() == MoveState::Carrying || !is_of || row.finished.contains(&finished.shard) {
            return Ok(unchanged());
        }
        row.finished.push(finished.shard);
        self.tables.moves.retain(|row| row.finished.len() < 2);
        Ok(Outcome::default())
    }

    pub(super) fn retire(&mut self, retire: &Retire) -> Result<Outcome, Refusal> {
        if !self.is_idle(retire.shard) || !self.has_shard(retire.shard) {
            return Ok(unchanged());
        }
        // A later move may have left rows in the outbox. An inherited archive is copied by what each shard published.
        if let Some(archive) = self.usage_archive()
            && (retire.empty_after_move != Some(self.tables.last_move) || archive.cluster != self.tables.cluster)
        {
            return Ok(unchanged());
        }
        self.tables.last_shard = self.last_shard();
        self.tables.replicas.retain(|row| row.shard != retire.shard);
        self.tables.epoch += 1;
        Ok(Outcome::default())
    }

    /// Whether a shard has no slots, and none come or go.
    fn is_idle(&self, shard: u32) -> bool {
        let has = |ranges: &[RangeRow]| ranges.iter().any(|range| range.shard == shard);
        let moves = self.moves().iter().any(|row| row.from == shard || row.to == shard);
        !(has(self.ranges()) || has(self.desired()) || moves)
    }
}

/// The shard of each slot; empty for no ranges.
fn owners(ranges: &[RangeRow]) -> Vec<u32> {
    ranges.iter().flat_map(|range| (range.first..=range.last).map(|_| range.shard)).collect()
}

/// The inverse, neighbours joined.
fn ranges(owners: &[u32]) -> Vec<RangeRow> {
    let mut ranges: Vec<RangeRow> = Vec::new();
    for (slot, shard) in (0..).zip(owners) {
        match ranges.last_mut() {
            Some(last) if last.shard == *shard => last.last = slot,
            _ => ranges.push(RangeRow { first: slot, last: slot, shard: *shard }),
        }
    }
    ranges
}

/// The command that brings a request about.
///
/// # Errors
/// INVALID_VALUE or NOT_FOUND where it names what is not there, LIMIT_REACHED beyond [`SHARDS_MAX`].
pub fn layout(state: &MetaState, change: LayoutChange) -> Result<SetLayout, Refusal> {
    let invalid = |detail: String| Refusal::new(Reason::InvalidValue, detail);
    let known = |shard: u32| match state.has_shard(shard) {
        true => Ok(()),
        false => Err(Refusal::new(
            Reason::NotFound,
            format!("there is no shard {shard}; the cluster's status lists the shards"),
        )
        .with_next_step(NextStep::ShowCluster)),
    };

    // The request edits the desired owner of each slot, so it builds on changes that are still under way.
    let mut then = owners(state.desired());
    let mut new = 0..0;
    let next = state.last_shard() + 1;
    match change {
        LayoutChange::Scale(count) => {
            if count == 0 || count as usize > SHARDS_MAX {
                return Err(invalid(format!(
                    "cannot scale to {count} shards; a cluster must have 1 to {SHARDS_MAX} shards"
                )));
            }
            // Those that have slots, or should have.
            let all: BTreeSet<u32> = then.iter().copied().collect();
            let mut stay: Vec<u32> = all.into_iter().take(count as usize).collect();
            new = next..next + (count - stay.len() as u32);
            stay.extend(new.clone());
            then = spread(&then, &stay);
        }
        LayoutChange::Split(shard) => {
            known(shard)?;
            let own: Vec<usize> = (0..then.len()).filter(|slot| then[*slot] == shard).collect();
            if own.len() < 2 {
                return Err(invalid(format!(
                    "shard {shard} cannot be split, because it has {} slots and a split requires at least 2",
                    own.len()
                )));
            }
            new = next..next + 1;
            own[own.len().div_ceil(2)..].iter().for_each(|slot| then[*slot] = next);
        }
        LayoutChange::Merge { from, into } => {
            known(into)?;
            // One that was given up has no slots left to merge.
            if from == 0 || from > state.last_shard() {
                known(from)?;
            }
            if from == into {
                return Err(invalid(format!("shard {from} cannot be merged into itself")));
            }
            then.iter_mut().filter(|shard| **shard == from).for_each(|shard| *shard = into);
        }
        LayoutChange::Move { first, last, to } => {
            known(to)?;
            if first > last || last >= SLOTS {
                return Err(invalid(format!(
                    "slots {first} to {last} are not a valid range; slots are numbered from 0 to {}",
                    SLOTS - 1
                )));
            }
            then[first as usize..=last as usize].fill(to);
        }
        LayoutChange::Stop => then = state.after_moves(),
    }

    // Shards that will be retired still count against the limit.
    let shards = state.replicas().len() + new.len();
    if shards > SHARDS_MAX {
        return Err(Refusal::new(
            Reason::LimitReached,
            format!("the change requires {shards} shards, but the limit is {SHARDS_MAX}"),
        ));
    }
    Ok(SetLayout { ranges: ranges(&then), shards: founded(state, new), change: String::new() })
}

/// New shards on the nodes that have the least to do.
fn founded(state: &MetaState, new: std::ops::Range<u32>) -> Vec<ReplicasRow> {
    let mut with = state.clone();
    with.tables.replicas.extend(new.clone().map(|shard| ReplicasRow { shard, ..ReplicasRow::default() }));
    plan::placement(&with).into_iter().filter(|row| new.contains(&row.shard)).collect()
}

/// Slots over shards, as many each up to one; each keeps what it has as far as it may.
fn spread(now: &[u32], shards: &[u32]) -> Vec<u32> {
    let (each, more) = (now.len() / shards.len(), now.len() % shards.len());
    let count = |shard: &u32| now.iter().filter(|own| *own == shard).count();
    // The larger shares go to those that have the most.
    let mut by_size: Vec<u32> = shards.to_vec();
    by_size.sort_by_key(|shard| (std::cmp::Reverse(count(shard)), *shard));
    let mut room: BTreeMap<u32, usize> =
        by_size.iter().enumerate().map(|(index, shard)| (*shard, each + usize::from(index < more))).collect();
    let mut then: Vec<Option<u32>> = Vec::with_capacity(now.len());
    for shard in now {
        let keeps = room.get_mut(shard).filter(|room| **room > 0);
        then.push(keeps.map(|room| {
            *room -= 1;
            *shard
        }));
    }
    // The rest in order, neighbours together: first to whom the slot before belongs, then shard by shard.
    let mut filling: Option<u32> = None;
    for owner in &mut then {
        if owner.is_some() {
            filling = *owner;
            continue;
        }
        let has_room = |shard: &u32| room.get(shard).is_some_and(|room| *room > 0);
        let taker = filling.filter(has_room).or_else(|| shards.iter().copied().find(has_room));
        if let Some(taker) = taker {
            room.entry(taker).and_modify(|room| *room -= 1);
        }
        (*owner, filling) = (taker, taker);
    }
    then.into_iter().zip(now).map(|(then, now)| then.unwrap_or(*now)).collect()
}

/// Everything that has to move, neighbours together, by first slot.
pub fn planned(state: &MetaState) -> Vec<StartMove> {
    let (now, then) = (owners(state.ranges()), owners(state.desired()));
    let mut planned: Vec<StartMove> = Vec::new();
    for (slot, (from, to)) in (0..).zip(now.into_iter().zip(then)).filter(|(_, (from, to))| from != to) {
        match planned.last_mut() {
            Some(run) if (run.last + 1, run.from, run.to) == (slot, from, to) => run.last = slot,
            _ => planned.push(StartMove { first: slot, last: slot, from, to }),
        }
    }
    planned
}

/// The moves that may begin now: as many as fit, each between shards that no other takes, to those that are at work.
pub fn next_moves(state: &MetaState) -> Vec<StartMove> {
    if state.jobs().iter().any(|job| !job.ended()) {
        return Vec::new();
    }
    let mut busy: BTreeSet<u32> = state.moves().iter().flat_map(|row| [row.from, row.to]).collect();
    let room = MOVES_MAX.saturating_sub(state.moves().len());
    let is_founded = |shard: u32| state.replicas().iter().any(|row| row.shard == shard && !row.current.is_empty());
    let mut next: Vec<StartMove> = Vec::new();
    for run in planned(state) {
        if next.len() < room && is_founded(run.to) && !busy.contains(&run.from) && !busy.contains(&run.to) {
            next.push(StartMove { last: run.last.min(run.first + MOVE_SLOTS_MAX - 1), ..run });
            busy.extend([run.from, run.to]);
        }
    }
    next
}

/// Shards that can be given up.
pub fn next_retired(state: &MetaState) -> Vec<u32> {
    state.replicas().iter().map(|row| row.shard).filter(|shard| state.is_idle(*shard)).collect()
}

#[cfg(test)]
#[path = "layout_test.rs"]
mod tests;

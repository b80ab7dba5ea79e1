//! The slot migrator: a loop on every node that carries slots between shards. The meta group's leader begins the moves
//! that the desired layout asks for; the leader of the shard that slots leave freezes them, carries them over and asks
//! for the decision; then each shard's leader makes its shard settle by it. Every step is safe to repeat, so whoever
//! leads next goes on. What moves is decided in [`crate::metadata::layout`], what a step does in
//! `machine/moves/slot_migration.rs` of the shard.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use reckoner_core::base::id::{CatalogueName, ShardId};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::placement::SlotRange;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::OutboxRequest;
use reckoner_runtime::workers;
use reckoner_sdk::task;
use reckoner_shard::machine::command::{CatalogueVersion, Command, CommandOutcome};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::rebalancer;
use crate::background::archive::outboxes;
use crate::background::reconciler::{Reconcile, Wake};
use crate::metadata::command::{Decide, MoveFinished, MoveRow, MoveState, Retire};
use crate::metadata::state::MetaState;
use crate::metadata::{command as meta, layout};
use crate::peers::clock_sync;
use crate::replica::shard::Shard;
use crate::routing::context::Context;
use crate::routing::shard_client::{self, Freshness};
use crate::routing::shard_facts;

/// How often a node looks when nothing changed: a step that failed is tried again.
const INTERVAL: Duration = Duration::from_millis(500);

/// Slots that were not carried over by then stay, and are tried again: usage of them waits meanwhile.
const CARRY_MAX: Duration = Duration::from_secs(10);

/// Stands for the move in the step that removes a shard. Moves count from 1.
const NO_MOVE: u64 = 0;

pub struct SlotMigrator {
    context: Arc<Context>,
    wake: Arc<Notify>,
    /// Steps under way here: move and shard.
    running: Arc<Mutex<BTreeSet<(u64, u32)>>>,
    /// Since when this node carries a move.
    since: BTreeMap<u64, Instant>,
}

impl Reconcile for SlotMigrator {
    type Arguments = Arc<Context>;

    fn begin(context: Arc<Context>) -> (Self, Wake) {
        let wake = Arc::new(Notify::new());
        let woken = Wake { asked: wake.clone(), tables: Some(context.meta.watch()) };
        (Self { context, wake, running: Arc::default(), since: BTreeMap::new() }, woken)
    }

    async fn look(&mut self) -> Duration {
        self.follow_tables().await;
        INTERVAL
    }
}

impl SlotMigrator {
    async fn follow_tables(&mut self) {
        let state = self.context.meta.state();
        if !state.is_founded() || self.context.stopping.is_cancelled() {
            return;
        }
        if self.context.meta.leads() {
            self.follow_layout(&state).await;
        }
        let moves = state.moves();
        self.since.retain(|id, _| moves.iter().any(|row| row.id == *id && row.state() == MoveState::Carrying));
        for row in moves {
            match row.state() {
                MoveState::Carrying => self.carry(row),
                MoveState::Committed | MoveState::Cancelled => {
                    for shard in [row.from, row.to].into_iter().filter(|shard| !row.finished.contains(shard)) {
                        self.finish(row, shard);
                    }
                }
            }
        }
    }

    /// Begins the next moves, and gives up shards without slots.
    async fn follow_layout(&self, state: &MetaState) {
        // Documents and backups go first: they are few, and slots can wait.
        let turns = &self.context.turns;
        let next = if turns.is_awaited() || turns.is_paused() { Vec::new() } else { layout::next_moves(state) };
        let starts = next.into_iter().map(meta::Command::StartMove);
        let mut idle = layout::next_retired(state);
        if let Some(archive) = state.usage_archive() {
            let may_remove = archive.belongs_to(self.context.cluster) && !turns.is_paused();
            idle.drain(..).filter(|_| may_remove).for_each(|shard| self.retire_if_empty(shard, state));
        }
        let retired = idle.into_iter().map(|shard| meta::Command::Retire(Retire { shard, empty_after_move: None }));
        for command in starts.chain(retired) {
            if let Err(error) = self.context.meta.propose(command).await {
                tracing::debug!(%error, "could not record the next step of the planned shard change; retrying");
                return;
            }
        }
    }

    /// Removes a shard without slots once the usage archive has its rows and erasures. Its leader publishes them at
    /// once, and `cluster status` reports a wait.
    fn retire_if_empty(&self, shard: u32, state: &MetaState) {
        let (step, (_, last_move, _)) = ((NO_MOVE, shard), state.last_ids());
        if !self.running.lock().insert(step) {
            return;
        }
        let (context, running) = (self.context.clone(), self.running.clone());
        task::spawn(async move {
            let outbox = outboxes::ask(&context, ShardId(shard), OutboxRequest::default()).await;
            if outbox.is_ok_and(|outbox| outbox.is_empty) {
                let retire = meta::Command::Retire(Retire { shard, empty_after_move: Some(last_move) });
                if let Err(error) = context.meta.propose(retire).await {
                    tracing::debug!(%error, shard, "could not remove the shard; retrying");
                }
            }
            running.lock().remove(&step);
        });
    }

    /// The shard where this node leads it, unless a step of the move is under way for it.
    fn led(&self, id: u64, shard: u32) -> Option<Shard> {
        let own = self.context.shards.get(ShardId(shard)).filter(Shard::leads)?;
        self.running.lock().insert((id, shard)).then_some(own)
    }

    fn carry(&mut self, row: &MoveRow) {
        let Some(shard) = self.led(row.id, row.from) else { return };
        let late = self.since.entry(row.id).or_insert_with(Instant::now).elapsed() >= CARRY_MAX;
        let (context, row) = (self.context.clone(), row.clone());
        self.spawn(row.id, row.from, async move {
            let decide = |commit, halt| meta::Command::Decide(Decide { id: row.id, commit, halt });
            let decision = match late {
                true => decide(false, String::new()),
                false => match carry(&context, &shard, &row).await {
                    Ok(()) => decide(true, String::new()),
                    Err(ApiError::Refused(refusal)) if !refusal.reason.heals() => decide(false, refusal.detail),
                    Err(error) => return Err(error),
                },
            };
            rebalancer::propose(&context, decision).await.map(|_| ())
        });
    }

    fn finish(&self, row: &MoveRow, id: u32) {
        let Some(shard) = self.led(row.id, id) else { return };
        let (context, row) = (self.context.clone(), row.clone());
        self.spawn(row.id, id, async move {
            let is_owner = (id == row.to) == (row.state() == MoveState::Committed);
            let epoch = is_owner.then_some(row.epoch);
            let finish = Command::FinishMigration { id: row.id, slots: slots_of(&row), epoch };
            let applied = shard.command(&[finish]).await;
            let (outcomes, _) = applied.map_err(|error| ApiError::of_group(error, id, row.epoch))?;
            refused(outcomes)?;
            let finished = meta::Command::Finished(MoveFinished { id: row.id, shard: id });
            rebalancer::propose(&context, finished).await.map(|_| ())
        });
    }

    /// Runs a step beside the actor, and looks again when it is over.
    fn spawn(&self, id: u64, shard: u32, step: impl Future<Output = Result<(), ApiError>> + Send + 'static) {
        let (running, wake) = (self.running.clone(), self.wake.clone());
        task::spawn(async move {
            let done = step.await;
            running.lock().remove(&(id, shard));
            match done {
                Ok(()) => wake.notify_one(),
                // The next look tries again.
                Err(error) => {
                    let why = error.status();
                    tracing::info!(
                        slot_move = id,
                        shard,
                        why = why.message(),
                        "a step of a slot move failed; retrying"
                    );
                }
            }
        });
    }
}

fn slots_of(row: &MoveRow) -> SlotRange {
    let slot = |slot: u32| u16::try_from(slot).unwrap_or(u16::MAX);
    SlotRange { first: slot(row.first), last: slot(row.last) }
}

/// Freezes slots and carries them to the other shard, until only the decision is missing.
async fn carry(context: &Arc<Context>, shard: &Shard, row: &MoveRow) -> Result<(), ApiError> {
    let (from, to, slots, id) = (shard.id(), ShardId(row.to), slots_of(row), row.id);
    room_at(context, to).await?;
    let read = shard_client::read(context, from, None, Freshness::Linearizable).await?;
    // Customers must not return to older billing rules.
    let machine = read.view.machine;
    if shard_facts::of(context, to, "").await?.machine < machine {
        return Err(ApiError::unavailable(format!("shard {to} has not switched to machine version {machine} yet")));
    }
    // Before the freeze, for a catalogue may take seconds to be fetched and compiled.
    // Those that no customer of these slots has go too: the next one that is imported there may.
    let catalogues: Vec<_> = read.view.catalogues.iter().map(|(name, own)| (name.clone(), own.clone())).collect();
    activate(context, to, &catalogues).await?;
    let frozen = shard.command(&[Command::FreezeSlots { id, slots }]).await;
    let (outcomes, _) = frozen.map_err(|error| ApiError::of_group(error, from.0, 0))?;
    // Over already, as this node will learn.
    refused(outcomes).map_err(|refusal| match refusal.reason {
        Reason::VersionConflict => ApiError::unavailable(refusal.detail),
        _ => ApiError::Refused(refusal),
    })?;
    // `archive set` has configured the shards that existed then. This node knows the setting if the target is newer.
    if let Some(archive) = context.meta.state().usage_archive() {
        outboxes::configure(context, to, archive).await?;
    }
    let view = shard.view(None).await.map_err(|error| ApiError::of_group(error, from.0, 0))?.view;
    let packed = workers::run(context.workers.as_ref(), move || view.pack_slots(slots)).await;
    let (chunks, manifest) = packed.map_err(|lost| ApiError::unavailable(lost.to_string()))??;
    // Another catalogue or version may have come meanwhile.
    if !manifest.catalogues.iter().all(|own| catalogues.contains(own)) {
        activate(context, to, &manifest.catalogues).await?;
    }
    let bytes: usize = chunks.iter().map(Vec::len).sum();
    for (at, chunk) in (0..).zip(chunks) {
        let stage = Command::ImportSlots { id, slots, at, chunk };
        refused(shard_client::execute(context, to, &[stage]).await?.0)?;
    }
    refused(shard_client::execute(context, to, &[Command::VerifySlots { id, slots, manifest }]).await?.0)?;
    tracing::info!(
        slot_move = id, %slots, %from, %to, bytes,
        "copied the slots to the target shard; waiting for the move to be committed"
    );
    Ok(())
}

/// Gives a shard the versions of catalogues: a new one knows none.
async fn activate(
    context: &Arc<Context>,
    shard: ShardId,
    catalogues: &[(CatalogueName, Vec<CatalogueVersion>)],
) -> Result<(), ApiError> {
    for (name, versions) in catalogues {
        // A backdated version is listed by its first cycle, but must be activated in its turn.
        let mut versions = Vec::from_iter(versions);
        versions.sort_by_key(|known| known.version);
        let activate = versions.iter().map(|known| Command::ActivateCatalogue {
            name: name.clone(),
            version: known.version,
            hash: known.hash,
            effective: known.effective,
        });
        refused(shard_client::execute(context, shard, &Vec::from_iter(activate)).await?.0)?;
    }
    Ok(())
}

/// Refuses while no majority of a shard's nodes has room: what is carried there adds to its log. Nothing is frozen yet.
async fn room_at(context: &Arc<Context>, shard: ShardId) -> Result<(), ApiError> {
    let state = context.meta.state();
    let nodes = state.replicas().iter().filter(|row| row.shard == shard.0).flat_map(|row| row.nodes.iter().copied());
    let nodes: BTreeSet<u64> = nodes.collect();
    clock_sync::ask(context, &nodes).await;
    Ok(context.disks.admit_elsewhere(context.node, &nodes)?)
}

/// The first refusal among outcomes.
fn refused(outcomes: Vec<CommandOutcome>) -> Result<(), Refusal> {
    outcomes.into_iter().try_for_each(|outcome| match outcome {
        CommandOutcome::Done(_) => Ok(()),
        CommandOutcome::Refused(refusal) => Err(refusal),
    })
}

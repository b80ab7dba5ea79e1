//! The actor that owns one shard's state: it applies committed entries, a message for a batch of them, and hands out
//! views. With [`crate::metadata::group`] it is the only place that joins a machine to a group.

use std::collections::BTreeMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use ractor::{Actor, ActorCell, ActorProcessingErr, ActorRef};
use reckoner_core::base::hash::{Hash, hex};
use reckoner_core::base::id::{AccountId, ShardId, Slot};
use reckoner_core::base::rules::FIRST_MACHINE;
use reckoner_core::base::time::CycleId;
use reckoner_core::content::ContentId;
use reckoner_raft::machine::{ChunkSink, ChunkSource, CommittedEntry, Frozen, Halt, Machine, Position};
use reckoner_runtime::injected_bug::{self, InjectedBug};
use reckoner_sdk::task;
use reckoner_shard::machine::apply;
use reckoner_shard::machine::command::{self, Command, Effect, UndonePart};
use reckoner_shard::machine::encoding::codec::{self, Entry};
use reckoner_shard::machine::limits::Limit;
use reckoner_shard::machine::metering::producers::epochs::Epochs;
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::state::{PendingCatalogue, State};
use reckoner_shard::machine::totals::Totals;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::Instant;

use super::bills_due::BillsWaiting;
use super::completeness::Completeness;
use super::consistency_check::ConsistencyCheck;
use super::content_writer;
use super::due_work::find_due;
pub use super::due_work::{DueNow, DueQuestion};
use reckoner_runtime::workers;

use super::folds::{Doubt, Folds};
use super::plain_folds::PlainFolds;
use super::registry::ReplicaRegistry;
use crate::peers::rebuild_queue::{CorruptReplica, Corruption};
use crate::peers::resources::Resources;
use crate::peers::{blobs, contents};
use crate::store::write_behind::WriteBehind;

/// Entries after which it is looked how full the machine is: a walk over all its slots.
const LIMITS_EVERY: u64 = 1_000;

/// Commands of so many bytes take about a millisecond.
const LONG_ENTRY_BYTES: usize = 16 << 10;

/// An entry that takes so many milliseconds is logged for whoever looks for the cause of waits.
const SLOW_APPLY_MS: u128 = 25;

/// Between two rounds of asking peers for a blob that an entry names.
const BLOB_RETRY: Duration = Duration::from_millis(200);

/// What an entry waits for is told again after this.
const TELL_INTERVAL: Duration = Duration::from_secs(60);

/// Writers of so many groups are told of beside each other.
pub(super) const TURNS: usize = 64;

/// What the actor is asked.
pub enum Message {
    /// Apply committed entries and answer one outcome each.
    Apply { entries: Vec<CommittedEntry>, reply: oneshot::Sender<Result<Vec<Bytes>, Halt>> },
    /// Like `Apply`, and also answer how long the entries took, without their wait in the mailbox.
    TimedApply { entries: Vec<CommittedEntry>, reply: oneshot::Sender<(Result<Vec<Bytes>, Halt>, Duration)> },
    /// A view at the last applied entry: of some slots, or of all.
    View { slots: Option<Vec<Slot>>, reply: oneshot::Sender<Read> },
    /// Replace the state by a snapshot.
    Restore { source: Box<dyn ChunkSource>, reply: oneshot::Sender<Result<(), Halt>> },
    /// The hash of the state.
    Hash { reply: oneshot::Sender<(Position, Hash)> },
    /// A short look at the state itself, which no view is made for.
    Inspect(Box<dyn FnOnce(&State) + Send>),
    /// The same for a caller that also takes views. It must not change the replicated state.
    InspectWithViews(Box<dyn FnOnce(&mut State) + Send>),
    /// What the state holds.
    Totals { reply: oneshot::Sender<Totals> },
    /// What is due.
    Due { question: DueQuestion, reply: oneshot::Sender<DueNow> },
}

/// A view with the place in the log that it contains.
#[derive(Clone)]
pub struct Read {
    pub view: Arc<View>,
    pub position: Position,
}

/// What entries have cut, and nobody folds yet.
#[derive(Default)]
struct NewCuts {
    roots: Vec<(Slot, AccountId, CycleId)>,
    /// Slots whose plain customers are cut.
    plain: Vec<Slot>,
}

struct ShardActor;

struct ActorState {
    id: ShardId,
    state: State,
    position: Position,
    /// The entry at which its limits were last looked at.
    counted_at: u64,
    parts: Parts,
}

/// What the actor and its handle share.
#[derive(Clone)]
pub struct Parts {
    pub(super) resources: Arc<Resources>,
    registry: Arc<dyn ReplicaRegistry>,
    pub(super) actor: Option<ActorRef<Message>>,
    pub(super) folds: Folds,
    pub(super) plain_folds: Arc<PlainFolds>,
    pub(super) checks: ConsistencyCheck,
    pub(super) completeness: Arc<Completeness>,
    /// What its leader still has to bill.
    pub(super) waiting_bills: Arc<ArcSwap<BillsWaiting>>,
    /// Told when a cycle took a step or a fold ended, for the cycle clock.
    pub(super) wake: Arc<Notify>,
    /// Whether the shard was seen to know its slots.
    pub(super) begun: Arc<AtomicBool>,
    /// Writers that the machine knows, as of the latest entry that told it of one.
    pub(super) epochs: Arc<ArcSwap<Epochs>>,
    /// How much of the machine's limits is used, as of some entries ago.
    pub(super) limits: Arc<ArcSwap<Vec<Limit>>>,
    /// Whose turn it is to tell it of more.
    pub(super) telling: Arc<[tokio::sync::Mutex<()>; TURNS]>,
    /// Hierarchies that an error of the program halted, with the entries at which it did.
    pub(super) halted: Arc<Mutex<Vec<(AccountId, u64)>>>,
    /// The machine version of the applied state.
    pub(super) machine_version: Arc<AtomicU32>,
    /// The catalogue versions that the applied state holds.
    pub(super) holds: Arc<Mutex<Arc<BTreeMap<Hash, PendingCatalogue>>>>,
    /// Whether the applied state has record ids on disk.
    pub(super) has_id_runs: Arc<AtomicBool>,
    /// Each is sent the runs of record ids and the blocks of records that the state gains.
    pub(super) id_run_watchers: Arc<Mutex<Vec<mpsc::UnboundedSender<ContentId>>>>,
    /// Cycles whose bills could not be made, with the reasons.
    pub(super) unbillable: Arc<Mutex<BTreeMap<(AccountId, CycleId), String>>>,
}

impl Actor for ShardActor {
    type Msg = Message;
    type State = ActorState;
    type Arguments = (ShardId, Parts);

    async fn pre_start(
        &self,
        _myself: ActorRef<Message>,
        (id, parts): (ShardId, Parts),
    ) -> Result<ActorState, ActorProcessingErr> {
        let state = State::new(id).supporting(parts.resources.machine);
        Ok(ActorState { id, state, position: Position::default(), counted_at: 0, parts })
    }

    async fn handle(
        &self,
        _myself: ActorRef<Message>,
        message: Message,
        owned: &mut ActorState,
    ) -> Result<(), ActorProcessingErr> {
        // Whoever asked may have gone; then the answer is nobody's.
        match message {
            Message::Apply { entries, reply } => drop(reply.send(owned.apply(entries).await)),
            Message::TimedApply { entries, reply } => {
                let begun = Instant::now();
                drop(reply.send((owned.apply(entries).await, begun.elapsed())))
            }
            Message::View { slots, reply } => drop(reply.send(owned.read(slots.as_deref()))),
            Message::Restore { source, reply } => drop(reply.send(owned.restore(source).await)),
            Message::Hash { reply } => drop(reply.send((owned.position, owned.state.hash()))),
            Message::Inspect(look) => look(&owned.state),
            Message::InspectWithViews(look) => look(&mut owned.state),
            Message::Totals { reply } => drop(reply.send(owned.state.totals())),
            Message::Due { question, reply } => {
                drop(reply.send(find_due(&mut owned.state, question, &owned.parts.folds)))
            }
        }
        Ok(())
    }
}

impl ActorState {
    async fn apply(&mut self, entries: Vec<CommittedEntry>) -> Result<Vec<Bytes>, Halt> {
        let mut outcomes = Vec::with_capacity(entries.len());
        let mut cut = NewCuts::default();
        for entry in entries {
            outcomes.push(self.apply_one(&entry, &mut cut).await?);
        }
        self.begin_folds(cut);
        self.parts.resources.counts.add_unheld(self.state.take_unheld_records());
        *self.parts.holds.lock() = self.state.holds();
        self.parts.has_id_runs.store(!self.state.id_runs().runs.is_empty(), Ordering::Relaxed);
        if self.position.index >= self.counted_at + LIMITS_EVERY || self.parts.limits.load().is_empty() {
            self.counted_at = self.position.index;
            self.parts.limits.store(Arc::new(self.state.limits()));
        }
        Ok(outcomes)
    }

    /// Begins to fold cut cycles and billing runs.
    fn begin_folds(&mut self, cut: NewCuts) {
        let slots: Vec<Slot> = cut.roots.iter().map(|(slot, ..)| *slot).chain(cut.plain.iter().copied()).collect();
        if slots.is_empty() {
            return;
        }
        let view = self.read(Some(&slots)).view;

        // While the log is read again after a start, nearly all cuts have their bills further on.
        let is_running = self.parts.registry.group(self.id).is_some();
        let wanted = cut.roots.iter().filter(|(_, root, cycle)| is_running || view.run_of(root, *cycle).is_some());
        self.parts.folds.begin(&view, wanted.map(|(_, root, cycle)| (root, *cycle)));
        if is_running {
            self.parts.plain_folds.begin(&view, cut.plain);
        }
    }

    /// Applies an entry; cut cycles and billing runs are added to `cut`.
    async fn apply_one(&mut self, entry: &CommittedEntry, cut: &mut NewCuts) -> Result<Bytes, Halt> {
        let unreadable = |why| Halt::new(command::Halt::BadEntry { index: entry.position.index, why }.to_string());
        let decoded = &codec::decode_entry(&entry.bytes).map_err(unreadable)?;
        let commands = if let Entry::Commands { commands, .. } = decoded { commands.as_slice() } else { &[] };
        let is_long = takes_long(commands, entry.bytes.len());
        self.prepare(commands, cut).await?;

        let begun = Instant::now();
        let applied = loop {
            let mut attempt = || self.attempt(entry, decoded);
            match if is_long { workers::in_place(attempt) } else { attempt() }? {
                Ok(applied) => break applied,
                Err(command::Halt::BlobMissing { hash }) => self.wait_for_blob(&hash).await,
                Err(halt) => return Err(Halt::new(halt.to_string())),
            }
        };
        if let took @ SLOW_APPLY_MS.. = begun.elapsed().as_millis() {
            let (index, bytes) = (entry.position.index, entry.bytes.len());
            tracing::debug!(shard = %self.id, index, bytes, milliseconds = took, "a slow log entry delayed usage");
        }
        self.position = entry.position;
        for effect in applied.effects {
            self.act(effect, cut);
        }
        Ok(applied.outcome.into())
    }

    /// Applies an entry. No entry may make the machine panic; should one do so after all, its state is lost here. Then
    /// the replica is opened again from its own snapshot and log, and applies the entry part by part: what panics is
    /// undone and halts its hierarchy, on every replica alike.
    fn attempt(
        &mut self,
        entry: &CommittedEntry,
        decoded: &Entry<'_>,
    ) -> Result<Result<apply::EntryResult, command::Halt>, Halt> {
        let (id, index, resources) = (self.id, entry.position.index, self.parts.resources.clone());
        let (state, catalogues) = (&mut self.state, resources.catalogues.as_ref());
        let (is_careful, version) = (resources.rebuild_queue.has_panicked(id, index), state.machine());
        let attempt = catch_unwind(AssertUnwindSafe(|| match is_careful {
            true => state.apply_carefully(index, &entry.bytes, catalogues),
            false => {
                if resources.injected_bug == Some(InjectedBug::MachinePanics) {
                    injected_bug::panic_once(&entry.bytes);
                }
                state.apply_decoded(index, decoded, catalogues).map(|applied| (applied, Vec::new()))
            }
        }));
        let Ok(attempt) = attempt else {
            self.state = State::new(id).supporting(resources.machine);
            let remedy = match resources.rebuild_queue.panicked(id, index) {
                true => "the replica restarts from its snapshot and log",
                false => "keep the data directory and report this bug",
            };
            return Err(Halt::new(format!("an internal error interrupted log entry {index} of shard {id}; {remedy}")));
        };
        for UndonePart { roots, panic } in attempt.iter().flat_map(|(_, undone)| undone) {
            tracing::error!(shard = %id, index, ?roots, panic, "an internal error halted these hierarchies");
        }
        if is_careful || self.state.machine() != version {
            self.note_halted();
        }
        Ok(attempt.map(|(applied, _)| applied))
    }

    /// Publishes the machine version, the holds and the halted hierarchies, which a new version resumes.
    fn note_halted(&mut self) {
        self.parts.machine_version.store(self.state.machine(), Ordering::Relaxed);
        *self.parts.holds.lock() = self.state.holds();
        let halted = self.state.view().halted();
        *self.parts.halted.lock() = halted.into_iter().map(|(_, root, index)| (root, index)).collect();
    }

    /// Before bills are recorded, this replica's own folds must have given the same and be on disk; one that differs
    /// stops rather than record what it cannot answer for. Before slots are taken in, their bills must be here.
    ///
    /// `cut` is what entries before it cut, and nobody folds yet: all of that is folded together. One by one, each
    /// would cost a flush, and a replica that reads the log of a month's end would be as slow as the disk is at that.
    async fn prepare(&mut self, commands: &[Command], cut: &mut NewCuts) -> Result<(), Halt> {
        for command in commands {
            match *command {
                // Read again after a start: it was compared then.
                Command::Billed { ref roots, .. } if self.parts.folds.are_recorded(roots).await => (),
                Command::Billed { slot, ref roots } => {
                    self.begin_folds(std::mem::take(cut));
                    let view = self.read(Some(&[slot])).view;
                    self.parts.folds.compare(&view, roots).await.map_err(|doubt| self.doubt(doubt))?;
                }
                Command::BilledPlain { slot, cycle, cut: index, ref bills } => {
                    if self.parts.plain_folds.are_recorded(slot, (cycle, index), bills).await {
                        continue;
                    }
                    self.begin_folds(std::mem::take(cut));
                    let view = self.read(Some(&[slot])).view;
                    let compared = self.parts.plain_folds.compare_with_corrections(&view, slot, (cycle, index), bills);
                    if !self.parts.folds.holding_up(compared).await.map_err(|doubt| self.doubt(doubt))? {
                        // A new search fetches the bodies that this replica lacks.
                        self.parts.completeness.replaced();
                    }
                }
                Command::FinishMigration { id, epoch: Some(_), .. } => self.wait_for_contents(id).await,
                _ => (),
            }
        }
        Ok(())
    }

    /// What a majority agreed on is not so here: the replica stops, and is rebuilt where that is for its state.
    fn doubt(&self, doubt: Doubt) -> Halt {
        match doubt {
            Doubt::Failed(reason) => Halt::new(reason),
            Doubt::Differs(reason) => {
                let resources = &self.parts.resources;
                self.parts.registry.withdraw(self.id);
                resources.counts.differences.inc();
                let corrupt = CorruptReplica {
                    shard: self.id,
                    wrong: Corruption::State,
                    reason: reason.clone(),
                    sources: Vec::new(),
                };
                resources.rebuild_queue.add(corrupt);
                Halt::new(reason)
            }
        }
    }

    /// Compiles the catalogue under `hash`, from this node's disk or a peer's. An entry that names it is never skipped:
    /// the group waits here, and says so.
    async fn wait_for_blob(&self, hash: &Hash) {
        let mut told: Option<Instant> = None;
        loop {
            match blobs::catalogue(&self.parts.resources, hash).await {
                Ok(()) => return,
                Err(reason) => {
                    if told.is_none_or(|told| told.elapsed() >= TELL_INTERVAL) {
                        told = Some(Instant::now());
                        let (name, resources) = (hex(hash), &self.parts.resources);
                        tracing::warn!(shard = %self.id, hash = name, reason, "a log entry is waiting for a catalogue");
                        // Told as the reason while the shard is opened.
                        let next = if resources.meta.state().nodes().count() == 1 { "; restore a backup" } else { "" };
                        self.parts.registry.report_wait(self.id, format!("waiting for a catalogue: {reason}{next}"));
                    }
                    tokio::time::sleep(BLOB_RETRY).await;
                }
            }
        }
    }

    /// Waits until the bills of slots that have come are here, but for those that are lost on every node.
    async fn wait_for_contents(&self, id: u64) {
        let Some(view) = self.state.arrived(id).map(Arc::new) else { return };
        loop {
            match contents::ensure_named(&self.parts.resources, &view).await {
                Ok(true) => return,
                // A new search counts what is lost.
                Ok(false) => return self.parts.completeness.replaced(),
                Err(reason) => {
                    tracing::warn!(shard = %self.id, slot_move = id, reason, "moved slots are waiting for their bills")
                }
            }
            tokio::time::sleep(BLOB_RETRY).await;
        }
    }

    fn act(&mut self, effect: Effect, cut: &mut NewCuts) {
        if !matches!(effect, Effect::BooksChanged | Effect::ContentMade { .. } | Effect::TopUpInvoiced) {
            self.parts.wake.notify_one();
        }
        match effect {
            Effect::CycleCut { slot, root, cycle } => cut.roots.push((slot, root, cycle)),
            Effect::PlainCut { slot } => cut.plain.push(slot),
            Effect::PlainBilled { slot } => self.parts.plain_folds.forget(slot),
            Effect::CycleBilled { root, cycle } => {
                self.parts.folds.forget(&root, cycle);
                self.parts.unbillable.lock().remove(&(root, cycle));
            }
            Effect::CycleUnbillable { root, cycle, reason } => {
                self.parts.folds.forget(&root, cycle);
                self.parts.unbillable.lock().insert((root, cycle), reason);
            }
            Effect::ContentMade { slot, cycle, hash, bytes } => {
                let id = ContentId { cycle, slot, hash };
                self.parts.resources.bills.enqueue(id, bytes.into());
                if id.is_id_run() {
                    self.tell_watchers(id);
                }
                content_writer::write_soon(&self.parts.resources);
            }
            Effect::TopUpInvoiced => {
                let leads = self.parts.registry.group(self.id).is_some_and(|group| group.leads());
                self.parts.resources.counts.bills.inc_by(leads.into());
            }
            Effect::SlotsVerified { id } => {
                // Ahead of the decision, so that nothing waits for them then.
                if let Some(view) = self.state.arrived(id) {
                    let resources = self.parts.resources.clone();
                    task::spawn(async move { contents::ensure_named(&resources, &Arc::new(view)).await });
                }
            }
            Effect::BooksChanged => self.parts.resources.books_wake.notify_one(),
            Effect::ProducerFenced => self.parts.epochs.store(Arc::new(self.state.epochs().clone())),
            Effect::CatalogueActivated { .. } | Effect::AccountLeft => (),
            Effect::Digest { .. } => {
                let read = self.read(None);
                self.parts.checks.begin(read.view, read.position.index);
            }
        }
    }

    fn tell_watchers(&self, id: ContentId) {
        self.parts.id_run_watchers.lock().retain(|watcher| watcher.send(id).is_ok());
    }

    fn read(&mut self, slots: Option<&[Slot]>) -> Read {
        let view = match slots {
            Some(slots) => self.state.view_of_slots(slots),
            None => self.state.view(),
        };
        Read { view: Arc::new(view), position: self.position }
    }

    /// On a worker: a large state takes a second, in which this thread serves others.
    async fn restore(&mut self, source: Box<dyn ChunkSource>) -> Result<(), Halt> {
        let resources = &self.parts.resources;
        let newest = resources.machine;
        let restored = workers::run(resources.workers.as_ref(), move || restored(newest, source)).await;
        self.state = restored.map_err(|lost| Halt::new(format!("the snapshot cannot be restored: {lost}")))??;
        self.parts.epochs.store(Arc::new(self.state.epochs().clone()));
        self.parts.completeness.replaced();
        self.note_halted();
        let view = self.state.view();
        view.id_run_contents().for_each(|id| self.tell_watchers(id));
        let unbillable = view.unbillable().into_iter();
        *self.parts.unbillable.lock() = unbillable.map(|(root, cycle, reason)| ((root, cycle), reason)).collect();

        // Readers and drivers need the catalogues at once, and the next entry may be hours away.
        blobs::catalogues_of(&self.parts.resources, &view).await;
        self.state.load(self.parts.resources.catalogues.as_ref()).ok();
        Ok(())
    }
}

/// Whether an entry of so many bytes may take milliseconds, in which other shards should be served.
fn takes_long(commands: &[Command], bytes: usize) -> bool {
    use Command::{Billed, Compact, CutDue, CutPlain, StoreCycle};
    let is_of_many = |command: &Command| {
        matches!(command, CutDue { .. } | CutPlain { .. } | Billed { .. } | StoreCycle { .. } | Compact { .. })
    };
    commands.iter().any(|command| bytes >= LONG_ENTRY_BYTES || is_of_many(command))
}

/// The state that a snapshot holds, for a program that supports versions of the machine up to `newest`.
pub fn restored(newest: u32, mut source: Box<dyn ChunkSource>) -> Result<State, Halt> {
    let mut failed: Option<io::Error> = None;
    let parts = std::iter::from_fn(|| match source.next() {
        Ok(part) => part.map(|(section, bytes)| (section, bytes.to_vec())),
        Err(error) => {
            failed = Some(error);
            None
        }
    });
    let restored = State::restore_supporting(newest, parts);
    if let Some(error) = failed {
        return Err(Halt::new(format!("the snapshot cannot be read: {error}")));
    }
    restored.map_err(|error| Halt::new(format!("the snapshot cannot be restored: {error}")))
}

/// Starts the actor of a shard, with an empty state, linked to `supervisor`.
pub async fn start(
    id: ShardId,
    resources: &Arc<Resources>,
    registry: Arc<dyn ReplicaRegistry>,
    supervisor: ActorCell,
) -> Result<(ActorRef<Message>, Parts), ActorProcessingErr> {
    let wake = Arc::default();
    let folds = Folds::new(id, resources, &wake);
    let completeness = Arc::<Completeness>::default();
    let checks = ConsistencyCheck::new(id, resources, registry.clone(), completeness.clone());
    let mut parts = Parts {
        plain_folds: Arc::new(PlainFolds::new(id, resources, &wake)),
        resources: resources.clone(),
        actor: None,
        folds,
        checks,
        completeness,
        registry,
        waiting_bills: Arc::default(),
        wake,
        begun: Arc::default(),
        has_id_runs: Arc::default(),
        id_run_watchers: Arc::default(),
        epochs: Arc::default(),
        limits: Arc::default(),
        telling: Arc::new(std::array::from_fn(|_| tokio::sync::Mutex::default())),
        halted: Arc::default(),
        holds: Arc::default(),
        machine_version: Arc::new(AtomicU32::new(FIRST_MACHINE)),
        unbillable: Arc::default(),
    };
    let (actor, _) = Actor::spawn_linked(None, ShardActor, (id, parts.clone()), supervisor).await?;
    parts.actor = Some(actor.clone());
    Ok((actor, parts))
}

/// The actor as a machine of replication.
pub fn machine(actor: &ActorRef<Message>, bills: &Arc<WriteBehind>) -> Box<dyn Machine> {
    Box::new(ShardMachine { actor: actor.clone(), bills: bills.clone(), work_time: Duration::ZERO })
}

struct ShardMachine {
    actor: ActorRef<Message>,
    bills: Arc<WriteBehind>,
    work_time: Duration,
}

impl ShardMachine {
    async fn ask<T>(&self, message: impl FnOnce(oneshot::Sender<T>) -> Message) -> Result<T, Halt> {
        let gone = || Halt::new("the shard's state machine has stopped");
        let (reply, answer) = oneshot::channel();
        self.actor.send_message(message(reply)).map_err(|_| gone())?;
        answer.await.map_err(|_| gone())
    }
}

impl Machine for ShardMachine {
    fn apply(&mut self, entries: Vec<CommittedEntry>) -> BoxFuture<'_, Result<Vec<Bytes>, Halt>> {
        Box::pin(async move {
            let (outcomes, work_time) = self.ask(|reply| Message::TimedApply { entries, reply }).await?;
            self.work_time = work_time;
            outcomes
        })
    }

    fn work_time(&self) -> Option<Duration> {
        Some(self.work_time)
    }

    fn freeze(&mut self) -> BoxFuture<'_, Result<Box<dyn Frozen>, Halt>> {
        Box::pin(async move {
            let read = self.ask(|reply| Message::View { slots: None, reply }).await?;
            let frozen: Box<dyn Frozen> = Box::new(FrozenShard { view: read.view, bills: self.bills.clone() });
            Ok(frozen)
        })
    }

    fn restore(&mut self, source: Box<dyn ChunkSource>) -> BoxFuture<'_, Result<(), Halt>> {
        Box::pin(async move { self.ask(|reply| Message::Restore { source, reply }).await? })
    }
}

struct FrozenShard {
    view: Arc<View>,
    bills: Arc<WriteBehind>,
}

impl Frozen for FrozenShard {
    fn write(self: Box<Self>, sink: &mut dyn ChunkSink) -> io::Result<()> {
        // After this snapshot the log no longer makes the pages that it names.
        self.bills.write_queue()?;
        let mut result = Ok(());
        Arc::unwrap_or_clone(self.view).write(&mut |section, bytes| {
            if result.is_ok() {
                result = sink.put(section, bytes);
            }
        });
        result
    }
}

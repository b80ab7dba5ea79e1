//! A shard on this node, through which the rest of it proposes and reads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, ShardId, Slot};
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::rules::is_served;
use reckoner_core::base::time::{CycleId, HOUR, Timestamp};
use reckoner_core::content::ContentId;
use reckoner_core::placement::slot_of;
use reckoner_raft::error::Error;
use reckoner_raft::group::{AppliedProposal, Group, Role, Status};
use reckoner_raft::machine::Position;
use reckoner_runtime::workers;
use reckoner_shard::machine::admissible::{self, Proposer};
use reckoner_shard::machine::command::{COMMANDS_MAX, Command, CommandOutcome, Outcome, UsageNotes};
use reckoner_shard::machine::encoding::codec;
use reckoner_shard::machine::limits::Limit;
use reckoner_shard::machine::metering::producers::epochs::TOLD_FOR;
use reckoner_shard::machine::state::{PendingCatalogue, State};
use reckoner_shard::machine::totals::Totals;
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::timeout;

use super::actor::{DueNow, DueQuestion, Message, Parts, Read, TURNS};
use super::bills_due::BillsWaiting;
use super::completeness::Completeness;
use super::consistency_check::ConsistencyCheck;
use super::folds::Folds;
use super::plain_folds::PlainFolds;
use crate::peers::cluster_time::TimeReading;
use crate::peers::{blobs, clock_sync};

/// How long a proposal may take: a few elections. After it the outcome is unknown and the sender repeats.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// An entry that cuts or bills so many customers takes about a millisecond, and waits for its turn.
const LONG_ENTRY_CUSTOMERS: usize = 64;

/// A shard on this node. Clones are the same shard.
#[derive(Clone)]
pub struct Shard {
    id: ShardId,
    group: Group,
    /// The group's status as it was last published: asked for with every batch, so it must cost nothing.
    status: watch::Receiver<Status>,
    pub(super) parts: Arc<Parts>,
    /// The last stamp that was given here, so that a clock that goes back does not show in the log.
    stamped: Arc<AtomicI64>,
}

impl Shard {
    pub fn new(id: ShardId, group: Group, parts: Parts) -> Self {
        Self { id, status: group.watch(), group, parts: parts.into(), stamped: Arc::new(AtomicI64::new(i64::MIN)) }
    }

    pub fn id(&self) -> ShardId {
        self.id
    }

    pub fn group(&self) -> &Group {
        &self.group
    }

    /// What this replica folds for cycles that are cut.
    pub fn folds(&self) -> &Folds {
        &self.parts.folds
    }

    pub fn plain_folds(&self) -> &PlainFolds {
        &self.parts.plain_folds
    }

    /// What its leader has to do.
    pub async fn due(&self, question: DueQuestion) -> Result<DueNow, Error> {
        self.ask(|reply| Message::Due { question, reply }).await
    }

    /// What of the bills and archives that the state names is missing on this disk.
    pub fn completeness(&self) -> &Arc<Completeness> {
        &self.parts.completeness
    }

    /// What the leader here still has to bill.
    pub fn waiting_bills(&self) -> &Arc<ArcSwap<BillsWaiting>> {
        &self.parts.waiting_bills
    }

    /// Whether this replica is equal to the others.
    pub fn checks(&self) -> &ConsistencyCheck {
        &self.parts.checks
    }

    /// Told when a cycle took a step here.
    pub fn wake(&self) -> &Arc<Notify> {
        &self.parts.wake
    }

    /// Whether the shard was seen here to know its slots; before it refuses everything.
    pub fn has_begun(&self) -> bool {
        self.parts.begun.load(Ordering::Relaxed)
    }

    /// Hierarchies that an error of the program halted, with the entries at which it did.
    pub fn halted(&self) -> Vec<(AccountId, u64)> {
        self.parts.halted.lock().clone()
    }

    /// The machine version that this replica has applied.
    pub fn machine_version(&self) -> u32 {
        self.parts.machine_version.load(Ordering::Relaxed)
    }

    /// Whether that version is new enough for usage and commands. A test's imitation of an old release serves its own.
    pub fn is_served(&self) -> bool {
        let version = self.machine_version();
        is_served(version) || version == self.parts.resources.machine
    }

    /// The catalogue versions that are held here, by hash.
    pub fn holds(&self) -> Arc<BTreeMap<Hash, PendingCatalogue>> {
        self.parts.holds.lock().clone()
    }

    /// Whether this replica has been seen to have record ids on disk. It is a hint: applying a batch checks it.
    pub fn has_id_runs(&self) -> bool {
        self.parts.has_id_runs.load(Ordering::Relaxed)
    }

    /// Receives the runs of record ids and the blocks of records that this replica gains from now on.
    pub fn watch_id_run_contents(&self) -> mpsc::UnboundedReceiver<ContentId> {
        let ((sender, receiver), mut watchers) = (mpsc::unbounded_channel(), self.parts.id_run_watchers.lock());
        watchers.retain(|watcher| !watcher.is_closed());
        watchers.push(sender);
        receiver
    }

    /// Cycles whose bills could not be made, with the reasons.
    pub fn unbillable(&self) -> BTreeMap<(AccountId, CycleId), String> {
        self.parts.unbillable.lock().clone()
    }

    /// Remembers that the shard knows its slots.
    pub fn note_begun(&self) {
        self.parts.begun.store(true, Ordering::Relaxed);
    }

    /// Whether the machine knows what to make of a writer: its epoch is the latest, or a later one was opened. What it
    /// was told some time ago is told again, before it forgets.
    pub fn knows_writer(&self, producer: &str, epoch: u64) -> bool {
        self.was_told_within(TOLD_FOR / 2, producer, epoch)
    }

    /// Whether the machine still counts a writer, though it is time to tell it again.
    pub fn counts_writer(&self, producer: &str, epoch: u64) -> bool {
        self.was_told_within(TOLD_FOR - HOUR, producer, epoch)
    }

    fn was_told_within(&self, time: i64, producer: &str, epoch: u64) -> bool {
        // A replica that gave no stamp yet does not know what the machine has forgotten meanwhile.
        let now = Timestamp(self.stamped.load(Ordering::Relaxed));
        let told = self.parts.epochs.load().get(producer, now).filter(|_| now.0 > i64::MIN);
        told.is_some_and(|told| epoch < told.epoch || epoch == told.epoch && now.0.saturating_sub(told.at.0) < time)
    }

    /// How much of the machine's limits is used, as of some entries ago.
    pub fn limits(&self) -> Arc<Vec<Limit>> {
        self.parts.limits.load_full()
    }

    /// Held while the machine is told of a writer, so that its batches keep their order and ask once. A home that does
    /// not answer holds up few others.
    pub fn telling(&self, producer: &str) -> &tokio::sync::Mutex<()> {
        &self.parts.telling[usize::from(slot_of(producer).0) % TURNS]
    }

    pub fn leads(&self) -> bool {
        self.status.borrow().role == Role::Leader
    }

    /// Who leads, with the address.
    pub fn leader(&self) -> Option<(u64, String)> {
        self.status.borrow().leader.as_ref().map(|(node, address)| (node.0, address.clone()))
    }

    /// Who leads once this replica, which took no proposal, knows it: after a leadership transfer, an election, or a
    /// moment in which it was not sure that it leads itself, as when it begins to. `None` where that is not known
    /// within
    /// `patience`, or the node stops.
    pub async fn next_leader(&self, patience: Duration) -> Option<(u64, String)> {
        let (resources, mut status) = (&self.parts.resources, self.status.clone());
        let begun = status.borrow().clone();
        // During a transfer, this node is still named as the leader, in the term that ends.
        let is_known = |now: &Status| {
            let leader = now.leader.as_ref().map(|(node, _)| node.0);
            leader.is_some_and(|leader| leader != resources.node || now.term > begun.term || begun.leader.is_none())
        };
        tokio::select! {
            biased;
            known = timeout(patience, status.wait_for(is_known)) => {
                known.ok()?.ok()?.leader.as_ref().map(|(node, address)| (node.0, address.clone()))
            }
            Ok(_) = self.group.read_barrier(patience) => self.leader(),
            () = resources.stopping.cancelled() => None,
        }
    }

    /// Proposes a batch of usage as it came. Only the leader can.
    pub async fn push(&self, batch: &[u8]) -> Result<AppliedProposal, Error> {
        let entry =
            codec::encode_usage_entry(self.usage_stamp().await?, self.parts.resources.draws.generation(), batch);
        self.group.propose(entry.into(), PROPOSE_TIMEOUT).await
    }

    /// The same with the leader's notes.
    pub async fn push_noted(&self, notes: &UsageNotes, batch: &[u8]) -> Result<AppliedProposal, Error> {
        let (stamp, generation) = (self.usage_stamp().await?, self.parts.resources.draws.generation());
        let entry = codec::encode_noted_usage_entry(stamp, generation, notes, batch);
        self.group.propose(entry.into(), PROPOSE_TIMEOUT).await
    }

    /// Nothing is proposed under the rules of a release before 0.3.0, except the upgrade.
    fn check_served(&self) -> Result<(), Error> {
        if self.leads() && !self.is_served() {
            let reason = format!("shard {} is still being set up or upgraded; try again", self.id());
            return Err(Error::Unavailable { reason });
        }
        Ok(())
    }

    async fn usage_stamp(&self) -> Result<Timestamp, Error> {
        self.check_served()?;
        let reading = match self.reading() {
            // A clock jumped: usage waits no longer than it takes to ask.
            None if self.leads() => self.reading_closely().await,
            reading => reading,
        };
        self.stamp(reading)
    }

    /// Proposes commands under this node's stamp. Where they may not enter the log, the answer is why.
    pub async fn propose(&self, commands: &[Command], proposer: Proposer) -> Result<AppliedProposal, Error> {
        if self.leads()
            && let Err(refusal) = self.check_admissible(commands, proposer).await?
        {
            let outcomes = vec![CommandOutcome::Refused(refusal); commands.len().min(COMMANDS_MAX)];
            let position = self.group.status().applied.unwrap_or_default();
            return Ok(AppliedProposal {
                outcome: codec::encode_outcome(&Outcome::Commands(outcomes)).into(),
                position,
            });
        }
        match commands.iter().map(customers_closed).sum() {
            ..LONG_ENTRY_CUSTOMERS => self.stamp_and_propose(commands).await,
            _ => self.parts.resources.entry_turns.take(self.stamp_and_propose(commands)).await,
        }
    }

    async fn stamp_and_propose(&self, commands: &[Command]) -> Result<AppliedProposal, Error> {
        let reading = self.reading_closely().await;
        let cuts = commands
            .iter()
            .any(|command| matches!(command, Command::CutDue { .. } | Command::Cut { .. } | Command::CutPlain { .. }));
        if let Some(reason) = reading.as_ref().filter(|_| cuts).and_then(TimeReading::doubt) {
            return Err(Error::Unavailable { reason });
        }
        let entry = codec::encode_commands(self.stamp(reading)?, self.parts.resources.draws.generation(), commands);
        self.group.propose(entry.into(), PROPOSE_TIMEOUT).await
    }

    /// Whether every replica can answer these commands at once; what takes longer is done here, before they enter the
    /// log.
    async fn check_admissible(&self, commands: &[Command], proposer: Proposer) -> Result<Result<(), Refusal>, Error> {
        let resources = &self.parts.resources;
        if let Err(refusal) = admissible::check(commands, proposer, resources.machine) {
            return Ok(Err(refusal));
        }

        if !commands.iter().any(|command| matches!(command, Command::UpgradeStateMachine { .. })) {
            self.check_served()?;
        }

        // An entry that names a catalogue waits until it is compiled here: it must be one that can be had.
        for command in commands {
            let Command::ActivateCatalogue { name, hash, .. } = command else { continue };
            let is_registered = resources.meta.state().catalogues().iter().any(|row| row.hash[..] == hash[..]);
            let known = match is_registered {
                true => blobs::catalogue(resources, hash).await,
                false => Err("this node has no record that the catalogue is registered".to_owned()),
            };
            known.map_err(|why| Error::Unavailable { reason: format!("catalogue {name}: {why}") })?;
        }

        // Clauses are compared with each other and with the price list, as all that was acknowledged before has left
        // them.
        if !commands.iter().any(|command| {
            matches!(
                command.unconditional(),
                Command::PutContract { .. } | Command::BackdateContract { .. } | Command::AmendContract { .. }
            )
        }) {
            return Ok(Ok(()));
        }
        self.group.read_barrier(PROPOSE_TIMEOUT).await?;
        let view = self.view(None).await?.view;
        let (commands, catalogues) = (commands.to_vec(), resources.catalogues.clone());
        let check = move || view.check_contracts(&commands, catalogues.as_ref());
        let checked = workers::run(resources.workers.as_ref(), check).await;
        checked.map_err(|lost| Error::Unavailable { reason: lost.to_string() })
    }

    /// Proposes commands and reads what came of each. Only the leader can.
    pub async fn command(&self, commands: &[Command]) -> Result<(Vec<CommandOutcome>, Position), Error> {
        self.command_as(commands, Proposer::Leader).await
    }

    pub(super) async fn command_once(
        &self,
        commands: &[Command],
        proposer: Proposer,
    ) -> Result<(Vec<CommandOutcome>, Position), Error> {
        let applied = self.propose(commands, proposer).await?;
        Ok((outcomes_of(&applied.outcome)?, applied.position))
    }

    /// A view at the last entry applied here, however old that is: of one slot, which is cheap, or of all.
    pub async fn view(&self, slot: Option<Slot>) -> Result<Read, Error> {
        self.ask(|reply| Message::View { slots: slot.map(|slot| vec![slot]), reply }).await
    }

    /// The same of some slots.
    pub async fn view_of_slots(&self, slots: Vec<Slot>) -> Result<Read, Error> {
        self.ask(|reply| Message::View { slots: Some(slots), reply }).await
    }

    /// Answers a question from the state as it is here. The shard waits meanwhile.
    pub async fn inspect<T: Send + 'static>(
        &self,
        look: impl FnOnce(&State) -> T + Send + 'static,
    ) -> Result<T, Error> {
        self.ask(|reply| Message::Inspect(Box::new(move |state| drop(reply.send(look(state)))))).await
    }

    /// The same for a caller that also takes views. It must not change the replicated state.
    pub async fn inspect_with_views<T: Send + 'static>(
        &self,
        look: impl FnOnce(&mut State) -> T + Send + 'static,
    ) -> Result<T, Error> {
        self.ask(|reply| Message::InspectWithViews(Box::new(move |state| drop(reply.send(look(state)))))).await
    }

    /// What this replica holds in memory.
    pub async fn totals(&self) -> Result<Totals, Error> {
        self.ask(|reply| Message::Totals { reply }).await
    }

    /// The hash of this replica's state, with the entry that it contains.
    pub async fn hash(&self) -> Result<(Position, Hash), Error> {
        self.ask(|reply| Message::Hash { reply }).await
    }

    async fn ask<T>(&self, message: impl FnOnce(oneshot::Sender<T>) -> Message) -> Result<T, Error> {
        let gone = || Error::Stopped { reason: "the shard's state machine has stopped".to_owned() };
        let actor = self.parts.actor.as_ref().ok_or_else(gone)?;
        let (reply, answer) = oneshot::channel();
        actor.send_message(message(reply)).map_err(|_| gone())?;
        answer.await.map_err(|_| gone())
    }

    /// Who votes here.
    pub fn voters(&self) -> BTreeSet<u64> {
        let mut voters = BTreeSet::new();
        self.add_voters(&mut voters);
        voters
    }

    pub(crate) fn add_voters(&self, voters: &mut BTreeSet<u64>) {
        voters.extend(self.status.borrow().voters.iter().map(|node| node.0));
    }

    /// The time by the clocks of those who vote; `None` while those of no majority are known.
    pub fn reading(&self) -> Option<TimeReading> {
        clock_sync::read(&self.parts.resources, &self.voters())
    }

    /// The same, asking the others again where this node's clock is in doubt.
    pub async fn reading_closely(&self) -> Option<TimeReading> {
        clock_sync::read_closely(&self.parts.resources, &self.voters()).await
    }

    /// max(last stamp, median of the clocks). The machine takes the maximum with the log's last stamp as well, so a new
    /// leader with a slow clock cannot turn time back. Only a leader's stamp goes anywhere.
    fn stamp(&self, reading: Option<TimeReading>) -> Result<Timestamp, Error> {
        let now = match reading {
            Some(reading) => reading.now.0,
            None if !self.leads() => i64::MIN,
            None => {
                let reason = "this node has not yet read the clocks of a majority of the shard's nodes".to_owned();
                return Err(Error::Unavailable { reason });
            }
        };
        Ok(Timestamp(self.stamped.fetch_max(now, Ordering::SeqCst).max(now)))
    }
}

/// Reads the answer to commands.
pub fn outcomes_of(outcome: &[u8]) -> Result<Vec<CommandOutcome>, Error> {
    let unreadable = |why: String| Error::Unknown { reason: format!("the shard's response cannot be read: {why}") };
    match codec::decode_outcome(outcome).map_err(|error| unreadable(error.to_string()))? {
        Outcome::Commands(outcomes) => Ok(outcomes),
        Outcome::Usage(_) => Err(unreadable("expected command results, but got ingest results".to_owned())),
    }
}

/// How many customers a command cuts or bills. A slot counts as many.
fn customers_closed(command: &Command) -> usize {
    match command {
        Command::CutDue { cuts, .. } => cuts.len(),
        Command::Cut { .. } => 1,
        Command::Billed { roots, .. } => roots.len(),
        Command::BilledPlain { bills, .. } => bills.len(),
        Command::CutPlain { .. } | Command::StoreCycle { .. } => LONG_ENTRY_CUSTOMERS,
        _ => 0,
    }
}

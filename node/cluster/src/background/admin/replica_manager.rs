//! The replica manager: an actor that keeps open exactly the groups that the shard map gives this node. A replica that
//! halted stays closed: opening it again would only meet the same doubt. One whose state is wrong or lost is rebuilt
//! ([`super::rebuild`]) and opened again; one that lost it to a panic of the machine goes on from its own
//! snapshot and log. What a shard does is in [`crate::replica`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::join_all;
use ractor::{Actor, ActorCell, ActorId, ActorProcessingErr, ActorRef, SupervisionEvent};
use reckoner_core::base::id::ShardId;
use reckoner_raft::error::Error;
use reckoner_raft::group::Role;
use reckoner_raft::types::{GroupId, NodeId};
use reckoner_sdk::task;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{backfill, rebuild};
use crate::background::invoicing::cycle_clock::CycleClock;
use crate::background::reconciler::Reconciler;
use crate::metadata::group::GROUP as META;
use crate::metadata::state::MetaState;
use crate::peers::calls;
use crate::peers::rebuild_queue::{CorruptReplica, Corruption};
use crate::replica::actor;
use crate::replica::shard::Shard;
use crate::routing::context::Context;

/// How often the groups are compared with the map when nothing changed: an open that failed is tried again.
const RECONCILE_INTERVAL: Duration = Duration::from_secs(2);

/// How long a leadership transfer may take at a stop; elections do it otherwise.
const LEADER_TRANSFER_TIMEOUT: Duration = Duration::from_millis(700);

/// Shards that are opened at once. Each serves as soon as it is open, so fewer at a time serve earlier; a few more than
/// processors, for some of them wait for the disk or for a peer.
const OPENING_MAX: usize = 8;

/// How long the leader of the meta group may take to say what the map is; it is asked again at the next look.
const MAP_TIMEOUT: Duration = Duration::from_secs(1);

/// What to do where the only replica of a shard is damaged.
const NO_OTHER: &str = "no other node has a replica of this shard, so restore a backup; alternatively, move the \
    folder `log` out of the data directory and run `reckoner node recover` to continue from the latest snapshots, if \
    there are any";

pub enum Message {
    /// Compare what is open with the map.
    Reconcile,
    /// A shard is open, or could not be opened.
    Opened(OpenResult),
    /// Hand leaders over and close every group.
    Stop { done: oneshot::Sender<()> },
}

/// What came of opening a shard.
pub struct OpenResult {
    id: ShardId,
    machine: ActorRef<actor::Message>,
    result: Result<Shard, Error>,
}

pub struct ReplicaManager;

pub struct OpenReplicas {
    context: Arc<Context>,
    open: BTreeMap<ShardId, Open>,
    /// On their way to be open.
    opening: BTreeSet<ShardId>,
    /// The tasks that open them, which end with the replica manager.
    tasks: JoinSet<()>,
    /// One permit for each that may be opened at once.
    room: Arc<Semaphore>,
    /// Closed because their replicas are elsewhere, and still on disk.
    leaving: BTreeSet<ShardId>,
    /// Closed until they are rebuilt, or not opened since.
    rebuilt: BTreeSet<ShardId>,
}

/// A shard with the actors that belong to it.
struct Open {
    machine: ActorRef<actor::Message>,
    clock: ActorCell,
}

impl Actor for ReplicaManager {
    type Msg = Message;
    type State = OpenReplicas;
    type Arguments = Arc<Context>;

    async fn pre_start(
        &self,
        myself: ActorRef<Message>,
        context: Arc<Context>,
    ) -> Result<OpenReplicas, ActorProcessingErr> {
        // After a failure the groups are still open under actors that went with the replica manager: begin anew.
        for group in context.host.groups().into_iter().filter(|group| group.id() != META) {
            context.shards.remove(ShardId(group.id().0));
            context.host.close(group.id()).await?;
        }
        let (mut seen, told) = (context.meta.watch(), context.clone());
        task::spawn(async move {
            loop {
                if myself.send_message(Message::Reconcile).is_err() {
                    return;
                }
                tokio::select! {
                    changed = timeout(RECONCILE_INTERVAL, seen.changed()) => {
                        if matches!(changed, Ok(Err(_))) {
                            return;
                        }
                    }
                    () = told.rebuild_queue.told() => (),
                }
            }
        });
        Ok(OpenReplicas {
            context,
            open: BTreeMap::new(),
            opening: BTreeSet::new(),
            tasks: JoinSet::new(),
            room: Arc::new(Semaphore::new(OPENING_MAX)),
            leaving: BTreeSet::new(),
            rebuilt: BTreeSet::new(),
        })
    }

    async fn handle(
        &self,
        myself: ActorRef<Message>,
        message: Message,
        replicas: &mut OpenReplicas,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Reconcile => replicas.reconcile(&myself).await,
            Message::Opened(opened) => replicas.opened(opened, &myself).await,
            Message::Stop { done } => {
                replicas.stop().await;
                // The asker may have run out of patience.
                let _ = done.send(());
                myself.stop(None);
                Ok(())
            }
        }
    }

    async fn handle_supervisor_evt(
        &self,
        myself: ActorRef<Message>,
        event: SupervisionEvent,
        replicas: &mut OpenReplicas,
    ) -> Result<(), ActorProcessingErr> {
        match event {
            SupervisionEvent::ActorFailed(who, error) => {
                replicas.failed(&myself, who.get_id(), &error.to_string()).await
            }
            _ => Ok(()),
        }
    }
}

/// After a start on an older copy of the directory: says when no group that was here can be missing any more, which is
/// when this node knows the map of now and has opened every shard in it that it should have.
pub async fn find_lost_groups(context: Weak<Context>) {
    loop {
        tokio::time::sleep(RECONCILE_INTERVAL).await;
        let Some(context) = context.upgrade() else { return };
        if !matches!(timeout(MAP_TIMEOUT, calls::latest_map(&context)).await, Ok(Ok(()))) {
            continue;
        }
        let state = context.meta.state();
        let mut own = state.replicas().iter().filter(|row| row.is_on(context.node));
        if state.is_founded() && own.all(|row| context.shards.get(ShardId(row.shard)).is_some()) {
            return context.host.knows_its_groups();
        }
    }
}

/// Whether a shard has one replica: one that cannot go on has nobody to be rebuilt from, and its node stops.
fn is_alone(state: &MetaState, shard: ShardId) -> bool {
    state.replicas().iter().any(|row| row.shard == shard.0 && row.nodes.len() == 1)
}

impl OpenReplicas {
    async fn reconcile(&mut self, myself: &ActorRef<Message>) -> Result<(), ActorProcessingErr> {
        let state = self.context.meta.state();
        let others = state.nodes().filter(|node| node.id != self.context.node);
        let others: BTreeMap<_, _> = others.map(|node| (NodeId(node.id), node.address.clone())).collect();
        // A meta group that is only starting names nobody.
        if !others.is_empty() {
            self.context.host.meet(others);
        }

        self.close_lost().await;
        self.give_up_failed(&state);

        // Founders bring a new group into being, and whoever comes later is added by its leader.
        let desired: BTreeMap<ShardId, Option<BTreeMap<NodeId, String>>> = state
            .replicas()
            .iter()
            .filter(|row| row.is_on(self.context.node))
            .map(|row| {
                let member = |id: &u64| (NodeId(*id), state.address(*id).unwrap_or_default().to_owned());
                let founders = row.current.is_empty().then(|| row.nodes.iter().map(member).collect());
                (ShardId(row.shard), founders)
            })
            .collect();

        // Replicas that the map no longer gives this node are closed and marked for removal.
        let surplus: Vec<ShardId> = self.open.keys().filter(|shard| !desired.contains_key(shard)).copied().collect();
        for shard in surplus {
            tracing::info!(%shard, "the shard's replicas have moved to other nodes; removing the local replica");
            self.close(shard).await;
            self.leaving.insert(shard);
        }
        self.rebuild().await;
        let rebuild_queue = &self.context.rebuild_queue;
        let is_left = |shard: &ShardId| !desired.contains_key(shard) && !rebuild_queue.is_running(*shard);
        self.leaving.extend(self.rebuilt.extract_if(.., is_left));
        self.leaving.retain(|shard| !desired.contains_key(shard));

        // Missing replicas are opened, unless they are already opening or being rebuilt.
        let is_missing =
            |id: &ShardId| !self.open.contains_key(id) && !self.opening.contains(id) && !rebuild_queue.is_running(*id);
        let missing: Vec<_> = desired.into_iter().filter(|(shard, _)| is_missing(shard)).collect();
        for (shard, founders) in missing {
            self.begin_to_open(shard, founders, myself).await?;
        }
        self.forget_left().await;
        Ok(())
    }

    /// Opens a shard beside the others; what came of it arrives as a message.
    async fn begin_to_open(
        &mut self,
        id: ShardId,
        founders: Option<BTreeMap<NodeId, String>>,
        myself: &ActorRef<Message>,
    ) -> Result<(), ActorProcessingErr> {
        let registry = Arc::new(Arc::downgrade(&self.context.shards));
        let (machine, parts) = actor::start(id, &self.context, registry, myself.get_cell()).await?;
        // It may have panicked while it was opened the last time.
        self.context.rebuild_queue.found(id);
        self.opening.insert(id);
        let (context, room, myself) = (self.context.clone(), self.room.clone(), myself.clone());
        self.tasks.spawn(async move {
            // The semaphore is never closed.
            let _place = room.acquire_owned().await;
            let group = context.host.open(GroupId(id.0), founders, actor::machine(&machine, &context.bills)).await;
            let result = group.map(|group| Shard::new(id, group, parts));
            // Whoever stopped the replica manager closes all groups.
            let _ = myself.send_message(Message::Opened(OpenResult { id, machine, result }));
        });
        Ok(())
    }

    async fn opened(&mut self, opened: OpenResult, myself: &ActorRef<Message>) -> Result<(), ActorProcessingErr> {
        let OpenResult { id, machine, result } = opened;
        while self.tasks.try_join_next().is_some() {}
        self.opening.remove(&id);

        match result {
            // The shard starts to serve while missing bills are fetched in the background.
            Ok(shard) => {
                let clock = self.start_clock(shard.clone(), myself).await?;
                let completeness = shard.completeness().clone();
                self.context.shards.put(shard);
                task::spawn(backfill::complete(Arc::downgrade(&self.context), id, completeness));
                self.open.insert(id, Open { machine, clock });
                // What it applied while it was opened may have shown that its state is wrong.
                if self.context.rebuild_queue.is_running(id) {
                    self.close(id).await;
                } else if self.rebuilt.remove(&id) {
                    task::spawn(rebuild::check_again(self.context.clone(), id));
                }
            }

            // Damage stops the node if it holds the only replica; otherwise the replica is rebuilt from its peers.
            Err(error) => {
                tracing::error!(shard = %id, %error, "a shard cannot be opened");
                machine.stop(None);
                self.context.shards.failed(id, error.to_string());

                // What only lacks something, such as room on the disk, is tried again.
                let is_alone = is_alone(&self.context.meta.state(), id);
                if is_alone && !matches!(error, Error::Unavailable { .. }) {
                    self.context.fatal_error.raise(&format!("shard {id} cannot be opened: {error}; {NO_OTHER}"));
                }

                let wrong = match error {
                    Error::StateLost { .. } => Some(Corruption::State),
                    Error::LogDamaged { .. } => Some(Corruption::Log),
                    _ => None,
                };
                // With nobody to rebuild it from, all that is left stays for whoever recovers it.
                if let Some(wrong) = wrong.filter(|_| !is_alone) {
                    let reason =
                        format!("shard {id} cannot be opened: {error}; the replica is being rebuilt from its peers");
                    self.context.rebuild_queue.add(CorruptReplica { shard: id, wrong, reason, sources: Vec::new() });
                }
            }
        }
        Ok(())
    }

    /// Closes the replicas that lost their state to a panic; they are opened again like any that is missing.
    async fn close_lost(&mut self) {
        let lost: Vec<ShardId> =
            self.open.keys().copied().filter(|id| self.context.rebuild_queue.is_lost(*id)).collect();
        for shard in lost {
            self.close(shard).await;
            self.context.rebuild_queue.found(shard);
        }
    }

    /// Closes the replicas that must not go on, and begins to rebuild them.
    async fn rebuild(&mut self) {
        for corrupt in self.context.rebuild_queue.begin() {
            self.close(corrupt.shard).await;
            self.rebuilt.insert(corrupt.shard);
            task::spawn(rebuild::run(self.context.clone(), corrupt));
        }
    }

    /// Removes what replicas that moved away left on disk. What this node knows of the map may be old: the replica
    /// could be desired here again, and its leader count on what it once answered. It is closed by now and answers
    /// nothing more, so the map of this moment decides; where nobody tells it, the files wait.
    async fn forget_left(&mut self) {
        if self.leaving.is_empty() {
            return;
        }
        match timeout(MAP_TIMEOUT, calls::latest_map(&self.context)).await {
            Ok(Ok(())) => (),
            Ok(Err(error)) => {
                return tracing::debug!(error = %error.status(), "postponed deleting the files of moved replicas");
            }
            Err(_) => {
                return tracing::debug!(
                    "the request for the shard map timed out; the files of replicas that moved to other nodes will be \
                     deleted later"
                );
            }
        }
        let state = self.context.meta.state();
        let here: BTreeSet<ShardId> =
            state.replicas().iter().filter(|row| row.is_on(self.context.node)).map(|row| ShardId(row.shard)).collect();
        for shard in std::mem::take(&mut self.leaving).difference(&here) {
            self.forget(*shard).await;
        }
    }

    /// Rebuilds replicas that opened and failed later, such as on the first read of a damaged log entry; one that has
    /// no peers stops its node with the reason.
    fn give_up_failed(&self, state: &MetaState) {
        if let Some(reason) = self.context.meta.group().status().failure {
            let next = "restart the node to fetch the cluster metadata from the other nodes, if the cluster has \
                other nodes";
            self.context
                .fatal_error
                .raise(&format!("the cluster metadata cannot be read on this node: {reason}; {next}"));
        }
        for id in self.open.keys() {
            let Some(shard) = self.context.shards.get(*id) else { continue };
            let failure = shard.group().status().failure;
            // One that was lost meanwhile is opened again at the next look.
            let Some(reason) = failure.filter(|_| !self.context.rebuild_queue.is_lost(*id)) else { continue };
            if is_alone(state, *id) {
                self.context.fatal_error.raise(&format!("shard {id} cannot be opened: {reason}; {NO_OTHER}"));
                continue;
            }
            if let Some(damage) = shard.group().log_damage() {
                let reason =
                    format!("the log of shard {id} is damaged: {damage}; the replica is being rebuilt from its peers");
                self.context.rebuild_queue.add(CorruptReplica {
                    shard: *id,
                    wrong: Corruption::Log,
                    reason,
                    sources: Vec::new(),
                });
            }
        }
    }

    async fn start_clock(&self, shard: Shard, myself: &ActorRef<Message>) -> Result<ActorCell, ActorProcessingErr> {
        Ok(Reconciler::<CycleClock>::start((self.context.clone(), shard), myself.get_cell()).await?)
    }

    /// A cycle clock is started again; a shard's own actor takes its replica with it.
    async fn failed(
        &mut self,
        myself: &ActorRef<Message>,
        who: ActorId,
        error: &str,
    ) -> Result<(), ActorProcessingErr> {
        let clock = self.open.iter().find(|(_, open)| open.clock.get_id() == who).map(|(shard, _)| *shard);
        if let Some(id) = clock
            && let Some(shard) = self.context.shards.get(id)
        {
            tracing::error!(shard = %id, error, "the shard's billing cycle scheduler failed; restarting it");
            let clock = self.start_clock(shard, myself).await?;
            if let Some(open) = self.open.get_mut(&id) {
                open.clock = clock;
            }
            return Ok(());
        }
        if let Some((id, _)) = self.open.iter().find(|(_, open)| open.machine.get_id() == who) {
            // The group notices at its next entry; it stays closed here, and health says so.
            tracing::error!(shard = %id, error, "the shard's state machine task failed; stopping the replica");
        }
        Ok(())
    }

    async fn close(&mut self, shard: ShardId) {
        if let Some(open) = self.open.remove(&shard) {
            open.clock.stop(None);
            self.context.shards.remove(shard);
            if let Err(error) = self.context.host.close(GroupId(shard.0)).await {
                tracing::warn!(%shard, %error, "a shard did not close cleanly");
            }
            open.machine.stop(None);
        }
    }

    /// Removes what a replica that moved away left on disk. A failure leaves it there, which only costs room.
    async fn forget(&self, shard: ShardId) {
        if let Err(error) = self.context.host.forget(GroupId(shard.0)).await {
            tracing::warn!(%shard, %error, "could not delete the files of the removed replica");
        }
    }

    async fn stop(&mut self) {
        self.tasks.abort_all();
        for open in self.open.values() {
            open.clock.stop(None);
        }
        transfer_leadership(&self.context).await;
        let shards: Vec<ShardId> = self.open.keys().copied().collect();
        for shard in shards {
            self.close(shard).await;
        }
    }
}

/// Gives every group that this node leads to the follower that is furthest on, of those that answer.
pub async fn transfer_leadership(context: &Context) {
    let led = context.host.groups().into_iter().filter_map(|group| {
        let status = group.status();
        let (others, answering) = (status.voters.iter().copied().filter(|id| id.0 != context.node), group.answering());
        let furthest = others.max_by_key(|id| (answering.contains(id), status.matched.get(id).copied().flatten()))?;
        (status.role == Role::Leader).then_some((group, furthest))
    });
    join_all(led.map(|(group, to)| async move {
        if let Err(error) = group.transfer_leader(to, LEADER_TRANSFER_TIMEOUT).await {
            tracing::info!(
                group = %group.id(), %to, %error,
                "leadership transfer failed; an election will choose the next leader"
            );
        }
    }))
    .await;
}

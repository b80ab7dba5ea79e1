//! The groups of this node: open, close, find by id; and the one task that keeps their snapshots and logs in bounds.
//!
//! Which groups a node should have is not decided here. Peer calls arrive through [`Host::handle`], see `receive`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::applier::{Applier, Raft};
use crate::error::Error;
use crate::formats::Formats;
use crate::group::{Group, Inner as GroupInner, Role, Status};
use crate::incoming_snapshots::Transfers;
use crate::machine::{Machine, Workers, on_worker};
use crate::net::network::{Caller, Network};
use crate::net::transport::Transport;
use crate::pending_snapshots::PendingSnapshots;
use crate::seeds::Seeds;
use crate::store::journal::{self, Journal};
use crate::store::log::{CacheBudget, GroupLog};
use crate::store::snapshot::{SnapshotStore, StoredSnapshot};
use crate::timings::{Limits, Timings};
use crate::types::{ClusterId, GroupId, NodeId, Peer};
use crate::wire;

/// How often the host looks whether a group wants a snapshot.
const KEEPING_INTERVAL: Duration = Duration::from_secs(1);

/// A group that has no snapshot gets its first after this time.
const FIRST_SNAPSHOT: Duration = Duration::from_secs(60);

/// A snapshot that is not taken is tried at each look, and told so often.
const TELL_INTERVAL: Duration = Duration::from_secs(60);

/// What a host is made of.
pub struct HostConfig {
    /// This node. Its directory remembers the id; a node without its directory needs a new one.
    pub node: NodeId,
    /// The cluster. Peers of another one are refused.
    pub cluster: ClusterId,
    /// Heartbeats and elections.
    pub timings: Timings,
    /// What the node allows.
    pub limits: Limits,
    /// The log of all groups.
    pub journal: Arc<dyn Journal>,
    /// Snapshots of all groups.
    pub snapshots: Arc<dyn SnapshotStore>,
    /// The way to peers.
    pub transport: Arc<dyn Transport>,
    /// Where blocking work runs.
    pub workers: Arc<dyn Workers>,
    /// Seed of every random choice, for simulations; drawn from the system when absent.
    pub seed: Option<u64>,
}

/// The groups of one node. Clones are the same host.
#[derive(Clone)]
pub struct Host {
    pub(crate) inner: Arc<Inner>,
}

pub(crate) struct Inner {
    pub config: HostConfig,
    pub seeds: Arc<Seeds>,
    pub caller: Arc<Caller>,
    pub transfers: Transfers,
    /// Closed groups whose state a peer is sending.
    pub pending_snapshots: PendingSnapshots,
    /// Whether groups were here of which nothing is left, not even that they were: what this node opens for the first
    /// time may be one of them. See [`crate::doubt`].
    pub lost_groups: watch::Sender<bool>,
    /// Peers whose address is being looked at: one has several streams, which break together.
    pub suspects: Mutex<BTreeSet<NodeId>>,
    budget: Arc<CacheBudget>,
    groups: Mutex<Groups>,
    stopped: watch::Sender<bool>,
    maintenance: Mutex<Option<tokio::task::JoinHandle<()>>>,
}

#[derive(Default)]
struct Groups {
    open: BTreeMap<GroupId, Group>,
    /// Being opened or closed; no other call may touch them.
    busy: BTreeSet<GroupId>,
}

/// Frees the id of a group that is being opened or closed, also when that is given up halfway.
pub(crate) struct Busy {
    host: Host,
    group: GroupId,
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.host.inner.groups.lock().busy.remove(&self.group);
    }
}

impl Host {
    /// What this node reads and writes.
    pub fn formats(&self) -> &Formats {
        self.inner.config.journal.formats()
    }

    /// A host without groups. Opening the first one starts its maintenance task, on the runtime of that call.
    pub fn new(config: HostConfig) -> Self {
        let seed = config.seed.unwrap_or_else(rand::random);
        let caller = Arc::new(Caller {
            node: config.node,
            cluster: config.cluster,
            formats: config.journal.formats().clone(),
            transport: config.transport.clone(),
            timings: config.timings,
            workers: config.workers.clone(),
            met: Mutex::default(),
        });
        let budget = Arc::new(CacheBudget { bytes: config.limits.cache_bytes, groups: AtomicUsize::new(0) });
        Self {
            inner: Arc::new(Inner {
                config,
                seeds: Arc::new(Seeds::new(seed)),
                caller,
                transfers: Transfers::default(),
                pending_snapshots: PendingSnapshots::default(),
                lost_groups: watch::Sender::new(false),
                suspects: Mutex::default(),
                budget,
                groups: Mutex::default(),
                stopped: watch::Sender::new(false),
                maintenance: Mutex::new(None),
            }),
        }
    }

    /// This node.
    pub fn node(&self) -> NodeId {
        self.inner.config.node
    }

    /// Names other nodes: where they are found now, whatever a group's log says, and whom to ask about a group of which
    /// nothing is left here.
    pub fn meet(&self, nodes: BTreeMap<NodeId, String>) {
        *self.inner.caller.met.lock() = nodes;
    }

    /// Opens `group`: restores `machine` from the newest good snapshot, applies the log that is known to be committed,
    /// and takes part from then on. `bootstrap` names the founding members of a new group, the same on each of them;
    /// it does nothing once the group exists. A node that joins later opens without it and is added as a learner.
    ///
    /// # Errors
    /// [`Error::Storage`] when the disk fails or holds damaged bytes. [`Error::StateLost`] when no snapshot is good and
    /// the log does not reach back: [`Host::fetch_state`] gets one from a peer. [`Error::Unavailable`] when the group
    /// is open already, or attachments are missing that no peer gave in time.
    pub async fn open(
        &self,
        group: GroupId,
        bootstrap: Option<BTreeMap<NodeId, String>>,
        machine: Box<dyn Machine>,
    ) -> Result<Group, Error> {
        let busy = self.reserve(group, false)?;
        self.start_maintenance();
        let opened = self.inner.seeds.scope(self.open_reserved(group, bootstrap, machine)).await?;
        {
            let mut groups = self.inner.groups.lock();
            groups.open.insert(group, opened.clone());
            self.inner.budget.groups.store(groups.open.len(), Ordering::Relaxed);
        }
        drop(busy);
        // Whoever stopped this host meanwhile did not find the group.
        if *self.inner.stopped.borrow() {
            opened.stop().await;
            return Err(Error::stopped("the node is stopping"));
        }
        Ok(opened)
    }

    /// Stops `group` here and lets go of it; its data stays. Nothing happens when it is not open.
    pub async fn close(&self, group: GroupId) -> Result<(), Error> {
        let busy = self.reserve(group, true)?;
        let open = {
            let mut groups = self.inner.groups.lock();
            let open = groups.open.remove(&group);
            self.inner.budget.groups.store(groups.open.len(), Ordering::Relaxed);
            open
        };
        if let Some(open) = open {
            open.stop().await;
        }
        drop(busy);
        Ok(())
    }

    /// Closes `group` and removes its log and snapshots. Only for a replica that is no longer a member. Its vote stays,
    /// and where its log ended: should it be a member again, it votes for nobody who has less than it once
    /// acknowledged.
    pub async fn forget(&self, group: GroupId) -> Result<(), Error> {
        self.close(group).await?;
        let busy = self.reserve(group, false)?;
        self.forget_closed(group).await.map_err(Error::storage)?;
        drop(busy);
        Ok(())
    }

    async fn forget_closed(&self, id: GroupId) -> io::Result<()> {
        let config = &self.inner.config;
        // Behind whatever was submitted before the group was closed.
        journal::write(config.journal.as_ref(), id, Vec::new()).await?;
        let (snapshots, journal) = (config.snapshots.clone(), config.journal.clone());
        let (workers, budget) = (config.workers.clone(), self.inner.budget.clone());
        let (found, log) = on_worker(config.workers.as_ref(), move || {
            Ok((snapshots.load(id)?, GroupLog::open(id, journal, workers, budget)?))
        })
        .await?;
        let newest = found.good.first().and_then(|stored| stored.manifest().position.as_ref().map(wire::position_in));
        drop(found);
        log.forget(newest).await?;
        let snapshots = config.snapshots.clone();
        on_worker(config.workers.as_ref(), move || snapshots.forget(id)).await
    }

    /// The group with this id, where it is open.
    pub fn find(&self, group: GroupId) -> Option<Group> {
        self.inner.groups.lock().open.get(&group).cloned()
    }

    /// All open groups.
    pub fn groups(&self) -> Vec<Group> {
        self.inner.groups.lock().open.values().cloned().collect()
    }

    /// Memory that the newest entries of all groups take; [`Limits::cache_bytes`] bounds it.
    pub fn cache_bytes(&self) -> usize {
        self.groups().iter().map(|group| group.inner.log.cache_bytes()).sum()
    }

    /// Groups with data on this node, open or not.
    pub fn stored_groups(&self) -> Vec<GroupId> {
        self.inner.config.journal.groups()
    }

    /// What the log waits for, while the disk is full: nothing is acknowledged here before.
    pub fn log_waits(&self) -> Option<String> {
        self.inner.config.journal.waits()
    }

    /// Stops every group, then the journal. Safe to repeat.
    pub async fn stop(&self) {
        self.inner.stopped.send_replace(true);
        if let Some(maintenance) = self.inner.maintenance.lock().take() {
            maintenance.abort();
        }
        // On a full disk groups would wait for the log before they stop.
        if self.log_waits().is_some() {
            self.close_journal().await;
        }
        let open = std::mem::take(&mut self.inner.groups.lock().open);
        for group in open.values() {
            group.stop().await;
        }
        self.inner.transfers.clear();
        self.close_journal().await;
    }

    async fn close_journal(&self) {
        let journal = self.inner.config.journal.clone();
        let closed = on_worker(self.inner.config.workers.as_ref(), move || {
            journal.close();
            Ok(())
        });
        if let Err(error) = closed.await {
            tracing::warn!(%error, "could not close the log");
        }
    }

    /// Returns once [`Host::stop`] was called: then nobody here answers peers any more.
    pub async fn until_stopped(&self) {
        // The sender lives as long as this host.
        let _ = self.inner.stopped.subscribe().wait_for(|stopped| *stopped).await;
    }

    pub(crate) fn reserve(&self, group: GroupId, closing: bool) -> Result<Busy, Error> {
        if *self.inner.stopped.borrow() {
            return Err(Error::stopped("the node is stopping"));
        }
        let mut groups = self.inner.groups.lock();
        if !closing && groups.open.contains_key(&group) {
            return Err(Error::unavailable(format!("group {group} is already open")));
        }
        if !groups.busy.insert(group) {
            return Err(Error::unavailable(format!("group {group} is being opened or closed")));
        }
        Ok(Busy { host: self.clone(), group })
    }

    async fn open_reserved(
        &self,
        id: GroupId,
        bootstrap: Option<BTreeMap<NodeId, String>>,
        machine: Box<dyn Machine>,
    ) -> Result<Group, Error> {
        // A worker loads the snapshots and the log, since both read the disk.
        let config = &self.inner.config;
        let (snapshots, journal) = (config.snapshots.clone(), config.journal.clone());
        let (workers, budget) = (config.workers.clone(), self.inner.budget.clone());
        let (found, log) = on_worker(config.workers.as_ref(), move || {
            let found = snapshots.load(id)?;
            Ok((found, GroupLog::open(id, journal, workers, budget)))
        })
        .await
        .map_err(Error::of_disk)?;
        let log = log.map_err(|error| match error.kind() {
            io::ErrorKind::InvalidData => Error::LogDamaged { reason: error.to_string() },
            _ => Error::storage(error),
        })?;

        // The replica starts from a usable snapshot, and its log must agree with that snapshot.
        for reason in &found.bad {
            tracing::error!(
                group = %id, %reason,
                "a snapshot is damaged; falling back to an older snapshot or the log"
            );
        }
        let current = usable(id, &log, found.good, &found.bad)?;
        if let Some(position) = current.as_ref().and_then(|current| current.manifest().position.as_ref()) {
            log.truncate_to_snapshot(wire::position_in(position)).await.map_err(Error::storage)?;
        }

        // An empty log may be a lost one, so it does not prove that the replica is new.
        let is_new = log.is_pristine();
        if is_new && self.may_have_lost_groups() {
            log.doubt().await.map_err(Error::storage)?;
        }

        // Raft starts on the log. A replica with an open pledge does not stand for election.
        let (snapshots, workers) = (config.snapshots.clone(), config.workers.clone());
        let (applier, shared) = Applier::new(id, machine, current, snapshots, workers);
        let mut settings = config.timings.config(format!("group {id}")).map_err(Error::storage)?;
        settings.enable_elect = log.pledged().is_none();
        let network = Network { group: id, caller: self.inner.caller.clone() };
        let raft = Raft::new(config.node, Arc::new(settings), network, log.clone(), applier).await.map_err(
            |fatal| match (shared.halted.lock().clone(), log.damage()) {
                (Some(reason), _) => Error::stopped(reason),
                (None, Some(reason)) => Error::LogDamaged { reason },
                (None, None) => Error::storage(fatal),
            },
        )?;
        let group = Group::start(GroupInner {
            id,
            raft,
            log,
            shared,
            snapshots: config.snapshots.clone(),
            workers: config.workers.clone(),
            seeds: self.inner.seeds.clone(),
            entry_bytes_max: config.limits.entry_bytes_max,
            building: tokio::sync::Mutex::new(()),
            status: watch::Sender::new(Status { group: id, ..Status::default() }),
            elections: AtomicU64::new(0),
            follower: Mutex::new(None),
            heard: Mutex::new(None),
        });

        // Only a new replica founds the group; a replica in doubt asks the other voters first.
        let founders = bootstrap.filter(|_| is_new);
        if group.is_in_doubt() {
            tracing::warn!(
                group = %id,
                "the replica's log may be incomplete; the replica will check it against all other voting replicas \
                 before rejoining"
            );
            self.end_doubt(&group, founders);
        } else if let Some(members) = founders {
            self.found(&group, members);
        } else if !group.is_pledged() {
            group.lead_if_alone(config.node).await;
        }
        Ok(group)
    }

    /// Founds a new group. One member does it at once, a different one for each group, so that leaders spread; the
    /// others wait whether they hear of it, and else do the same: founding twice with the same members is harmless.
    pub(crate) fn found(&self, group: &Group, members: BTreeMap<NodeId, String>) {
        let nodes: Vec<NodeId> = members.keys().copied().collect();
        let first = nodes[group.id().0 as usize % nodes.len().max(1)];
        let patience =
            if first == self.inner.config.node { Duration::ZERO } else { self.inner.config.timings.election_max * 2 };
        let peers: BTreeMap<NodeId, Peer> =
            members.into_iter().map(|(node, address)| (node, Peer { address })).collect();
        let (group, seeds) = (group.clone(), self.inner.seeds.clone());
        let founding = async move {
            tokio::time::sleep(patience).await;
            if group.inner.log.has_begun() {
                return;
            }
            if let Err(error) = group.inner.raft.initialize(peers).await {
                tracing::info!(group = %group.id(), %error, "this node did not initialise the Raft group");
                return;
            }
            group.stand_until_led().await;
        };
        tokio::spawn(seeds.scope(founding));
    }

    fn start_maintenance(&self) {
        let mut maintenance = self.inner.maintenance.lock();
        if maintenance.is_none() {
            let host = Arc::downgrade(&self.inner);
            *maintenance = Some(tokio::spawn(keep(host)));
        }
    }
}

/// The newest good snapshot, if the log goes on from it.
fn usable(
    id: GroupId,
    log: &GroupLog,
    good: Vec<Arc<dyn StoredSnapshot>>,
    bad: &[String],
) -> Result<Option<Arc<dyn StoredSnapshot>>, Error> {
    let purged = log.purged().map(|id| id.index);
    let newest = good.into_iter().next();
    let reach = newest.as_ref().and_then(|stored| stored.manifest().position.as_ref()).map(|at| at.index);
    if purged > reach {
        return Err(Error::StateLost {
            reason: format!(
                "the state of Raft group {id} cannot be rebuilt: its log starts after entry {}, and no snapshot \
                 covers the earlier entries; newest valid snapshot: {}{}",
                purged.unwrap_or_default(),
                reach.map_or("none".to_owned(), |index| format!("at entry {index}")),
                if bad.is_empty() { String::new() } else { format!(" (damaged: {})", bad.join("; ")) }
            ),
        });
    }
    Ok(newest)
}

/// What the maintenance task remembers of a group between two looks.
struct SnapshotHistory {
    since: Instant,
    /// How long the last snapshot took.
    took: Duration,
    /// When it was last told that a snapshot is not taken.
    told: Option<Instant>,
}

/// Takes snapshots that are due, one at a time on the node, and so lets logs be purged.
async fn keep(host: std::sync::Weak<Inner>) {
    let mut kept: BTreeMap<GroupId, SnapshotHistory> = BTreeMap::new();
    loop {
        tokio::time::sleep(KEEPING_INTERVAL).await;
        let Some(inner) = host.upgrade() else {
            return;
        };
        let host = Host { inner };

        let pinned = host.inner.config.journal.pinned();
        let limits = host.inner.config.limits;
        let groups = host.groups();
        kept.retain(|id, _| groups.iter().any(|group| group.id() == *id));
        for group in groups {
            let replay_work = &group.inner.shared.replay_work;
            let (bytes, work) = replay_work.now();
            let new = || SnapshotHistory { since: Instant::now(), took: Duration::ZERO, told: None };
            let record = kept.entry(group.id()).or_insert_with(new);

            // A small group has one too: where its log is damaged there is nothing else.
            let (interval, least) = match group.snapshot_bytes() {
                Some(last) => (limits.snapshot_interval, limits.snapshot_bytes_min.min(last)),
                None => (FIRST_SNAPSHOT.min(limits.snapshot_interval), 1),
            };
            // No more time goes into snapshots than into what they save a start.
            let (log_bytes, replay) = limits.between_snapshots(group.snapshot_bytes().unwrap_or(0));
            let due = bytes >= log_bytes
                || work >= replay.max(record.took)
                || record.since.elapsed() >= interval && bytes >= least
                || pinned.contains(&group.id())
                || group.is_snapshot_damaged();
            if !due || group.status().role == Role::Stopped {
                continue;
            }

            let begin = Instant::now();
            match group.snapshot_now().await {
                Ok(()) => {
                    replay_work.take_off((bytes, work));
                    (record.since, record.took) = (Instant::now(), begin.elapsed());
                    if record.told.take().is_some() {
                        tracing::info!(group = %group.id(), "the delayed snapshot succeeded");
                    }
                }
                Err(error) if record.told.is_none_or(|told| told.elapsed() >= TELL_INTERVAL) => {
                    record.told = Some(Instant::now());
                    tracing::warn!(group = %group.id(), %error, "could not take a snapshot; retrying");
                }
                Err(_) => (),
            }
        }
    }
}

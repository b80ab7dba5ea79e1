//! The way out of a lost majority: what one stopped node holds of every group, and making its replicas the only voters
//! of a cluster with a new identity. What the lost nodes had acknowledged and this one never got is lost for good; so
//! telling comes first, and doing wants to be asked for in words. How a log is changed is in `reckoner_raft::offline`.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use reckoner_cluster::metadata::command::{Command, NodeState, Recover, encode};
use reckoner_cluster::metadata::group::GROUP;
use reckoner_cluster::metadata::state::MetaState;
use reckoner_cluster::replica::actor::restored;
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_raft::offline::{self, StoredReplica};
use reckoner_raft::store::engine::EngineJournal;
use reckoner_raft::store::generation::SledSnapshots;
use reckoner_raft::store::journal::Journal as _;
use reckoner_raft::types::{GroupId, NodeId};
use reckoner_runtime::clock::{Clock as _, SystemClock};
use reckoner_runtime::datadir::{DataDir, DataDirError, Identity, RECOVERY};
use serde::Serialize;

/// What one node holds of its cluster.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    pub cluster: String,
    pub node: u64,
    /// Where the cluster's tables say that it is reached.
    pub address: String,
    /// Other nodes of the cluster: what only they have is lost, and they are struck off.
    pub others: Vec<u64>,
    /// The meta group first, then the shards.
    pub groups: Vec<GroupReport>,
    /// Shards without a replica here: this node cannot go on without them.
    pub missing: Vec<u32>,
    /// What of this node's own log is lost, in words.
    pub lost: Option<String>,
    /// Whether anything would change.
    pub changes: bool,
}

/// What one node holds of a group.
#[derive(Clone, Debug, Serialize)]
pub struct GroupReport {
    /// The shard; 0 is the meta group.
    pub shard: u32,
    /// The last entry here: among the surviving nodes the one with the highest (term, index) has all that was
    /// acknowledged and survived.
    pub last_term: u64,
    pub last_index: u64,
    /// The last entry that this node knew to be on a majority; absent where none is.
    pub committed_index: Option<u64>,
    /// Entries here that are not known to be on a majority: they count after a recovery, whether they were acknowledged
    /// or not.
    pub uncertain: u64,
    pub voters: Vec<u64>,
    /// Whether this node's replica has a vote; one without may still be behind.
    pub votes: bool,
    /// Snapshots that cannot be used.
    pub damaged: Vec<String>,
}

/// What a recovery came to.
#[derive(Clone, Debug, Serialize)]
pub struct RecoveryReport {
    /// The new identity.
    pub cluster: String,
    /// The old one.
    pub from: String,
    pub node: u64,
    /// Nodes that were struck off.
    pub lost: Vec<u64>,
    pub shards: usize,
}

/// Why a directory was not looked at or not recovered.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error("--data-dir: {path} is not a node's data directory; specify the directory that the node ran with")]
    Nobody { path: PathBuf },
    #[error("--data-dir: {path}: {source}")]
    Io { path: PathBuf, source: io::Error },
    #[error(
        "--data-dir: the data in {path} is damaged: {source}; recover on another node; alternatively, move the \
         folder `log` away and run this command again to continue from the latest snapshots, if there are any"
    )]
    Damaged { path: PathBuf, source: io::Error },
    #[error(
        "the cluster metadata cannot be read from this node's log or snapshots: {why}; put back any files that you \
         moved away, then recover on another node or restore a backup"
    )]
    Tables { why: String },
    #[error("node {node} was removed from its cluster; recover on another node")]
    Removed { node: u64 },
    #[error(
        "this node has no replica of shards {shards:?}; recover on a node that has all shards, or restore a backup"
    )]
    Missing { shards: Vec<u32> },
    #[error(
        "the latest snapshots of shard {shard} and of the cluster metadata disagree about which slots (partitions) \
         the shard holds, and the log that recorded the move is lost; run the recovery on another node, or restore a \
         backup"
    )]
    Disagree { shard: u32 },
}

impl RecoverError {
    fn of_store(path: PathBuf, source: io::Error) -> Self {
        match source.kind() {
            io::ErrorKind::InvalidData => Self::Damaged { path, source },
            _ => Self::Io { path, source },
        }
    }
}

/// The open parts of a stopped node's directory.
struct StoppedNode {
    data: DataDir,
    identity: Identity,
    /// Whether there was a log before it was opened.
    had_log: bool,
    journal: EngineJournal,
    snapshots: SledSnapshots,
    state: MetaState,
}

/// Says what the node in `data_dir` holds; nothing is changed.
///
/// # Errors
/// A directory that is in use, not a node's, or damaged.
pub fn examine(data_dir: &Path) -> Result<Report, RecoverError> {
    let opened = open(data_dir)?;
    let report = opened.report();
    opened.journal.close();
    if !opened.had_log {
        // A new one would look as if nothing were missing.
        let log = opened.data.folder("log");
        std::fs::remove_dir_all(&log).map_err(|source| RecoverError::Io { path: log, source })?;
    }
    report
}

/// Makes the node's replicas the only voters of their groups, under a new identity of the cluster. It may be run again
/// where it did not end.
///
/// # Errors
/// As [`examine`]; shards without a replica here.
pub fn recover(data_dir: &Path) -> Result<RecoveryReport, RecoverError> {
    let opened = open(data_dir)?;
    let report = opened.report()?;
    if !report.missing.is_empty() {
        return Err(RecoverError::Missing { shards: report.missing });
    }
    let cluster: u128 = rand::random();
    let node = NodeId(report.node);
    let unfinished = opened.data.begin_work(RECOVERY)?;
    // The meta group first: with it the node knows that it is alone.
    for group in &report.groups {
        let commands = match GroupId(group.shard) {
            GROUP => {
                let cluster = Bytes::copy_from_slice(&cluster.to_be_bytes());
                vec![encode(Command::Recover(Recover {
                    cluster,
                    node: report.node,
                    at: SystemClock.now().0,
                    waits: true,
                }))]
            }
            _ => Vec::new(),
        };
        let (journal, snapshots) = (&opened.journal, &opened.snapshots);
        offline::make_only_voter(GroupId(group.shard), journal, snapshots, node, &report.address, commands)
            .map_err(|source| opened.failed(source))?;
    }
    opened.journal.close();
    // The files are as they were, and so is the format that they may have.
    let format = opened.identity.format;
    let identity = Identity { format, ..Identity::new(cluster, report.node, opened.identity.shards, Vec::new()) };
    opened.data.write_identity(&identity)?;
    opened.data.end_work(unfinished)?;
    Ok(RecoveryReport {
        cluster: identity.cluster,
        from: report.cluster,
        node: report.node,
        lost: report.others,
        shards: report.groups.len() - 1,
    })
}

fn open(data_dir: &Path) -> Result<StoppedNode, RecoverError> {
    // A name that was mistyped must not become a directory.
    if !data_dir.join("identity.json").exists() {
        return Err(RecoverError::Nobody { path: data_dir.to_owned() });
    }
    let data = DataDir::open(data_dir)?;
    if data.unfinished().is_some_and(|what| what != RECOVERY) {
        data.identity()?;
    }
    let identity = data.known()?.ok_or_else(|| RecoverError::Nobody { path: data_dir.to_owned() })?;
    let failed = |name: &str| {
        let path = data.folder(name);
        move |source| RecoverError::of_store(path, source)
    };
    let formats = data.formats()?;
    let log = data.folder("log");
    let had_log = log.exists();
    let journal = EngineJournal::open_watched(&log, formats.clone(), Arc::new(|_| ())).map_err(failed("log"))?;
    let snapshots = SledSnapshots::open(data.folder("snapshots"), formats).map_err(failed("snapshots"))?;
    let kept = offline::stored_state(GROUP, &journal, &snapshots).map_err(failed("log"))?;
    let state = tables(kept).map_err(|why| RecoverError::Tables { why })?;
    Ok(StoppedNode { data, identity, had_log, journal, snapshots, state })
}

/// The cluster's tables after everything that is here.
fn tables((snapshot, entries): offline::StoredState) -> Result<MetaState, String> {
    let mut state = MetaState::default();
    if let Some(mut snapshot) = snapshot {
        let chunk = snapshot.next().map_err(|error| error.to_string())?;
        let (_, bytes) = chunk.ok_or("the metadata snapshot is empty")?;
        state = MetaState::decode(&bytes)?;
    }
    for entry in entries {
        state.apply(&entry.bytes)?;
    }
    match state.is_founded() {
        true => Ok(state),
        false => Err("the cluster was never initialised".to_owned()),
    }
}

impl StoppedNode {
    fn failed(&self, source: io::Error) -> RecoverError {
        RecoverError::of_store(self.data.path().to_owned(), source)
    }

    /// Refuses a shard of which only a snapshot is left, where that owns other slots than the tables say.
    fn check_slots(&self, shard: u32) -> Result<(), RecoverError> {
        let kept = offline::stored_state(GroupId(shard), &self.journal, &self.snapshots);
        let (snapshot, entries) = kept.map_err(|source| self.failed(source))?;
        let Some(snapshot) = snapshot.filter(|_| entries.is_empty()) else { return Ok(()) };
        let state = restored(MACHINE_VERSION, snapshot);
        let mut state = state.map_err(|halt| self.failed(io::Error::other(halt.to_string())))?;

        let ranges = state.view().identity.map(|own| own.slots).unwrap_or_default();
        let owned: BTreeSet<u32> = ranges.iter().flat_map(|range| range.first..=range.last).map(u32::from).collect();
        let mapped = self.state.ranges().iter().filter(|row| row.shard == shard).flat_map(|row| row.first..=row.last);
        if owned == mapped.collect() { Ok(()) } else { Err(RecoverError::Disagree { shard }) }
    }

    fn report(&self) -> Result<Report, RecoverError> {
        let node = self.identity.node_id;
        let own = self.state.node(node).filter(|row| row.state() != NodeState::Removed);
        let own = own.ok_or(RecoverError::Removed { node })?;
        let standing =
            |group| offline::standing(group, &self.journal, &self.snapshots).map_err(|source| self.failed(source));
        let mut groups = vec![group_report(standing(GROUP)?, node)];
        let mut missing = Vec::new();
        for row in self.state.replicas() {
            let found = standing(GroupId(row.shard))?;
            // Files of a replica that went elsewhere may lie here still.
            let is_own = row.nodes.contains(&node) || row.current.contains(&node);
            if is_own && found.is_there() {
                groups.push(group_report(found, node));
            } else {
                missing.push(row.shard);
            }
        }
        let others: Vec<u64> = self.state.nodes().map(|row| row.id).filter(|id| *id != node).collect();
        let is_begun = self.data.unfinished().is_some();
        let lost = self.journal.lost_end().or_else(|| (!self.had_log).then(|| "the log is missing".to_owned()));
        if lost.is_some() {
            groups[1..].iter().try_for_each(|group| self.check_slots(group.shard))?;
        }
        let changes = is_begun || lost.is_some() || groups.iter().any(|group| group.voters != [node]);
        Ok(Report {
            cluster: self.identity.cluster.clone(),
            node,
            address: own.address.clone(),
            others,
            groups,
            missing,
            lost,
            changes,
        })
    }
}

fn group_report(standing: StoredReplica, node: u64) -> GroupReport {
    let voters: BTreeSet<u64> = standing.voters.iter().map(|voter| voter.0).collect();
    let uncertain = standing.uncertain();
    let last = standing.last.unwrap_or_default();
    GroupReport {
        shard: standing.group.0,
        last_term: last.term,
        last_index: last.index,
        committed_index: standing.committed.map(|at| at.index),
        uncertain,
        votes: voters.contains(&node),
        voters: voters.into_iter().collect(),
        damaged: standing.damaged,
    }
}

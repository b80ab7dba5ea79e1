//! MetaState: nodes, shard map with its epoch, replicas, catalogue versions, jobs. Pure: a command in, an outcome out;
//! the log, the network and the work of a job's steps live elsewhere.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};

use super::access::AccessState;
use super::access_rows::AccessChange;
use super::command::{
    BackupSeries, CatalogueRow, Command, ConfirmVoters, EndSteps, Entry, FoundCluster, JobRow, Join, NodeRow, NodeSeen,
    NodeState, OpenJob, Outcome, PlaceReplicas, RangeRow, ReplicasRow, SetNode, StepState, Tables,
};
use super::commerce::CommerceState;
use super::numbering::NumberingState;
use super::usage_archive::ArchiveSetting;

/// Number of slots; fixed for good.
pub const SLOTS: u32 = 4096;

/// Replicas of a shard: two may be lost with five, one with three; three is what the design measures.
pub const REPLICAS_MAX: usize = 3;

/// Nodes that a cluster can have, removed ones not counted: each holds the whole map and hears every change of it.
pub const NODES_MAX: usize = 256;

/// Ended jobs that are kept for whoever asks late.
pub const ENDED_JOBS_MAX: usize = 256;

/// Bytes of all jobs beyond which ended ones go: most have a few hundred, one of a thousand catalogues has megabytes.
const JOBS_BYTES_MAX: usize = 8 << 20;

/// Versions of one catalogue: a bill names one for as long as it is kept, so none is ever dropped.
pub const CATALOGUE_VERSIONS_MAX: usize = 10_000;

/// The state of the meta group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetaState {
    /// Without the jobs, the tokens and the audit log.
    pub(super) tables: Tables,
    /// Copies of the state share them: they are most of its bytes, and every entry makes a copy.
    pub(super) jobs: Vec<Arc<JobRow>>,
    pub(super) access: AccessState,
    pub(super) commerce: Arc<CommerceState>,
    pub(super) numbering: Arc<NumberingState>,
}

impl MetaState {
    /// Reads the tables as [`MetaState::encode`] wrote them.
    pub fn decode(bytes: &[u8]) -> Result<Self, String> {
        let mut tables =
            Tables::decode(bytes).map_err(|error| format!("the cluster metadata cannot be read: {error}"))?;
        let jobs = tables.jobs.drain(..).map(Arc::new).collect();
        let access = AccessState::of_tables(tables.access.take().unwrap_or_default());
        let commerce = Arc::new(CommerceState::decode(&std::mem::take(&mut tables.commerce))?);
        let numbering = Arc::new(NumberingState::decode(&std::mem::take(&mut tables.numbering))?);
        Ok(Self { tables, jobs, access, commerce, numbering })
    }

    /// All tables; equal states give equal bytes.
    pub fn encode(&self) -> Vec<u8> {
        let (commerce, numbering) = (self.commerce.encode().into(), self.numbering.encode().into());
        Tables { access: Some(self.access.snapshot()), commerce, numbering, ..self.with_jobs() }.encode_to_vec()
    }

    fn with_jobs(&self) -> Tables {
        Tables { jobs: self.jobs.iter().map(|job| JobRow::clone(job)).collect(), ..self.tables.clone() }
    }

    /// Applies one entry.
    ///
    /// # Errors
    /// An entry that cannot be read: the group must stop.
    pub fn apply(&mut self, entry: &[u8]) -> Result<Outcome, String> {
        let entry = Entry::decode(entry).map_err(|error| format!("a metadata log entry cannot be read: {error}"))?;
        let result = match entry.command.ok_or("a metadata log entry has no command")? {
            Command::Found(found) => self.found(found),
            Command::PutNode(put) => self.put_node(put.node.unwrap_or_default()),
            Command::OpenJob(OpenJob { job }) => self.open_job(job.unwrap_or_default(), false),
            Command::ReopenJob(OpenJob { job }) => self.open_job(job.unwrap_or_default(), true),
            Command::Withdraw(row) => Ok(self.withdraw(row)),
            Command::EndSteps(ended) => self.end_steps(ended),
            Command::Register(register) => self.register(&register),
            Command::Join(join) => self.join(join),
            Command::SetNode(set) => self.set_node(&set),
            Command::SetTopology(set) => self.set_topology(set),
            Command::Place(placement) => self.place_replicas(&placement),
            Command::ConfirmVoters(current) => self.confirm_voters(current),
            Command::SetLayout(layout) => self.set_layout(layout),
            Command::StartMove(start) => self.start_move(&start),
            Command::Decide(decide) => self.decide(decide),
            Command::Finished(finished) => self.finished(&finished),
            Command::Retire(retire) => self.retire(&retire),
            Command::Recover(recover) => self.recover(recover),
            Command::Seen(seen) => self.see(seen),
            Command::ReserveNumbers(requests) => self.reserve_numbers(requests),
            Command::ResumeNumbering(resume) => self.resume_numbering(&resume),
            Command::ReplaceArchiveSetting(change) => {
                let applied = change.apply(&mut self.tables.usage_archive);
                applied.map(|is_changed| Outcome { unchanged: !is_changed, ..Outcome::default() })
            }
            Command::SetBackupSeries(series) => {
                self.tables.backup_series = Some(series);
                Ok(Outcome::default())
            }
            Command::Commerce(change) => {
                let change = serde_json::from_slice(&change)
                    .map_err(|error| format!("a metadata log entry cannot be read: {error}"))?;
                let applied = Arc::make_mut(&mut self.commerce).apply(change);
                applied.map(|is_changed| Outcome { unchanged: !is_changed, ..Outcome::default() })
            }
            Command::Access(AccessChange { change }) => {
                let applied =
                    self.access.apply(change.ok_or("an access control entry in the metadata group's log is empty")?);
                applied.map(|()| Outcome { audit_entry: self.access.entries(), ..Outcome::default() })
            }
        };
        Ok(result.unwrap_or_else(|refusal| Outcome {
            refusal: u32::from(refusal.reason.number()),
            detail: refusal.detail,
            next_step: refusal.next_step.map(NextStep::name),
            ..Outcome::default()
        }))
    }

    /// Whether the cluster was founded.
    pub fn is_founded(&self) -> bool {
        !self.tables.cluster.is_empty()
    }

    /// The cluster's id; `None` before it is founded.
    pub fn cluster(&self) -> Option<u128> {
        Some(u128::from_be_bytes(self.tables.cluster.as_ref().try_into().ok()?))
    }

    /// The nodes by id, without those that were removed.
    pub fn nodes(&self) -> impl DoubleEndedIterator<Item = &NodeRow> + Clone {
        self.tables.nodes.iter().filter(|node| node.state() != NodeState::Removed)
    }

    /// The row of a node, also of one that was removed.
    pub fn node(&self, id: u64) -> Option<&NodeRow> {
        self.tables.nodes.iter().find(|node| node.id == id)
    }

    /// Where a node is reached.
    pub fn address(&self, node: u64) -> Option<&str> {
        self.node(node).map(|row| row.address.as_str())
    }

    /// Epoch of the map, from 1: higher whenever a client should ask for the routes again, since slots, replicas or
    /// nodes are others. 0 before the cluster is founded.
    pub fn epoch(&self) -> u64 {
        self.tables.epoch
    }

    /// The highest ids that a node, a move of slots and a shard ever had.
    pub fn last_ids(&self) -> (u64, u64, u32) {
        let shards = self.tables.replicas.iter().map(|row| row.shard).max().unwrap_or(0);
        (self.tables.last_node, self.tables.last_move, self.tables.last_shard.max(shards))
    }

    /// blake3 of all that concerns several shards at once: slots, catalogues and jobs, and not where replicas are.
    pub fn mark(&self) -> [u8; 32] {
        // With a usage archive, a backup has the shards without slots too, so their removal must show.
        let shards = self.tables.replicas.iter().filter(|_| self.tables.usage_archive.is_some());
        let replicas = shards.map(|row| ReplicasRow { shard: row.shard, ..ReplicasRow::default() }).collect();
        let tables =
            Tables { nodes: Vec::new(), replicas, epoch: 0, last_node: 0, backup_series: None, ..self.with_jobs() };
        *blake3::hash(&tables.encode_to_vec()).as_bytes()
    }

    /// Tokens and the audit log.
    pub fn access(&self) -> &AccessState {
        &self.access
    }

    /// Endpoints, bank files and the like.
    pub fn commerce(&self) -> &CommerceState {
        &self.commerce
    }

    /// `None` unless the cluster has ever had a usage archive.
    pub fn usage_archive(&self) -> Option<&ArchiveSetting> {
        self.tables.usage_archive.as_ref()
    }

    pub fn backup_series(&self) -> Option<&BackupSeries> {
        self.tables.backup_series.as_ref()
    }

    pub fn ranges(&self) -> &[RangeRow] {
        &self.tables.ranges
    }

    pub fn replicas(&self) -> &[ReplicasRow] {
        &self.tables.replicas
    }

    /// Every version of every catalogue, by name and version.
    pub fn catalogues(&self) -> &[CatalogueRow] {
        &self.tables.catalogues
    }

    /// The newest version of a catalogue. One that was backdated behind another does not count.
    pub fn catalogue(&self, name: &str) -> Option<&CatalogueRow> {
        self.tables.catalogues.iter().filter(|row| row.name == name).max_by_key(|row| row.effective)
    }

    pub fn jobs(&self) -> &[Arc<JobRow>] {
        &self.jobs
    }

    pub fn job(&self, id: &str) -> Option<&JobRow> {
        self.jobs.iter().find(|job| job.id == id).map(Arc::as_ref)
    }

    fn found(&mut self, found: FoundCluster) -> Result<Outcome, Refusal> {
        if self.is_founded() {
            return Ok(unchanged());
        }
        self.tables.cluster = found.cluster;
        self.tables.nodes = found.nodes;
        self.tables.nodes.sort_by_key(|node| node.id);
        self.tables.last_node = self.tables.nodes.last().map_or(0, |node| node.id);
        self.tables.epoch = 1;
        self.tables.ranges = found.ranges;
        self.tables.replicas = found.replicas;
        Ok(Outcome::default())
    }

    fn put_node(&mut self, node: NodeRow) -> Result<Outcome, Refusal> {
        match self.tables.nodes.iter_mut().find(|row| row.id == node.id) {
            Some(row) if row.address == node.address => Ok(unchanged()),
            Some(row) => {
                row.address = node.address;
                self.tables.epoch += 1;
                Ok(Outcome::default())
            }
            None => {
                let known: Vec<_> = self.tables.nodes.iter().map(|row| row.id).collect();
                let detail = format!("node {} is not a member of this cluster; use one of the ids {known:?}", node.id);
                Err(Refusal::new(Reason::NotFound, detail))
            }
        }
    }

    /// Gives a new node its id; the same ticket gets the same one.
    fn join(&mut self, join: Join) -> Result<Outcome, Refusal> {
        if let Some(known) = self.tables.nodes.iter_mut().find(|node| node.ticket == join.ticket) {
            if known.state() == NodeState::Removed {
                let detail =
                    format!("node {} was removed; start it with an empty --data-dir to join as a new node", known.id);
                return Err(Refusal::new(Reason::NotFound, detail));
            }
            let unchanged = known.address == join.address;
            known.address = join.address;
            let node = known.id;
            self.tables.epoch += u64::from(!unchanged);
            return Ok(Outcome { node, unchanged, ..Outcome::default() });
        }
        if let Some(duplicate) = self.nodes().find(|node| node.address == join.address) {
            let detail = format!(
                "{} is already the address of node {}; remove that node first, or choose another address",
                join.address, duplicate.id
            );
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }
        let count = self.nodes().count();
        if count >= NODES_MAX {
            let detail = format!("the cluster has {count} nodes, and the limit is {NODES_MAX}; remove a node first");
            return Err(Refusal::new(Reason::LimitReached, detail));
        }
        let id = self.tables.last_node + 1;
        self.tables.last_node = id;
        let (state, address, ticket) = (NodeState::Active as i32, join.address, join.ticket);
        self.tables.nodes.push(NodeRow { id, address, state, ticket, ..NodeRow::default() });
        self.tables.epoch += 1;
        Ok(Outcome { node: id, ..Outcome::default() })
    }

    fn see(&mut self, seen: NodeSeen) -> Result<Outcome, Refusal> {
        match self.tables.nodes.iter_mut().find(|row| row.id == seen.node && !row.seen) {
            Some(row) => {
                row.seen = true;
                Ok(Outcome { node: seen.node, ..Outcome::default() })
            }
            None => Ok(unchanged()),
        }
    }

    fn set_node(&mut self, set: &SetNode) -> Result<Outcome, Refusal> {
        let active = self.nodes().filter(|node| node.state() == NodeState::Active && node.id != set.node).count();
        let not_found = || {
            Refusal::new(
                Reason::NotFound,
                format!("there is no node {}; the cluster's status lists the nodes", set.node),
            )
            .with_next_step(NextStep::ShowCluster)
        };
        let row = self.tables.nodes.iter_mut().find(|node| node.id == set.node).ok_or_else(not_found)?;
        if row.state == set.state {
            return Ok(Outcome { node: row.id, ..unchanged() });
        }
        if row.state() == NodeState::Removed {
            let detail = format!("node {} was removed, and its id cannot be used again; start a new node", row.id);
            return Err(Refusal::new(Reason::NotFound, detail));
        }
        if active == 0 {
            let detail = format!("node {} is the last active node; add another node first", row.id);
            return Err(Refusal::new(Reason::LimitReached, detail));
        }
        row.state = set.state;
        self.tables.epoch += 1;
        Ok(Outcome { node: set.node, ..Outcome::default() })
    }

    /// Takes rows whose nodes all can hold replicas; a row that names another node is passed over: the plan was made
    /// before that node left, and the next one will do without it.
    fn place_replicas(&mut self, placement: &PlaceReplicas) -> Result<Outcome, Refusal> {
        let mut outcome = unchanged();
        for desired in &placement.rows {
            let is_active = |id: &u64| self.node(*id).is_some_and(|node| node.state() == NodeState::Active);
            if desired.nodes.is_empty() || !desired.nodes.iter().all(is_active) {
                continue;
            }
            let Some(row) = self.tables.replicas.iter_mut().find(|row| row.shard == desired.shard) else { continue };
            // Its founders are told once: others would found another group.
            if row.current.is_empty() {
                continue;
            }
            if row.nodes != desired.nodes {
                row.want(&desired.nodes);
                outcome.unchanged = false;
            }
        }
        Ok(outcome)
    }

    fn confirm_voters(&mut self, current: ConfirmVoters) -> Result<Outcome, Refusal> {
        let row = self.tables.replicas.iter_mut().find(|row| row.shard == current.shard);
        let row = row.ok_or_else(|| Refusal::new(Reason::NotFound, format!("there is no shard {}", current.shard)))?;
        if current.changes != row.changes {
            return Ok(unchanged());
        }
        let mut nodes = current.nodes;
        nodes.sort_unstable();
        let unchanged = row.current == nodes;
        // Founders are where the map says from the beginning.
        let moved = !unchanged && !row.current.is_empty();
        row.current = nodes;
        self.tables.epoch += u64::from(moved);
        Ok(Outcome { unchanged, ..Outcome::default() })
    }

    fn open_job(&mut self, job: JobRow, reopens: bool) -> Result<Outcome, Refusal> {
        let is_new = self.job(&job.id).is_none_or(|known| reopens && known.is_outdated());
        if let Some(moving) = self.tables.moves.first().filter(|_| is_new) {
            let (first, last) = (moving.first, moving.last);
            let detail = format!("slots {first} to {last} are moving to shard {}; try again", moving.to);
            return Err(Refusal::new(Reason::SlotMoving, detail));
        }
        if let Some(known) = self.job(&job.id)
            && known.documents != job.documents
            && (job.request.is_empty() || known.request != job.request)
        {
            let detail = format!("job {} already exists with different documents; choose another job id", job.id);
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }
        if !is_new {
            return Ok(unchanged());
        }
        self.jobs.retain(|known| known.id != job.id);
        self.jobs.push(Arc::new(job));
        let is_full = |jobs: &[Arc<JobRow>]| {
            jobs.len() > ENDED_JOBS_MAX || jobs.iter().map(|job| job.encoded_len()).sum::<usize>() > JOBS_BYTES_MAX
        };
        while is_full(&self.jobs) {
            let Some(oldest) = self.jobs.iter().position(|job| job.ended()) else { break };
            self.jobs.remove(oldest);
        }
        Ok(Outcome::default())
    }

    fn end_steps(&mut self, ended: EndSteps) -> Result<Outcome, Refusal> {
        let not_found = |what: String| Refusal::new(Reason::NotFound, what);
        let job = self.jobs.iter_mut().find(|job| job.id == ended.job).map(Arc::make_mut);
        let job = job.ok_or_else(|| not_found(format!("there is no job {}", ended.job)))?;
        if let Some(end) = ended.ends.iter().find(|end| end.step as usize >= job.steps.len()) {
            return Err(not_found(format!("job {} has no step {}", ended.job, end.step)));
        }
        let mut outcome = unchanged();
        for end in ended.ends {
            let step = &mut job.steps[end.step as usize];
            if step.state() == StepState::Waiting {
                (step.state, step.detail, step.refusal) = (end.state, end.detail, end.refusal);
                outcome.unchanged = false;
            }
        }
        job.done = job.steps.iter().take_while(|step| step.state() == StepState::Done).count() as u32;
        Ok(outcome)
    }
}

pub(super) fn unchanged() -> Outcome {
    Outcome { unchanged: true, ..Outcome::default() }
}

/// The command that founds a cluster of `nodes` with `shards` shards: even slot ranges, each shard on up to
/// [`REPLICAS_MAX`] nodes, the first of which should lead it. Shards count from 1, since 0 is the meta group.
pub fn founding(cluster: u128, nodes: Vec<NodeRow>, shards: u32) -> Command {
    let shards = shards.clamp(1, SLOTS);
    let ranges = (0..shards).map(|at| RangeRow {
        first: at * SLOTS / shards,
        last: (at + 1) * SLOTS / shards - 1,
        shard: at + 1,
    });
    let mut ids: Vec<u64> = nodes.iter().map(|node| node.id).collect();
    ids.sort_unstable();
    let replicas = (0..shards).map(|at| {
        let turned = ids.iter().cycle().skip(at as usize % ids.len().max(1));
        let nodes = turned.take(ids.len().min(REPLICAS_MAX)).copied().collect();
        ReplicasRow { shard: at + 1, nodes, ..ReplicasRow::default() }
    });
    Command::Found(FoundCluster {
        cluster: Bytes::copy_from_slice(&cluster.to_be_bytes()),
        ranges: ranges.collect(),
        replicas: replicas.collect(),
        nodes,
    })
}

#[cfg(test)]
#[path = "state_test.rs"]
mod tests;

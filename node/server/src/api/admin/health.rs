//! What is wrong, as one list of sentences that `/readyz`, the metrics, `cluster status` and its exit code all follow.
//!
//! Each node answers for itself, and for the other members of the groups that it leads; `cluster status` joins the
//! lists of all nodes ([`of_cluster`]). Both are pure functions of facts. Who adds a fact adds a sentence and its
//! severity here.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use reckoner_cluster::metadata::command::ReplicasRow;
use reckoner_cluster::peers::clock_sync;
use reckoner_cluster::routing::context::{AWAITS_UPGRADE, Context};
use reckoner_core::base::id::ShardId;
use reckoner_raft::group::{Group, Role, Status};
use reckoner_raft::types::NodeId;
use reckoner_runtime::internal;

/// A member that lacks more entries than this is not called a full replica: what it lacks is more than on its way.
const ENTRIES_BEHIND_MAX: u64 = 1_000;

/// A shard that waits for its bills for longer is told of.
const HOLD_UP_MAX: Duration = Duration::from_secs(1);

const NOT_FOUNDED: &str = "the cluster is not initialised; check that a majority of its members are running";

/// How much a finding matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Nobody is served from these shards: `/readyz` fails.
    Stopped,
    /// The node does not serve all that it should: `/readyz` fails.
    NotReady,
    /// All is served, with fewer replicas than there should be.
    Unprotected,
    /// All is served, and somebody should look.
    Warning,
}

/// Something that is not as it should be.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Finding {
    pub severity: Severity,
    /// A sentence: what, on which node, and what to do where somebody has to.
    text: String,
    /// The shards that it is true of, which end the sentence; empty where it is not about shards. 0 is the meta group.
    shards: BTreeSet<u32>,
}

impl Finding {
    fn new(severity: Severity, text: impl Into<String>) -> Finding {
        Finding { severity, text: text.into(), shards: BTreeSet::new() }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.shards.is_empty() {
            true => f.write_str(&self.text),
            false => write!(f, "{}: {}", self.text, listed(&self.shards)),
        }
    }
}

/// Findings that are told once, whoever tells them: of the same words, for all shards together.
#[derive(Default)]
struct Findings(BTreeMap<(Severity, String), BTreeSet<u32>>);

impl Findings {
    fn add(&mut self, finding: Finding) {
        self.0.entry((finding.severity, finding.text)).or_default().extend(finding.shards);
    }

    fn add_text(&mut self, severity: Severity, text: impl Into<String>) {
        self.add(Finding::new(severity, text));
    }

    fn add_of_shard(&mut self, severity: Severity, text: String, shard: u32) {
        self.add(Finding { severity, text, shards: BTreeSet::from([shard]) });
    }

    /// The worst first.
    fn list(self) -> Vec<Finding> {
        self.0.into_iter().map(|((severity, text), shards)| Finding { severity, text, shards }).collect()
    }
}

/// Findings as they travel between nodes.
impl Finding {
    pub fn to_wire(&self) -> internal::Finding {
        let shards = self.shards.iter().copied().collect();
        internal::Finding { severity: self.severity as u32, text: self.text.clone(), shards }
    }

    pub fn from_wire(wire: internal::Finding) -> Finding {
        let severity = match wire.severity {
            0 => Severity::Stopped,
            1 => Severity::NotReady,
            2 => Severity::Unprotected,
            _ => Severity::Warning,
        };
        Finding { severity, text: wire.text, shards: wire.shards.into_iter().collect() }
    }
}

/// How the replica of a shard on this node is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ReplicaState {
    /// It takes part, knows its slots and who leads.
    #[default]
    Serves,
    /// It is being opened, or waits for its turn.
    Opens,
    /// It could not be opened, and is tried again.
    Fails(String),
    /// Its state comes from a peer.
    IsRebuilt(String),
    /// It stopped by itself.
    Stopped(String),
    /// It leads, and fewer than a majority take part.
    HasNoMajority,
    /// It may lack a part of its log.
    IsInDoubt,
    /// It knows of nobody who leads.
    HasNoLeader,
    /// Nobody has told the shard its slots yet.
    HasNoSlots,
    /// It has the machine version of a release before 0.3.0.
    AwaitsUpgrade,
    /// It waits for bills that its log records, with the reason.
    LacksBills(String),
}

/// What a group's leader finds of another member that is no full replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lack {
    /// It does not answer.
    Silent,
    /// It lacks many entries.
    Behind,
}

/// A replica that should be on this node; shard 0 is the meta group.
#[derive(Clone, Debug, Default)]
pub struct Replica {
    pub shard: u32,
    pub state: ReplicaState,
    /// Where it leads: members that are no full replicas, and are needed for that.
    pub lacking: Vec<(u64, Lack)>,
    /// Hierarchies that an error of the program halted, with the entries at which it did.
    pub halted: Vec<(String, u64)>,
    /// Hierarchies and cycles whose bills could not be made, with the reasons.
    pub unbillable: Vec<(String, String, String)>,
    /// What the last comparison of the shard's replicas found, as a sentence.
    pub difference: Option<String>,
    /// Bills and archives that its state names and this node's disk lacks.
    pub missing_bills: u64,
    /// The cycles of those that no node has that answers.
    pub lost_cycles: Vec<String>,
    /// How many of `missing_bills` are files of record ids that no reachable node has.
    pub lost_id_runs: u64,
    /// Where it leads: bills that have been due for more than a minute, and why they wait.
    pub waiting_bills: Option<String>,
}

/// What a node knows of itself.
#[derive(Clone, Debug, Default)]
pub struct NodeFacts {
    pub node: u64,
    pub is_founded: bool,
    /// The cluster has no other node.
    pub is_alone: bool,
    pub is_stopping: bool,
    pub replicas: Vec<Replica>,
    /// Stores that do not answer, as sentences.
    pub stores: Vec<String>,
    pub is_short_of_memory: bool,
    pub is_short_of_disk: bool,
    /// Clocks of the cluster that are wrong, as sentences: each node compares all of them.
    pub clocks: Vec<String>,
    /// What the log waits for, while the disk is full.
    pub log_waits: Option<String>,
    /// Price lists whose documents no node that answers has.
    pub lost_documents: Vec<String>,
    /// Why the bills on its disk cannot be read, if they cannot.
    pub unreadable_bills: Option<String>,
    /// Nodes that were rolled back too late: they cannot read what this node sends.
    pub outdated_nodes: Vec<u64>,
    /// One of its shards has an older machine version than this program.
    pub is_upgrade_unfinished: bool,
    /// Holds of jobs that keep other work waiting, as sentences.
    pub holds: Vec<String>,
}

/// What is wrong with a node, the worst first.
pub fn of_node(facts: &NodeFacts) -> Vec<Finding> {
    let node = facts.node;
    let mut findings = Findings::default();

    // These findings concern the node as a whole.
    if facts.is_stopping {
        findings.add_text(Severity::NotReady, format!("node {node} is stopping"));
    }
    if !facts.is_founded {
        findings.add_text(Severity::NotReady, NOT_FOUNDED);
    }
    for store in &facts.stores {
        findings.add_text(Severity::NotReady, format!("{store} on node {node}; check the node's disk"));
    }
    for name in &facts.lost_documents {
        let next = "apply the same files again, or restore a backup";
        findings
            .add_text(Severity::NotReady, format!("no reachable node has the document of catalogue {name}; {next}"));
    }
    if facts.is_short_of_memory {
        let why = "is throttling usage because its memory use exceeds `memory_max_bytes`; give it more memory, or \
            move shards to other nodes";
        findings.add_text(Severity::Warning, format!("node {node} {why}"));
    }

    facts.clocks.iter().chain(&facts.holds).for_each(|text| findings.add_text(Severity::Warning, text));
    for node in &facts.outdated_nodes {
        let text = format!("node {node} runs a version too old for the cluster's storage format; upgrade the node");
        findings.add_text(Severity::Unprotected, text);
    }
    if facts.is_upgrade_unfinished {
        let next = "it ends once every node runs the new version and responds";
        findings.add_text(
            Severity::Warning,
            format!("an upgrade is unfinished, and its new rules do not apply yet; {next}"),
        );
    }
    if facts.is_short_of_disk {
        let why = "is throttling usage and documents because its disk is nearly full; free up disk space";
        findings.add_text(Severity::Warning, format!("node {node} {why}"));
    }
    if let Some(why) = &facts.log_waits {
        findings.add_text(Severity::NotReady, format!("{why} on node {node}"));
    }

    for replica in &facts.replicas {
        let Replica {
            shard,
            state,
            lacking,
            halted,
            unbillable,
            difference,
            missing_bills,
            lost_cycles,
            lost_id_runs,
            waiting_bills,
        } = replica;

        // Findings about replication are merged across shards that have the same problem.
        if let Some(words) = words_of(state) {
            let severity = match state {
                ReplicaState::HasNoMajority => Severity::Stopped,
                _ => Severity::NotReady,
            };
            findings.add_of_shard(severity, format!("the replica on node {node} {words}"), *shard);
        }
        for (member, lack) in lacking {
            let words = match lack {
                Lack::Silent => "is not responding to the leaders of",
                Lack::Behind => "is still catching up and is far behind the leaders of",
            };
            findings.add_of_shard(Severity::Unprotected, format!("node {member} {words}"), *shard);
        }

        // Findings about a shard's contents each get a sentence of their own.
        if *lost_id_runs > 0 {
            let text = format!(
                "{lost_id_runs} files of record ids or unpublished records of shard {shard} are missing on node \
                 {node}, and no reachable node has a copy; late or repeated records whose ids could be in them are \
                 rejected until the files expire, and a usage archive would lack the unpublished ones. Bills and \
                 counted usage do not depend on these files"
            );
            findings.add_text(Severity::Warning, text);
        }
        let missing_bills = missing_bills.saturating_sub(*lost_id_runs);
        if missing_bills > 0 {
            let cycles = if lost_cycles.is_empty() { String::new() } else { format!(" ({})", lost_cycles.join(", ")) };
            let text = format!("{missing_bills} bills or archives of shard {shard}{cycles} are missing on node {node}");
            let next = match (&facts.unreadable_bills, facts.is_alone) {
                (Some(why), _) => &format!("they cannot be read at the moment: {why}"),
                (None, true) => "no other node has a copy of the missing data, so restore a backup",
                (None, false) if lost_cycles.is_empty() => "they are being fetched from the other nodes",
                (None, false) => {
                    "no reachable node has a copy of the missing data, so start the stopped nodes or \
                    restore a backup"
                }
            };
            findings.add_text(Severity::Unprotected, format!("{text}; {next}"));
        }
        if let Some(why) = waiting_bills {
            findings.add_text(Severity::Warning, format!("bill computations on shard {shard} are delayed: {why}"));
        }
        for (root, index) in halted {
            let text = format!("a software bug halted customer '{root}' at log entry {index} of shard {shard}");
            findings.add_text(Severity::Warning, format!("{text}; upgrade to a newer version"));
        }
        for (root, cycle, why) in unbillable {
            let text = format!("the bills of customer '{root}' for {cycle} cannot be computed: {why}");
            findings.add_text(Severity::Warning, format!("{text}; correct that, then close the cycle again"));
        }
        if let Some(difference) = difference {
            findings.add_text(Severity::Unprotected, difference);
        }
    }

    findings.list()
}

/// Whether a node with these findings serves all that it should.
pub fn is_ready(findings: &[Finding]) -> bool {
    findings.iter().all(|finding| finding.severity > Severity::NotReady)
}

/// All of them in one line.
pub fn in_words(findings: &[Finding]) -> String {
    findings.iter().map(Finding::to_string).collect::<Vec<_>>().join("; ")
}

fn words_of(state: &ReplicaState) -> Option<String> {
    let words = match state {
        ReplicaState::Serves => return None,
        ReplicaState::Opens => "is not open yet",
        ReplicaState::Fails(why) => return Some(format!("cannot be opened ({why})")),
        ReplicaState::IsRebuilt(why) => return Some(format!("is being rebuilt ({why})")),
        ReplicaState::Stopped(why) => return Some(format!("has stopped ({why})")),
        ReplicaState::HasNoMajority => {
            "is the leader, but cannot serve requests without a majority of voters (voting replicas)"
        }
        ReplicaState::IsInDoubt => {
            "may be stale, because the node's --data-dir is a copy or was damaged; it is waiting for all other voting \
             replicas to start"
        }
        ReplicaState::HasNoLeader => "has no leader",
        ReplicaState::HasNoSlots => "has not been assigned its slots yet",
        ReplicaState::AwaitsUpgrade => return Some(format!("does not serve yet ({AWAITS_UPGRADE})")),
        ReplicaState::LacksBills(why) => {
            return Some(format!("cannot serve requests until its bills are available ({why})"));
        }
    };
    Some(words.to_owned())
}

/// Shards as words, such as `shards 1-4, 7`; 0 is the meta group.
fn listed(shards: &BTreeSet<u32>) -> String {
    let mut spans: Vec<(u32, u32)> = Vec::new();
    for shard in shards.iter().copied().filter(|shard| *shard > 0) {
        match spans.last_mut() {
            Some((_, last)) if *last + 1 == shard => *last = shard,
            _ => spans.push((shard, shard)),
        }
    }
    let span = |(first, last): &(u32, u32)| match first == last {
        true => first.to_string(),
        false => format!("{first}-{last}"),
    };
    let ids = spans.iter().map(span).collect::<Vec<_>>().join(", ");
    let meta = shards.contains(&0).then(|| "the metadata group".to_owned());
    let shards = match spans[..] {
        [] => None,
        [(first, last)] if first == last => Some(format!("shard {ids}")),
        _ => Some(format!("shards {ids}")),
    };
    meta.into_iter().chain(shards).collect::<Vec<_>>().join(" and ")
}

/// Members that must become full replicas before the group has as many as it should: voters that are none, and nodes
/// that should hold a replica while there are too few.
pub fn lacking(own: u64, desired: &[u64], status: &Status, answering: &BTreeSet<NodeId>) -> Vec<(u64, Lack)> {
    let full_from = status.committed.unwrap_or(0).saturating_sub(ENTRIES_BEHIND_MAX);
    let lack = |node: u64| {
        let matched = status.matched.get(&NodeId(node)).copied().flatten();
        match answering.contains(&NodeId(node)) {
            _ if node == own => None,
            false => Some(Lack::Silent),
            true => matched.is_none_or(|matched| matched < full_from).then_some(Lack::Behind),
        }
    };
    let voters: BTreeSet<u64> = status.voters.iter().map(|node| node.0).collect();
    let is_short = voters.iter().filter(|node| lack(**node).is_none()).count() < desired.len();
    let needed = desired.iter().copied().filter(|_| is_short);
    let all: BTreeSet<u64> = voters.iter().copied().chain(needed).collect();
    all.into_iter().filter_map(|node| Some((node, lack(node)?))).collect()
}

/// A node as the one that is asked for the cluster's health sees it.
#[derive(Clone, Debug, Default)]
pub struct ObservedNode {
    pub node: u64,
    pub address: String,
    /// What is wrong with it by its own word; `None` where it does not answer.
    pub findings: Option<Vec<Finding>>,
}

/// Who votes in a shard, and who leads it.
#[derive(Clone, Debug, Default)]
pub struct Votes {
    pub shard: u32,
    pub voters: Vec<u64>,
    /// 0 where nobody does.
    pub leader: u64,
}

/// What is known of a cluster.
#[derive(Clone, Debug, Default)]
pub struct ClusterFacts {
    pub is_founded: bool,
    pub nodes: Vec<ObservedNode>,
    pub shards: Vec<Votes>,
    /// Why slots stay where they should not be; empty where nothing went wrong.
    pub slots_halted: String,
}

/// How a cluster is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Health {
    /// `healthy`, `degraded` or `unavailable`.
    pub grade: &'static str,
    /// Why, the worst first.
    pub findings: Vec<Finding>,
}

impl Health {
    /// Whether every shard has all its replicas, open on their nodes and close behind.
    pub fn is_complete(&self) -> bool {
        self.findings.iter().all(|finding| finding.severity == Severity::Warning)
    }
}

/// What is wrong with a cluster.
pub fn of_cluster(facts: &ClusterFacts) -> Health {
    let ClusterFacts { is_founded, nodes, shards, slots_halted } = facts;
    let mut findings = Findings::default();

    // What each node says of itself and of the groups that it leads.
    for ObservedNode { node, address, findings: own } in nodes {
        match own {
            Some(own) => own.iter().cloned().for_each(|finding| findings.add(finding)),
            None => {
                findings.add_text(Severity::Unprotected, format!("node {node} at {address} is not responding"));
            }
        }
    }

    // Who led last may not have noticed yet that it decides nothing any more.
    let answers = |node: &u64| nodes.iter().any(|seen| seen.node == *node && seen.findings.is_some());
    let serves = |node: &u64, shard: &u32| {
        let hinders = |finding: &Finding| finding.severity <= Severity::NotReady && finding.shards.contains(shard);
        let own = nodes.iter().find(|seen| seen.node == *node).and_then(|seen| seen.findings.as_ref());
        own.is_some_and(|own| !own.iter().any(hinders))
    };
    let mut stopped: BTreeSet<u32> = BTreeSet::new();
    let own = nodes.iter().flat_map(|seen| seen.findings.iter().flatten());
    for finding in own.filter(|finding| finding.severity == Severity::Stopped) {
        stopped.extend(&finding.shards);
    }
    for Votes { shard, voters, leader } in shards {
        let lost: Vec<u64> = voters.iter().copied().filter(|node| !answers(node)).collect();
        let text = if lost.len() * 2 >= voters.len().max(1) {
            format!("shard {shard} has no majority: nodes {lost:?} are not responding")
        } else if !voters.iter().any(|node| serves(node, shard)) {
            let is_led = *leader != 0 && answers(leader);
            format!("{} shard {shard}", if is_led { "no node is serving" } else { "no node is the leader of" })
        } else {
            // A leader that only this node cannot reach leads all the same: others follow it.
            continue;
        };
        stopped.insert(*shard);
        findings.add_text(Severity::Stopped, text);
    }

    if !is_founded {
        findings.add_text(Severity::NotReady, NOT_FOUNDED);
    }
    if !slots_halted.is_empty() {
        findings.add_text(Severity::Warning, format!("slot migration is halted: {slots_halted}"));
    }

    let findings = findings.list();
    let grade = match (findings.is_empty(), *is_founded && !shards.iter().all(|votes| stopped.contains(&votes.shard))) {
        (true, _) => "healthy",
        (false, true) => "degraded",
        (false, false) => "unavailable",
    };
    Health { grade, findings }
}

/// What is wrong with this node, the worst first.
pub fn findings(context: &Context) -> Vec<Finding> {
    of_node(&facts(context))
}

fn facts(context: &Context) -> NodeFacts {
    let state = context.meta.state();
    let own = state.replicas().iter().filter(|row| row.nodes.contains(&context.node));
    let meta_members: Vec<u64> = context.meta.group().status().voters.iter().map(|node| node.0).collect();
    let meta = Replica {
        state: match state_of(context.meta.group()) {
            ReplicaState::Serves if context.awaits_upgrade() => ReplicaState::AwaitsUpgrade,
            state => state,
        },
        lacking: lacking_in(context, context.meta.group(), &meta_members),
        ..Replica::default()
    };
    NodeFacts {
        node: context.node,
        is_founded: state.is_founded(),
        is_alone: state.nodes().count() == 1,
        is_stopping: context.stopping.is_cancelled(),
        replicas: std::iter::once(meta).chain(own.map(|row| replica(context, row))).collect(),
        stores: context.stores.errors(),
        is_short_of_memory: context.admission.memory_is_short(),
        is_short_of_disk: context.disks.is_short(),
        is_upgrade_unfinished: (context.shards.all().iter())
            .any(|shard| shard.is_served() && shard.machine_version() < context.machine),
        clocks: clock_sync::errors(context, &context.voters()),
        holds: super::holds::blocking(context),
        log_waits: context.host.log_waits(),
        lost_documents: context.lost_documents.lock().clone(),
        unreadable_bills: context.unreadable_bills.lock().clone(),
        outdated_nodes: state
            .nodes()
            .map(|row| row.id)
            .filter(|id| context.outdated_nodes.lock().contains(id))
            .collect(),
    }
}

fn replica(context: &Context, row: &ReplicasRow) -> Replica {
    let id = ShardId(row.shard);
    let difference = context.checks.last(id).and_then(|check| check.difference(id));
    let rebuilt = context.rebuild_queue.running().into_iter().find(|(shard, _)| *shard == id);
    let Some(shard) = context.shards.get(id) else {
        let state = match (rebuilt, context.shards.why_not(id)) {
            (Some((_, why)), _) => ReplicaState::IsRebuilt(why),
            (None, Some(why)) => ReplicaState::Fails(why),
            (None, None) => ReplicaState::Opens,
        };
        return Replica { shard: row.shard, state, difference, ..Replica::default() };
    };
    let state = match state_of(shard.group()) {
        ReplicaState::Serves if shard.folds().hold_up_for().is_some_and(|waited| waited > HOLD_UP_MAX) => {
            let why = context.disks.hinders_bills(context.node, &BTreeSet::from([context.node]));
            ReplicaState::LacksBills(why.unwrap_or_else(|| "they are being computed".to_owned()))
        }
        ReplicaState::Serves if !shard.has_begun() => ReplicaState::HasNoSlots,
        ReplicaState::Serves if !shard.is_served() => ReplicaState::AwaitsUpgrade,
        state => state,
    };
    Replica {
        shard: row.shard,
        state,
        lacking: lacking_in(context, shard.group(), &row.nodes),
        halted: shard.halted().into_iter().map(|(root, index)| (root.to_string(), index)).collect(),
        unbillable: {
            let all = shard.unbillable().into_iter();
            all.map(|((root, cycle), why)| (root.to_string(), cycle.to_string(), why)).collect()
        },
        difference,
        missing_bills: shard.completeness().missing().unwrap_or(0),
        lost_cycles: shard.completeness().lost_cycles().iter().map(ToString::to_string).collect(),
        lost_id_runs: shard.completeness().lost_id_runs(),
        waiting_bills: shard.waiting_bills().load().for_long(),
    }
}

fn state_of(group: &Group) -> ReplicaState {
    let status = group.watch();
    let status = status.borrow();
    match status.role {
        Role::Stopped => {
            ReplicaState::Stopped(status.failure.clone().unwrap_or_else(|| "the replica was shut down".to_owned()))
        }
        _ if group.is_in_doubt() => ReplicaState::IsInDoubt,
        _ if !group.has_leader(&status) => ReplicaState::HasNoLeader,
        Role::Leader if !group.has_majority(&status) => ReplicaState::HasNoMajority,
        _ => ReplicaState::Serves,
    }
}

fn lacking_in(context: &Context, group: &Group, desired: &[u64]) -> Vec<(u64, Lack)> {
    let status = group.watch();
    let status = status.borrow();
    match status.role {
        Role::Leader => lacking(context.node, desired, &status, &group.answering()),
        _ => Vec::new(),
    }
}

#[cfg(test)]
#[path = "health_test.rs"]
mod tests;

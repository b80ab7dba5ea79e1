//! The nodes' zones and weights: how they are recorded, and the two rules that [`super::plan`] takes from them. A Raft
//! group has as few members in one zone as possible, and load is shared in proportion to weight.

use std::collections::BTreeMap;

use reckoner_core::base::refusal::{Reason, Refusal};

use super::command::{NodeRow, NodeState, Outcome, ReplicasRow, SetTopology};
use super::state::{MetaState, REPLICAS_MAX, unchanged};

impl NodeRow {
    /// The node's weight, which is 1 until it reports another.
    pub fn effective_weight(&self) -> u32 {
        self.weight.max(1)
    }
}

impl MetaState {
    pub(super) fn set_topology(&mut self, set: SetTopology) -> Result<Outcome, Refusal> {
        let Some(row) = self.tables.nodes.iter_mut().find(|row| row.id == set.node) else {
            return Err(Refusal::new(Reason::NotFound, format!("node {} is not a member of this cluster", set.node)));
        };
        if row.zone == set.zone && row.weight == set.weight {
            return Ok(unchanged());
        }
        (row.zone, row.weight) = (set.zone, set.weight);
        Ok(Outcome::default())
    }

    /// Whether a node with these settings has to report them. Defaults are reported only once another node has
    /// reported, so a cluster without zones and weights records nothing.
    pub(crate) fn needs_topology(&self, row: &NodeRow, zone: &str, weight: u32) -> bool {
        row.zone != zone || row.effective_weight() != weight || self.lacks_report(row)
    }

    /// Whether a new node has yet to report its zone and weight. A replica that it got now might have to move again,
    /// and might share a zone with another until then.
    pub fn awaits_topology(&self, row: &NodeRow) -> bool {
        row.state() == NodeState::Active
            && self.lacks_report(row)
            && !self.replicas().iter().any(|shard| shard.is_on(row.id))
    }

    fn lacks_report(&self, row: &NodeRow) -> bool {
        row.weight == 0 && self.nodes().any(|other| other.weight != 0)
    }
}

/// A node that can take replicas.
struct Candidate {
    /// The id of the zone's first node. A node without a zone is a zone of its own.
    zone: u64,
    weight: u64,
}

/// The nodes that can take replicas, by id. The methods that take a node expect one of these.
pub(super) struct Topology(BTreeMap<u64, Candidate>);

impl Topology {
    pub(super) fn of(state: &MetaState) -> Self {
        let mut rows: Vec<&NodeRow> = state.nodes().filter(|row| row.state() == NodeState::Active).collect();
        // Waiting for a report must not cost a shard a replica.
        if rows.iter().filter(|row| !state.awaits_topology(row)).count() >= REPLICAS_MAX {
            rows.retain(|row| !state.awaits_topology(row));
        }
        let mut zones: BTreeMap<&str, u64> = BTreeMap::new();
        let mut candidates = BTreeMap::new();
        for row in rows {
            let zone = if row.zone.is_empty() { row.id } else { *zones.entry(row.zone.as_str()).or_insert(row.id) };
            candidates.insert(row.id, Candidate { zone, weight: u64::from(row.effective_weight()) });
        }
        Self(candidates)
    }

    pub(super) fn nodes(&self) -> Vec<u64> {
        self.0.keys().copied().collect()
    }

    /// The lowest limit of members per zone under which a group of `size` members fits.
    pub(super) fn zone_limit(&self, size: usize) -> usize {
        let mut zones: BTreeMap<u64, usize> = BTreeMap::new();
        for candidate in self.0.values() {
            *zones.entry(candidate.zone).or_default() += 1;
        }
        (1..size).find(|limit| zones.values().map(|nodes| (*nodes).min(*limit)).sum::<usize>() >= size).unwrap_or(size)
    }

    /// How many of `members` are in the zone of `node`.
    pub(super) fn in_zone_of(&self, node: u64, members: &[u64]) -> usize {
        members.iter().filter(|member| self.0[*member].zone == self.0[&node].zone).count()
    }

    /// Whether `node` can join `members` without exceeding `limit` members in its zone.
    pub(super) fn admits(&self, node: u64, members: &[u64], limit: usize) -> bool {
        !members.contains(&node) && self.in_zone_of(node, members) < limit
    }

    /// How much a node's `nth` replica or leadership adds to the sum of load² / weight over all nodes. That sum is
    /// lowest when load is proportional to weight. The scale keeps the order of the fractions exact.
    pub(super) fn cost(&self, node: u64, nth: usize) -> u64 {
        ((2 * nth as u64).saturating_sub(1) << 32) / self.0[&node].weight
    }
}

/// Warns of each zone whose loss would leave one of `shards`, or the metadata group with `voters`, without a majority.
/// A cluster in which no node has a zone gets no warnings.
pub fn zone_warnings(state: &MetaState, shards: &[ReplicasRow], voters: &[u64]) -> Vec<String> {
    let mut zones: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for row in state.nodes() {
        zones.entry(row.zone.as_str()).or_default().push(row.id);
    }
    let without_zone = zones.remove("").unwrap_or_default();
    let mut warnings = Vec::new();
    if zones.is_empty() {
        return warnings;
    }
    for node in without_zone {
        warnings.push(format!(
            "node {node} has no zone, so it may share one with other replicas of its shards; set `zone` and restart it"
        ));
    }
    for (zone, nodes) in zones {
        let loses_majority = |members: &[u64]| {
            let lost = members.iter().filter(|member| nodes.contains(member)).count();
            lost > 0 && 2 * lost >= members.len()
        };
        let mut groups = Vec::new();
        let stopped = shards.iter().filter(|shard| loses_majority(&shard.nodes)).count();
        if stopped > 0 {
            groups.push(format!("{stopped} of {} shards", shards.len()));
        }
        if loses_majority(voters) {
            groups.push("the metadata group".to_owned());
        }
        if !groups.is_empty() {
            warnings.push(format!(
                "losing zone {zone} would stop {}; keep active nodes in at least three zones",
                groups.join(" and ")
            ));
        }
    }
    warnings
}

#[cfg(test)]
#[path = "topology_test.rs"]
mod tests;

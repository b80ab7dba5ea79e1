//! Placement with zones and weights: worked cases, and properties of random clusters.

use std::collections::BTreeSet;

use bytes::Bytes;
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};

use super::zone_warnings;
use crate::metadata::command::{
    Command, ConfirmVoters, Join, NodeRow, NodeState, PlaceReplicas, SetNode, SetTopology, encode,
};
use crate::metadata::layout::{LayoutChange, layout};
use crate::metadata::plan::{meta_voters, next_rows, placement};
use crate::metadata::state::{MetaState, founding};

fn apply(state: &mut MetaState, command: Command) -> u64 {
    let outcome = state.apply(&encode(command)).unwrap();
    assert_eq!(outcome.refusal, 0, "{}", outcome.detail);
    outcome.node
}

/// A zone is one letter, and `-` is no zone.
fn report(state: &mut MetaState, node: u64, zone: char, weight: u32) {
    let zone = if zone == '-' { String::new() } else { zone.to_string() };
    apply(state, Command::SetTopology(SetTopology { node, zone, weight }));
}

fn join(state: &mut MetaState) -> u64 {
    let address = format!("h:{}", state.last_ids().0 + 1);
    apply(state, Command::Join(Join { ticket: Bytes::from(address.clone()), address }))
}

fn drain(state: &mut MetaState, node: u64) {
    apply(state, Command::SetNode(SetNode { node, state: NodeState::Draining as i32 }));
}

/// A settled cluster with one node for each letter. Nodes beyond `weights` have weight 1.
fn cluster(zones: &str, weights: &[u32], shards: u32) -> MetaState {
    let row = |id: u64| NodeRow { id, address: format!("h:{id}"), ..NodeRow::default() };
    let mut state = MetaState::default();
    apply(&mut state, founding(9, (1..=zones.len() as u64).map(row).collect(), shards));
    for (index, zone) in zones.chars().enumerate() {
        report(&mut state, index as u64 + 1, zone, weights.get(index).copied().unwrap_or(1));
    }
    settle(&mut state);
    state
}

/// Follows the plan a few shards at a time, as the rebalancer does. Returns how many replicas were copied.
fn settle(state: &mut MetaState) -> usize {
    let mut copies = 0;
    for _ in 0..100 {
        for row in state.replicas().to_vec() {
            let confirm = ConfirmVoters { shard: row.shard, nodes: row.nodes, changes: row.changes };
            apply(state, Command::ConfirmVoters(confirm));
        }
        let rows = next_rows(state, &placement(state));
        if rows.is_empty() {
            return copies;
        }
        copies += rows.iter().map(|row| row.nodes.iter().filter(|id| !row.current.contains(id)).count()).sum::<usize>();
        apply(state, Command::Place(PlaceReplicas { rows }));
    }
    panic!("the plan does not converge: {state:?}");
}

fn replicas(state: &MetaState, node: u64) -> usize {
    state.replicas().iter().filter(|row| row.nodes.contains(&node)).count()
}

fn leaders(state: &MetaState, node: u64) -> usize {
    state.replicas().iter().filter(|row| row.nodes[0] == node).count()
}

fn by_node(state: &MetaState, count: fn(&MetaState, u64) -> usize) -> Vec<usize> {
    state.nodes().map(|row| count(state, row.id)).collect()
}

fn zone_count(state: &MetaState, nodes: &[u64]) -> usize {
    let zone = |id: &u64| {
        let row = state.node(*id).unwrap();
        if row.zone.is_empty() { id.to_string() } else { row.zone.clone() }
    };
    nodes.iter().map(zone).collect::<BTreeSet<String>>().len()
}

fn warnings(state: &MetaState) -> Vec<String> {
    zone_warnings(state, state.replicas(), &meta_voters(state, &[]))
}

#[test]
fn load_follows_weight_as_far_as_zones_allow() {
    fn check(zones: &str, weights: &[u32], shards: u32, held: &[usize], led: &[usize]) {
        let state = cluster(zones, weights, shards);
        assert_eq!(by_node(&state, replicas), held, "replicas of {zones} {weights:?}");
        assert_eq!(by_node(&state, leaders), led, "leaders of {zones} {weights:?}");
    }
    check("aabbcc", &[], 12, &[6; 6], &[2; 6]);
    check("aabbcc", &[2, 1, 2, 1, 2, 1], 18, &[12, 6, 12, 6, 12, 6], &[4, 2, 4, 2, 4, 2]);
    check("------", &[2], 28, &[24, 12, 12, 12, 12, 12], &[8, 4, 4, 4, 4, 4]);
    // Three nodes hold every shard, so only leadership can follow the weights.
    check("---", &[2], 8, &[8, 8, 8], &[4, 2, 2]);
    // Each of three zones holds every shard, whatever its size.
    check("aabbcc", &[2], 42, &[28, 14, 21, 21, 21, 21], &[12, 6, 6, 6, 6, 6]);
    check("aa--", &[], 8, &[4, 4, 8, 8], &[2; 4]);
    check("aabb", &[], 8, &[6; 4], &[2; 4]);
}

#[test]
fn a_new_node_gets_replicas_once_its_zone_is_known() {
    let mut state = cluster("aabbcc", &[], 12);
    let node = join(&mut state);
    assert!(state.needs_topology(state.node(node).unwrap(), "", 1), "default settings are reported too");
    assert_eq!(settle(&mut state), 0);
    report(&mut state, node, 'a', 1);
    assert!(!state.needs_topology(state.node(node).unwrap(), "a", 1));
    assert_eq!(settle(&mut state), 4);
    assert_eq!(by_node(&state, replicas), [4, 4, 6, 6, 6, 6, 4]);
    assert_eq!(MetaState::decode(&state.encode()).unwrap(), state);
}

#[test]
fn a_cluster_without_zones_and_weights_records_nothing() {
    let mut state = MetaState::default();
    let row = NodeRow { id: 1, ..NodeRow::default() };
    apply(&mut state, founding(9, vec![row.clone()], 1));
    assert!(!state.needs_topology(&row, "", 1));
    assert!(state.needs_topology(&row, "a", 1) && state.needs_topology(&row, "", 2));
    assert!(warnings(&state).is_empty());
}

#[test]
fn no_zone_has_the_majority_of_the_metadata_voters() {
    fn check(zones: &str, voters: &[u64], expected: &[u64]) {
        assert_eq!(meta_voters(&cluster(zones, &[], 1), voters), expected, "{zones} {voters:?}");
    }
    check("aabbcc", &[1], &[1, 2, 3, 4, 5]);
    check("aaabbc", &[1, 2, 3, 4, 5], &[1, 2, 4, 5, 6]);
    check("aabc", &[1, 2, 3], &[1, 3, 4]);
    // Five voters would put three into zone a.
    check("aaabc", &[2], &[2, 4, 5]);
    // With fewer than three zones, no choice survives the loss of each zone.
    check("aaaabb", &[], &[1, 2, 3, 5, 6]);
    check("aaaaa", &[], &[1, 2, 3, 4, 5]);
}

#[test]
fn warnings_name_the_zones_that_the_cluster_depends_on() {
    assert!(warnings(&cluster("aabbcc", &[], 8)).is_empty());
    assert_eq!(
        warnings(&cluster("aab", &[], 8)),
        ["losing zone a would stop 8 of 8 shards and the metadata group; keep active nodes in at least three zones"]
    );
    let mixed = warnings(&cluster("ab-", &[], 8));
    assert!(mixed.len() == 1 && mixed[0].starts_with("node 3 has no zone"), "{mixed:?}");
}

#[test]
fn random_clusters_settle_in_different_zones_and_by_weight() {
    for seed in 0..200 {
        let mut random = SmallRng::seed_from_u64(seed);
        let last_zone: usize = random.random_range(1..=5);
        let draw = |random: &mut SmallRng| -> (char, u32) {
            (char::from(b"-abcde"[random.random_range(0..=last_zone)]), random.random_range(1..=4))
        };
        let size: usize = random.random_range(1..=9);
        let (zones, weights): (String, Vec<u32>) = (0..size).map(|_| draw(&mut random)).unzip();
        let mut state = cluster(&zones, &weights, random.random_range(1..=32));
        let mut voters = vec![1];
        for _ in 0..5 {
            let active = check_placement(&state, seed);
            voters = meta_voters(&state, &voters);
            assert_eq!(meta_voters(&state, &voters), voters, "seed {seed}");
            if zone_count(&state, &active) >= 3 {
                let found = zone_warnings(&state, state.replicas(), &voters);
                assert!(!found.iter().any(|warning| warning.starts_with("losing")), "seed {seed}: {found:?}");
            }

            let node = active[random.random_range(0..active.len())];
            let (zone, weight) = draw(&mut random);
            match random.random_range(0..4) {
                0 if active.len() > 1 => drain(&mut state, node),
                1 => report(&mut state, node, zone, weight),
                2 => {
                    let change = layout(&state, LayoutChange::Split(1)).unwrap();
                    assert_eq!(zone_count(&state, &change.shards[0].nodes), zone_count(&state, &active).min(3));
                    apply(&mut state, Command::SetLayout(change));
                }
                _ => {
                    let node = join(&mut state);
                    report(&mut state, node, zone, weight);
                }
            }
            settle(&mut state);
        }
    }
}

/// Checks a settled cluster, and returns its active nodes.
fn check_placement(state: &MetaState, seed: u64) -> Vec<u64> {
    let rows: Vec<&NodeRow> = state.nodes().filter(|row| row.state() == NodeState::Active).collect();
    let active: Vec<u64> = rows.iter().map(|row| row.id).collect();
    for shard in state.replicas() {
        assert!(shard.is_stable() && shard.nodes.iter().all(|node| active.contains(node)), "seed {seed}: {shard:?}");
        assert_eq!(shard.current.len(), active.len().min(3), "seed {seed}: {shard:?}");
        assert_eq!(zone_count(state, &shard.nodes), zone_count(state, &active).min(3), "seed {seed}: {shard:?}");
    }
    // Within a zone, replicas per weight differ by rounding only, unless the emptier node holds every shard of the
    // fuller one.
    for full in &rows {
        for empty in rows.iter().filter(|row| row.zone == full.zone) {
            let can_move = state.replicas().iter().any(|shard| shard.is_on(full.id) && !shard.is_on(empty.id));
            let share = |row: &NodeRow, extra: f64| (replicas(state, row.id) as f64 + extra) / f64::from(row.weight);
            assert!(!can_move || share(full, -0.51) < share(empty, 0.51), "seed {seed}: {full:?} and {empty:?}");
        }
    }
    active
}

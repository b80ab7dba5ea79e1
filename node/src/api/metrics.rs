//! Every metric's name, unit and help text, and their page in Prometheus' text form. Names are stable; no label comes
//! from a customer. Nothing is kept beside what the node knows anyway: a page is computed when it is asked for.

use std::sync::atomic::Ordering;

use metrics::{Unit, counter, describe_counter, describe_gauge, gauge};
use metrics_exporter_prometheus::PrometheusBuilder;
use reckoner_raft::group::{Group, Role, Status};
use reckoner_raft::store::disk::Space;
use reckoner_shard::base::id::ShardId;
use reckoner_shard::machine::limits::Limit;

use super::health;
use crate::peers::clock_sync;
use crate::routing::context::Context;

const READY: &str = "reckoner_ready";
const FINDINGS: &str = "reckoner_findings";
const BUILD: &str = "reckoner_build_info";
const BATCHES: &str = "reckoner_usage_batches_total";
const RECORDS: &str = "reckoner_usage_records_total";
const FULL: &str = "reckoner_usage_batches_without_room_total";
const IN_FLIGHT: &str = "reckoner_usage_records_in_flight";
const MEMORY_SHORT: &str = "reckoner_memory_short";
const DISK_SHORT: &str = "reckoner_disk_short";
const DISK_FREE: &str = "reckoner_disk_free_bytes";
const DISK_TOTAL: &str = "reckoner_disk_total_bytes";
const EPOCH: &str = "reckoner_map_epoch";
const NODES: &str = "reckoner_nodes";
const MOVING: &str = "reckoner_shards_moving";
const STOPPED: &str = "reckoner_group_stopped";
const LEADS: &str = "reckoner_group_leads";
const LEADERLESS: &str = "reckoner_group_leaderless";
const TERM: &str = "reckoner_group_term";
const ELECTIONS: &str = "reckoner_group_elections_total";
const GROUPS: &str = "reckoner_groups_open";
const FLUSHES: &str = "reckoner_log_flush_seconds";
const ANSWERED: &str = "reckoner_usage_batch_seconds";
const COMMITTED: &str = "reckoner_group_committed_index";
const APPLIED: &str = "reckoner_group_applied_index";
const LOG: &str = "reckoner_group_log_entries";
const SNAPSHOT_AGE: &str = "reckoner_group_snapshot_age_seconds";
const SNAPSHOT_BYTES: &str = "reckoner_group_snapshot_bytes";
const VOTERS: &str = "reckoner_group_voters";
const LEARNERS: &str = "reckoner_group_learners";
const CHECKED: &str = "reckoner_check_index";
const UNEQUAL: &str = "reckoner_check_unequal";
const DIFFERENCES: &str = "reckoner_check_differences_total";
const MENDED: &str = "reckoner_bills_mended_total";
const REBUILDING: &str = "reckoner_replicas_rebuilding";
const HALTED: &str = "reckoner_customers_halted";
const CLOCK_OFF: &str = "reckoner_clock_off_seconds";
const CLOCKS_TRUSTED: &str = "reckoner_clocks_trusted";
const BEHIND: &str = "reckoner_group_follower_entries_behind";
const BILLS_WAITING: &str = "reckoner_bills_waiting";
const BILLS_WAITING_SECONDS: &str = "reckoner_bills_waiting_seconds";
const BILLS_MISSING: &str = "reckoner_bills_missing";
const LIMIT_USED: &str = "reckoner_limit_used";
const LIMIT_MAX: &str = "reckoner_limit_max";

/// The page.
pub fn page(context: &Context) -> String {
    let recorder = PrometheusBuilder::new().build_recorder();
    let handle = recorder.handle();
    metrics::with_local_recorder(&recorder, || {
        describe();
        node(context);
        let process = metrics_process::Collector::default();
        process.describe();
        process.collect();
        let groups = context.host.groups();
        gauge!(GROUPS).set(groups.len() as f64);
        for found in groups {
            group(&found.status());
            snapshot(&found);
            counter!(ELECTIONS, "shard" => found.id().to_string()).absolute(found.elections());
        }
        for shard in context.shards.all() {
            let (id, waiting) = (shard.id().to_string(), shard.waiting_bills().load_full());
            gauge!(BILLS_WAITING, "shard" => id.clone()).set(waiting.tasks as f64);
            gauge!(BILLS_WAITING_SECONDS, "shard" => id.clone())
                .set(waiting.since.map_or(0.0, |since| since.elapsed().as_secs_f64()));
            gauge!(BILLS_MISSING, "shard" => id).set(shard.completeness().missing().unwrap_or(0) as f64);
            for Limit { name, used, max } in shard.limits().iter() {
                let labels = [("shard", shard.id().to_string()), ("limit", (*name).to_owned())];
                gauge!(LIMIT_USED, &labels).set(*used as f64);
                gauge!(LIMIT_MAX, &labels).set(*max as f64);
            }
        }
    });
    let flushes = "time from a change of the log to the end of the flush that carried it";
    let answered = "time from the admission of a batch of usage to its verdicts, on the leader";
    let histograms = [context.counts.flushes.page(FLUSHES, flushes), context.counts.answered.page(ANSWERED, answered)];
    handle.render() + &histograms.concat()
}

fn describe() {
    // These metrics describe the node, its intake of usage, and its memory and disk.
    describe_gauge!(READY, "1 while the node serves all that it should, as /readyz says");
    describe_gauge!(FINDINGS, "what is wrong with this node and the groups that it leads; /readyz names it");
    describe_gauge!(BUILD, "1, with the version of the program");
    describe_counter!(BATCHES, "batches answered with verdicts since the node started");
    describe_counter!(RECORDS, "records in those batches, whatever their verdicts");
    describe_counter!(FULL, "batches refused since there was no room for them");
    describe_gauge!(IN_FLIGHT, "records taken and not answered yet");
    describe_gauge!(MEMORY_SHORT, "1 while usage is refused because the process has more memory than it may");
    describe_gauge!(
        DISK_SHORT,
        "1 while usage and documents are refused because the disk has less free than is to stay free"
    );
    describe_gauge!(DISK_FREE, Unit::Bytes, "free on the disk of the data directory");
    describe_gauge!(DISK_TOTAL, Unit::Bytes, "size of that disk");

    // These describe the cluster's map.
    describe_gauge!(EPOCH, "epoch of the map of slots, replicas and nodes");
    describe_gauge!(NODES, "nodes of the cluster");
    describe_gauge!(MOVING, "shards whose replicas are on their way");

    // These describe the Raft groups.
    describe_gauge!(STOPPED, "1 where this node's replica of the group stopped; shard 0 is the meta group");
    describe_gauge!(LEADS, "1 where this node leads the group");
    describe_gauge!(LEADERLESS, "1 where this node knows of nobody who leads the group");
    describe_gauge!(TERM, "Raft term");
    describe_counter!(ELECTIONS, "elections and leadership transfers of the group since it was opened here");
    describe_gauge!(GROUPS, "groups whose replica is open on this node, the meta group among them");
    describe_gauge!(COMMITTED, "highest index known to be on a majority");
    describe_gauge!(APPLIED, "highest index applied here");
    describe_gauge!(LOG, Unit::Count, "entries kept in the log here");
    describe_gauge!(
        SNAPSHOT_AGE,
        Unit::Seconds,
        "since the newest good snapshot was taken, or found when the node started"
    );
    describe_gauge!(SNAPSHOT_BYTES, Unit::Bytes, "size of the newest good snapshot");
    describe_gauge!(VOTERS, "members with a vote");
    describe_gauge!(LEARNERS, "members without a vote");

    // These report consistency checks, damage and repairs.
    describe_gauge!(CHECKED, "the entry at which this node last compared its replica with the others");
    describe_gauge!(UNEQUAL, "1 where that found replicas that differ");
    describe_counter!(
        DIFFERENCES,
        "checks that found this node's replica different from the others since the node started"
    );
    describe_counter!(MENDED, "bills and archives that were damaged or missing on this node's disk since it started");
    describe_gauge!(REBUILDING, "replicas of this node whose state is being rebuilt from peers");
    describe_gauge!(HALTED, "hierarchies that an error of the program halted, in this node's replica of a shard");

    // The rest show what can hold work up: clocks, lagging members, bills and limits.
    describe_gauge!(
        CLOCK_OFF,
        Unit::Seconds,
        "how far a node's clock is ahead of the median, where that is more than 5 s"
    );
    describe_gauge!(CLOCKS_TRUSTED, "1 while a majority of clocks agrees what time it is, which closing a cycle needs");
    describe_gauge!(BEHIND, "on the leader: entries that a member's log is behind, by its node");
    describe_gauge!(
        BILLS_WAITING,
        "on the leader: closed cycles and billing runs of hierarchies whose bills are not made yet"
    );
    describe_gauge!(BILLS_WAITING_SECONDS, Unit::Seconds, "how long the oldest of them waits");
    describe_gauge!(BILLS_MISSING, "bills and archives that a shard names and this node's disk lacks");
    describe_gauge!(
        LIMIT_USED,
        "how much of a limit is used: by the shard, or by the slot that has most; docs/reference/limits.md tells the way back"
    );
    describe_gauge!(LIMIT_MAX, "the limit itself; usage that would go beyond is refused");
}

fn node(context: &Context) {
    let state = context.meta.state();
    let findings = context.findings();
    gauge!(READY).set(number(health::is_ready(&findings)));
    gauge!(FINDINGS).set(findings.len() as f64);
    gauge!(BUILD, "version" => env!("CARGO_PKG_VERSION")).set(1.0);
    counter!(BATCHES).absolute(context.counts.batches.load(Ordering::Relaxed));
    counter!(RECORDS).absolute(context.counts.records.load(Ordering::Relaxed));
    counter!(FULL).absolute(context.counts.full.load(Ordering::Relaxed));
    if let Some(reading) = clock_sync::read(context, &context.voters()) {
        gauge!(CLOCKS_TRUSTED).set(number(reading.is_trusted));
        for (node, ahead) in reading.off {
            gauge!(CLOCK_OFF, "node" => node.to_string()).set(ahead as f64 / 1e9);
        }
    }
    counter!(DIFFERENCES).absolute(context.counts.differences.load(Ordering::Relaxed));
    counter!(MENDED).absolute(context.counts.mended.load(Ordering::Relaxed));
    gauge!(REBUILDING).set(context.rebuild_queue.running().len() as f64);
    for shard in context.shards.all() {
        gauge!(HALTED, "shard" => shard.id().to_string()).set(shard.halted().len() as f64);
    }
    for row in state.replicas() {
        if let Some(check) = context.checks.last(ShardId(row.shard)) {
            let shard = [("shard", row.shard.to_string())];
            gauge!(CHECKED, &shard).set(check.index as f64);
            gauge!(UNEQUAL, &shard).set(number(!check.differ.is_empty()));
        }
    }
    gauge!(IN_FLIGHT).set(f64::from(context.admission.records()));
    gauge!(MEMORY_SHORT).set(number(context.admission.memory_is_short()));
    let Space { free, total } = context.disks.space();
    gauge!(DISK_SHORT).set(number(context.disks.is_short()));
    gauge!(DISK_FREE).set(free as f64);
    gauge!(DISK_TOTAL).set(total as f64);
    gauge!(EPOCH).set(state.epoch() as f64);
    gauge!(NODES).set(state.nodes().count() as f64);
    let moving = state.replicas().iter().filter(|row| !row.current.is_empty() && !row.is_stable());
    gauge!(MOVING).set(moving.count() as f64);
}

fn group(status: &Status) {
    let shard = [("shard", status.group.0.to_string())];
    gauge!(STOPPED, &shard).set(number(status.role == Role::Stopped));
    gauge!(LEADS, &shard).set(number(status.role == Role::Leader));
    gauge!(LEADERLESS, &shard).set(number(status.leader.is_none()));
    gauge!(TERM, &shard).set(status.term as f64);
    gauge!(COMMITTED, &shard).set(status.committed.unwrap_or(0) as f64);
    gauge!(APPLIED, &shard).set(status.applied.map_or(0, |position| position.index) as f64);
    let last = status.last_log.unwrap_or(0);
    gauge!(LOG, &shard).set(last.saturating_sub(status.purged.unwrap_or(0)) as f64);
    gauge!(VOTERS, &shard).set(status.voters.len() as f64);
    gauge!(LEARNERS, &shard).set(status.learners.len() as f64);
    // Of a member that has not answered this leader yet nothing is known.
    let known = status.matched.iter().filter_map(|(member, matched)| Some((member, (*matched)?)));
    for (member, matched) in known.filter(|_| status.role == Role::Leader) {
        let labels = [("shard", status.group.0.to_string()), ("node", member.0.to_string())];
        gauge!(BEHIND, &labels).set(last.saturating_sub(matched) as f64);
    }
}

fn snapshot(group: &Group) {
    let shard = [("shard", group.id().0.to_string())];
    if let Some((age, bytes)) = group.snapshot_age().zip(group.snapshot_bytes()) {
        gauge!(SNAPSHOT_AGE, &shard).set(age.as_secs_f64());
        gauge!(SNAPSHOT_BYTES, &shard).set(bytes as f64);
    }
}

fn number(is: bool) -> f64 {
    if is { 1.0 } else { 0.0 }
}

//! The page of metrics in Prometheus' text form. Names are stable, and labels are bounded. What the node knows
//! anyway is read here, when the page is asked for; what it counts on the way is in `base::counts`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use prometheus::{CounterVec, GaugeVec, Opts, Registry, TextEncoder};
use reckoner_cluster::metadata::access::TOKENS_MAX;
use reckoner_cluster::metadata::commerce::{ENDPOINTS_MAX, FILES_MAX};
use reckoner_cluster::metadata::state::REPLICAS_MAX;
use reckoner_cluster::peers::clock_sync;
use reckoner_cluster::replica::shard::Shard;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::time::{DAY, Timestamp};
use reckoner_core::base::work_counts::{
    BILL_READS, CONTRACT_COMPILATIONS, CONTRACT_PARSES, CONTRACT_SERIALISATIONS, PLAN_EXPANSIONS, RATINGS,
};
use reckoner_raft::group::{Group, Role};
use reckoner_raft::store::disk::Space;
use reckoner_runtime::counts::register;
use reckoner_runtime::host::memory::Allocator;
use reckoner_runtime::host::{memory, process};
use reckoner_runtime::internal::{Backlog, BacklogKind};
use reckoner_shard::machine::limits::Limit;
use tokio::time::timeout;

use super::survey::{STATES, Survey, Surveys};
use super::warnings::REPORT_TIMEOUT;
use super::{archive_status, backlog, backup_status, health};
use crate::access::caller;
use crate::api::invoicing::numbers;

/// The page.
pub(in crate::api) async fn page(context: &Arc<Context>, surveys: &Arc<Surveys>) -> String {
    let waiting = timeout(REPORT_TIMEOUT, backlog::of_node(context)).await;
    let mut page = Page::default();
    if let Ok(Ok(waiting)) = waiting {
        backlogs(&mut page, &waiting, caller::now(context));
    }
    usage_archive(&mut page, context);
    producers(&mut page, context);
    node(&mut page, context);
    cluster(&mut page, context);
    reach(&mut page, context);
    access(&mut page, context);
    context.host.groups().iter().for_each(|found| group(&mut page, found));
    context.shards.all().iter().for_each(|found| shard(&mut page, context, found));
    for (id, found) in
        surveys.read(context).iter().filter(|(id, _)| context.shards.get(**id).is_some_and(|own| own.leads()))
    {
        survey(&mut page, &id.to_string(), found);
    }
    for (name, help, value) in process::metrics().into_iter().flatten().chain(allocator().into_iter().flatten()) {
        page.set(name, help, &[], value);
    }
    let families = [page.registry.gather(), context.counts.registry.gather()].concat();
    TextEncoder::new().encode_to_string(&families).expect("gathered families have names and values")
}

/// Values that were read for one page.
#[derive(Default)]
struct Page {
    registry: Registry,
    gauges: BTreeMap<&'static str, GaugeVec>,
    counters: BTreeMap<&'static str, CounterVec>,
}

impl Page {
    /// A name that ends in `_total` is a counter, any other a gauge.
    fn set(&mut self, name: &'static str, help: &str, labels: &[(&str, &str)], value: f64) {
        let (names, values): (Vec<&str>, Vec<&str>) = labels.iter().copied().unzip();
        let (registry, options) = (&self.registry, Opts::new(name, help));
        if name.ends_with("_total") {
            let counter =
                self.counters.entry(name).or_insert_with(|| register(registry, CounterVec::new(options, &names)));
            counter.with_label_values(&values).inc_by(value);
        } else {
            let gauge = self.gauges.entry(name).or_insert_with(|| register(registry, GaugeVec::new(options, &names)));
            gauge.with_label_values(&values).set(value);
        }
    }
}

fn node(page: &mut Page, context: &Context) {
    let version = [("version", env!("CARGO_PKG_VERSION"))];
    page.set("reckoner_build_info", "Always 1; the label shows the version of the binary", &version, 1.0);

    let mut set = |name, help, value| page.set(name, help, &[], value);
    let findings = health::findings(context);
    set(
        "reckoner_storage_format",
        "Storage format version that this node writes",
        context.host.formats().written().into(),
    );
    set("reckoner_ready", "1 if the node is ready to serve all its shards", number(health::is_ready(&findings)));
    set(
        "reckoner_findings",
        "Number of health problems on this node and in the Raft groups that it leads",
        findings.len() as f64,
    );
    set(
        "reckoner_groups_open",
        "Open replicas on this node, including the metadata group",
        context.host.groups().len() as f64,
    );
    set(
        "reckoner_replicas_rebuilding",
        "Replicas being rebuilt from peers",
        context.rebuild_queue.running().len() as f64,
    );
    set(
        "reckoner_usage_records_in_flight",
        "Usage records awaiting an ingest result",
        context.admission.records().into(),
    );

    let Space { free, total } = context.disks.space();
    set("reckoner_memory_short", "1 if low memory is throttling usage", number(context.admission.memory_is_short()));
    let memory = memory::limit(context.config.memory_max_bytes).unwrap_or(0);
    set("reckoner_memory_limit_bytes", "Memory use above which the node throttles usage", memory as f64);
    set(
        "reckoner_memory_log_cache_bytes",
        "Memory used to cache recent log entries",
        context.host.cache_bytes() as f64,
    );
    set(
        "reckoner_disk_short",
        "1 if low disk space is throttling usage and documents",
        number(context.disks.is_short()),
    );
    set("reckoner_disk_free_bytes", "Free space on the disk of the data directory", free as f64);
    set("reckoner_disk_total_bytes", "Total size of the disk of the data directory", total as f64);

    let counts =
        [("parse", &CONTRACT_PARSES), ("serialise", &CONTRACT_SERIALISATIONS), ("compile", &CONTRACT_COMPILATIONS)];
    for (operation, count) in counts {
        let help = "Whole contracts that the node has parsed, serialised or compiled";
        page.set("reckoner_contract_operations_total", help, &[("operation", operation)], count.get() as f64);
    }
    for (operation, count) in [("rate", &RATINGS), ("expand_plans", &PLAN_EXPANSIONS), ("read_bill", &BILL_READS)] {
        let help = "Cycles that the node has rated, and the plan expansions and issued bills that this took";
        page.set("reckoner_rating_operations_total", help, &[("operation", operation)], count.get() as f64);
    }
}

fn cluster(page: &mut Page, context: &Context) {
    let state = context.meta.state();
    let moving = state.replicas().iter().filter(|row| !row.current.is_empty() && !row.is_stable());
    let mut set = |name, help, value| page.set(name, help, &[], value);
    set(
        "reckoner_map_epoch",
        "Version of the cluster's shard map; increases whenever slots, replicas or nodes change",
        state.epoch() as f64,
    );
    set("reckoner_nodes", "Nodes in the cluster", state.nodes().count() as f64);
    set("reckoner_shards_moving", "Shards whose replicas are moving between nodes", moving.count() as f64);
    set("reckoner_slots_to_move", "Slots waiting to move to another shard", state.slots_to_move().into());
    set(
        "reckoner_moves_halted",
        "1 if moving slots between shards has stopped and requires manual action",
        number(!state.halted().is_empty()),
    );

    let commerce = state.commerce();
    set("reckoner_payments_held", "1 if payments are paused after a restore", number(commerce.is_held));
    set(
        "reckoner_provider_problems",
        "Payment provider records that need manual action",
        commerce.provider_problems().count() as f64,
    );
    set(
        "reckoner_numbering_paused",
        "1 if invoice numbering is paused after a restore",
        number(numbers::is_blocking(context)),
    );
    set("reckoner_endpoints", "Registered webhook endpoints", commerce.endpoints.len() as f64);
    set("reckoner_endpoints_max", "Maximum number of webhook endpoints", ENDPOINTS_MAX as f64);
    set("reckoner_bank_files", "SEPA files on record", commerce.files.len() as f64);
    set("reckoner_bank_files_max", "Maximum number of SEPA files on record", FILES_MAX as f64);

    let Some(reading) = clock_sync::read(context, &context.voters()) else { return };
    set(
        "reckoner_clocks_trusted",
        "1 if the clocks of a majority of nodes agree, which is required to close billing cycles",
        number(reading.is_trusted),
    );
    for (node, ahead) in reading.off {
        let help = "Seconds by which a node's clock is ahead of the median of all nodes' clocks; reported only if the \
            offset exceeds 5 s";
        page.set("reckoner_clock_off_seconds", help, &[("node", &node.to_string())], ahead as f64 / 1e9);
    }
}

/// The `queue` label of each backlog.
const QUEUES: [(BacklogKind, &str); 10] = [
    (BacklogKind::PaymentsUnsent, "payments_unsent"),
    (BacklogKind::PaymentsUnknown, "payments_unknown"),
    (BacklogKind::MailUnsent, "mail_unsent"),
    (BacklogKind::MailDeferred, "mail_deferred"),
    (BacklogKind::MailFailed, "mail_failed"),
    (BacklogKind::WebhooksUnsent, "webhooks_unsent"),
    (BacklogKind::WebhooksDisabled, "webhooks_disabled"),
    (BacklogKind::WebhooksRejected, "webhooks_rejected"),
    (BacklogKind::BillsUnnumbered, "bills_unnumbered"),
    (BacklogKind::ArchiveRows, "archive_rows"),
];

fn backlogs(page: &mut Page, waiting: &[Backlog], now: Timestamp) {
    for (kind, queue) in QUEUES {
        let mut set = |endpoint: &str, count: u64, age_ns: i64| {
            let labels = [("queue", queue), ("endpoint", endpoint)];
            page.set("reckoner_backlog", "Items waiting in the shards that this node leads", &labels, count as f64);
            let help = "Seconds that the oldest item has been waiting";
            page.set("reckoner_backlog_age_seconds", help, &labels, age_ns as f64 / 1e9);
        };
        // An empty queue has a series too.
        set("", 0, 0);
        for backlog in waiting.iter().filter(|backlog| backlog.kind() == kind) {
            set(&backlog.endpoint, backlog.count, (now.0 - backlog.since_ns).max(0));
        }
    }
}

fn usage_archive(page: &mut Page, context: &Context) {
    let state = context.meta.state();
    let Some(setting) = state.usage_archive() else { return };
    let is_failing = !setting.belongs_to(context.cluster) || !archive_status::failures(context).is_empty();
    let mut set = |name, help, value| page.set(name, help, &[], value);
    set("reckoner_archive_failing", "1 if this node cannot read or write the usage archive", number(is_failing));
    set(
        "reckoner_archive_lost_rows_total",
        "Rows that the usage archive lacks, because every node had lost them before they were published",
        context.usage_archive.lost_rows.load(Ordering::Relaxed) as f64,
    );
}

fn producers(page: &mut Page, context: &Context) {
    let now = context.clock.now();
    for producer in context.counts.producers.reports(now) {
        let (labels, idle) = ([("producer", producer.name.as_str())], (now.0 - producer.last_ns).max(0));
        let help = "Seconds since this node last received usage from the producer";
        page.set("reckoner_producer_idle_seconds", help, &labels, idle as f64 / 1e9);
        if let Some(idle_max) = producer.idle_max_ns {
            let help = "Idle time after which a regular producer counts as silent";
            page.set("reckoner_producer_idle_max_seconds", help, &labels, idle_max as f64 / 1e9);
        }
    }
}

/// The cluster as this node sees it: a node that is lost exports nothing, so the others must say it.
fn reach(page: &mut Page, context: &Context) {
    let state = context.meta.state();
    let answers = |node: u64| node == context.node || context.cluster_time.has_heard(node);
    let wanted = state.nodes().count().min(REPLICAS_MAX);
    let groups = context.host.groups();
    let statuses = || groups.iter().map(|group| (group, group.status())).filter(|(_, status)| status.group.0 != 0);
    let short = statuses().filter(|(_, status)| status.voters.iter().filter(|node| answers(node.0)).count() < wanted);
    let leaderless = statuses().filter(|(group, status)| !group.has_leader(status));

    let mut set = |name, help, value: usize| page.set(name, help, &[], value as f64);
    set(
        "reckoner_nodes_unreachable",
        "Nodes that have not responded to this node for 5 s",
        state.nodes().filter(|node| !answers(node.id)).count(),
    );
    set(
        "reckoner_shards_short_of_replicas",
        "Shards on this node that have too few reachable voting replicas",
        short.count(),
    );
    set("reckoner_shards_without_leader", "Shards on this node that have no reachable leader", leaderless.count());
}

fn access(page: &mut Page, context: &Context) {
    let (state, now) = (context.meta.state(), caller::now(context).0);
    let (access, seconds) = (state.access(), |ns: i64| ns as f64 / 1e9);
    let mut set = |name, help, value| page.set(name, help, &[], value);
    set(
        "reckoner_audit_entries_total",
        "Audit log entries written since the cluster was initialised",
        access.entries() as f64,
    );
    set("reckoner_tokens", "Stored tokens", access.tokens().count() as f64);
    set("reckoner_tokens_max", "Maximum number of stored tokens", TOKENS_MAX as f64);
    if let Some(age_max) = backup_status::age_max(&context.config) {
        set("reckoner_backup_age_max_seconds", "Age at which a scheduled backup is overdue", seconds(age_max));
        let progress = context.backups.progress.lock().clone();
        let is_failing = f64::from(u8::from(progress.failure.is_some()));
        set("reckoner_backup_failing", "1 if this node's latest scheduled backup failed", is_failing);
        if let Some(last) = progress.last {
            set("reckoner_backup_uploaded_bytes", "Bytes that the latest backup uploaded", last.uploaded_bytes as f64);
        }
    }
    if let Some(at) = access.backup_ns() {
        set("reckoner_backup_age_seconds", "Seconds since the latest backup completed", seconds(now - at));
    }

    // A token that has a successor, or that was made for two weeks or less, is meant to end.
    let mut ends: BTreeMap<&str, i64> = BTreeMap::new();
    for token in access.tokens().map(|row| &row.token) {
        let end =
            token.expires_at_ns.filter(|end| end - token.created_at_ns.unwrap_or(0) > 14 * DAY).unwrap_or(i64::MAX);
        ends.entry(&token.name).and_modify(|latest| *latest = end.max(*latest)).or_insert(end);
    }
    if let Some(soonest) = ends.into_values().filter(|end| (now..i64::MAX).contains(end)).min() {
        set(
            "reckoner_token_expires_seconds",
            "Seconds until the next access token expires, ignoring tokens that have been rotated",
            seconds(soonest - now),
        );
    }
}

/// What the allocator says of the process' memory: name, help and value.
fn allocator() -> Option<[(&'static str, &'static str, f64); 2]> {
    let Allocator { allocated, committed } = Allocator::now()?;
    Some([
        ("reckoner_memory_allocated_bytes", "Memory that the process has allocated", allocated as f64),
        ("reckoner_memory_committed_bytes", "Allocated memory plus the allocator's reserve", committed as f64),
    ])
}

fn survey(page: &mut Page, shard: &str, survey: &Survey) {
    let mut set = |name, help, value: u64| page.set(name, help, &[("shard", shard)], value as f64);
    set("reckoner_customers", "Customers in the shard (leader only)", survey.totals.hierarchies);
    set("reckoner_series", "Usage series in the shard (leader only)", survey.totals.counters);
    set(
        "reckoner_customers_plain",
        "Customers for which nothing but the next close can become due (leader only)",
        survey.totals.plain,
    );
    set(
        "reckoner_ids_bytes",
        "Memory used by record IDs for deduplication (leader only)",
        survey.totals.ids_bytes_used,
    );
    set(
        "reckoner_ids_on_disk",
        "Record IDs that have moved from memory to disk (leader only)",
        survey.totals.ids_on_disk,
    );
    set(
        "reckoner_ids_disk_bytes",
        "Disk space that record IDs take on each node with a replica of the shard (leader only)",
        survey.totals.ids_disk_bytes,
    );
    set(
        "reckoner_unpriced_series",
        "Usage series that match no SKU and so are not charged (leader only)",
        survey.unpriced,
    );
    for (state, customers) in STATES.into_iter().zip(survey.cycles) {
        let help = "Number of customers, grouped by the state of their oldest unbilled cycle (leader only)";
        page.set("reckoner_cycles", help, &[("shard", shard), ("state", state)], customers as f64);
    }
}

fn group(page: &mut Page, group: &Group) {
    let (status, id) = (group.status(), group.id().to_string());
    let (last, applied) = (status.last_log.unwrap_or(0), status.applied.map_or(0, |position| position.index));
    let entries = last.saturating_sub(status.purged.unwrap_or(0));
    let mut set = |name, help, value| page.set(name, help, &[("shard", &id)], value);
    set("reckoner_group_stopped", "1 if this replica has stopped", number(status.role == Role::Stopped));
    set("reckoner_group_leads", "1 if this node is the leader", number(status.role == Role::Leader));
    set(
        "reckoner_group_leaderless",
        "1 if this node does not know which replica is the leader of the Raft group",
        number(status.leader.is_none()),
    );
    set("reckoner_group_term", "Current Raft term", status.term as f64);
    set("reckoner_group_elections_total", "Elections and leadership transfers", group.elections() as f64);
    set(
        "reckoner_group_committed_index",
        "Index of the latest log entry that a majority of voting replicas has stored",
        status.committed.unwrap_or(0) as f64,
    );
    set("reckoner_group_applied_index", "Highest log index applied on this node", applied as f64);
    set("reckoner_group_log_entries", "Log entries stored on this node", entries as f64);
    set("reckoner_group_voters", "Voting members of the Raft group", status.voters.len() as f64);
    set("reckoner_group_learners", "Non-voting members of the Raft group", status.learners.len() as f64);
    if let Some((age, bytes)) = group.snapshot_age().zip(group.snapshot_bytes()) {
        set("reckoner_group_snapshot_age_seconds", "Age of the latest valid snapshot", age.as_secs_f64());
        set("reckoner_group_snapshot_bytes", "Size of the latest valid snapshot", bytes as f64);
    }

    // Of a member that has not answered this leader yet nothing is known.
    let known = status.matched.iter().filter_map(|(member, matched)| Some((member, (*matched)?)));
    for (member, matched) in known.filter(|_| status.role == Role::Leader) {
        let (labels, behind) = ([("shard", &*id), ("node", &member.to_string())], last.saturating_sub(matched));
        page.set(
            "reckoner_group_follower_entries_behind",
            "Number of log entries by which the replica on the given node is behind the leader",
            &labels,
            behind as f64,
        );
    }
}

fn shard(page: &mut Page, context: &Context, shard: &Shard) {
    let (id, waiting) = (shard.id().to_string(), shard.waiting_bills().load_full());
    let waited = waiting.since.map_or(0.0, |since| since.elapsed().as_secs_f64());
    let missing = shard.completeness().missing().unwrap_or(0);
    let mut set = |name, help, value| page.set(name, help, &[("shard", &id)], value);
    set(
        "reckoner_bills_waiting",
        "Number of cycle closes and other billing runs that have started but not yet issued their bills (leader only)",
        waiting.tasks as f64,
    );
    set(
        "reckoner_bills_waiting_seconds",
        "Seconds that the oldest pending cycle close or billing run has been waiting",
        waited,
    );
    set("reckoner_machine_version", "Version of the billing rules in effect", shard.machine_version().into());
    set("reckoner_bills_missing", "Bills and archives missing from this node's disk", missing as f64);
    set("reckoner_customers_halted", "Customers halted by a software bug", shard.halted().len() as f64);
    if let Some(check) = context.checks.last(shard.id()) {
        set("reckoner_check_index", "Log index of the latest replica consistency check", check.index as f64);
        set(
            "reckoner_check_unequal",
            "1 if the latest consistency check found a difference between the shard's replicas",
            number(!check.differ.is_empty()),
        );
    }

    for Limit { name, used, max } in shard.limits().iter() {
        let labels = [("shard", &*id), ("limit", name)];
        page.set(
            "reckoner_limit_used",
            "Current use of the capacity limit named in the `limit` label; for a per-slot limit, the use in the \
             shard's fullest slot",
            &labels,
            *used as f64,
        );
        page.set(
            "reckoner_limit_max",
            "Maximum allowed by the capacity limit named in the `limit` label; usage that would exceed the maximum is \
             rejected",
            &labels,
            *max as f64,
        );
    }
}

fn number(is: bool) -> f64 {
    if is { 1.0 } else { 0.0 }
}

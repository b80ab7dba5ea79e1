//! The warnings of `cluster status`: problems that need an operator, but do not change the cluster's health.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use reckoner_cluster::background::archive::location;
use reckoner_cluster::metadata::command::NodeRow;
use reckoner_cluster::metadata::commerce::CommerceState;
use reckoner_cluster::metadata::numbering::PAUSED;
use reckoner_cluster::peers::calls::channel;
use reckoner_cluster::peers::feed::names_type;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::time::{HOUR, MINUTE, SECOND, Timestamp};
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::internal::{
    Backlog, BacklogKind, BacklogsReply, BacklogsRequest, ForgetActivityRequest, ProducerReport,
};
use reckoner_sdk::proto::{ForgetProducerReply, StatusWarning};
use tokio::time::timeout;

use super::archive_status;
use super::backlog::{self, Backlogs};
use crate::access::caller;
use crate::api::invoicing::numbers;

/// How long a node may take to report its backlogs.
pub(super) const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// Work that is retried automatically is reported once it has waited this long.
const STUCK_AFTER: i64 = 5 * MINUTE;

/// Rows normally wait up to an hour for the usage archive.
const ARCHIVE_STUCK_AFTER: i64 = 2 * HOUR;

/// The silent producers that a warning names.
const NAMES_MAX: usize = 5;

/// The report of each node; `None` if it gave none in time.
pub(in crate::api) type NodeReports = BTreeMap<u64, Option<BacklogsReply>>;

/// All warnings of the cluster. `unreachable` are the nodes that the health check already reports.
pub(super) fn of_cluster(context: &Context, reports: &NodeReports, unreachable: &[u64]) -> Vec<StatusWarning> {
    let (state, now) = (context.meta.state(), caller::now(context));

    let mut warnings = of_backlogs(reports, now);
    warnings.extend(of_provider_problems(state.commerce()));
    warnings.extend(numbers::is_blocking(context).then(|| of_numbering_pause(state.commerce())));
    warnings.extend(of_archive(context, reports).into_iter().map(|message| warning("archive", message)));
    warnings.extend(of_silent_producers(reports, now));
    warnings.extend(super::nodes::zone_warnings(context, &state).into_iter().map(|message| warning("zones", message)));
    warnings.extend(of_missing_reports(reports, unreachable));
    warnings
}

pub(super) fn warning(kind: &str, message: String) -> StatusWarning {
    StatusWarning { kind: kind.to_owned(), message }
}

/// Asks all nodes for their reports.
pub(in crate::api) async fn collect_reports(context: &Context) -> NodeReports {
    let state = context.meta.state();
    let reports = state
        .nodes()
        .map(|node| async move { (node.id, timeout(REPORT_TIMEOUT, report_of(context, node)).await.ok().flatten()) });
    join_all(reports).await.into_iter().collect()
}

async fn report_of(context: &Context, node: &NodeRow) -> Option<BacklogsReply> {
    if node.id == context.node {
        return own_report(context).await.ok();
    }
    let client = channel(context, &node.address).ok()?;
    client.unary(internal::BACKLOGS, BacklogsRequest {}).await.ok()
}

pub(super) async fn own_report(context: &Context) -> Result<BacklogsReply, ApiError> {
    let backlogs = backlog::of_node(context).await?;
    let producers = context.counts.producers.reports(context.clock.now());
    let (archive_problems, failing_actions) =
        (archive_status::problems(context).await, context.failing_actions.report());
    Ok(BacklogsReply { backlogs, producers, archive_problems, failing_actions })
}

/// Makes every node forget the activity of the producers that match a name or a prefix with `*`.
pub(super) async fn forget_producer(context: &Context, pattern: &str) -> Result<ForgetProducerReply, ApiError> {
    if pattern.is_empty() {
        return Err(ApiError::invalid("`producer` is empty; give a producer's name, or a prefix followed by *"));
    }
    let state = context.meta.state();
    let answers = state.nodes().map(|node| async move { (node.id, forget_on(context, node, pattern).await) });
    let mut reply = ForgetProducerReply::default();
    for (node, names) in join_all(answers).await {
        match names {
            Some(names) => reply.producers.extend(names),
            None => reply.unreachable_nodes.push(node),
        }
    }
    reply.producers.sort_unstable();
    reply.producers.dedup();
    Ok(reply)
}

async fn forget_on(context: &Context, node: &NodeRow, pattern: &str) -> Option<Vec<String>> {
    if node.id == context.node {
        return Some(forget_here(context, pattern));
    }
    let (client, request) = (channel(context, &node.address).ok()?, ForgetActivityRequest { pattern: pattern.into() });
    let reply = timeout(REPORT_TIMEOUT, client.unary(internal::FORGET_ACTIVITY, request)).await.ok()?.ok()?;
    Some(reply.producers)
}

pub(super) fn forget_here(context: &Context, pattern: &str) -> Vec<String> {
    context.counts.producers.forget(|name| names_type(pattern, name))
}

fn of_backlogs(reports: &NodeReports, now: Timestamp) -> Vec<StatusWarning> {
    let mut all = Backlogs::default();
    for backlog in reports.values().flatten().flat_map(|report| &report.backlogs) {
        all.add(backlog.clone());
    }
    all.into_list().iter().filter_map(|backlog| of_backlog(backlog, now)).collect()
}

fn of_backlog(backlog: &Backlog, now: Timestamp) -> Option<StatusWarning> {
    let (kind, patience, subject, next) = match backlog.kind() {
        BacklogKind::Unspecified => return None,
        BacklogKind::PaymentsUnsent => (
            "payments",
            STUCK_AFTER,
            "payments not sent to the provider",
            "check the provider and the node's log, and see 'payments list --state planned'",
        ),
        BacklogKind::PaymentsUnknown => (
            "payments",
            STUCK_AFTER,
            "payments with an unknown outcome",
            "check the provider, and see 'payments list --state unknown' and 'work list'",
        ),
        BacklogKind::MailUnsent => {
            ("mail", STUCK_AFTER, "events waiting for email delivery", "check the SMTP server, and see 'mail list'")
        }
        BacklogKind::MailDeferred => ("mail", STUCK_AFTER, "emails that failed and will be retried", "see 'mail list'"),
        BacklogKind::MailFailed => {
            ("mail", 0, "emails that failed permanently", "see 'mail list', then run 'mail retry' or 'mail dismiss'")
        }
        BacklogKind::WebhooksUnsent => {
            ("webhooks", STUCK_AFTER, "events waiting for endpoint", "check the receiver, and see 'endpoints list'")
        }
        BacklogKind::WebhooksDisabled => (
            "webhooks",
            0,
            "events waiting for the disabled endpoint",
            "enable it with 'endpoints put', or run 'endpoints remove'",
        ),
        BacklogKind::WebhooksRejected => (
            "webhooks",
            0,
            "events set aside after rejection by endpoint",
            "see 'work list', fix the receiver, then run 'endpoints replay'",
        ),
        BacklogKind::BillsUnnumbered => {
            ("numbering", MINUTE, "closes and billing runs waiting for invoice numbers", "see 'numbers list'")
        }
        BacklogKind::ArchiveRows => {
            ("archive", ARCHIVE_STUCK_AFTER, "rows waiting on disk for the usage archive", "see 'archive show'")
        }
    };
    let Backlog { endpoint, count, reason, .. } = backlog;
    let endpoint = if endpoint.is_empty() { String::new() } else { format!(" '{endpoint}'") };
    let reason = if reason.is_empty() { String::new() } else { format!(" ({reason})") };
    let (bound, since) = (if backlog.is_partial { "at least " } else { "" }, to_second(backlog.since_ns));
    let message = format!("{subject}{endpoint}: {bound}{count}, the oldest since {since}{reason}; {next}");
    ((now.0 - backlog.since_ns).max(0) >= patience).then(|| warning(kind, message))
}

pub(super) fn of_archive(context: &Context, reports: &NodeReports) -> Vec<String> {
    let state = context.meta.state();
    let inherited = state.usage_archive().filter(|setting| !setting.belongs_to(context.cluster));
    let of_nodes = reports.values().flatten().flat_map(|report| report.archive_problems.iter().cloned());
    inherited.map(location::inherited).into_iter().chain(of_nodes).collect()
}

fn of_provider_problems(commerce: &CommerceState) -> Option<StatusWarning> {
    let (count, first) = (commerce.provider_problems().count(), commerce.provider_problems().next()?);
    let message = format!("provider transactions that could not be recorded: {count} ({first}); see 'work list'");
    Some(warning("payments", message))
}

fn of_numbering_pause(commerce: &CommerceState) -> StatusWarning {
    let since = commerce.restores.last().map(|at| format!("since {}, ", to_second(at.0))).unwrap_or_default();
    warning("numbering", format!("{since}{PAUSED}, with 'numbers resume --last NUMBER'"))
}

/// A producer may move between nodes, so it is silent only if no node has heard from it.
fn of_silent_producers(reports: &NodeReports, now: Timestamp) -> Option<StatusWarning> {
    let mut producers: BTreeMap<&str, ProducerReport> = BTreeMap::new();
    for report in reports.values().flatten().flat_map(|report| &report.producers) {
        let all = producers.entry(report.name.as_str()).or_insert_with(|| report.clone());
        all.last_ns = all.last_ns.max(report.last_ns);
        all.idle_max_ns = all.idle_max_ns.into_iter().chain(report.idle_max_ns).min();
    }
    let mut silent: Vec<ProducerReport> = producers.into_values().collect();
    silent.retain(|producer| producer.idle_max_ns.is_some_and(|idle_max| now.0 - producer.last_ns > idle_max));
    silent.sort_by_key(|producer| std::cmp::Reverse(producer.last_ns));

    let describe = |producer: &ProducerReport| format!("'{}' since {}", producer.name, to_second(producer.last_ns));
    let names: Vec<String> = silent.iter().take(NAMES_MAX).map(describe).collect();
    let message = format!(
        "regular producers that have stopped sending usage: {} ({}{}); restart them, or run 'cluster forget-producer \
         NAME' for one that was retired",
        silent.len(),
        names.join(", "),
        if silent.len() > NAMES_MAX { ", ..." } else { "" },
    );
    (!silent.is_empty()).then(|| warning("producer", message))
}

fn of_missing_reports(reports: &NodeReports, unreachable: &[u64]) -> Option<StatusWarning> {
    let missing = reports.iter().filter(|(node, report)| report.is_none() && !unreachable.contains(node));
    let nodes: Vec<u64> = missing.map(|(node, _)| *node).collect();
    let message = format!("warnings may be missing, because nodes {nodes:?} are busy; try again");
    (!nodes.is_empty()).then(|| warning("incomplete", message))
}

/// A time without its fraction of a second, for messages.
pub(super) fn to_second(ns: i64) -> Timestamp {
    Timestamp(ns - ns % SECOND)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(minute: i64) -> Timestamp {
        Timestamp(minute * MINUTE)
    }

    #[test]
    fn the_backlogs_of_all_nodes_make_one_warning_once_they_are_old() {
        let report = |count: u64, minute: i64, reason: &str| {
            let backlog = Backlog {
                kind: BacklogKind::WebhooksUnsent.into(),
                endpoint: "crm".to_owned(),
                count,
                since_ns: at(minute).0,
                reason: reason.to_owned(),
                is_partial: false,
            };
            Some(BacklogsReply { backlogs: vec![backlog], ..BacklogsReply::default() })
        };
        let reports = NodeReports::from([(1, report(2, 3, "timed out")), (2, report(5, 1, "")), (3, None)]);
        assert!(of_backlogs(&reports, at(5)).is_empty());
        let message = "events waiting for endpoint 'crm': 7, the oldest since 1970-01-01T00:01:00Z (timed out); check \
                       the receiver, and see 'endpoints list'";
        assert_eq!(of_backlogs(&reports, at(6)), [warning("webhooks", message.to_owned())]);
        assert!(of_missing_reports(&reports, &[]).unwrap().message.contains("nodes [3]"));
        assert_eq!(of_missing_reports(&reports, &[3]), None);
    }

    #[test]
    fn a_producer_that_has_moved_to_another_node_is_not_silent() {
        let report = |minute: i64, idle_max_ns: Option<i64>| {
            let producer = ProducerReport { name: "meter".to_owned(), last_ns: at(minute).0, idle_max_ns };
            Some(BacklogsReply { producers: vec![producer], ..BacklogsReply::default() })
        };
        let reports = NodeReports::from([(1, report(10, Some(15 * MINUTE))), (2, report(60, None))]);
        assert_eq!(of_silent_producers(&reports, at(75)), None);
        let message = of_silent_producers(&reports, at(76)).unwrap().message;
        assert!(message.contains("1 ('meter' since 1970-01-01T01:00:00Z)"), "{message}");
        assert_eq!(of_silent_producers(&NodeReports::from([(2, report(60, None))]), at(140)), None);
    }
}

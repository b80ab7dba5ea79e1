//! Reports in `cluster status` whether backups are overdue, and what a restored cluster waits for.

use reckoner_cluster::routing::context::Context;
use reckoner_core::base::time::{MINUTE, Timestamp};
use reckoner_runtime::config::Config;
use reckoner_sdk::proto::{RestoreStatus, ShowBackupsRequest, StatusWarning};

use super::warnings::{REPORT_TIMEOUT, to_second, warning};
use crate::access::caller;
use crate::api::invoicing::numbers;

/// The age at which the last backup is overdue: two intervals, and some time for the backup itself. `None` without a
/// schedule.
pub(super) fn age_max(config: &Config) -> Option<i64> {
    let minutes = 2 * i64::from(config.backup_interval_minutes) + 10;
    config.backup_to.as_ref().map(|_| minutes.saturating_mul(MINUTE))
}

pub(super) async fn backup_warning(context: &Context) -> Option<StatusWarning> {
    let state = context.meta.state();
    let (last, is_waiting) = (state.access().backup_ns(), state.commerce().wait.is_some());
    let Some(age_max) = age_max(&context.config) else {
        // The settings are easily lost together with the disks.
        let problem = "the cluster has not been backed up since it was restored or recovered, and has no `backup_to` \
                       setting; set it on every node, or take a single backup";
        return (!is_waiting && last < state.commerce().restores.last().map(|at| at.0))
            .then(|| warning("backup", problem.to_owned()));
    };
    let schedule = context.client.with_deadline(REPORT_TIMEOUT).show_backups(ShowBackupsRequest::default()).await;
    let problem = match schedule {
        Ok(schedule) if schedule.location.is_empty() => {
            "no backups are taken, because the metadata leader has no `backup_to` setting; set it on every node".into()
        }
        Ok(schedule) if !schedule.error.is_empty() => format!("the scheduled backup fails: {}", schedule.error),
        _ if !is_waiting && caller::now(context).0 - last? > age_max => {
            "the scheduled backup is overdue; run 'cluster backup now' to see why".into()
        }
        _ => return None,
    };
    Some(warning("backup", problem))
}

/// `None` unless the cluster waits for its operator.
pub(super) fn restore_status(context: &Context) -> Option<RestoreStatus> {
    let state = context.meta.state();
    let (commerce, mut steps) = (state.commerce(), Vec::new());
    let resend_from = commerce.wait?.resend_from;
    let since = |at: Timestamp| to_second(at.0).to_string();
    let since = resend_from.map_or("shortly before the other nodes were lost".to_owned(), since);

    steps.push(
        "stop the old cluster's nodes for good, give the new ones the same settings, and restart your clients"
            .to_owned(),
    );
    steps.push(format!("run 'payments reconcile', with --bank-file for each SEPA file created since {since}"));
    if numbers::is_blocking(context) {
        steps.push(format!(
            "find the invoices that were sent since {since} in your mail or accounting system, because this cluster \
             does not know them; run 'numbers resume --last NUMBER' with the last one, and cancel them there, because \
             they will be issued again under new numbers"
        ));
    }
    if let Some(archive) = state.usage_archive().filter(|setting| !setting.belongs_to(context.cluster)) {
        let old = &archive.location;
        steps.push(format!("give the usage archive a new location with 'archive set NEW --copy-from {old}'"));
    }
    steps.push(format!("repeat the sign-ups, changes, manual bills and bank statement imports since {since}"));
    steps.push(format!("resend all usage that was sent since {since}; duplicates are recognised"));
    steps.push("resume billing, payments, webhooks and email with 'payments reconcile --resume'".to_owned());
    Some(RestoreStatus {
        restored_at_ns: commerce.restores.last().map_or(0, |at| at.0),
        resend_from_ns: resend_from.map(|at| at.0),
        steps,
    })
}

//! Takes the scheduled backups: at an interval, after bill runs and on request.
//!
//! The work has its own thread and its own connections to the nodes, so a slow store delays nothing else.

use std::sync::{Arc, Weak};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_files::backup::repository::{BackupKeys, BackupName, BackupRecord, Location, Repository};
use reckoner_runtime::clock::{Clock as _, SystemClock};
use reckoner_runtime::workers;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{ScheduledBackup, StartBackupRequest};
use reckoner_sdk::trust::credentials::Credentials;
use tokio::time::{Instant, sleep};

use crate::apply::upgrade::cluster_version;
use crate::background::moves::rebalancer;
use crate::metadata::command::{BackupSeries, Command};
use crate::peers::calls;
use crate::routing::context::Context;
use crate::store::backups::BackupProgress;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

const RETRY_DELAY: Duration = Duration::from_secs(60);

/// How long a backup waits for jobs and slot moves that are already running.
const PATIENCE: Duration = Duration::from_secs(300);

/// A bill run counts as finished once a node has closed no cycle for this long.
const QUIET_PERIOD: Duration = Duration::from_secs(10);

/// Customers may close at any time of day, so a node asks for a backup no more often than this.
const BILL_RUN_INTERVAL: Duration = Duration::from_secs(300);

/// The folder in the data directory through which the snapshots pass.
const STAGING: &str = "backup.tmp";

struct Schedule {
    location: Location,
    client: Client,
    /// When the next backup is due. `None` until this leader has looked at the repository.
    due_at: Option<Instant>,
    /// When this node last asked for a backup after a bill run.
    requested_at: Option<Instant>,
    /// When this node started on a copy of a data directory, unless it has begun a series since.
    copy_started_ns: Option<i64>,
}

/// Starts the thread, if the settings name a location. It ends when the node stops.
pub fn start(context: &Arc<Context>) -> Result<(), String> {
    let Some(location) = context.backups.location.clone() else { return Ok(()) };
    let credentials = Credentials::Node(context.secret.clone());
    let client = Client::lazy(std::slice::from_ref(&context.address), credentials.into());
    let client = client.map_err(|error| error.to_string())?;
    let copy_started_ns = context.backups.is_copy.then(|| SystemClock.now().0);
    let schedule = Schedule { location, client, due_at: None, requested_at: None, copy_started_ns };

    let (context, stopping) = (Arc::downgrade(context), context.stopping.clone());
    let work = async move || _ = stopping.run_until_cancelled(schedule.run(context)).await;
    workers::on_own_thread("backup", work).map_err(|error| error.to_string())
}

impl Schedule {
    async fn run(mut self, context: Weak<Context>) {
        loop {
            sleep(POLL_INTERVAL).await;
            let Some(context) = context.upgrade() else { return };
            let state = context.meta.state();
            // A restored copy that is never resumed, as in a drill, must not add to the original's repository.
            let is_active = state.cluster() == Some(context.cluster) && state.commerce().wait.is_none();
            if is_active {
                self.request_after_bill_run(&context).await;
            }
            if !context.meta.leads() {
                (self.due_at, *context.backups.progress.lock()) = (None, BackupProgress::default());
                continue;
            }

            let is_due = is_active && self.due_at.is_none_or(|at| at <= Instant::now());
            let is_requested = {
                let mut progress = context.backups.progress.lock();
                progress.is_running = is_due || progress.is_requested;
                std::mem::take(&mut progress.is_requested)
            };
            if is_due || is_requested {
                self.attempt(&context, is_requested).await;
            }
        }
    }

    async fn request_after_bill_run(&mut self, context: &Context) {
        let is_finished = |closed_at: &mut Instant| closed_at.elapsed() >= QUIET_PERIOD;
        if self.requested_at.is_some_and(|at| at.elapsed() < BILL_RUN_INTERVAL)
            || context.backups.closed_at.lock().take_if(is_finished).is_none()
        {
            return;
        }
        self.requested_at = Some(Instant::now());
        if let Err(error) = self.client.start_backup(StartBackupRequest::default()).await {
            tracing::warn!(%error, "could not start a backup after the bill run; the next scheduled one will cover it");
        }
    }

    async fn attempt(&mut self, context: &Arc<Context>, is_requested: bool) {
        let (started, staging) = (SystemClock.now().0, context.config.data_dir.join(STAGING));
        let deposed = async {
            while context.meta.leads() {
                sleep(POLL_INTERVAL).await;
            }
        };
        let result = tokio::select! {
            result = self.back_up(context, is_requested || self.due_at.is_some()) => Some(result),
            () = deposed => None,
        };
        // The folder does not exist if the attempt ended early.
        let _ = std::fs::remove_dir_all(staging);

        let mut progress = context.backups.progress.lock();
        progress.is_running = false;
        match result {
            Some(Ok(wait)) => (self.due_at, progress.failure) = (Some(Instant::now() + wait), None),
            Some(Err(error)) => {
                tracing::error!(%error, "the scheduled backup failed; retrying in a minute");
                self.due_at = Some(Instant::now() + RETRY_DELAY);
                progress.failure = Some((started, error.to_string()));
            }
            None => (),
        }
    }

    /// Takes a backup, unless this is a new leader that finds a recent one. Returns the time until the next one.
    async fn back_up(&mut self, context: &Arc<Context>, is_needed: bool) -> Result<Duration, Error> {
        let (config, cluster) = (&context.config, format!("{:032x}", context.cluster));
        let (repository, series, newest) = self.open_series(context, &cluster).await?;
        let number = newest.as_ref().map_or(0, |name| name.number);
        let interval = Duration::from_mins(config.backup_interval_minutes.into());
        let time_left = |record: &BackupRecord| {
            interval
                .checked_sub(Duration::from_nanos((SystemClock.now().0 - nanoseconds(record.started)).try_into().ok()?))
        };
        if !is_needed
            && let Some(name) = newest
            && let Ok(record) = repository.record(&name).await
            // A wrong clock has dated it, and a caller that waits for a new backup would take it for that.
            && nanoseconds(record.started) <= SystemClock.now().0
        {
            context.backups.progress.lock().last = Some(summary(&name, &record));
            if let Some(wait) = time_left(&record) {
                self.record_series(context, &series, number).await?;
                return Ok(wait);
            }
        }
        self.record_series(context, &series, number + 1).await?;

        let staging = config.data_dir.join(STAGING);
        // A crash may have left the folder behind.
        let _ = std::fs::remove_dir_all(&staging);
        std::fs::create_dir(&staging).map_err(|error| Error::invalid(format!("{}: {error}", staging.display())))?;
        let room = |bytes: u64| match context.disks.has_room_for(bytes) {
            true => Ok(()),
            false => Err(Error::invalid(format!(
                "node {} has too little free disk space for a copy of the cluster's snapshots; free some space",
                context.node
            ))),
        };
        let days = config.backup_retention_days;
        let retention = (days > 0).then(|| SignedDuration::from_hours(24 * i64::from(days)));
        let (name, record) =
            repository.back_up((&self.client, &cluster, &series), (&staging, &room), (PATIENCE, retention)).await?;
        tracing::info!(backup = %name, uploaded_bytes = record.uploaded_bytes, "the scheduled backup is complete");
        context.backups.progress.lock().last = Some(summary(&name, &record));

        if let Some(retention) = retention
            && let Err(error) = repository.expire(&series, retention).await
        {
            tracing::warn!(%error, "could not delete expired backups");
        }
        Ok(time_left(&record).unwrap_or_default())
    }

    /// Opens the cluster's series, and returns its name and its newest backup.
    ///
    /// A copy of a cluster has the original's id and settings. So a cluster that may be a copy, or that finds a backup
    /// which it did not take, begins a new series.
    async fn open_series(
        &self,
        context: &Arc<Context>,
        cluster: &str,
    ) -> Result<(Repository, String, Option<BackupName>), Error> {
        calls::latest_map(context).await.map_err(|error| Error::invalid(error.words().1))?;
        let recorded = context.meta.state().backup_series().cloned();
        let open = |name: &str, is_new| {
            let keys = BackupKeys::read(context.config.backup_key_file.as_deref())?;
            Repository::for_series(&self.location, keys, name, is_new)
        };
        let name = recorded.as_ref().map_or(cluster, |series| &series.name);
        let repository =
            open(name, recorded.as_ref().is_none_or(|series| series.location != self.location.to_string()))?;
        let newest = repository.backups_of(name).await?.pop();

        // A series that was recorded since the start is that of the cluster which this copy has caught up with.
        let is_copy = self.copy_started_ns.is_some_and(|at| recorded.as_ref().is_none_or(|series| series.at_ns < at));
        let is_shared =
            newest.as_ref().zip(recorded.as_ref()).is_some_and(|(name, series)| name.number > series.number);
        if !is_copy && !is_shared {
            return Ok((repository, name.to_owned(), newest));
        }
        if !supports(cluster_version(context).await, Feature::BackupSeries) {
            return Err(Error::invalid(
                "this node runs on a copied data directory; finish the upgrade to resume backups",
            ));
        }
        let new = format!("{:032x}", rand::random::<u128>());
        tracing::warn!(
            old = name,
            new,
            "beginning a new series of backups, since a copy of this cluster may use the old one"
        );
        Ok((open(&new, true)?, new, None))
    }

    /// Precedes the backup with that number, so that the cluster knows each of its own.
    async fn record_series(&mut self, context: &Arc<Context>, name: &str, number: u64) -> Result<(), Error> {
        let (location, name) = (self.location.to_string(), name.to_owned());
        let is_recorded = (context.meta.state().backup_series())
            .is_some_and(|series| (&series.location, &series.name, series.number) == (&location, &name, number));
        if !is_recorded && supports(cluster_version(context).await, Feature::BackupSeries) {
            let series = BackupSeries { location, name, number, at_ns: SystemClock.now().0 };
            let recorded = rebalancer::propose(context, Command::SetBackupSeries(series)).await;
            recorded.map_err(|error| Error::invalid(error.words().1))?;
            self.copy_started_ns = None;
        }
        Ok(())
    }
}

fn nanoseconds(time: Timestamp) -> i64 {
    time.as_nanosecond() as i64
}

fn summary(name: &BackupName, record: &BackupRecord) -> ScheduledBackup {
    let mut summary = ScheduledBackup::default();
    (summary.id, summary.started_ns) = (name.to_string(), nanoseconds(record.started));
    (summary.uploaded_bytes, summary.stored_bytes) = (record.uploaded_bytes, record.stored_bytes());
    (summary.encrypted, summary.lost) = (record.key.is_some(), record.lost as u64);
    summary
}

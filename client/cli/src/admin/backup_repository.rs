//! The commands for the backups that a cluster takes by itself: start one, list them, and download one.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use reckoner_core::base::time::{SECOND, Timestamp};
use reckoner_files::backup::repository::{BackupKeys, Location, Repository};
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{ShowBackupsRequest, StartBackupRequest};
use serde::Serialize;
use tempfile::TempDir;

use crate::output::Out;
use crate::{Exit, Globals};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Selects a backup in a folder or bucket.
#[derive(Args, Clone, Debug, Default)]
pub struct BackupChoice {
    /// Id of a backup, as 'cluster backup list' shows it. Defaults to the newest backup, unless the location has
    /// backups of several clusters
    #[arg(long, value_name = "ID")]
    backup: Option<String>,
    /// File of the cluster's `backup_key_file` setting, if the backup is encrypted
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
}

impl BackupChoice {
    /// Downloads the backup to a temporary folder. `None` if `from` is the directory of a single backup.
    ///
    /// # Errors
    /// The backup cannot be found, decrypted or downloaded.
    pub async fn download(&self, from: &Path, out: &Out) -> Result<Option<TempDir>, Error> {
        let Some(location) = Location::of_source(from)? else {
            let unwanted = format!("{} is not a `backup_to` location, so --backup does not apply", from.display());
            return if self.backup.is_some() { Err(Error::invalid(unwanted)) } else { Ok(None) };
        };
        let repository = Repository::open(&location, BackupKeys::read(self.key_file.as_deref())?)?;
        let name = repository.find(self.backup.as_deref()).await?;
        let record = repository.record(&name).await?;
        out.say(&format!("downloading backup {name} of {}", name.started));
        if self.key_file.is_some() && record.key.is_none() {
            out.warn("this backup is not encrypted, so the key cannot confirm that your cluster wrote it");
        }

        let folder = tempfile::Builder::new()
            .prefix("reckoner-backup-")
            .permissions(std::fs::Permissions::from_mode(0o700))
            .tempdir();
        let folder = folder.map_err(|error| {
            Error::invalid(format!(
                "cannot create a temporary folder: {error}; set TMPDIR to a folder with room for the backup"
            ))
        })?;
        let bar = out.progress(record.stored_bytes(), "bytes");
        repository.download((&name, &record), folder.path(), &mut |bytes| bar.inc(bytes)).await?;
        bar.finish_and_clear();
        Ok(Some(folder))
    }
}

#[derive(Serialize)]
struct BackupRow {
    id: String,
    started: String,
    uploaded_bytes: u64,
    stored_bytes: u64,
    encrypted: bool,
    /// Bills and archives that the cluster had lost.
    lost: u64,
}

fn table(rows: &[BackupRow], out: &Out) {
    let cells = rows.iter().map(|row| {
        let (encrypted, bytes) = (if row.encrypted { "yes" } else { "no" }, [row.uploaded_bytes, row.stored_bytes]);
        vec![row.id.clone(), row.started.clone(), bytes[0].to_string(), bytes[1].to_string(), encrypted.to_owned()]
    });
    out.table(&["backup", "started", "bytes uploaded", "bytes to restore", "encrypted"], &[2, 3], cells.collect());
    for row in rows.iter().filter(|row| row.lost > 0) {
        out.warn(&format!("backup {} lacks {} bills or archives, because every node had lost them", row.id, row.lost));
    }
}

pub(super) async fn list(from: &str, out: &Out) -> Result<Exit, Error> {
    let repository = Repository::open(&Location::parse(from)?, BackupKeys::default())?;
    let names = repository.backups().await?;
    let mut series = Vec::from_iter(names.chunk_by(|a, b| a.series == b.series));
    series.sort_by_key(|backups| backups[0].started);
    let names = series.concat();

    let (mut rows, mut exit) = (Vec::new(), Exit::Ok);
    for (name, record) in names.iter().zip(repository.records(&names).await) {
        match record {
            Ok(record) => rows.push(BackupRow {
                id: name.to_string(),
                started: name.started.to_string(),
                uploaded_bytes: record.uploaded_bytes,
                stored_bytes: record.stored_bytes(),
                encrypted: record.key.is_some(),
                lost: record.lost as u64,
            }),
            Err(error) => {
                out.warn(&format!("backup {name}: {error}"));
                exit = Exit::Degraded;
            }
        }
    }
    if out.is_json() {
        out.json(&serde_json::json!({ "backups": rows }));
    } else {
        table(&rows, out);
    }
    Ok(exit)
}

pub(super) async fn back_up_now(globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    let mut schedule = client.start_backup(StartBackupRequest::default()).await?;
    let since = schedule.now_ns;
    out.say(&format!("backing up to {}; the backup goes on if you interrupt this command", schedule.location));
    let backup = loop {
        if let Some(backup) = schedule.last.filter(|backup| backup.started_ns >= since) {
            break backup;
        }
        if schedule.failed_at_ns.is_some_and(|at| at >= since) {
            return Err(Error::invalid(format!("the backup failed: {}", schedule.error)));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        // A new leader does not know of the request.
        schedule = match schedule.running {
            true => client.show_backups(ShowBackupsRequest::default()).await?,
            false => client.start_backup(StartBackupRequest::default()).await?,
        };
    };

    let row = BackupRow {
        id: backup.id,
        started: Timestamp(backup.started_ns / SECOND * SECOND).to_string(),
        uploaded_bytes: backup.uploaded_bytes,
        stored_bytes: backup.stored_bytes,
        encrypted: backup.encrypted,
        lost: backup.lost,
    };
    if out.is_json() {
        out.json(&row);
    } else {
        table(std::slice::from_ref(&row), out);
    }
    Ok(if row.lost == 0 { Exit::Ok } else { Exit::Degraded })
}

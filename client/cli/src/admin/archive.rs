//! `archive set`, `archive show` and `archive stop`: the setting of the usage archive.

use std::time::Duration;

use clap::{Args, Subcommand};
use reckoner_core::base::time::{SECOND, Timestamp};
use reckoner_files::archive::parse_location;
use reckoner_files::backup::repository::Location;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{ArchiveCopy, ArchiveStatus, SetArchiveRequest, ShowArchiveRequest, StopArchiveRequest};
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::output::{Out, count};
use crate::{Exit, Globals};

/// The pause between two questions about a copy doubles from the first value up to the second.
const POLL_INTERVALS: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(5));

#[derive(Subcommand, Clone, Debug)]
#[non_exhaustive]
pub enum ArchiveCommand {
    /// Keep every counted record from now on as a row of a Parquet file
    Set(SetArguments),
    /// Show the location of the usage archive, and the rows that wait to be published
    Show,
    /// Stop keeping new records. The existing files stay, and can still be queried
    Stop,
}

#[derive(Args, Clone, Debug)]
pub struct SetArguments {
    /// A folder that all nodes share, or `s3://bucket/prefix` with the same options as for backups. Each node takes
    /// the S3 keys from its own environment
    location: String,
    /// Delete a closed cycle's records this many months after its end. 0 keeps them forever, which is the initial
    /// value. Without this flag, the value stays as it is
    #[arg(long, value_name = "N")]
    keep_months: Option<u32>,
    /// Copy the records from an earlier location, such as that of the cluster that this one was restored from, and
    /// wait for the copy. The earlier location is only read
    #[arg(long, value_name = "OLD")]
    copy_from: Option<String>,
    /// Give up the copies that have not finished
    #[arg(long)]
    cancel_copy: bool,
}

pub(crate) async fn run(command: ArchiveCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let status = match command {
        ArchiveCommand::Set(arguments) => set(arguments, globals, out).await?,
        ArchiveCommand::Show => globals.connect().await?.show_archive(ShowArchiveRequest::default()).await?,
        ArchiveCommand::Stop => globals.connect().await?.stop_archive(StopArchiveRequest::default()).await?,
    };
    print(&status, out);
    Ok(Exit::Ok)
}

async fn set(arguments: SetArguments, globals: &Globals, out: &Out) -> Result<ArchiveStatus, Error> {
    let request = SetArchiveRequest {
        location: absolute(&arguments.location)?,
        copy_from: arguments.copy_from.as_deref().map(absolute).transpose()?.unwrap_or_default(),
        keep_months: arguments.keep_months,
        cancel_copy: arguments.cancel_copy,
    };

    let client = globals.connect().await?;
    let status = client.set_archive(request).await?;
    if arguments.copy_from.is_none() || status.copies.is_empty() {
        return Ok(status);
    }
    status.warnings.iter().for_each(|warning| out.warn(warning));
    let mut finished = wait_for_copies(&client, Duration::from_secs(globals.timeout), out).await?;
    finished.changed = status.changed;
    Ok(finished)
}

/// The nodes have other working directories. Parsing here also keeps a mistyped password out of the audit log.
fn absolute(text: &str) -> Result<String, Error> {
    let Location::Folder(path) = parse_location(text)? else { return Ok(text.to_owned()) };
    let path = std::path::absolute(&path).map_err(|error| Error::invalid(format!("{}: {error}", path.display())))?;
    Ok(path.display().to_string())
}

/// Gives up when all copies have been failing for `patience`.
async fn wait_for_copies(client: &Client, patience: Duration, out: &Out) -> Result<ArchiveStatus, Error> {
    let (mut pause, mut healthy_at) = (POLL_INTERVALS.0, Instant::now());
    loop {
        sleep(pause).await;
        pause = (pause * 2).min(POLL_INTERVALS.1);
        let status = client.show_archive(ShowArchiveRequest::default()).await?;
        let Some(copy) = status.copies.iter().find(|copy| copy.error.is_empty()).or(status.copies.first()) else {
            out.say("the copy is complete");
            return Ok(status);
        };
        let ArchiveCopy { source, files, copied_files, error, .. } = copy;
        if error.is_empty() {
            healthy_at = Instant::now();
            out.say(&match files {
                0 => format!("preparing the copy from {source}"),
                _ => format!("copied {copied_files} of {files} files from {source}"),
            });
        } else if healthy_at.elapsed() < patience {
            out.say(&format!("retrying the copy from {source}: {error}"));
        } else {
            return Err(Error::invalid(format!(
                "the copy from {source} fails: {error}. The cluster keeps trying; see 'reckoner archive show', or \
                 give the copy up with --cancel-copy"
            )));
        }
    }
}

fn print(status: &ArchiveStatus, out: &Out) {
    let since = status.waiting_since_ns.map(|at| Timestamp(at - at % SECOND));
    if out.is_json() {
        let copies = status.copies.iter().map(|copy| {
            json!({ "source": copy.source, "files": copy.files, "copied_files": copy.copied_files, "error": copy.error })
        });
        out.json(&json!({
            "location": Some(&status.location).filter(|location| !location.is_empty()),
            "recording": status.recording,
            "keep_months": status.keep_months,
            "inherited": status.inherited,
            "published_rows": status.published_rows,
            "waiting_rows": status.waiting_rows,
            "waiting_since": since,
            "pending_erasures": status.pending_erasures,
            "copies": Vec::from_iter(copies),
            "changed": status.changed,
            "warnings": status.warnings,
        }));
    }
    if status.location.is_empty() {
        out.line("the cluster has no usage archive");
        return out.next("reckoner archive set FOLDER");
    }

    let state = if status.recording { "keeps records in" } else { "is stopped; its records are in" };
    out.line(&format!("the usage archive {state} {}", status.location));
    out.line(&match status.keep_months {
        0 => "records are never deleted".to_owned(),
        months => format!("a closed cycle's records are deleted {} after its end", count(months as usize, "month")),
    });
    let since = since.map(|at| format!(" since {at}")).unwrap_or_default();
    out.line(&format!("rows: {} published, {} waiting{since}", status.published_rows, status.waiting_rows));
    if status.pending_erasures > 0 {
        out.line(&format!("erasing the properties of {}", count(status.pending_erasures as usize, "customer")));
    }
    for copy in &status.copies {
        out.line(&format!("copying from {}: {} of {} files", copy.source, copy.copied_files, copy.files));
    }
    status.warnings.iter().for_each(|warning| out.warn(warning));
}

//! `cluster backup`: copies a cluster to a directory, and verifies a backup. The formats are in
//! [`reckoner_files::backup`].

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use reckoner_files::backup::check::{Backup, ImageSummary};
use reckoner_files::backup::layout::Manifest;
use reckoner_files::backup::take::{BackupEvent, take};
use reckoner_sdk::error::Error;
use serde::Serialize;

use super::backup_repository;
pub use super::backup_repository::BackupChoice;
use crate::output::{Out, shell_word};
use crate::{Exit, Globals};

/// Arguments of `cluster backup`.
#[derive(Args, Clone, Debug)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct BackupArguments {
    /// Directory to write the backup to. It must be new or empty, unless it contains an incomplete backup of this
    /// cluster
    #[arg(long, required = true, value_name = "DIR")]
    pub to: Option<PathBuf>,
    #[command(subcommand)]
    pub verb: Option<BackupVerb>,
}

/// `cluster backup ...`
#[derive(Subcommand, Clone, Debug)]
pub enum BackupVerb {
    /// Verify a backup offline by checking the hash of every file and decoding its contents
    Verify {
        /// Directory that contains the backup, or the location of the cluster's `backup_to` setting
        #[arg(value_name = "DIR")]
        from: PathBuf,
        #[command(flatten)]
        choice: BackupChoice,
    },
    /// Start a backup to the location of the cluster's `backup_to` setting, and wait for it
    Now,
    /// List the backups in a folder or bucket. Needs no running cluster
    List {
        /// Location of the cluster's `backup_to` setting, such as s3://bucket/prefix
        #[arg(value_name = "LOCATION")]
        from: String,
    },
}

/// What `-o json` prints.
#[derive(Serialize)]
struct BackupReport {
    directory: String,
    cluster: String,
    taken: String,
    version: String,
    files: usize,
    bytes: u64,
    contents: u64,
    /// Bills and archives that the cluster had lost.
    lost: usize,
    catalogues: u64,
    /// blake3 of the manifest, which names all else.
    checksum: String,
    shards: Vec<ShownShard>,
}

#[derive(Serialize)]
struct ShownShard {
    shard: u32,
    index: u64,
    term: u64,
    slot_epoch: u64,
    contents: u64,
    bytes: u64,
    blake3: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    customers: Option<u64>,
}

/// Runs `cluster backup`.
pub async fn run(arguments: BackupArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    match (arguments.verb, arguments.to) {
        (Some(BackupVerb::Verify { from, choice }), _) => {
            let download = choice.download(&from, out).await?;
            verify(download.as_ref().map_or(&from, |folder| folder.path()), &from, out)
        }
        (Some(BackupVerb::Now), _) => backup_repository::back_up_now(globals, out).await,
        (Some(BackupVerb::List { from }), _) => backup_repository::list(&from, out).await,
        (None, Some(to)) if to.to_string_lossy().contains("://") => Err(Error::invalid(
            "--to takes a directory; for a bucket, set `backup_to` on the nodes and run 'cluster backup now'",
        )),
        (None, Some(to)) => backup(&to, globals, out).await,
        (None, None) => Err(Error::invalid("specify the backup directory with --to")),
    }
}

async fn backup(to: &Path, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    let bar = out.progress(0, "bytes");
    let mut total = 0;
    let mut told = |told: BackupEvent| match told {
        BackupEvent::Shard { shard, bytes } => {
            total += bytes;
            bar.set_length(total);
            if bar.is_hidden() {
                out.say(&format!("shard {shard}: {bytes} bytes"));
            }
        }
        BackupEvent::Came { bytes } => bar.inc(bytes),
        BackupEvent::Waits { why } => bar.suspend(|| out.say(&why)),
    };
    let manifest = take(&client, to, Duration::from_secs(globals.timeout), &mut told).await?;
    bar.finish_and_clear();
    let exit = report_loss(&manifest, out);
    show(to, manifest, &[], out);
    out.next(&format!("reckoner cluster backup verify {}", shell_word(to.display())));
    Ok(exit)
}

/// `from` is the location that the user named, from which `folder` may have been downloaded.
fn verify(folder: &Path, from: &Path, out: &Out) -> Result<Exit, Error> {
    let backup = Backup::open(folder)?;
    let bar = out.progress(backup.manifest.bytes(), "bytes");
    let checked = backup.check(&mut |bytes| bar.inc(bytes))?;
    bar.finish_and_clear();
    let exit = report_loss(&backup.manifest, out);
    show(from, backup.manifest, &checked, out);
    out.say("the backup is valid: all file hashes match, and every shard snapshot can be restored");
    Ok(exit)
}

/// Names what the cluster had lost before the backup. Such a backup can be restored, and counts as degraded.
pub fn report_loss(manifest: &Manifest, out: &Out) -> Exit {
    for (cycle, lost) in &manifest.lost {
        let count = lost.len();
        out.say(&format!(
            "this backup is missing {count} bills, archives or files of record ids or unpublished records from {cycle} \
             because every node has lost them; keep an older backup that contains them"
        ));
    }
    if manifest.lost.is_empty() { Exit::Ok } else { Exit::Degraded }
}

fn show(directory: &Path, manifest: Manifest, checked: &[ImageSummary], out: &Out) {
    // The report joins each shard with its file and, if the image was checked, its count of customers.
    let shards = manifest.shards.iter().map(|row| {
        let file = manifest.files.iter().find(|file| file.name == row.file);
        ShownShard {
            shard: row.shard,
            index: row.index,
            term: row.term,
            slot_epoch: row.slot_epoch,
            contents: row.contents,
            bytes: file.map_or(0, |file| file.bytes),
            blake3: file.map(|file| file.blake3.clone()).unwrap_or_default(),
            customers: checked.iter().find(|own| own.shard.shard == row.shard).map(|own| own.customers),
        }
    });
    let shown = BackupReport {
        directory: directory.display().to_string(),
        files: manifest.files.len(),
        bytes: manifest.bytes(),
        contents: manifest.contents,
        lost: manifest.lost.values().map(|lost| lost.len()).sum(),
        catalogues: manifest.catalogues,
        shards: shards.collect(),
        cluster: manifest.cluster,
        taken: manifest.taken,
        version: manifest.version,
        checksum: manifest.checksum,
    };

    if out.is_json() {
        return out.json(&shown);
    }

    // The table shortens the hashes; JSON has them in full.
    let rows = shown.shards.iter().map(|row| {
        let hash = row.blake3.get(..12).unwrap_or_default();
        let numbers = [row.shard.into(), row.index, row.term, row.contents, row.bytes];
        numbers.iter().map(ToString::to_string).chain([hash.to_owned()]).collect()
    });
    out.table(&["shard", "index", "term", "bills and archives", "bytes", "blake3"], &[1, 2, 3, 4], rows.collect());
    out.say(&format!(
        "{}: backup of cluster {}, created {}, {} files, {} bytes, {} bills and archives, {} catalogue versions",
        shown.directory, shown.cluster, shown.taken, shown.files, shown.bytes, shown.contents, shown.catalogues
    ));
}

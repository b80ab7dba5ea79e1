//! `reckoner node ...`: work on the data directory of a node that does not run. Arguments in, table or JSON out; what
//! is done lives in [`reckoner_server::offline::restore`] and [`reckoner_server::offline::recover`].

use std::path::{Path, PathBuf};

use clap::Subcommand;
use reckoner_cli::admin::backup::{BackupChoice, report_loss};
use reckoner_cli::output::{Out, shell_word};
use reckoner_cli::{Exit, Globals};
use reckoner_files::backup::check::Backup;
use reckoner_runtime::config::LISTEN;
use reckoner_server::offline::recover::{self, Report};
use reckoner_server::offline::restore::{check_empty, restore};

/// `node ...`
#[derive(Subcommand, Clone, Debug)]
pub enum NodeCommand {
    /// Restore a backup into an empty data directory. Then run 'serve' on that directory to start the first node of a
    /// new cluster
    Restore {
        /// Backup directory written by 'cluster backup', or the location of the cluster's `backup_to` setting
        #[arg(long, value_name = "DIR")]
        from: PathBuf,
        #[command(flatten)]
        choice: BackupChoice,
        /// Data directory of the new node. It must be empty or not exist yet
        #[arg(long, value_name = "DIR")]
        data_dir: PathBuf,
        /// Address that other nodes and clients will use to reach the new node. If you start the node at a different
        /// address while it is the only node, the cluster records that address instead
        #[arg(long, default_value = LISTEN, value_name = "ADDR")]
        advertise: String,
    },
    /// Recover a cluster from one surviving node after a majority of its nodes is permanently lost. Without --apply,
    /// this is a dry run that reports the node's data and the possible data loss. A dry run exits with code 2 if
    /// recovery would change anything
    Recover {
        /// Data directory of the surviving node, which must be stopped
        #[arg(long, value_name = "DIR")]
        data_dir: PathBuf,
        /// Perform the recovery. This node becomes the cluster's only member, and the cluster gets a new id
        #[arg(long, requires = "accept_loss")]
        apply: bool,
        /// Confirm that you accept losing any data that was stored only on the lost nodes, including acknowledged
        /// writes. Required with --apply
        #[arg(long)]
        accept_loss: bool,
    },
}

/// Runs `node ...`.
pub fn run(command: NodeCommand, globals: &Globals) -> Exit {
    let out = Out::new(globals.output);
    let result = match command {
        NodeCommand::Restore { from, choice, data_dir, advertise } => {
            restore_into((&from, &choice), &data_dir, &advertise, &out)
        }
        NodeCommand::Recover { data_dir, apply: false, .. } => tell(&data_dir, &out),
        NodeCommand::Recover { data_dir, apply: true, .. } => go_on(&data_dir, &out),
    };
    result.unwrap_or_else(|error| {
        out.error(&error);
        Exit::Failed
    })
}

fn restore_into(
    (from, choice): (&Path, &BackupChoice),
    data_dir: &Path,
    address: &str,
    out: &Out,
) -> anyhow::Result<Exit> {
    check_empty(data_dir)?;
    // The caller may be inside a runtime already.
    let download = || -> anyhow::Result<_> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        Ok(runtime.block_on(choice.download(from, out))?)
    };
    let download = std::thread::scope(|scope| scope.spawn(download).join());
    let download = download.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
    let from = download.as_ref().map_or(from, |folder| folder.path());

    let manifest = Backup::open(from).ok().map(|backup| backup.manifest);
    let bytes = manifest.as_ref().map_or(0, |manifest| manifest.bytes());
    let bar = out.progress(bytes, "bytes");
    let restored = restore(from, data_dir, address, &mut |bytes| bar.inc(bytes))?;
    bar.finish_and_clear();
    let exit = manifest.map_or(Exit::Ok, |manifest| report_loss(&manifest, out));
    if out.is_json() {
        out.json(&restored);
    } else {
        out.say(&format!(
            "restored cluster {} from a backup of cluster {}, with {} customers in {} shards and {} bills and \
             archives; the new cluster's first node has id {}",
            restored.cluster, restored.from, restored.customers, restored.shards, restored.contents, restored.node
        ));
        out.say(&format!(
            "usage sent since {} must be sent again; the cluster closes, charges and mails nothing until you resume it, \
             and 'cluster status' lists the steps",
            restored.resend_from
        ));
        out.next(&format!("reckoner serve --data-dir {} --listen {address}", shell_word(data_dir.display())));
    }
    Ok(exit)
}

fn tell(data_dir: &Path, out: &Out) -> anyhow::Result<Exit> {
    let report = recover::examine(data_dir)?;
    if out.is_json() {
        out.json(&report);
    } else {
        show(&report, out);
    }
    if !report.changes {
        out.say(
            "no recovery is needed, because this node does not depend on any other node for a majority; start the node",
        );
        return Ok(Exit::Ok);
    }
    out.say("nothing was changed; to recover, run the command again with --apply --accept-loss");
    Ok(Exit::Differences)
}

fn show(report: &Report, out: &Out) {
    let rows = report.groups.iter().map(|group| {
        let name = if group.shard == 0 { "meta".to_owned() } else { group.shard.to_string() };
        let voters: Vec<String> = group.voters.iter().map(u64::to_string).collect();
        let committed = group.committed_index.map_or_else(|| "-".to_owned(), |index| index.to_string());
        let (term, index) = (group.last_term.to_string(), group.last_index.to_string());
        vec![name, term, index, committed, group.uncertain.to_string(), voters.join(" ")]
    });
    let header = ["group", "last term", "last index", "committed", "uncertain", "voters"];
    out.table(&header, &[1, 2, 3, 4], rows.collect());
    out.say(&format!(
        "this is node {} of cluster {}; the other nodes are {:?}",
        report.node, report.cluster, report.others
    ));
    out.say(
        "run the recovery on the surviving node that has the newest log in every Raft group (compare the LAST TERM \
         column first, then LAST INDEX); recovery keeps the log entries counted in the UNCERTAIN column; any later \
         writes that only other nodes acknowledged are lost",
    );
    for group in report.groups.iter().filter(|group| !group.votes) {
        out.warn(&format!(
            "this node's replica of Raft group {} is not a voting member, so its data may be far behind",
            group.shard
        ));
    }
    for damaged in report.groups.iter().flat_map(|group| &group.damaged) {
        out.warn(damaged);
    }
    if let Some(lost) = &report.lost {
        out.warn(&format!(
            "{lost}; writes that this node acknowledged after that point are lost, including any issued bills; the \
             numbers of those bills will be reused"
        ));
    }
    if !report.missing.is_empty() {
        out.warn(&format!(
            "this node has no replica of shards {:?}, so the cluster cannot be recovered from it",
            report.missing
        ));
    }
}

fn go_on(data_dir: &Path, out: &Out) -> anyhow::Result<Exit> {
    let recovered = recover::recover(data_dir)?;
    if out.is_json() {
        out.json(&recovered);
    } else {
        out.say(&format!(
            "node {} is now the only node of cluster {} (previously cluster {}); nodes {:?} were removed and must \
             rejoin with empty data directories",
            recovered.node, recovered.cluster, recovered.from, recovered.lost
        ));
        out.next(&format!("reckoner serve --data-dir {}", shell_word(data_dir.display())));
    }
    Ok(Exit::Ok)
}

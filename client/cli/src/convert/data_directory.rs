//! Turns a data directory of release `db8d293` into a backup. Only that release can replay its log, so its binary runs
//! on a copy, and the directory itself is not changed.

use std::net::TcpListener;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use reckoner_files::backup::layout::failed;
use reckoner_sdk::error::Error;
use tokio::process::Command;

/// A node holds a lock on this file while it runs.
const LOCK: &str = "LOCK";

/// Writes the backup to `to`. The copy is made next to it, and is removed afterwards.
pub async fn back_up(directory: &Path, binary: &Path, to: &Path, patience: Duration) -> Result<(), Error> {
    let lock = std::fs::File::open(directory.join(LOCK)).ok();
    if lock.as_ref().is_some_and(|file| file.try_lock_shared().is_err()) {
        return Err(Error::invalid(format!(
            "a node is running on {}; stop it, or take a backup and convert that",
            directory.display()
        )));
    }
    let parent = to.parent().unwrap_or(to);
    let scratch = tempfile::tempdir_in(parent).map_err(|error| failed(parent, &error))?;
    let (copy, log) = (scratch.path().join("data"), scratch.path().join("node.log"));
    copy_tree(directory, &copy).map_err(|error| failed(directory, &error))?;

    // The recovery makes the copy a cluster of its own, so it never contacts the other nodes.
    run(old(binary).args(["node", "recover", "--apply", "--accept-loss", "--data-dir"]).arg(&copy), binary).await?;
    let address = TcpListener::bind("127.0.0.1:0").and_then(|own| own.local_addr());
    let address = address.map_err(|error| Error::invalid(format!("cannot find a free port: {error}")))?.to_string();
    let stderr = std::fs::File::create(&log).map_err(|error| failed(&log, &error))?;
    let mut serve = old(binary);
    serve.args(["serve", "--listen", &address, "--data-dir"]).arg(&copy).stdout(Stdio::null()).stderr(stderr);
    let mut node = serve.spawn().map_err(|error| failed(binary, &error))?;

    let taken = tokio::select! {
        taken = take(binary, &address, to, patience) => taken,
        _ = node.wait() => Err(Error::invalid(format!("the old node did not start: {}", std::fs::read_to_string(&log).unwrap_or_default().trim()))),
    };
    let _ = node.kill().await;
    taken
}

async fn take(binary: &Path, address: &str, to: &Path, patience: Duration) -> Result<(), Error> {
    let begun = tokio::time::Instant::now();
    while tokio::net::TcpStream::connect(address).await.is_err() && begun.elapsed() < patience {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let options = ["--endpoint", address, "--timeout", &patience.as_secs().to_string()];
    run(old(binary).args(["cluster", "backup"]).args(options).arg("--to").arg(to), binary).await
}

/// The environment's settings are meant for the new cluster.
fn old(binary: &Path) -> Command {
    let mut command = Command::new(binary);
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("RECKONER_")) {
        command.env_remove(name);
    }
    command.stdin(Stdio::null()).kill_on_drop(true);
    command
}

async fn run(command: &mut Command, binary: &Path) -> Result<(), Error> {
    let output = command.output().await.map_err(|error| failed(binary, &error))?;
    if output.status.success() {
        return Ok(());
    }
    let (binary, why) = (binary.display(), String::from_utf8_lossy(&output.stderr));
    Err(Error::invalid(format!(
        "{binary} failed on a copy of the data directory; check that it is release db8d293: {}",
        why.trim()
    )))
}

fn copy_tree(from: &Path, to: &Path) -> std::io::Result<()> {
    std::fs::create_dir(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if from.is_dir() { copy_tree(&from, &to)? } else { _ = std::fs::copy(from, to)? }
    }
    Ok(())
}

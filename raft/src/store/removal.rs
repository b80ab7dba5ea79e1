//! Removing a large folder without holding up the log. A file system frees a file's blocks within one commit of its
//! journal, and every flush on that disk waits for it: 200 to 300 ms for 700 MB on ext4 with `discard`. So large files
//! are shortened in steps, by a thread that nobody waits for.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::disk::Room;
use super::files;

/// Begins the name of a folder that is on its way out. Whoever finds one after a restart removes it.
pub(crate) const REMOVING: &str = "removing-";

/// Bytes that are freed in one commit: a few milliseconds of it.
const STEP_BYTES: u64 = 8 << 20;

/// Between two steps: some 50 MB a second. A file's cached pages go with it, and a virtual machine that hands freed
/// memory back to its host stalls the disk for it, by about 40 ms for 100 MB. New files take as much meanwhile.
const PAUSE: Duration = Duration::from_millis(150);

/// Removes `dir`, which nobody needs any more. Its name is free at once. The room of a large one follows, and without
/// pauses where the disk is short of it.
pub(crate) fn remove_gently(dir: &Path, room: &Room) -> io::Result<()> {
    let is_large = files_in(dir).iter().map(|(_, bytes)| bytes).sum::<u64>() > STEP_BYTES;
    let leaving = dir.with_file_name(format!("{REMOVING}{}", dir.file_name().unwrap_or_default().display()));
    if !is_large || room.is_short() || leaving.exists() {
        return files::discard_dir(dir);
    }

    fs::rename(dir, &leaving)?;
    let room = room.clone();
    let remove = move || {
        // Whatever stops the steps, the rest goes at once.
        let _ = empty_in_steps(&leaving, || std::thread::sleep(if room.is_short() { Duration::ZERO } else { PAUSE }));
        if let Err(error) = files::remove_dir(&leaving) {
            tracing::warn!(
                path = %leaving.display(), %error,
                "could not delete an old snapshot; it stays on disk until the next start"
            );
        }
    };
    std::thread::Builder::new().name("removal".to_owned()).spawn(remove).map(drop)
}

/// Empties every file below `dir`, and calls `pause` once a step is committed.
fn empty_in_steps(dir: &Path, mut pause: impl FnMut()) -> io::Result<()> {
    let mut freed = 0;
    for (path, mut bytes) in files_in(dir) {
        let file = File::options().write(true).open(path)?;
        while bytes > 0 {
            let part = bytes.min(STEP_BYTES - freed);
            (bytes, freed) = (bytes - part, freed + part);
            file.set_len(bytes)?;
            if freed == STEP_BYTES {
                file.sync_all()?;
                freed = 0;
                pause();
            }
        }
    }
    Ok(())
}

/// The files below `dir` that can be seen, with their bytes.
fn files_in(dir: &Path) -> Vec<(PathBuf, u64)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        match entry.metadata() {
            Ok(own) if own.is_dir() => found.append(&mut files_in(&entry.path())),
            Ok(own) if own.is_file() => found.push((entry.path(), own.len())),
            _ => (),
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A folder `gen-1` with files of so many halves of a step, all but the first in a folder of their own.
    fn folder(halves: &[u64]) -> (tempfile::TempDir, PathBuf) {
        let parent = tempfile::tempdir().expect("a directory");
        let dir = parent.path().join("gen-1");
        fs::create_dir_all(dir.join("blobs")).expect("made");
        for (at, halves) in halves.iter().enumerate() {
            let path = if at == 0 { dir.join("db") } else { dir.join("blobs").join(at.to_string()) };
            File::create(path).and_then(|file| file.set_len(halves * STEP_BYTES / 2)).expect("written");
        }
        (parent, dir)
    }

    #[test]
    fn no_commit_frees_more_than_a_step_however_the_bytes_lie_in_files() {
        let (_parent, dir) = folder(&[5, 1, 1, 0, 2]);
        let halves = || files_in(&dir).iter().map(|(_, bytes)| bytes * 2 / STEP_BYTES).sum::<u64>();
        let mut remaining = Vec::new();
        empty_in_steps(&dir, || remaining.push(halves())).expect("emptied");
        assert_eq!((remaining, halves()), (vec![7, 5, 3, 1], 0));
    }

    #[test]
    fn a_disk_that_is_short_of_room_gets_it_at_once() {
        let (parent, dir) = folder(&[40]);
        remove_gently(&dir, &Room::of(&dir, u64::MAX)).expect("removed");
        assert!(fs::read_dir(parent.path()).expect("listed").next().is_none());
    }

    #[test]
    fn the_name_is_free_at_once_and_the_room_follows() {
        for halves in [1, 6] {
            let (parent, dir) = folder(&[halves]);
            remove_gently(&dir, &Room::of(&dir, 1)).expect("removed");
            assert!(!dir.exists());
            let is_gone = || fs::read_dir(parent.path()).expect("listed").next().is_none();
            assert!((0..200).any(|_| is_gone() || {
                std::thread::sleep(PAUSE);
                false
            }));
        }
    }
}

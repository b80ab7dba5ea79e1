//! A database on a disk that is really full: a file system of a few megabytes in memory, where one may be mounted.

#[path = "../../../tests/support/skip.rs"]
mod skip;

use std::io;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::store::database::Database;
use crate::store::disk::{Disk, FileSystemOf, Room, Space};
use crate::store::files;

const CACHE_BYTES: u64 = 1 << 20;

/// A small file system; it goes when dropped.
struct SmallDisk(tempfile::TempDir);

impl SmallDisk {
    /// None, with the reason printed, where it may not be mounted.
    fn mount(megabytes: u32) -> Option<SmallDisk> {
        let dir = tempfile::tempdir().expect("a directory");
        let size = format!("size={megabytes}m");
        let mounted = Command::new("mount").args(["-t", "tmpfs", "-o", &size, "tmpfs"]).arg(dir.path()).output();
        let why = match mounted {
            Ok(output) if output.status.success() => return Some(SmallDisk(dir)),
            Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
            Err(error) => error.to_string(),
        };
        skip::missing_tool(&format!("a tmpfs cannot be mounted: {why}"));
        None
    }

    fn free(&self) -> u64 {
        FileSystemOf::new(self.0.path()).space().expect("known").free
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Lazily: a database that met the full disk holds its files open.
        let _ = Command::new("umount").arg("-l").arg(self.0.path()).status();
    }
}

/// A disk that always says that it has room, so that a database meets its end.
struct BoastingDisk;

impl Disk for BoastingDisk {
    fn space(&self) -> io::Result<Space> {
        Ok(Space { free: u64::MAX, total: u64::MAX })
    }
}

/// Values that do not get smaller, until an error.
fn fill(database: &Database) -> io::Error {
    let value: Vec<u8> = (0..32_u32 << 10).map(|at| (at.wrapping_mul(2_654_435_761) >> 13) as u8).collect();
    for key in 0_u64.. {
        if let Err(error) = database.insert(&key.to_be_bytes(), &value) {
            return error;
        }
    }
    unreachable!("disks end")
}

fn open(path: &Path, room: Room) -> Database {
    Database::open(path, CACHE_BYTES, room).expect("opened")
}

#[test]
fn an_opener_waits_for_the_one_before_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("handed-over");
    let before = open(&path, Room::of(dir.path(), 0));
    before.insert(b"key", b"value").expect("taken");

    let closing = std::thread::spawn(move || {
        std::thread::sleep(Duration::from_millis(200));
        drop(before);
    });
    let after = open(&path, Room::of(dir.path(), 0));

    assert!(closing.is_finished() || closing.join().is_ok());
    assert!(after.contains(b"key").expect("read"));
}

#[test]
fn room_is_asked_for_before_it_ends() {
    let Some(disk) = SmallDisk::mount(40) else { return };
    let path = disk.0.path().join("asking");
    let database = open(&path, Room::of(disk.0.path(), 0));
    assert_eq!(fill(&database).kind(), io::ErrorKind::StorageFull);
    assert_eq!(database.failure(), None, "it was asked, not met");
    let free = disk.free();
    assert!(free > 1 << 20, "{free} bytes are left");
    database.flush().expect("what was taken is kept");
    drop(database);
    let again = open(&path, Room::of(disk.0.path(), 0));
    assert!(again.contains(&0_u64.to_be_bytes()).expect("read"));
}

#[test]
fn a_database_that_met_a_full_disk_stops_nobody() {
    let Some(disk) = SmallDisk::mount(12) else { return };
    let elsewhere = tempfile::tempdir().expect("a directory");
    let other = open(elsewhere.path(), Room::of(elsewhere.path(), 0));
    let (finished, rounds) = std::sync::mpsc::channel();
    let worker = std::thread::spawn(move || {
        for round in 0..10_u64 {
            let path = disk.0.path().join("met");
            let database = open(&path, Room::new(std::sync::Arc::new(BoastingDisk), 0));
            assert_eq!(fill(&database).kind(), io::ErrorKind::StorageFull);
            assert!(
                database.flush().is_err() && database.insert(b"more", b"").is_err() && database.failure().is_some()
            );
            drop(database);
            other.insert(&round.to_be_bytes(), b"goes on").expect("another one takes more");
            other.flush().expect("and keeps it");
            files::discard_dir(&path).expect("removed");
            assert!(disk.free() > 10 << 20, "its room is free again");
            finished.send(round).expect("the test is waiting");
        }
    });
    for round in 0..10_u64 {
        assert_eq!(rounds.recv_timeout(Duration::from_secs(60)), Ok(round), "no call blocks");
    }
    worker.join().expect("all rounds pass");
}

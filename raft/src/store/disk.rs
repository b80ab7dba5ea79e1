//! How much room there is on the disk that holds a node's files, and who may still take of it. The log must not meet a
//! full disk, so everybody else asks first: what grows without need (usage, documents) stops while much is free, what
//! gives room back (snapshots, which let the log be purged) may take nearly all.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Of a disk, one part in so many stays free where nothing is said: 50 MB of 500 MB ...
const FREE_PART: u64 = 10;

/// ... but never more than this: several times what may be on its way to the disk at once.
const FREE_MAX: u64 = 1 << 30;

/// Of what stays free, one part in so many is the log's alone.
const LOG_PART: u64 = 4;

/// What a disk has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Space {
    /// Bytes that this process may still write.
    pub free: u64,
    /// Bytes in all.
    pub total: u64,
}

/// The disk of a node's files.
pub trait Disk: Send + Sync + 'static {
    /// What it has now.
    fn space(&self) -> io::Result<Space>;
}

/// The file system that a folder is on.
pub struct FileSystemOf(PathBuf);

impl FileSystemOf {
    /// The one that `folder` is on, or would be.
    pub fn new(folder: &Path) -> Self {
        Self(folder.to_owned())
    }
}

impl Disk for FileSystemOf {
    fn space(&self) -> io::Result<Space> {
        let there = self.0.ancestors().find(|folder| folder.exists()).unwrap_or(Path::new("."));
        let stats = fs4::statvfs(there)?;
        Ok(Space { free: stats.available_space(), total: stats.total_space() })
    }
}

/// Gives room on a disk to those who ask. Clones are the same.
#[derive(Clone)]
pub struct Room {
    disk: Arc<dyn Disk>,
    free_min: u64,
}

impl Room {
    /// On `disk`, of which `free_min` bytes are to stay free; 0: a tenth, 1 GiB at most.
    pub fn new(disk: Arc<dyn Disk>, free_min: u64) -> Self {
        Self { disk, free_min }
    }

    /// On the file system that `folder` is on.
    pub fn of(folder: &Path, free_min: u64) -> Self {
        Self::new(Arc::new(FileSystemOf::new(folder)), free_min)
    }

    /// What the disk has now.
    pub fn space(&self) -> io::Result<Space> {
        self.disk.space()
    }

    /// Bytes that are to stay free of a disk of `total`: with less, nothing is taken in that only adds to it.
    pub fn free_min(&self, total: u64) -> u64 {
        if self.free_min > 0 { self.free_min } else { (total / FREE_PART).min(FREE_MAX) }
    }

    /// Whether less is free than is to stay so.
    pub(crate) fn is_short(&self) -> bool {
        self.space().is_ok_and(|Space { free, total }| free < self.free_min(total))
    }

    /// Whether `bytes` more can be written for `what` and leave the log its part.
    ///
    /// # Errors
    /// [`io::ErrorKind::StorageFull`] where they cannot: nothing was written, and it may be tried again. A disk that
    /// does not say what it has hinders nobody.
    pub fn ask(&self, bytes: u64, what: &str) -> io::Result<()> {
        let Ok(Space { free, total }) = self.space() else { return Ok(()) };
        let of_log = self.free_min(total) / LOG_PART;
        if free >= bytes.saturating_add(of_log) {
            return Ok(());
        }
        let (bytes, free, of_log) = (Bytes(bytes), Bytes(free), Bytes(of_log));
        let message = format!(
            "waiting for free disk space: {bytes} are needed for {what}, plus {of_log} reserved for the log, but only \
             {free} are free"
        );
        Err(io::Error::new(io::ErrorKind::StorageFull, message))
    }
}

/// A number of bytes, for people.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bytes(pub u64);

impl fmt::Display for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const UNITS: [(&str, u64); 3] = [("GB", 1_000_000_000), ("MB", 1_000_000), ("kB", 1_000)];
        match UNITS.iter().find(|(_, unit)| self.0 >= *unit) {
            // One decimal, rounded down: what is free is never told larger than it is.
            Some((name, unit)) => write!(f, "{}.{} {name}", self.0 / unit, self.0 % unit * 10 / unit),
            None => write!(f, "{} bytes", self.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct FixedDisk(Space);

    impl Disk for FixedDisk {
        fn space(&self) -> io::Result<Space> {
            Ok(self.0)
        }
    }

    const MB: u64 = 1_000_000;

    #[test]
    fn the_log_keeps_its_part() {
        // Free and total megabytes, the setting, what is asked for, and whether it is given.
        let rows = [
            (100, 500, 0, 80, true),
            (100, 500, 0, 90, false),
            (12, 500, 0, 0, false),
            (2_000, 10_000_000, 0, 1_700, true),
            (2_000, 10_000_000, 0, 1_800, false),
            (100, 500, 40, 90, true),
            (100, 500, 400, 1, false),
        ];
        for (free, total, free_min, asked, is_given) in rows {
            let disk = FixedDisk(Space { free: free * MB, total: total * MB });
            let given = Room::new(Arc::new(disk), free_min * MB).ask(asked * MB, "a snapshot");
            assert_eq!(given.is_ok(), is_given, "{free} {total} {free_min} {asked}: {given:?}");
            assert!(given.err().is_none_or(|error| error.kind() == io::ErrorKind::StorageFull));
        }
    }

    #[test]
    fn a_file_system_says_what_it_has() {
        let folder = tempfile::tempdir().expect("a directory");
        let Space { free, total } = Room::of(folder.path(), 0).space().expect("known");
        assert!(0 < free && free <= total);
    }

    #[test]
    fn bytes_are_told_as_people_write_them() {
        let told = [0, 999, 1_000, 1_299_999, 50_000_000_000].map(|bytes| Bytes(bytes).to_string());
        assert_eq!(told, ["0 bytes", "999 bytes", "1.0 kB", "1.2 MB", "50.0 GB"]);
    }
}

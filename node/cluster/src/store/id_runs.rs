//! Runs of record ids on this node's disk: one file each, named by its hash, so that an expired run frees its space.
//! Pages of the audit log also expire, and are stored in the same way.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use bytes::Bytes;
use parking_lot::Mutex;
use reckoner_core::base::hash::{Hash, hex};
use reckoner_raft::store::{files, page_cache};

use super::database::DiskAccess;

/// The runs in one folder. Methods block.
pub struct RunFiles {
    folder: PathBuf,
    /// What the files hold, for error messages.
    subject: &'static str,
    disk: DiskAccess,
    /// Files that a read found damaged. They count as missing.
    damaged: Mutex<BTreeSet<Hash>>,
    /// Files that were unused at the last sweep and have not been written since. Held while files are changed.
    unused: Mutex<BTreeSet<String>>,
}

impl RunFiles {
    /// The folder is created with the first run.
    pub fn new(folder: PathBuf, disk: DiskAccess) -> RunFiles {
        RunFiles { folder, subject: "record ids", disk, damaged: Mutex::default(), unused: Mutex::default() }
    }

    pub(super) fn of_audit_pages(folder: PathBuf, disk: DiskAccess) -> RunFiles {
        RunFiles { subject: "audit log entries", ..RunFiles::new(folder, disk) }
    }

    pub fn has(&self, hash: &Hash) -> io::Result<bool> {
        Ok(self.folder.join(hex(hash)).try_exists()? && !self.damaged.lock().contains(hash))
    }

    /// Writes a run durably, in place of any file of that name.
    ///
    /// # Errors
    /// The disk's; [`io::ErrorKind::StorageFull`] while it has no room.
    pub fn put(&self, hash: &Hash, bytes: &[u8]) -> io::Result<()> {
        let (name, mut unused) = (hex(hash), self.unused.lock());
        self.disk.room.ask(bytes.len() as u64, self.subject)?;
        files::create_dir(&self.folder)?;
        files::replace(&self.folder, &name, bytes)?;
        page_cache::evict_all(&File::open(self.folder.join(&name))?);
        unused.remove(&name);
        self.damaged.lock().remove(hash);
        Ok(())
    }

    /// A whole run, checked against its hash.
    ///
    /// # Errors
    /// The disk's; [`io::ErrorKind::InvalidData`] if the file is damaged.
    pub fn get(&self, hash: &Hash) -> io::Result<Option<Bytes>> {
        let Some(file) = self.open(hash)? else { return Ok(None) };
        let mut bytes = vec![0; file.metadata()?.len() as usize];
        match file.read_exact_at(&mut bytes, 0) {
            Ok(()) if blake3::hash(&bytes).as_bytes() == hash => return Ok(Some(bytes.into())),
            Err(error) if error.raw_os_error() != Some(rustix::io::Errno::IO.raw_os_error()) => return Err(error),
            _ => self.damaged.lock().insert(*hash),
        };
        let why = format!("{}: the file of {} is damaged", self.folder.join(hex(hash)).display(), self.subject);
        Err(io::Error::new(io::ErrorKind::InvalidData, why))
    }

    /// Parts of a run, unchecked.
    pub fn read(&self, hash: &Hash, parts: &[Range<usize>]) -> io::Result<Option<Vec<Bytes>>> {
        let Some(file) = self.open(hash)? else { return Ok(None) };
        let read = |part: &Range<usize>| {
            let mut bytes = vec![0; part.len()];
            file.read_exact_at(&mut bytes, part.start as u64).map(|()| bytes.into())
        };
        parts.iter().map(read).collect::<io::Result<_>>().map(Some)
    }

    /// Deletes the files that are not `needed` and were not at the previous sweep either, and returns their number.
    /// The delay protects runs that a backup or a slot move is about to ask for.
    pub fn sweep(&self, needed: &BTreeSet<Hash>) -> io::Result<usize> {
        let mut unused = self.unused.lock();
        if !self.folder.try_exists()? {
            return Ok(0);
        }
        let needed: BTreeSet<String> = needed.iter().map(|hash| hex(hash)).collect();
        let (before, mut deleted) = (std::mem::take(&mut *unused), 0);
        for file in fs::read_dir(&self.folder)? {
            let name = file?.file_name().to_string_lossy().into_owned();
            match (needed.contains(&name), before.contains(&name)) {
                (true, _) => (),
                (false, false) => drop(unused.insert(name)),
                (false, true) => {
                    fs::remove_file(self.folder.join(name))?;
                    deleted += 1;
                }
            }
        }
        Ok(deleted)
    }

    fn open(&self, hash: &Hash) -> io::Result<Option<File>> {
        match File::open(self.folder.join(hex(hash))) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            opened => opened.map(Some),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_is_noticed_and_an_unused_run_is_deleted_by_the_second_sweep() {
        let folder = tempfile::tempdir().unwrap();
        let runs = RunFiles::new(folder.path().join("ids"), DiskAccess::of(folder.path()));
        let [kept, expired] = [b"one run", b"another"].map(|bytes| (*blake3::hash(bytes).as_bytes(), bytes));
        assert_eq!((runs.sweep(&BTreeSet::new()).unwrap(), runs.get(&kept.0).unwrap()), (0, None));
        runs.put(&kept.0, kept.1).unwrap();
        runs.put(&expired.0, expired.1).unwrap();
        assert_eq!(runs.read(&kept.0, &[0..3, 4..7]).unwrap().unwrap(), ["one", "run"]);

        fs::write(folder.path().join("ids").join(hex(&kept.0)), b"one rum").unwrap();
        assert_eq!(runs.get(&kept.0).unwrap_err().kind(), io::ErrorKind::InvalidData);
        assert!(!runs.has(&kept.0).unwrap());
        runs.put(&kept.0, kept.1).unwrap();

        let needed = BTreeSet::from([kept.0]);
        assert_eq!([(); 3].map(|()| runs.sweep(&needed).unwrap()), [0, 1, 0]);
        assert_eq!((runs.get(&kept.0).unwrap().unwrap(), runs.has(&expired.0).unwrap()), ("one run".into(), false));
    }
}

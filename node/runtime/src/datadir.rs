//! The data directory: who holds it, and whose it is. `LOCK` keeps a second process out; `identity.json` says which
//! node of which cluster wrote here; `address` names where the running node listens. What the folders inside hold is
//! known to the stores.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions, Permissions, TryLockError};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use reckoner_files::db8d293::SEE_UPGRADE_PAGE;
use reckoner_raft::formats::{self, Formats};
use reckoner_raft::store::{ends, files};
use serde::{Deserialize, Serialize};

use crate::config::{Config, Member, SHARDS};
use crate::db8d293;

/// Says what was begun on the directory; while it is there, nobody serves from it.
const UNFINISHED: &str = "unfinished";

/// Says which file `LOCK` is.
const FINGERPRINT: &str = "place";

/// Names the nodes of the cluster, as far as this one knew.
const PEERS: &str = "peers.json";

/// See [`crate::generations`].
const GENERATIONS: &str = "generations.json";

/// Work that may be begun again where it did not end.
pub const RECOVERY: &str = "a recovery";

/// A directory that is being worked on.
#[must_use]
pub struct WorkInProgress;

/// Whose directory it is; written once, at the first start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// The newest format that anything here may have.
    pub format: u32,
    /// The cluster's id, 32 hexadecimal digits.
    pub cluster: String,
    pub node_id: u64,
    /// Shards of the cluster at its founding.
    pub shards: u32,
    /// Who founded the cluster; empty where this node joined later.
    pub members: Vec<Member>,
}

impl Identity {
    /// An identity for a first start.
    pub fn new(cluster: u128, node_id: u64, shards: u32, members: Vec<Member>) -> Self {
        Self { format: formats::OLDEST_SERVED, cluster: format!("{cluster:032x}"), node_id, shards, members }
    }

    /// The identity of a node that founds a cluster, alone or with the other `members`.
    pub fn of_founder(cluster: u128, config: &Config, address: &str) -> Self {
        let mut founders = config.founders(address);
        founders.sort_by_key(|member| member.id);
        Self::new(cluster, config.own_id(), config.shards.unwrap_or(SHARDS), founders)
    }

    /// The cluster's id as a number.
    pub fn cluster_id(&self) -> Result<u128, DataDirError> {
        u128::from_str_radix(&self.cluster, 16)
            .map_err(|_| DataDirError::Damaged { what: format!("cluster id '{}' is not hexadecimal", self.cluster) })
    }
}

/// Whether two places are one. Files are born once. Some file systems do not say when; there the number has to do,
/// which is one of this file system alone.
fn is_same_fingerprint(one: &str, other: &str) -> bool {
    let is_same = |one: &str, other: &str| {
        let (one, other): (Vec<&str>, Vec<&str>) = (one.split(' ').collect(), other.split(' ').collect());
        match (&one[..], &other[..]) {
            ([number, born, changed], [other_number, birth, change]) => {
                let is_born_there = if [born, birth].contains(&&"-") { number == other_number } else { born == birth };
                is_born_there && changed == change
            }
            _ => false,
        }
    };
    one.lines().count() == other.lines().count()
        && one.lines().zip(other.lines()).all(|(one, other)| is_same(one, other))
}

/// A file's number, its birth, and where only a copy over it would change it, when it was changed last.
#[cfg(unix)]
fn mark(metadata: &std::fs::Metadata, only_copies_change_it: bool) -> String {
    use std::os::unix::fs::MetadataExt;
    let born = metadata.created().map(|born| jiff::Timestamp::try_from(born).map(|born| born.to_string()));
    let born = born.ok().and_then(Result::ok).unwrap_or_else(|| "-".to_owned());
    let changed = match only_copies_change_it {
        true => format!("{}.{:09}", metadata.ctime(), metadata.ctime_nsec()),
        false => "-".to_owned(),
    };
    format!("{} {born} {changed}", metadata.ino())
}

/// Closes a directory to other users. If it is a volume that belongs to someone else, its folders are closed instead.
fn make_private(path: &Path) -> io::Result<()> {
    let close = |folder: &Path| match std::fs::set_permissions(folder, Permissions::from_mode(0o700)) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(false),
        result => result.map(|()| true),
    };
    if !close(path)? {
        for entry in std::fs::read_dir(path)? {
            Some(entry?.path()).filter(|path| path.is_dir()).as_deref().map(close).transpose()?;
        }
    }
    Ok(())
}

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    #[error("--data-dir: {path} is in use by another process; stop that process, or specify another directory")]
    InUse { path: PathBuf },
    #[error("--data-dir: {path} is on a full disk; free up disk space and start the node again ({source})")]
    Full { path: PathBuf, source: io::Error },
    #[error("--data-dir: {path}: {source}")]
    Io { path: PathBuf, source: io::Error },
    #[error(
        "--data-dir: identity.json is damaged: {what}; restore that file from any earlier copy (it never changes); if \
         you have no copy, remove the node from the cluster (reckoner cluster nodes remove) and start it in an empty \
         directory with --join"
    )]
    Damaged { what: String },
    #[error(
        "--data-dir: {path} contains a node's data, but the node's identity.json file is missing; restore that file \
         from any earlier copy (it never changes), or restore a backup; if other nodes of the cluster are running, \
         you can instead remove this node (reckoner cluster nodes remove) and start it in an empty directory with \
         --join"
    )]
    IdentityLost { path: PathBuf },
    #[error("--data-dir: {path} is incomplete, because {what} was interrupted; {next}")]
    Unfinished { path: PathBuf, what: String, next: &'static str },
    #[error(
        "--data-dir: the log in {path} cannot be opened: {source}; no other node has a copy of this log, so restore a \
         backup; alternatively, move the log folder away and run `reckoner node recover` to continue from the latest \
         snapshots, if there are any"
    )]
    Log { path: PathBuf, source: io::Error },
    #[error(
        "--data-dir: {path}: {lost}, and this node knows of no other node that has the missing log entries; if other \
         nodes of the cluster are running, remove this node (reckoner cluster nodes remove) and start it in an empty \
         directory with --join; in a single-node cluster, put back the newest copy of the directory, restore a \
         backup, or run `reckoner node recover` to continue from the remaining data"
    )]
    LogCut { path: PathBuf, lost: String },
    #[error(
        "--data-dir: {path}: {lost}; this node cannot fetch the missing log entries, because its list of other nodes \
         (peers.json) is damaged; if other nodes of the cluster are running, remove this node (reckoner cluster nodes \
         remove) and start it in an empty directory with --join; in a single-node cluster, run `reckoner node \
         recover`"
    )]
    LogAndPeers { path: PathBuf, lost: String },
    #[error(
        "--data-dir: the log and the snapshots are both missing from {path}, so this node cannot tell which writes it \
         has acknowledged; remove the node from the cluster (reckoner cluster nodes remove) and start it in an empty \
         directory with --join"
    )]
    Emptied { path: PathBuf },
    #[error(
        "--data-dir: the directory cannot be opened, because it has format {found} and this version reads formats up \
         to {newest}; use the version that wrote it"
    )]
    Format { found: u32, newest: u32 },
    #[error("--data-dir: {path} was written by release db8d293, which this version cannot open; {SEE_UPGRADE_PAGE}")]
    OldRelease { path: PathBuf },
}

impl DataDirError {
    /// What the disk did to a file.
    pub fn of_disk(path: PathBuf, source: io::Error) -> Self {
        match source.kind() {
            io::ErrorKind::StorageFull => Self::Full { path, source },
            _ => Self::Io { path, source },
        }
    }
}

/// The directory, held until dropped.
pub struct DataDir {
    path: PathBuf,
    /// The newest format that is read.
    reads: u32,
    lock: Lock,
}

/// The lock of a data directory.
#[derive(Debug)]
struct Lock(File);

impl Drop for Lock {
    /// A child process that is being started has a copy of the descriptor, so closing it would not release the lock.
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}

impl DataDir {
    /// Rejects a directory of a release that this program cannot open. Writes nothing.
    pub fn check_release(path: &Path) -> Result<(), DataDirError> {
        if db8d293::wrote(path) { Err(DataDirError::OldRelease { path: path.to_owned() }) } else { Ok(()) }
    }

    /// Creates the directory where needed and takes its lock.
    pub fn open(path: &Path) -> Result<DataDir, DataDirError> {
        DataDir::check_release(path)?;
        let io = |source| DataDirError::of_disk(path.to_owned(), source);
        std::fs::create_dir_all(path).map_err(io)?;
        make_private(path).map_err(io)?;
        let name = path.join("LOCK");
        let lock = OpenOptions::new().create(true).truncate(false).write(true).open(name).map_err(io)?;
        match lock.try_lock() {
            Ok(()) => DataDir { path: path.to_owned(), reads: formats::NEWEST, lock: Lock(lock) }.checked(),
            Err(TryLockError::WouldBlock) => Err(DataDirError::InUse { path: path.to_owned() }),
            Err(TryLockError::Error(source)) => Err(io(source)),
        }
    }

    /// Notes that nothing vouches for the end of the log, before opening the log removes the evidence.
    fn checked(self) -> Result<Self, DataDirError> {
        let has_log = std::fs::read_dir(self.folder("log")).is_ok_and(|mut files| files.next().is_some());
        if has_log && self.has_served() && !ends::is_original(&self.folder("log.ends")) {
            self.doubt()?;
        }
        Ok(self)
    }

    /// The same for a program that reads formats up to `newest`; another than this one only where a test pretends.
    pub fn reading(self, newest: u32) -> Self {
        Self { reads: newest, ..self }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// A folder inside.
    pub fn folder(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// The identity written at the first start, if there was one.
    ///
    /// # Errors
    /// One that cannot be read, or work on the directory that did not end.
    pub fn identity(&self) -> Result<Option<Identity>, DataDirError> {
        if let Some(what) = self.unfinished() {
            let next = match what.as_str() {
                RECOVERY => "run `reckoner node recover` again with the same --data-dir",
                _ => "delete the directory and start over",
            };
            return Err(DataDirError::Unfinished { path: self.path.clone(), what, next });
        }
        let known = self.known()?;
        // It is written before anything else.
        if known.is_none() && self.path.join("log").exists() {
            return Err(DataDirError::IdentityLost { path: self.path.clone() });
        }
        Ok(known)
    }

    /// What was begun on the directory and did not end.
    pub fn unfinished(&self) -> Option<String> {
        std::fs::read_to_string(self.path.join(UNFINISHED)).ok()
    }

    /// The same whatever work on the directory did not end.
    pub fn known(&self) -> Result<Option<Identity>, DataDirError> {
        let bytes = match std::fs::read(self.path.join("identity.json")) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(DataDirError::Io { path: self.path.clone(), source }),
        };
        let identity: Identity =
            serde_json::from_slice(&bytes).map_err(|error| DataDirError::Damaged { what: error.to_string() })?;
        if !(formats::FIRST..=self.reads).contains(&identity.format) {
            return Err(DataDirError::Format { found: identity.format, newest: self.reads });
        }
        identity.cluster_id()?;
        Ok(Some(identity))
    }

    /// What is read and written here.
    ///
    /// # Errors
    /// As [`DataDir::known`].
    pub fn formats(&self) -> Result<Formats, DataDirError> {
        let written = self.known()?.map_or(formats::OLDEST_SERVED, |identity| identity.format);
        Ok(Formats::new(self.reads, written))
    }

    /// Keeps that from now on `format` may be written here: a program that does not read it refuses the directory.
    ///
    /// # Errors
    /// As [`DataDir::known`], and the disk's.
    pub fn write_format(&self, format: u32) -> Result<(), DataDirError> {
        self.known()?.map_or(Ok(()), |identity| self.write_identity(&Identity { format, ..identity }))
    }

    /// Other nodes of the cluster by id, with the addresses at which this one knew them last.
    ///
    /// # Errors
    /// As [`DataDir::known`].
    pub fn others(&self) -> Result<BTreeMap<u64, String>, DataDirError> {
        let Some(identity) = self.known()? else { return Ok(BTreeMap::new()) };
        // Whoever lacks the file, or cannot read it, still has the founders.
        let met = std::fs::read(self.path.join(PEERS)).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        let met: Vec<Member> = met.unwrap_or_default();
        let known = identity.members.into_iter().chain(met).filter(|member| member.id != identity.node_id);
        Ok(known.map(|member| (member.id, member.address)).collect())
    }

    /// Whether nobody can tell any more which other nodes there are, though it was written down.
    pub fn forgot_others(&self) -> bool {
        let bytes = std::fs::read(self.path.join(PEERS));
        bytes.is_ok_and(|bytes| serde_json::from_slice::<Vec<Member>>(&bytes).is_err())
    }

    /// Keeps who the other nodes are, for a start at which nothing else tells.
    ///
    /// # Errors
    /// The disk's.
    pub fn write_others(&self, others: &[Member]) -> Result<(), DataDirError> {
        self.replace(PEERS, &serde_json::to_vec_pretty(others).expect("members are plain data"))
    }

    /// The generations of this directory and of the other nodes'. Without the file, this one looks older than it is,
    /// which is safe.
    pub fn generations(&self) -> BTreeMap<u64, u64> {
        let bytes = std::fs::read(self.path.join(GENERATIONS)).unwrap_or_default();
        serde_json::from_slice(&bytes).unwrap_or_default()
    }

    /// # Errors
    /// The disk's.
    pub fn write_generations(&self, generations: &BTreeMap<u64, u64>) -> Result<(), DataDirError> {
        self.replace(GENERATIONS, &serde_json::to_vec(generations).expect("numbers are plain data"))
    }

    /// Whether the logs in the directory may lack what the node acknowledged: it was copied since a node last served
    /// from it, or its log is a new one. False where the file system cannot tell.
    pub fn may_be_old(&self) -> bool {
        let written = std::fs::read_to_string(self.path.join(FINGERPRINT)).ok();
        written.is_some_and(|written| {
            self.fingerprint().is_some_and(|fingerprint| !is_same_fingerprint(&written, &fingerprint))
        })
    }

    /// Whether a node served from the directory before.
    pub fn has_served(&self) -> bool {
        self.path.join(FINGERPRINT).exists()
    }

    /// Until [`DataDir::write_fingerprint`], the logs in the directory may lack what the node acknowledged.
    pub fn doubt(&self) -> Result<(), DataDirError> {
        self.replace(FINGERPRINT, b"elsewhere")
    }

    /// From now on the directory is an original.
    pub fn write_fingerprint(&self) -> Result<(), DataDirError> {
        self.fingerprint().map_or(Ok(()), |fingerprint| self.replace(FINGERPRINT, fingerprint.as_bytes()))
    }

    /// What a copy does not share with the directory, be it beside it, in its place, over its files, or of the log
    /// alone.
    fn fingerprint(&self) -> Option<String> {
        #[cfg(unix)]
        {
            let lock = mark(&self.lock.0.metadata().ok()?, true);
            let log =
                std::fs::metadata(self.path.join("log")).map_or_else(|_| "- - -".to_owned(), |log| mark(&log, false));
            Some(format!("{lock}\n{log}"))
        }
        #[cfg(not(unix))]
        None
    }

    /// Marks the directory as one that must not be served from until `what` has ended.
    pub fn begin_work(&self, what: &str) -> Result<WorkInProgress, DataDirError> {
        self.replace(UNFINISHED, what.as_bytes())?;
        Ok(WorkInProgress)
    }

    /// It has ended.
    pub fn end_work(&self, _begun: WorkInProgress) -> Result<(), DataDirError> {
        let path = self.path.join(UNFINISHED);
        let removed = std::fs::remove_file(&path).and_then(|()| files::sync_dir(&self.path));
        removed.map_err(|source| DataDirError::Io { path, source })
    }

    /// Writes the identity, durably, before anything else is written.
    pub fn write_identity(&self, identity: &Identity) -> Result<(), DataDirError> {
        let bytes = serde_json::to_vec_pretty(identity).expect("an identity is plain data");
        self.replace("identity.json", &bytes)
    }

    /// The random number under which this node asks to join a cluster: kept before it is first shown, so that an answer
    /// that was lost is given again.
    pub fn ticket(&self) -> Result<[u8; 16], DataDirError> {
        let io = |source| DataDirError::Io { path: self.path.join("ticket"), source };
        match std::fs::read(self.path.join("ticket")) {
            Ok(bytes) => bytes.try_into().map_err(|_| io(io::ErrorKind::InvalidData.into())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let ticket: [u8; 16] = rand::random();
                self.replace("ticket", &ticket)?;
                Ok(ticket)
            }
            Err(source) => Err(io(source)),
        }
    }

    /// Says where the running node listens; scripts and tests wait for this file.
    pub fn write_address(&self, address: &str) -> Result<(), DataDirError> {
        self.replace("address", format!("{address}\n").as_bytes())
    }

    /// Where the node said last that it listens: it still does, or it crashed.
    pub fn last_address(&self) -> Option<String> {
        let text = std::fs::read_to_string(self.path.join("address")).ok()?;
        Some(text.trim().to_owned()).filter(|address| !address.is_empty())
    }

    /// Takes the address away: the node listens no more.
    pub fn clear_address(&self) {
        // It is a hint; whoever finds it stale gets no connection.
        let _ = std::fs::remove_file(self.path.join("address"));
    }

    fn replace(&self, name: &str, bytes: &[u8]) -> Result<(), DataDirError> {
        files::replace(&self.path, name, bytes).map_err(|source| DataDirError::of_disk(self.path.join(name), source))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_holder_at_a_time_and_an_identity_that_stays() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("data");
        let held = DataDir::open(&path).unwrap();
        assert!(matches!(DataDir::open(&path), Err(DataDirError::InUse { .. })));
        assert_eq!(held.identity().unwrap(), None);
        let identity = Identity::new(7, 1, 8, vec![Member { id: 1, address: "127.0.0.1:1".into() }]);
        held.write_identity(&identity).unwrap();
        held.write_fingerprint().unwrap();
        drop(held);
        let held = DataDir::open(&path).unwrap();
        assert_eq!(held.identity().unwrap(), Some(identity.clone()));
        assert!(!held.may_be_old());
        assert_eq!(identity.cluster_id().unwrap(), 7);
        std::fs::write(path.join("identity.json"), "{").unwrap();
        assert!(matches!(held.identity(), Err(DataDirError::Damaged { .. })));
        // Gone from under a node that has served, it is no new node.
        std::fs::remove_file(path.join("identity.json")).unwrap();
        std::fs::create_dir(path.join("log")).unwrap();
        assert!(matches!(held.identity(), Err(DataDirError::IdentityLost { .. })));
    }

    #[test]
    fn a_copy_is_told_from_its_original_until_it_is_one() {
        let folder = tempfile::tempdir().unwrap();
        let (path, copied) = (folder.path().join("data"), folder.path().join("copy"));
        DataDir::open(&path).unwrap().write_fingerprint().unwrap();
        std::fs::create_dir(&copied).unwrap();
        // Births are told by a clock that ticks every few milliseconds.
        std::thread::sleep(std::time::Duration::from_millis(50));
        for name in ["LOCK", FINGERPRINT] {
            std::fs::copy(path.join(name), copied.join(name)).unwrap();
        }
        let copy = DataDir::open(&copied).unwrap();
        assert!(copy.may_be_old());
        copy.write_fingerprint().unwrap();
        assert!(!copy.may_be_old());
        copy.doubt().unwrap();
        assert!(copy.may_be_old());
        drop(copy);
        let moved = folder.path().join("moved");
        std::fs::rename(&path, &moved).unwrap();
        let original = DataDir::open(&moved).unwrap();
        assert!(!original.may_be_old());

        // The log alone is another one.
        std::fs::create_dir(moved.join("log")).unwrap();
        assert!(original.may_be_old());
        original.write_fingerprint().unwrap();
        assert!(!original.may_be_old());

        // The files are overwritten where they are.
        let older: Vec<Vec<u8>> = ["LOCK", FINGERPRINT].map(|name| std::fs::read(moved.join(name)).unwrap()).into();
        std::thread::sleep(std::time::Duration::from_millis(50));
        for (name, bytes) in ["LOCK", FINGERPRINT].iter().zip(older) {
            std::fs::write(moved.join(name), bytes).unwrap();
        }
        assert!(original.may_be_old());
    }

    #[test]
    fn files_are_the_same_by_birth_or_else_by_number() {
        for same in [["7 100 5", "7 100 5"], ["7 100 5", "8 100 5"], ["7 - 5", "7 - 5"]] {
            assert!(is_same_fingerprint(same[0], same[1]), "{same:?}");
        }
        for other in
            [["7 100 5", "7 200 5"], ["7 - 5", "8 - 5"], ["7 100 5", "8 - 5"], ["7 100 5", "7 100 6"], ["7", "7"]]
        {
            assert!(!is_same_fingerprint(other[0], other[1]), "{other:?}");
        }
    }
}

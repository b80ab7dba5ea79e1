//! How far the logs of all groups reached, in a file beside the log. A log that was cut short, or over which older
//! files were put, is whole in itself: what it lacks shows here and nowhere else. The file follows the log within a
//! second, and says less before a log is made shorter on purpose, so it never says too much.
//!
//! Each version is a new file that names its own birth. So an older version that was written back over it shows.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use parking_lot::Mutex;

use crate::formats::Formats;
use crate::store::files;
use crate::types::GroupId;
use crate::wire;
use crate::wire::proto::{GroupEnd, LogEnds, LogPosition};

/// The last entry of a log: term, then index. It never falls but where entries are replaced by those of a higher term.
pub(crate) type End = (u64, u64);

/// The ends of all logs.
pub(crate) struct Ends {
    /// `None` where nobody asks for it.
    path: Option<PathBuf>,
    formats: Formats,
    known: Mutex<State>,
    /// Held while the file is written.
    writing: Mutex<()>,
    /// The file says nothing although there is a log: it is damaged or gone.
    is_damaged: bool,
}

#[derive(Default)]
struct State {
    ends: BTreeMap<GroupId, End>,
    /// What was found to be lost, until somebody goes on without it.
    lost: String,
    /// Whether the file lacks something.
    is_new: bool,
}

/// Whether the file at `path` is sound and still has what was written into it. If not, the log may lack its end.
pub fn is_original(path: &Path) -> bool {
    let (Ok(bytes), Ok(metadata)) = (fs::read(path), fs::metadata(path)) else { return false };
    unframe(&bytes).is_some_and(|(_, birth)| birth == birth_of(&metadata))
}

/// Nanoseconds since 1970 of a file's birth, or its number where the file system does not tell that.
fn birth_of(metadata: &fs::Metadata) -> [u8; 8] {
    let born = metadata.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
    born.map_or(metadata.ino(), |since| since.as_nanos() as u64).to_le_bytes()
}

/// The record and the birth in a file's bytes; `None` where they are damaged.
fn unframe(bytes: &[u8]) -> Option<(&[u8], [u8; 8])> {
    let (content, checksum) = bytes.split_last_chunk::<4>()?;
    let (record, birth) = content.split_last_chunk::<8>()?;
    (crc32c::crc32c(content).to_le_bytes() == *checksum).then_some((record, *birth))
}

impl Ends {
    /// What the file at `path` says. One that is missing or damaged says nothing; it is written before a log begins, so
    /// that beside one (`has_log`) it is never missing by itself.
    pub fn read(path: Option<PathBuf>, formats: Formats, has_log: bool) -> Self {
        let bytes = path.as_ref().and_then(|path| fs::read(path).ok());
        let read = bytes.map(|bytes| {
            wire::record_in::<LogEnds>(&formats, unframe(&bytes)?.0, "the record of log end positions").ok()
        });
        let is_damaged = matches!(read, Some(None)) || path.is_some() && has_log && read.is_none();
        let is_new = !has_log && read.is_none() || !is_damaged && path.as_ref().is_some_and(|path| !is_original(path));
        let read = read.flatten();
        let LogEnds { ends, lost } = read.unwrap_or_default();
        let ends = ends.into_iter().filter_map(|row| {
            let end = row.end?;
            Some((GroupId(row.group), (end.term, end.index)))
        });
        Self {
            path,
            formats,
            known: Mutex::new(State { ends: ends.collect(), lost, is_new }),
            writing: Mutex::default(),
            is_damaged,
        }
    }

    /// Whether nobody knows how far the log reached.
    pub fn are_damaged(&self) -> bool {
        self.is_damaged
    }

    /// Something was found to be lost, which the next start will not see any more.
    pub fn lose(&self, lost: String) -> io::Result<()> {
        {
            let mut known = self.known.lock();
            (known.lost, known.is_new) = (lost, true);
        }
        self.write()
    }

    /// Compares what was reached with what is there: the first group that lacks something, in words. From then on what
    /// is there counts.
    pub fn compare(&self, there: impl Fn(GroupId) -> Option<End>) -> Option<String> {
        let mut known = self.known.lock();
        let mut lost = Some(known.lost.clone()).filter(|lost| !lost.is_empty());
        for (group, reached) in &mut known.ends {
            let end = there(*group).unwrap_or_default();
            if end < *reached {
                lost.get_or_insert_with(|| {
                    let (from, to) = (end.1, reached.1);
                    format!(
                        "the log is truncated or is an older copy: group {group} had reached entry {to}, but its log \
                         ends at entry {from}"
                    )
                });
                *reached = end;
            }
        }
        lost
    }

    /// Entries up to `end` were flushed.
    pub fn reached(&self, group: GroupId, end: End) {
        if self.path.is_some() {
            let mut known = self.known.lock();
            known.ends.insert(group, end);
            known.lost.clear();
            known.is_new = true;
        }
    }

    /// The logs of these groups may become shorter now.
    pub fn forget(&self, groups: impl Iterator<Item = GroupId>) -> io::Result<()> {
        let is_known = {
            let mut known = self.known.lock();
            let removed = groups.filter(|group| known.ends.remove(group).is_some()).count();
            known.is_new |= removed > 0;
            removed > 0
        };
        if is_known { self.write() } else { Ok(()) }
    }

    /// Writes the file where it lacks something.
    pub fn write(&self) -> io::Result<()> {
        let Some(path) = &self.path else { return Ok(()) };
        let _writing = self.writing.lock();
        let ends = {
            let mut known = self.known.lock();
            if !std::mem::take(&mut known.is_new) {
                return Ok(());
            }
            let row = |(group, (term, index)): (&GroupId, &End)| GroupEnd {
                group: group.0,
                end: Some(LogPosition { term: *term, index: *index }),
            };
            LogEnds { ends: known.ends.iter().map(row).collect(), lost: known.lost.clone() }
        };
        let folder = path.parent().unwrap_or(Path::new("."));
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or("log.ends");
        let record = wire::record_out(&self.formats, &ends);
        let write = |file: &mut fs::File| {
            let content = [&record[..], &birth_of(&file.metadata()?)].concat();
            file.write_all(&[&content[..], &crc32c::crc32c(&content).to_le_bytes()].concat())
        };
        files::replace_with(folder, name, write).inspect_err(|_| self.known.lock().is_new = true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_state_that_is_written_back_into_the_same_file_shows() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("log.ends");
        let ends = Ends::read(Some(path.clone()), Formats::default(), false);
        ends.write().unwrap();
        let older = fs::read(&path).unwrap();
        // Births are as coarse as the kernel's tick.
        std::thread::sleep(std::time::Duration::from_millis(20));
        ends.reached(GroupId(1), (1, 9));
        ends.write().unwrap();
        assert!(is_original(&path));
        fs::write(&path, older).unwrap();
        assert!(!is_original(&path));
    }
}

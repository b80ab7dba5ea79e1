//! The journal on raft-engine: kill, torn tail, damage, refused flush. A kill is a copy of the directory as it stands.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use raft_engine::env::{DefaultFileSystem, FileSystem, Handle, Permission, WriteExt};

use crate::formats::Formats;
use crate::store::engine::{EngineJournal, EngineOptions};
use crate::store::journal::{Change, Fatal, Journal, Record, StoredGroup};
use crate::types::GroupId;
use crate::wire;
use crate::wire::proto::LogPosition;

const ONE: GroupId = GroupId(1);
const TWO: GroupId = GroupId(2);

fn quiet() -> Fatal {
    Arc::new(|_| {})
}

fn record(index: u64, term: u64) -> Record {
    Record { index, term, kind: 1, payload: Bytes::from(format!("entry {index} of term {term}, {}", "x".repeat(200))) }
}

fn append(from: u64, to: u64, term: u64) -> Change {
    Change::Append((from..to).map(|index| record(index, term)).collect())
}

fn purge(through: u64) -> Change {
    let mark = LogPosition { term: 1, index: through };
    Change::Purge { through, mark: wire::record_out(&Formats::default(), &mark) }
}

/// Submits and waits for the flush.
fn write(journal: &dyn Journal, group: GroupId, changes: Vec<Change>) -> io::Result<()> {
    let (sender, receiver) = channel();
    journal.submit(group, changes, Box::new(move |result| sender.send(result).expect("somebody waits")));
    receiver.recv().expect("called back")
}

fn copy(from: &Path) -> tempfile::TempDir {
    let to = tempfile::tempdir().expect("a directory");
    for entry in fs::read_dir(from).expect("readable") {
        let entry = entry.expect("readable");
        if entry.file_name() != "LOCK" {
            fs::copy(entry.path(), to.path().join(entry.file_name())).expect("copied");
        }
    }
    to
}

fn log_file(dir: &Path) -> PathBuf {
    dir.join("0000000000000001.raftlog")
}

/// Where the first batch that holds `needle` has it.
fn find(bytes: &[u8], needle: &str) -> usize {
    bytes
        .windows(needle.len())
        .position(|window| window == needle.as_bytes())
        .unwrap_or_else(|| panic!("{needle} is not in the file"))
}

fn terms(journal: &dyn Journal, group: GroupId) -> Vec<(u64, u64)> {
    let entries = journal.load(group).expect("loaded").entries;
    let mut found = Vec::new();
    let mut next = entries.start;
    while next < entries.end {
        for record in journal.read(group, next..entries.end, 500).expect("read") {
            assert_eq!(record, self::record(record.index, record.term));
            next = record.index + 1;
            found.push((record.index, record.term));
        }
    }
    found
}

#[test]
fn what_was_called_back_survives_a_kill() {
    let dir = tempfile::tempdir().expect("a directory");
    let journal = EngineJournal::open(dir.path(), Formats::default(), quiet()).expect("opened");
    let mut expected = Vec::new();
    for round in 0..5_u64 {
        write(&journal, ONE, vec![append(round * 10, round * 10 + 10, round)]).expect("written");
        let vote = Bytes::from(format!("vote {round}"));
        write(&journal, TWO, vec![Change::Vote(vote.clone())]).expect("written");
        expected.extend((round * 10..round * 10 + 10).map(|index| (index, round)));
        let killed = copy(dir.path());
        let again = EngineJournal::open(killed.path(), Formats::default(), quiet()).expect("opened after the kill");
        assert_eq!(terms(&again, ONE), expected);
        assert_eq!(again.load(TWO).expect("loaded").vote, Some(vote));
        assert_eq!(again.groups(), [ONE, TWO]);
    }
}

#[test]
fn a_log_that_was_cut_short_is_noticed_until_somebody_goes_on() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = dir.path().join("log");
    let open = || EngineJournal::open_watched(&log, Formats::default(), quiet()).expect("opened");
    let with = |change: Change| {
        let journal = open();
        assert_eq!(journal.lost_end(), None, "before {change:?}");
        write(&journal, ONE, vec![change]).expect("written");
        journal.close();
    };
    with(append(0, 10, 1));
    let older = copy(&log);
    with(append(10, 20, 1));
    // A log that is made shorter on purpose lacks nothing.
    with(Change::TruncateFrom(15));
    with(append(15, 16, 2));

    for entry in fs::read_dir(older.path()).expect("a folder") {
        let entry = entry.expect("an entry");
        fs::copy(entry.path(), log.join(entry.file_name())).expect("put back");
    }
    for _ in 0..2 {
        let journal = open();
        let lost = journal.lost_end().expect("it is noticed");
        assert!(lost.contains("had reached entry 15, but its log ends at entry 9"), "{lost}");
        journal.close();
    }
    let journal = open();
    write(&journal, ONE, vec![append(10, 11, 3)]).expect("written");
    journal.close();
    assert_eq!(open().lost_end(), None);
}

/// What is left of the last entries may be torn or damaged: only the file beside the log could tell.
#[test]
fn a_spoilt_tail_is_lost_where_nobody_knows_how_far_the_log_reached() {
    for found in ["sound", "damaged", "gone"] {
        let dir = tempfile::tempdir().expect("a directory");
        let log = dir.path().join("log");
        let journal = EngineJournal::open_watched(&log, Formats::default(), quiet()).expect("opened");
        write(&journal, ONE, vec![append(0, 10, 1)]).expect("written");
        journal.close();
        let (whole, ends) = (fs::read(log_file(&log)).expect("read"), dir.path().join("log.ends"));
        let end = whole.iter().rposition(|byte| *byte != 0).expect("something") + 1;
        // The beginning of a batch that says more than there is.
        let mut spoilt = whole[..end].to_vec();
        spoilt.extend([9; 40]);
        fs::write(log_file(&log), spoilt).expect("written");
        match found {
            "damaged" => {
                let mut bytes = fs::read(&ends).expect("read");
                bytes[2] ^= 1;
                fs::write(&ends, bytes).expect("written");
            }
            "gone" => fs::remove_file(&ends).expect("removed"),
            _ => (),
        }
        let journal = EngineJournal::open_watched(&log, Formats::default(), quiet()).expect("opened");
        assert_eq!(journal.lost_end().is_some(), found != "sound", "{found}");
        journal.close();
        if found != "sound" {
            // Nothing is left of the log, and of what it had.
            fs::remove_dir_all(&log).expect("removed");
            fs::create_dir(&log).expect("made");
            fs::write(log.join("LOCK"), "").expect("written");
            let _ = fs::remove_file(&ends);
            let journal = EngineJournal::open_watched(&log, Formats::default(), quiet()).expect("opened");
            assert!(journal.lost_end().is_some(), "{found}");
        }
    }
}

/// raft-engine drops the last write when an entry in it is damaged, though the rest of the write is sound.
#[test]
fn a_damaged_entry_of_the_last_write_is_noticed_without_the_file_beside_the_log() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = dir.path().join("log");
    let journal = EngineJournal::open_watched(&log, Formats::default(), quiet()).expect("opened");
    write(&journal, ONE, vec![append(0, 10, 1)]).expect("written");
    journal.close();
    fs::remove_file(dir.path().join("log.ends")).expect("removed");
    let mut bytes = fs::read(log_file(&log)).expect("read");
    // The file and its first write begin with less than this.
    bytes[100] ^= 1;
    fs::write(log_file(&log), bytes).expect("written");

    let journal = EngineJournal::open_watched(&log, Formats::default(), quiet()).expect("opened");
    let lost = journal.lost_end().expect("it is noticed");
    assert!(lost.contains("the last log entries in"), "{lost}");
}

#[test]
fn truncation_and_purge_survive_a_kill() {
    // Each row: changes, then the entries that must be there, as (index, term).
    let run = |from: u64, to: u64, term| (from..to).map(move |index| (index, term));
    type Row = (Change, Vec<(u64, u64)>);
    let rows: Vec<Row> = vec![
        (append(0, 10, 1), run(0, 10, 1).collect()),
        (Change::TruncateFrom(6), run(0, 6, 1).collect()),
        (append(6, 8, 2), run(0, 6, 1).chain(run(6, 8, 2)).collect()),
        (purge(3), run(4, 6, 1).chain(run(6, 8, 2)).collect()),
        (Change::TruncateFrom(5), run(4, 5, 1).collect()),
        // A snapshot at 6 replaces the log, two cut-off entries lie behind it in the engine.
        (purge(6), vec![]),
        (append(7, 9, 3), run(7, 9, 3).collect()),
        // One far beyond the end.
        (purge(20), vec![]),
        (append(21, 24, 3), run(21, 24, 3).collect()),
        (Change::TruncateFrom(21), vec![]),
        (append(21, 22, 4), run(21, 22, 4).collect()),
        (Change::Forget, vec![]),
        (append(0, 2, 5), run(0, 2, 5).collect()),
    ];
    let dir = tempfile::tempdir().expect("a directory");
    let journal = EngineJournal::open(dir.path(), Formats::default(), quiet()).expect("opened");
    for (at, (change, expected)) in rows.into_iter().enumerate() {
        write(&journal, ONE, vec![change]).expect("written");
        assert_eq!(terms(&journal, ONE), expected, "row {at}");
        let killed = copy(dir.path());
        let again = EngineJournal::open(killed.path(), Formats::default(), quiet()).expect("opened after the kill");
        assert_eq!(terms(&again, ONE), expected, "row {at} after a kill");
        let next = expected.last().map(|(index, _)| index + 1);
        if let Some(next) = next {
            write(&again, ONE, vec![append(next, next + 1, 9)]).expect("goes on");
        }
    }
}

#[test]
fn what_a_forgotten_replica_promised_survives_a_kill() {
    let dir = tempfile::tempdir().expect("a directory");
    let journal = EngineJournal::open(dir.path(), Formats::default(), quiet()).expect("opened");
    write(&journal, ONE, vec![append(0, 10, 1), Change::Vote(Bytes::from_static(b"before"))]).expect("written");
    let (vote, pledged) = (Bytes::from_static(b"vote"), Bytes::from_static(b"entry 9"));
    let forget = vec![Change::Forget, Change::Vote(vote.clone()), Change::Pledged(pledged.clone())];
    write(&journal, ONE, forget).expect("written");
    let expected = StoredGroup { vote: Some(vote), pledged: Some(pledged), ..StoredGroup::default() };
    assert_eq!(journal.load(ONE).expect("loaded"), expected);
    let killed = copy(dir.path());
    let again = EngineJournal::open(killed.path(), Formats::default(), quiet()).expect("opened after the kill");
    assert_eq!(again.load(ONE).expect("loaded"), expected);
    write(&again, ONE, vec![append(0, 2, 2)]).expect("begins anew");
    assert_eq!(again.load(ONE).expect("loaded"), StoredGroup { entries: 0..2, ..expected });
}

#[test]
fn a_torn_tail_is_dropped_and_nothing_before_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let journal = EngineJournal::open(dir.path(), Formats::default(), quiet()).expect("opened");
    write(&journal, ONE, vec![append(0, 5, 1)]).expect("written");
    write(&journal, ONE, vec![append(5, 8, 1)]).expect("written");
    let bytes = fs::read(log_file(dir.path())).expect("readable");
    let start = find(&bytes, "entry 5 of");
    let end = find(&bytes, "entry 7 of") + 230;
    let kept: Vec<_> = (0..5).map(|index| (index, 1)).collect();
    for cut in [start + 1, start + 100, (start + end) / 2, end] {
        let torn = copy(dir.path());
        let file = fs::OpenOptions::new().write(true).open(log_file(torn.path())).expect("writable");
        file.set_len(cut as u64).expect("cut");
        let again = EngineJournal::open(torn.path(), Formats::default(), quiet()).expect("opened");
        assert_eq!(terms(&again, ONE), kept, "cut at {cut}");
        write(&again, ONE, vec![append(5, 6, 2)]).expect("goes on");
    }
    // Pages of one write may reach the disk in any order.
    let torn = copy(dir.path());
    let mut spoilt = bytes.clone();
    spoilt[start + 10..start + 200].fill(0);
    fs::write(log_file(torn.path()), spoilt).expect("written");
    let again = EngineJournal::open(torn.path(), Formats::default(), quiet()).expect("opened");
    assert_eq!(terms(&again, ONE), kept);
}

#[test]
fn a_last_batch_that_was_whole_is_lost_and_not_torn() {
    let dir = tempfile::tempdir().expect("a directory");
    let journal = EngineJournal::open(dir.path(), Formats::default(), quiet()).expect("opened");
    write(&journal, ONE, vec![append(0, 5, 1)]).expect("written");
    write(&journal, ONE, vec![append(5, 8, 1)]).expect("written");
    let bytes = fs::read(log_file(dir.path())).expect("readable");
    let end = bytes.iter().rposition(|byte| *byte != 0).expect("it is not empty");
    let opened = |change: &dyn Fn(&mut Vec<u8>)| {
        let (copy, mut changed) = (copy(dir.path()), bytes.clone());
        change(&mut changed);
        fs::write(log_file(copy.path()), &changed).expect("written");
        EngineJournal::open(copy.path(), Formats::default(), quiet()).expect("opened").lost_end().is_some()
    };
    assert!(!opened(&|_| ()), "nothing is wrong");
    assert!(opened(&|bytes| bytes[end] ^= 1), "its checksum is wrong, and all of it is there");
    assert!(!opened(&|bytes| bytes.truncate(end - 9)), "its end never came");
    assert!(!opened(&|bytes| bytes[end - 600..].fill(0)), "a sector never came");
}

#[test]
fn damage_before_the_tail_is_an_error_that_names_the_place() {
    let dir = tempfile::tempdir().expect("a directory");
    let journal = EngineJournal::open(dir.path(), Formats::default(), quiet()).expect("opened");
    for round in 0..4 {
        write(&journal, ONE, vec![append(round * 3, round * 3 + 3, 1)]).expect("written");
    }
    let bytes = fs::read(log_file(dir.path())).expect("readable");

    // In an entry: found by whoever reads it.
    let spoilt = copy(dir.path());
    let mut changed = bytes.clone();
    changed[find(&bytes, "entry 4 of")] ^= 1;
    fs::write(log_file(spoilt.path()), &changed).expect("written");
    let again = EngineJournal::open(spoilt.path(), Formats::default(), quiet()).expect("opened");
    let error = again.read(ONE, 3..6, 10_000).expect_err("damaged");
    let words = error.to_string();
    assert!(words.contains("entries 3 to 5 of group 1"), "{words}");
    assert!(words.contains(&spoilt.path().display().to_string()), "{words}");

    // In the frame of a batch: the journal does not open, for what follows would be forgotten.
    let spoilt = copy(dir.path());
    let mut changed = bytes.clone();
    // The third batch begins 38 bytes before its first payload; right before that lies the second one's checksum.
    changed[find(&bytes, "entry 6 of") - 40] ^= 1;
    fs::write(log_file(spoilt.path()), &changed).expect("written");
    let error = EngineJournal::open(spoilt.path(), Formats::default(), quiet()).map(|_| ()).expect_err("damaged");
    let words = error.to_string();
    assert!(words.contains("0000000000000001.raftlog"), "{words}");
}

#[test]
fn a_second_opener_is_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    let journal = EngineJournal::open(dir.path(), Formats::default(), quiet()).expect("opened");
    assert!(EngineJournal::open(dir.path(), Formats::default(), quiet()).is_err());
    journal.close();
    drop(journal);
    EngineJournal::open(dir.path(), Formats::default(), quiet()).expect("free again");
}

/// A file system whose flushes can be made to fail, and that can be full.
#[derive(Default)]
struct FailingFiles {
    fails: Arc<AtomicBool>,
    is_full: Arc<AtomicBool>,
}

struct FailingHandle {
    inner: Arc<<DefaultFileSystem as FileSystem>::Handle>,
    fails: Arc<AtomicBool>,
}

impl Handle for FailingHandle {
    fn truncate(&self, offset: usize) -> io::Result<()> {
        self.inner.truncate(offset)
    }
    fn file_size(&self) -> io::Result<usize> {
        self.inner.file_size()
    }
    fn sync(&self) -> io::Result<()> {
        if self.fails.load(Ordering::SeqCst) {
            return Err(io::Error::other("no more"));
        }
        self.inner.sync()
    }
}

struct FailingWriter {
    inner: <DefaultFileSystem as FileSystem>::Writer,
    is_full: Arc<AtomicBool>,
}

impl io::Write for FailingWriter {
    /// A full disk takes a part and refuses the rest.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match (self.is_full.load(Ordering::SeqCst), bytes.len()) {
            (true, ..=64) => Err(io::Error::new(io::ErrorKind::StorageFull, "nospace")),
            (true, _) => self.inner.write(&bytes[..64]),
            (false, _) => self.inner.write(bytes),
        }
    }
    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

impl io::Seek for FailingWriter {
    fn seek(&mut self, to: io::SeekFrom) -> io::Result<u64> {
        self.inner.seek(to)
    }
}

impl WriteExt for FailingWriter {
    fn truncate(&mut self, offset: usize) -> io::Result<()> {
        self.inner.truncate(offset)
    }
    fn allocate(&mut self, offset: usize, size: usize) -> io::Result<()> {
        self.inner.allocate(offset, size)
    }
}

impl FileSystem for FailingFiles {
    type Handle = FailingHandle;
    type Reader = <DefaultFileSystem as FileSystem>::Reader;
    type Writer = FailingWriter;

    fn create<P: AsRef<Path>>(&self, path: P) -> io::Result<FailingHandle> {
        Ok(FailingHandle { inner: Arc::new(DefaultFileSystem.create(path)?), fails: self.fails.clone() })
    }
    fn open<P: AsRef<Path>>(&self, path: P, permission: Permission) -> io::Result<FailingHandle> {
        Ok(FailingHandle { inner: Arc::new(DefaultFileSystem.open(path, permission)?), fails: self.fails.clone() })
    }
    fn delete<P: AsRef<Path>>(&self, path: P) -> io::Result<()> {
        DefaultFileSystem.delete(path)
    }
    fn rename<P: AsRef<Path>>(&self, from: P, to: P) -> io::Result<()> {
        DefaultFileSystem.rename(from, to)
    }
    fn new_reader(&self, handle: Arc<FailingHandle>) -> io::Result<Self::Reader> {
        DefaultFileSystem.new_reader(handle.inner.clone())
    }
    fn new_writer(&self, handle: Arc<FailingHandle>) -> io::Result<Self::Writer> {
        let inner = DefaultFileSystem.new_writer(handle.inner.clone())?;
        Ok(FailingWriter { inner, is_full: self.is_full.clone() })
    }
}

#[test]
fn a_full_disk_is_waited_for_and_loses_nothing() {
    let dir = tempfile::tempdir().expect("a directory");
    let system = FailingFiles::default();
    let is_full = system.is_full.clone();
    let heard = Arc::new(AtomicBool::new(false));
    let listener = heard.clone();
    let fatal: Fatal = Arc::new(move |_| listener.store(true, Ordering::SeqCst));
    let journal = EngineJournal::open_with(dir.path(), EngineOptions::default(), system, fatal).expect("opened");
    let mut expected = Vec::new();
    for round in 0..3 {
        is_full.store(true, Ordering::SeqCst);
        let (sender, receiver) = channel();
        for (group, change) in [(ONE, append(round * 5, round * 5 + 5, 1)), (TWO, append(round, round + 1, 1))] {
            let sender = sender.clone();
            journal.submit(group, vec![change], Box::new(move |result| sender.send(result).expect("somebody waits")));
        }
        assert!(receiver.recv_timeout(Duration::from_millis(300)).is_err(), "nobody is answered before it is on disk");
        assert!(journal.waits().is_some());
        is_full.store(false, Ordering::SeqCst);
        for _ in 0..2 {
            receiver.recv_timeout(Duration::from_secs(20)).expect("it goes on").expect("written");
        }
        expected.extend((round * 5..round * 5 + 5).map(|index| (index, 1)));
        assert_eq!((terms(&journal, ONE), journal.waits()), (expected.clone(), None));
        let killed = copy(dir.path());
        let again = EngineJournal::open(killed.path(), Formats::default(), quiet()).expect("opened after a kill");
        assert_eq!(terms(&again, ONE), expected);
    }

    // One that is closed waits no longer.
    is_full.store(true, Ordering::SeqCst);
    let (sender, receiver) = channel();
    let done = Box::new(move |result: io::Result<()>| sender.send(result.is_ok()).expect("somebody waits"));
    journal.submit(ONE, vec![append(15, 16, 1)], done);
    std::thread::sleep(Duration::from_millis(200));
    journal.close();
    assert_eq!(receiver.recv(), Ok(false));
    assert!(!heard.load(Ordering::SeqCst), "a full disk ends no process");
}

#[test]
fn a_refused_flush_is_final_and_acknowledges_nothing() {
    let dir = tempfile::tempdir().expect("a directory");
    let system = FailingFiles::default();
    let fails = system.fails.clone();
    let heard = Arc::new(Mutex::new(Vec::new()));
    let listener = heard.clone();
    let fatal: Fatal = Arc::new(move |reason| listener.lock().push(reason.to_owned()));
    let journal = EngineJournal::open_with(dir.path(), EngineOptions::default(), system, fatal).expect("opened");
    write(&journal, ONE, vec![append(0, 3, 1)]).expect("written");
    fails.store(true, Ordering::SeqCst);
    write(&journal, ONE, vec![append(3, 4, 1)]).expect_err("refused");
    // The disk may claim to be well again; what was lost is lost.
    fails.store(false, Ordering::SeqCst);
    write(&journal, ONE, vec![append(3, 4, 1)]).expect_err("latched");
    write(&journal, TWO, vec![Change::Vote(Bytes::from_static(b"v"))]).expect_err("latched");
    assert_eq!(heard.lock().len(), 1, "{:?}", heard.lock());
}

#[test]
fn one_flush_carries_what_many_groups_wrote() {
    let dir = tempfile::tempdir().expect("a directory");
    let journal = EngineJournal::open(dir.path(), Formats::default(), quiet()).expect("opened");
    let (sender, receiver) = channel();
    for group in 0..50 {
        let sender = sender.clone();
        journal.submit(
            GroupId(group),
            vec![append(0, 4, 1)],
            Box::new(move |result| sender.send(result.is_ok()).expect("somebody waits")),
        );
    }
    drop(sender);
    assert_eq!(receiver.iter().filter(|sound| *sound).count(), 50);
    for group in 0..50 {
        assert_eq!(journal.load(GroupId(group)).expect("loaded").entries, 0..4);
    }
    assert_eq!(journal.load(GroupId(77)).expect("loaded"), StoredGroup::default());
}

#[test]
fn old_files_go_when_every_group_was_purged() {
    let dir = tempfile::tempdir().expect("a directory");
    let options = EngineOptions { file_bytes: 1 << 20, keep_bytes: 8 << 20, ..EngineOptions::default() };
    let journal = EngineJournal::open_with(dir.path(), options.clone(), DefaultFileSystem, quiet()).expect("opened");
    let large = |index| {
        Change::Append(vec![Record { index, term: 1, kind: 1, payload: Bytes::from(vec![index as u8; 1 << 20]) }])
    };
    write(&journal, TWO, vec![Change::Vote(Bytes::from_static(b"kept"))]).expect("written");
    for index in 0..160 {
        write(&journal, ONE, vec![large(index)]).expect("written");
        if index >= 2 {
            write(&journal, ONE, vec![purge(index - 2)]).expect("purged");
        }
    }
    journal.close();
    let size: u64 = fs::read_dir(dir.path())
        .expect("readable")
        .map(|entry| entry.and_then(|entry| entry.metadata()).expect("readable").len())
        .sum();
    assert!(size < 100 << 20, "{size} bytes are left of 160 MiB");
    drop(journal);
    let again = EngineJournal::open_with(dir.path(), options, DefaultFileSystem, quiet()).expect("opened");
    assert_eq!(again.load(ONE).expect("loaded").entries, 158..160);
    assert_eq!(again.load(TWO).expect("loaded").vote.as_deref(), Some(&b"kept"[..]));
}

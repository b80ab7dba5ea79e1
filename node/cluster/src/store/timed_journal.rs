//! A journal around another one, which measures how long changes wait until they are flushed.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use reckoner_raft::formats::Formats;
use reckoner_raft::store::journal::{Change, Done, Journal, Record, StoredGroup};
use reckoner_raft::types::GroupId;
use tokio::time::Instant;

pub struct TimedJournal {
    pub inner: Arc<dyn Journal>,
    /// From the submission of changes to the end of the flush that carried them.
    pub flushes: prometheus::Histogram,
}

impl Journal for TimedJournal {
    fn formats(&self) -> &Formats {
        self.inner.formats()
    }

    fn load(&self, group: GroupId) -> io::Result<StoredGroup> {
        self.inner.load(group)
    }

    fn submit(&self, group: GroupId, changes: Vec<Change>, done: Done) {
        let (begun, flushes) = (Instant::now(), self.flushes.clone());
        let timed = move |flushed| {
            flushes.observe(begun.elapsed().as_secs_f64());
            done(flushed);
        };
        self.inner.submit(group, changes, Box::new(timed));
    }

    fn read(&self, group: GroupId, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Record>> {
        self.inner.read(group, range, bytes_max)
    }

    fn groups(&self) -> Vec<GroupId> {
        self.inner.groups()
    }

    fn pinned(&self) -> Vec<GroupId> {
        self.inner.pinned()
    }

    fn lost_end(&self) -> Option<String> {
        self.inner.lost_end()
    }

    fn waits(&self) -> Option<String> {
        self.inner.waits()
    }

    fn close(&self) {
        self.inner.close();
    }
}

//! Contents that a machine has made and that are not on disk yet. A shard never waits for them: until its next snapshot
//! the log makes them again, so only that snapshot has to wait.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use parking_lot::Mutex;
use reckoner_core::base::hash::Hash;
use reckoner_core::content::ContentId;

use super::bills::BillStore;
use super::packs::Copies;

/// A store of bills with a queue in front of it. Readers see both.
pub struct WriteBehind {
    store: Arc<dyn BillStore>,
    /// A content leaves once it is durable.
    queue: Mutex<BTreeMap<ContentId, Bytes>>,
    /// Held while the queue is written.
    writing: Mutex<()>,
    pub(crate) is_write_planned: AtomicBool,
}

impl WriteBehind {
    pub fn new(store: Arc<dyn BillStore>) -> Self {
        Self { store, queue: Mutex::default(), writing: Mutex::default(), is_write_planned: AtomicBool::new(false) }
    }

    /// Queues a content. Never blocks on the disk.
    pub fn enqueue(&self, id: ContentId, bytes: Bytes) {
        self.queue.lock().insert(id, bytes);
    }

    /// Makes everything durable that was queued before.
    ///
    /// # Errors
    /// The disk's; then all of it stays queued.
    pub fn write_queue(&self) -> io::Result<()> {
        let _writing = self.writing.lock();
        let queued = self.queue.lock().clone();
        if queued.is_empty() {
            return Ok(());
        }
        self.store.put_pages(queued.clone().into_iter().collect())?;
        self.store.flush()?;
        self.queue.lock().retain(|id, _| !queued.contains_key(id));
        Ok(())
    }
}

impl BillStore for WriteBehind {
    fn put(&self, contents: Vec<(ContentId, Bytes)>) -> io::Result<()> {
        self.store.put(contents)
    }

    fn get(&self, id: &ContentId) -> io::Result<Option<Bytes>> {
        let queued = self.queue.lock().get(id).cloned();
        queued.map_or_else(|| self.store.get(id), |bytes| Ok(Some(bytes)))
    }

    fn get_many(&self, ids: &[ContentId], bytes_max: usize) -> Vec<Option<Bytes>> {
        let found = self.store.get_many(ids, bytes_max).into_iter().zip(ids);
        found.map(|(bytes, id)| bytes.or_else(|| self.get(id).ok().flatten())).collect()
    }

    fn verify(&self, ids: &[ContentId], bytes_max: usize) -> Vec<Copies> {
        // The queue is asked first: what is written meanwhile would else be missed in both.
        let queued: Vec<bool> = ids.iter().map(|id| self.queue.lock().contains_key(id)).collect();
        let found = self.store.verify(ids, bytes_max).into_iter().zip(queued);
        found
            .map(|(copies, is_queued)| if is_queued { Copies { sound: 1, ..Copies::default() } } else { copies })
            .collect()
    }

    fn missing(&self, wanted: &[ContentId]) -> io::Result<Vec<ContentId>> {
        // What is queued is as durable as the log that makes it again.
        let others: Vec<ContentId> = {
            let queue = self.queue.lock();
            wanted.iter().filter(|id| !queue.contains_key(id)).copied().collect()
        };
        self.store.missing(&others)
    }

    fn mend(&self, id: &ContentId, bytes: Bytes) -> io::Result<()> {
        self.store.mend(id, bytes)
    }

    fn flush(&self) -> io::Result<()> {
        self.store.flush()
    }

    fn read_id_run(&self, id: &ContentId, parts: &[Range<usize>]) -> io::Result<Option<Vec<Bytes>>> {
        let queued = self.queue.lock().get(id).cloned();
        match queued {
            Some(run) => Ok(Some(parts.iter().map(|part| run.slice(part.clone())).collect())),
            None => self.store.read_id_run(id, parts),
        }
    }

    fn sweep_id_runs(&self, needed: &BTreeSet<Hash>) -> io::Result<usize> {
        self.store.sweep_id_runs(needed)
    }

    fn sweep_audit_pages(&self, needed: &BTreeSet<Hash>) -> io::Result<usize> {
        self.store.sweep_audit_pages(needed)
    }
}

#[cfg(test)]
mod tests {
    use reckoner_core::base::id::Slot;

    use super::*;
    use crate::store::bills::DiskBills;
    use crate::store::database::DiskAccess;

    #[test]
    fn a_page_is_read_before_it_is_written_and_survives_any_damaged_byte() {
        let folder = tempfile::tempdir().unwrap();
        let open = || Arc::new(DiskBills::open(folder.path(), DiskAccess::of(folder.path())).unwrap());
        let page = Bytes::from_static(b"a page of history");
        let id = ContentId { cycle: "2024-09".parse().unwrap(), slot: Slot(1), hash: *blake3::hash(&page).as_bytes() };
        let store = WriteBehind::new(open());
        store.enqueue(id, page.clone());
        assert_eq!((store.get(&id).unwrap(), open().get(&id).unwrap()), (Some(page.clone()), None));
        assert_eq!(store.missing(&[id]).unwrap(), []);
        store.write_queue().unwrap();

        let file = folder.path().join("2024-09.packs");
        let sound = std::fs::read(&file).unwrap();
        for at in (0..sound.len()).step_by(5) {
            let mut damaged = sound.clone();
            damaged[at] ^= 1;
            std::fs::write(&file, damaged).unwrap();
            assert_eq!(open().get_many(&[id], 1), [Some(page.clone())], "byte {at}");

            // A reader does not notice that one copy is damaged.
            let is_in_page =
                sound.windows(page.len()).take(at + 1).skip(at.saturating_sub(page.len() - 1)).any(|own| own == page);
            let copies = open().verify(&[id], 1)[0];
            assert_eq!((copies.sound, copies.damaged), if is_in_page { (1, 1) } else { (2, 0) }, "byte {at}");
        }
    }
}

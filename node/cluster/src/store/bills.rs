//! BillStore: bills, archived counters of closed cycles and runs of record ids, by cycle, slot and hash. Which of them
//! belongs to which payer and number is the shard's to know; this store only keeps what the shard's state names.
//! It also keeps the sealed pages of the audit log, which the cluster metadata names.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::Slot;
use reckoner_core::base::time::CycleId;
use reckoner_core::content::ContentId;
use reckoner_core::usage::id_runs::ID_RUN_SLOT;
use reckoner_raft::store::files;

use super::database::DiskAccess;
use super::id_runs::RunFiles;
use super::packs::{Copies, Extent, PackStore, SlotContents};

/// Marks the id of a sealed page of the audit log. No customer has this slot.
pub(crate) const AUDIT_SLOT: Slot = Slot(ID_RUN_SLOT.0 + 1);

/// Files that may be open at a time. Opening one reads through it, and a reader of a customer's history visits all its
/// months in turn, so ten years of them stay open.
const OPEN_MAX: usize = 128;

/// Packs of the open files, which take about 100 MB of memory.
const OPEN_PACKS_MAX: usize = 4_000_000;

/// Files that stay open however many packs they have, for a close, its corrections and readers.
const OPEN_MIN: usize = 8;

/// Contents of closed cycles. Methods may block.
pub trait BillStore: Send + Sync + 'static {
    /// Puts contents under their ids, not durable before [`BillStore::flush`]. What is here already stays.
    ///
    /// # Errors
    /// [`io::ErrorKind::StorageFull`] while the disk has no room for them.
    fn put(&self, contents: Vec<(ContentId, Bytes)>) -> io::Result<()>;

    /// The bytes of a content, checked.
    ///
    /// # Errors
    /// The disk's; [`io::ErrorKind::InvalidData`] where it is here and damaged.
    fn get(&self, id: &ContentId) -> io::Result<Option<Bytes>>;

    /// The first of `ids`, one at least, until they have `bytes_max` together. What cannot be read is `None`.
    fn get_many(&self, ids: &[ContentId], bytes_max: usize) -> Vec<Option<Bytes>> {
        up_to(bytes_max, ids.iter().map(|id| self.get(id).ok().flatten()), length)
    }

    /// Reads every copy of the first of `ids`, one at least, until they have `bytes_max` together.
    fn verify(&self, ids: &[ContentId], bytes_max: usize) -> Vec<Copies> {
        // A store may be careless with what it reads; the hash is not.
        let copies = |(bytes, id): (Option<Bytes>, &ContentId)| {
            let is_sound = bytes.as_ref().is_some_and(|bytes| blake3::hash(bytes).as_bytes() == &id.hash);
            Copies { sound: is_sound.into(), damaged: (!is_sound).into(), bytes: length(&bytes) as u64 }
        };
        self.get_many(ids, bytes_max).into_iter().zip(ids).map(copies).collect()
    }

    /// Those of `wanted` that are not here. It costs least where ids of one cycle come together.
    fn missing(&self, wanted: &[ContentId]) -> io::Result<Vec<ContentId>>;

    /// Puts a content in place of what is here and is damaged, or is not here.
    fn mend(&self, id: &ContentId, bytes: Bytes) -> io::Result<()> {
        self.put(vec![(*id, bytes)])
    }

    /// As [`BillStore::put`], but a disk keeps two copies of each page, so that a node alone survives a bad sector.
    fn put_pages(&self, pages: Vec<(ContentId, Bytes)>) -> io::Result<()> {
        self.put(pages)
    }

    /// Makes everything that was put durable.
    fn flush(&self) -> io::Result<()>;

    /// Parts of a run of record ids, which the caller must check.
    fn read_id_run(&self, id: &ContentId, parts: &[Range<usize>]) -> io::Result<Option<Vec<Bytes>>> {
        Ok(self.get(id)?.map(|run| parts.iter().map(|part| run.slice(part.clone())).collect()))
    }

    /// Deletes runs of record ids that have not been `needed` for two sweeps, and returns their number.
    fn sweep_id_runs(&self, _needed: &BTreeSet<Hash>) -> io::Result<usize> {
        Ok(0)
    }

    /// The same for pages of the audit log.
    fn sweep_audit_pages(&self, _needed: &BTreeSet<Hash>) -> io::Result<usize> {
        Ok(0)
    }
}

/// Takes contents until they have `bytes_max` together.
fn up_to<T>(bytes_max: usize, contents: impl Iterator<Item = T>, length: fn(&T) -> usize) -> Vec<T> {
    let (mut taken, mut bytes) = (Vec::new(), 0);
    for content in contents {
        bytes += length(&content);
        taken.push(content);
        if bytes >= bytes_max {
            break;
        }
    }
    taken
}

fn length(content: &Option<Bytes>) -> usize {
    content.as_ref().map_or(0, Bytes::len)
}

/// On disk, a file a cycle, of which the most recently used are open.
pub struct DiskBills {
    folder: PathBuf,
    disk: DiskAccess,
    cycles: Mutex<BTreeMap<CycleId, Arc<Cycle>>>,
    id_runs: RunFiles,
    audit_pages: RunFiles,
    /// Counts uses, so that the file that was not used for longest is closed first.
    uses: AtomicU64,
}

/// The packs of one cycle.
#[derive(Default)]
struct Cycle {
    store: Mutex<Option<Arc<PackStore>>>,
    used: AtomicU64,
}

impl DiskBills {
    /// Opens the store in `folder`; a cycle's file is opened when it is used.
    pub fn open(folder: &Path, disk: DiskAccess) -> io::Result<Self> {
        std::fs::create_dir_all(folder)?;
        let id_runs = RunFiles::new(folder.join("ids"), disk.clone());
        let audit_pages = RunFiles::of_audit_pages(folder.join("audit"), disk.clone());
        let (cycles, uses) = (Mutex::default(), AtomicU64::new(0));
        Ok(Self { folder: folder.to_owned(), disk, id_runs, audit_pages, cycles, uses })
    }

    /// The folder of a content that expires, and so has a file of its own.
    fn files_of(&self, id: &ContentId) -> Option<&RunFiles> {
        if id.is_id_run() { Some(&self.id_runs) } else { (id.slot == AUDIT_SLOT).then_some(&self.audit_pages) }
    }

    /// The packs of a cycle; `None` where there are none and none are to be made.
    fn packs(&self, id: CycleId, make: bool) -> io::Result<Option<Arc<PackStore>>> {
        let path = self.folder.join(format!("{id}.packs"));
        let cycle = self.cycles.lock().entry(id).or_default().clone();
        cycle.used.store(self.uses.fetch_add(1, Ordering::Relaxed), Ordering::Relaxed);
        let mut store = cycle.store.lock();
        // A file that was deleted can still be read and written here, but the next start will not find it.
        store.take_if(|_| matches!(path.try_exists(), Ok(false)));
        if let Some(open) = &*store {
            return Ok(Some(open.clone()));
        }
        if !make && !path.exists() {
            return Ok(None);
        }
        let opened = Arc::new(PackStore::open(&path, self.disk.clone())?);
        // Its name may be as new as the file, or made by a process that was killed right after.
        files::sync_dir(&self.folder)?;
        *store = Some(opened.clone());
        drop(store);
        self.close_unused()?;
        Ok(Some(opened))
    }

    /// A content with a file of its own has one copy.
    fn put_copies(&self, contents: Vec<(ContentId, Bytes)>, copies: u64) -> io::Result<()> {
        let mut others = Vec::with_capacity(contents.len());
        for (id, bytes) in contents {
            match self.files_of(&id) {
                Some(files) if files.has(&id.hash)? => (),
                Some(files) => files.put(&id.hash, &bytes)?,
                None => others.push((id, bytes)),
            }
        }
        let put = |(cycle, slots)| self.packs(cycle, true)?.expect("it is made").put_slots(slots, copies);
        by_cycle(others).try_for_each(put)
    }

    /// Reads one content after the other, with the index of its slot at hand where there is one.
    fn each<T: Default>(
        &self,
        ids: &[ContentId],
        read: fn(&PackStore, &[Extent], &ContentId) -> T,
        of_file: fn(io::Result<Option<Bytes>>) -> T,
    ) -> impl Iterator<Item = T> {
        ids.chunk_by(|one, next| (one.cycle, one.slot) == (next.cycle, next.slot)).flat_map(move |some| {
            let files = self.files_of(&some[0]);
            let packs = if files.is_some() { None } else { self.packs(some[0].cycle, false).ok().flatten() };
            let open = packs.and_then(|packs| Some((packs.index(some[0].slot).ok()?, packs)));
            some.iter().map(move |id| match &open {
                Some((index, packs)) => read(packs, index, id),
                None => files.map_or_else(T::default, |files| of_file(files.get(&id.hash))),
            })
        })
    }

    /// Closes the files that were not used for longest, but none that is in use.
    fn close_unused(&self) -> io::Result<()> {
        let mut open: Vec<Arc<Cycle>> = self.cycles.lock().values().cloned().collect();
        open.retain(|cycle| cycle.store.try_lock().is_none_or(|store| store.is_some()));
        open.sort_by_cached_key(|cycle| Reverse(cycle.used.load(Ordering::Relaxed)));
        let packs = |cycle: &Arc<Cycle>| Some(cycle.store.try_lock()?.as_ref()?.count());
        let kept = files_kept(open.iter().map(|cycle| packs(cycle).unwrap_or(0)));
        for cycle in open.iter().skip(kept) {
            let Some(mut store) = cycle.store.try_lock() else { continue };
            if store.as_ref().is_some_and(|open| Arc::strong_count(open) == 1) {
                if let Some(closed) = &*store {
                    closed.flush()?;
                }
                *store = None;
            }
        }
        Ok(())
    }
}

/// Groups contents by their files, and within each by slot.
fn by_cycle(contents: Vec<(ContentId, Bytes)>) -> impl Iterator<Item = (CycleId, Vec<SlotContents>)> {
    let mut cycles: BTreeMap<CycleId, BTreeMap<Slot, Vec<(Hash, Bytes)>>> = BTreeMap::new();
    for (id, bytes) in contents {
        cycles.entry(id.cycle).or_default().entry(id.slot).or_default().push((id.hash, bytes));
    }
    cycles.into_iter().map(|(cycle, slots)| (cycle, slots.into_iter().collect()))
}

/// How many files stay open, given their numbers of packs from the most recently used on.
fn files_kept(packs: impl Iterator<Item = usize>) -> usize {
    let mut sum = 0;
    let fits = |packs: &usize| {
        sum += packs;
        sum <= OPEN_PACKS_MAX
    };
    packs.take_while(fits).count().clamp(OPEN_MIN, OPEN_MAX)
}

impl BillStore for DiskBills {
    fn put(&self, contents: Vec<(ContentId, Bytes)>) -> io::Result<()> {
        self.put_copies(contents, 1)
    }

    fn put_pages(&self, pages: Vec<(ContentId, Bytes)>) -> io::Result<()> {
        self.put_copies(pages, 2)
    }

    fn get(&self, id: &ContentId) -> io::Result<Option<Bytes>> {
        if let Some(files) = self.files_of(id) {
            return files.get(&id.hash);
        }
        match self.packs(id.cycle, false)? {
            Some(packs) => packs.get(id.slot, &id.hash),
            None => Ok(None),
        }
    }

    fn get_many(&self, ids: &[ContentId], bytes_max: usize) -> Vec<Option<Bytes>> {
        up_to(bytes_max, self.each(ids, |packs, index, id| packs.read(index, &id.hash).ok()?, |run| run.ok()?), length)
    }

    fn verify(&self, ids: &[ContentId], bytes_max: usize) -> Vec<Copies> {
        let of_file = |run: io::Result<Option<Bytes>>| match run {
            Ok(run) => Copies { sound: run.is_some().into(), damaged: 0, bytes: length(&run) as u64 },
            Err(_) => Copies { damaged: 1, ..Copies::default() },
        };
        let copies = self.each(ids, |packs, index, id| packs.verify(id.slot, index, &id.hash), of_file);
        let copies = up_to(bytes_max, copies, |own| own.bytes as usize);

        // Checks go through all bills in turn, and nobody waits for the same ones again.
        let cycles = ids[..copies.len()].chunk_by(|one, next| one.cycle == next.cycle);
        cycles.filter_map(|some| self.packs(some[0].cycle, false).ok()?).for_each(|packs| packs.forget_read());
        copies
    }

    fn missing(&self, wanted: &[ContentId]) -> io::Result<Vec<ContentId>> {
        let mut missing = Vec::new();
        let place = |id: &ContentId| (id.cycle, id.is_id_run(), id.slot == AUDIT_SLOT);
        for of_file in wanted.chunk_by(|one, next| place(one) == place(next)) {
            if let Some(files) = self.files_of(&of_file[0]) {
                for id in of_file {
                    missing.extend((!files.has(&id.hash)?).then_some(id));
                }
                continue;
            }
            let packs = self.packs(of_file[0].cycle, false)?;
            for some in of_file.chunk_by(|one, next| one.slot == next.slot) {
                let known = packs.as_ref().map(|own| own.hashes_near(some[0].slot, some.iter().map(|id| &id.hash)));
                let known = known.transpose()?.unwrap_or_default();
                missing.extend(some.iter().filter(|id| !known.contains(&id.hash)));
            }
        }
        Ok(missing)
    }

    fn mend(&self, id: &ContentId, bytes: Bytes) -> io::Result<()> {
        if let Some(files) = self.files_of(id) {
            return files.put(&id.hash, &bytes);
        }
        self.packs(id.cycle, true)?.expect("it is made").mend(id.slot, id.hash, bytes)
    }

    fn read_id_run(&self, id: &ContentId, parts: &[Range<usize>]) -> io::Result<Option<Vec<Bytes>>> {
        self.id_runs.read(&id.hash, parts)
    }

    fn sweep_id_runs(&self, needed: &BTreeSet<Hash>) -> io::Result<usize> {
        self.id_runs.sweep(needed)
    }

    fn sweep_audit_pages(&self, needed: &BTreeSet<Hash>) -> io::Result<usize> {
        self.audit_pages.sweep(needed)
    }

    fn flush(&self) -> io::Result<()> {
        let cycles: Vec<Arc<Cycle>> = self.cycles.lock().values().cloned().collect();
        cycles.iter().try_for_each(|cycle| {
            let open = cycle.store.lock().clone();
            open.map_or(Ok(()), |store| store.flush())
        })
    }
}

/// In memory: the twin.
#[derive(Default)]
pub struct MemoryBills(RwLock<BTreeMap<ContentId, Bytes>>);

impl BillStore for MemoryBills {
    fn put(&self, contents: Vec<(ContentId, Bytes)>) -> io::Result<()> {
        self.0.write().extend(contents);
        Ok(())
    }

    fn get(&self, id: &ContentId) -> io::Result<Option<Bytes>> {
        Ok(self.0.read().get(id).cloned())
    }

    fn missing(&self, wanted: &[ContentId]) -> io::Result<Vec<ContentId>> {
        let known = self.0.read();
        Ok(wanted.iter().filter(|id| !known.contains_key(id)).copied().collect())
    }

    fn flush(&self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn content(month: u16, slot: u16) -> (ContentId, Bytes) {
        let bytes = Bytes::from(format!("{month} {slot}"));
        let (cycle, hash) = (
            format!("{}-{:02}", 2024 + (month - 1) / 12, (month - 1) % 12 + 1).parse().unwrap(),
            *blake3::hash(&bytes).as_bytes(),
        );
        (ContentId { cycle, slot: Slot(slot), hash }, bytes)
    }

    #[test]
    fn both_twins_behave_alike() {
        let check = |store: &dyn BillStore| {
            let all: Vec<_> = (1..=12)
                .flat_map(|month| [1, 2, ID_RUN_SLOT.0, AUDIT_SLOT.0].map(|slot| content(month, slot)))
                .collect();
            store.put(all.clone()).unwrap();
            store.put(all[..3].to_vec()).unwrap();
            store.flush().unwrap();
            for (id, bytes) in &all {
                assert_eq!(store.get(id).unwrap().as_ref(), Some(bytes));
            }
            let wanted: Vec<ContentId> = all.iter().map(|(id, _)| *id).chain([content(12, 3).0]).collect();
            assert_eq!(store.missing(&wanted).unwrap(), [content(12, 3).0]);
            let (id, bytes) = content(5, 9);
            assert_eq!(store.get(&id).unwrap(), None);
            store.mend(&id, bytes.clone()).unwrap();
            assert_eq!(store.get(&id).unwrap(), Some(bytes));
        };
        check(&MemoryBills::default());
        let folder = tempfile::tempdir().unwrap();
        check(&DiskBills::open(folder.path(), DiskAccess::of(folder.path())).unwrap());
        let again = DiskBills::open(folder.path(), DiskAccess::of(folder.path())).unwrap();
        assert_eq!(again.missing(&[content(1, 1).0, content(1, 3).0]).unwrap(), [content(1, 3).0]);
    }

    #[test]
    fn pages_of_the_audit_log_are_deleted_only_by_their_own_sweep() {
        let folder = tempfile::tempdir().unwrap();
        let store = DiskBills::open(folder.path(), DiskAccess::of(folder.path())).unwrap();
        let [expired, kept] = [1, 2].map(|month| content(month, AUDIT_SLOT.0));
        store.put(vec![expired.clone(), kept.clone()]).unwrap();
        assert_eq!([(); 2].map(|()| store.sweep_id_runs(&BTreeSet::new()).unwrap()), [0, 0]);
        assert_eq!([(); 2].map(|()| store.sweep_audit_pages(&BTreeSet::from([kept.0.hash])).unwrap()), [0, 1]);
        assert_eq!(store.get_many(&[expired.0, kept.0], usize::MAX), [None, Some(kept.1)]);
    }

    #[test]
    fn files_with_many_packs_are_closed_sooner() {
        let kept = |packs: usize| files_kept(std::iter::repeat_n(packs, 200));
        assert_eq!([10, 100_000, 9_000_000].map(kept), [128, 40, 8]);
    }

    #[test]
    fn ten_years_stay_open_and_older_files_are_closed() {
        let folder = tempfile::tempdir().unwrap();
        let store = DiskBills::open(folder.path(), DiskAccess::of(folder.path())).unwrap();
        let open = || store.cycles.lock().values().filter(|cycle| cycle.store.lock().is_some()).count();
        for month in 1..=132 {
            store.put(vec![content(month, 1)]).unwrap();
            assert_eq!(open(), usize::from(month).min(128));
        }
        let (id, bytes) = content(1, 1);
        assert_eq!(store.get(&id).unwrap(), Some(bytes), "it was flushed when it was closed");
    }
}

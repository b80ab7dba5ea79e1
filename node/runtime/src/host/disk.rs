//! Whether there is room on the disks of this node and of the other members of its groups. While too little is free,
//! usage and documents are refused with a delay, and bills wait; elections, replication, reads and snapshots, which let
//! the log be purged, go on with what was kept free for them. A node that is short lets others lead.

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use reckoner_raft::store::disk::{Room, Space};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::admission::{Full, Scarce};

/// How often the disk is looked at: a node at its fastest writes some dozen MiB in this time.
pub const INTERVAL: Duration = Duration::from_millis(100);

/// Room is given again with so many percent of what is to stay free, so that it does not come and go with every batch.
const EASES_AT_PERCENT: u64 = 125;

/// When to come back: somebody has to make room first.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Bills are folded while so much is free beside the log's part: what folds write before they ask again.
const FOLD_ROOM: u64 = 16 << 20;

/// What is known of the disks.
pub struct Disks {
    room: Room,
    free: AtomicU64,
    total: AtomicU64,
    is_short: AtomicBool,
    /// Other nodes that were short when they were last asked.
    short_elsewhere: Mutex<BTreeSet<u64>>,
    stopping: CancellationToken,
}

impl Disks {
    /// Looks at the disk of `room` at once. Nobody waits for it any more when `stopping` is cancelled.
    pub fn new(room: Room, stopping: CancellationToken) -> Self {
        let disks = Self {
            room,
            free: AtomicU64::new(0),
            total: AtomicU64::new(0),
            is_short: AtomicBool::new(false),
            short_elsewhere: Mutex::default(),
            stopping,
        };
        disks.look();
        disks
    }

    /// Looks how much is free. A disk that does not say so hinders nobody.
    pub fn look(&self) {
        let Ok(Space { free, total }) = self.room.space() else { return };
        self.free.store(free, Ordering::Relaxed);
        self.total.store(total, Ordering::Relaxed);
        let (free_min, was_short) = (self.free_min(total), self.is_short());
        let is_short = free < if was_short { free_min / 100 * EASES_AT_PERCENT } else { free_min };
        if is_short && !was_short {
            tracing::warn!(free, free_min, "disk space is low; rejecting usage and documents until space is freed");
        } else if was_short && !is_short {
            tracing::info!(free, free_min, "disk space has recovered; accepting usage and documents again");
        }
        self.is_short.store(is_short, Ordering::Relaxed);
    }

    /// The bytes that are to stay free. Whatever is set, a disk counts as short before bills wait for it.
    fn free_min(&self, total: u64) -> u64 {
        self.room.free_min(total).max(2 * FOLD_ROOM)
    }

    /// What this node's disk had at the last look.
    pub fn space(&self) -> Space {
        Space { free: self.free.load(Ordering::Relaxed), total: self.total.load(Ordering::Relaxed) }
    }

    /// Whether so many more bytes would leave the reserve free.
    pub fn has_room_for(&self, bytes: u64) -> bool {
        let Ok(Space { free, total }) = self.room.space() else { return true };
        free.saturating_sub(bytes) >= self.free_min(total)
    }

    /// Whether less is free than is to stay free.
    pub fn is_short(&self) -> bool {
        self.is_short.load(Ordering::Relaxed)
    }

    /// Another node said whether its disk is short.
    pub fn hear(&self, node: u64, is_short: bool) {
        let mut short = self.short_elsewhere.lock();
        if is_short {
            short.insert(node);
        } else {
            short.remove(&node);
        }
    }

    /// Whether another node's disk was short when it was last asked.
    pub fn is_short_at(&self, node: u64) -> bool {
        self.short_elsewhere.lock().contains(&node)
    }

    /// Whether a group that this node leads may take what only adds to its log: the node itself and a majority of
    /// `voters` must have room.
    pub fn admit(&self, voters: impl FnOnce() -> BTreeSet<u64>) -> Result<(), Full> {
        if self.is_short() {
            let Space { free, total } = self.space();
            return Err(full(Scarce::Disk { free, free_min: self.free_min(total) }));
        }
        let short = self.short_elsewhere.lock();
        if short.is_empty() {
            return Ok(());
        }
        majority_has_room(&voters(), &short)
    }

    /// Whether a group of `voters` that is led elsewhere may take what only adds to its log, as far as `node`, this
    /// one, knows: a majority of them must have room.
    pub fn admit_elsewhere(&self, node: u64, voters: &BTreeSet<u64>) -> Result<(), Full> {
        let mut short = self.short_elsewhere.lock().clone();
        short.extend(self.is_short().then_some(node));
        majority_has_room(voters, &short)
    }

    /// Returns once there is room for bills, which `what` names, or the node stops.
    pub async fn room_for_bills(&self, what: &str) {
        let mut is_told = false;
        while let Err(error) = self.room_to_fold(what) {
            if !std::mem::replace(&mut is_told, true) {
                tracing::warn!(%error, "bill computation is waiting for free disk space");
            }
            sleep(INTERVAL).await;
        }
    }

    /// Why bills wait, where that is for disks: on `node` itself and the others, no majority of `voters` has room.
    pub fn hinders_bills(&self, node: u64, voters: &BTreeSet<u64>) -> Option<String> {
        let own = self.room_to_fold("the bills").err();
        let mut short = self.short_elsewhere.lock().clone();
        short.extend(own.is_some().then_some(node));
        let have_room = voters.difference(&short).count();
        if voters.is_empty() || have_room * 2 > voters.len() {
            return None;
        }
        Some(match own {
            Some(error) => format!("there is not enough disk space: {error}; free up disk space"),
            None => format!("the disks of nodes {short:?} are nearly full; free up disk space"),
        })
    }

    /// A node that stops waits no longer.
    fn room_to_fold(&self, what: &str) -> io::Result<()> {
        if self.stopping.is_cancelled() { Ok(()) } else { self.room.ask(FOLD_ROOM, what) }
    }
}

fn full(scarce: Scarce) -> Full {
    Full { scarce, retry_after: RETRY_AFTER }
}

fn majority_has_room(voters: &BTreeSet<u64>, short: &BTreeSet<u64>) -> Result<(), Full> {
    let have_room = voters.difference(short).count();
    let is_admitted = have_room * 2 > voters.len();
    is_admitted.then_some(()).ok_or_else(|| full(Scarce::Disks { have_room, voters: voters.len() }))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use reckoner_raft::store::memory::MemoryDisk;
    use tokio::time::timeout;

    use super::*;

    fn disks(disk: &MemoryDisk) -> Disks {
        Disks::new(Room::new(Arc::new(disk.clone()), 100 << 20), CancellationToken::new())
    }

    #[test]
    fn a_short_disk_refuses_until_it_has_clearly_more() {
        let disk = MemoryDisk::new();
        let disks = disks(&disk);
        for (free, is_short) in [(101, false), (99, true), (110, true), (126, false), (101, false), (0, true)] {
            disk.set_free(free << 20);
            disks.look();
            assert_eq!((disks.is_short(), disks.admit(BTreeSet::new).is_err()), (is_short, is_short), "{free} free");
        }
        let full = disks.admit(BTreeSet::new).unwrap_err();
        assert_eq!((full.scarce, full.retry_after), (Scarce::Disk { free: 0, free_min: 100 << 20 }, RETRY_AFTER));
    }

    #[test]
    fn a_disk_without_room_for_bills_is_short_whatever_is_set() {
        let disk = MemoryDisk::new();
        disk.set_free(FOLD_ROOM - 1);
        assert!(Disks::new(Room::new(Arc::new(disk), 100), CancellationToken::new()).is_short());
    }

    #[test]
    fn a_majority_of_the_voters_must_have_room() {
        let disks = disks(&MemoryDisk::new());
        let check = |voters: &[u64], expected: bool| {
            let admitted = disks.admit(|| voters.iter().copied().collect());
            assert_eq!(admitted.is_ok(), expected, "{voters:?}: {admitted:?}");
        };
        disks.hear(2, true);
        check(&[1], true);
        check(&[1, 2], false);
        check(&[1, 2, 3], true);
        disks.hear(3, true);
        check(&[1, 2, 3], false);
        check(&[1, 2, 3, 4, 5], true);
        disks.hear(2, false);
        check(&[1, 2, 3], true);
    }

    #[test]
    fn a_group_of_others_needs_no_room_here() {
        let disk = MemoryDisk::new();
        let disks = disks(&disk);
        disk.set_free(0);
        disks.look();
        let admits = |voters: &[u64]| disks.admit_elsewhere(1, &voters.iter().copied().collect()).is_ok();
        assert_eq!([admits(&[2, 3, 4]), admits(&[1, 2, 3]), admits(&[1])], [true, true, false]);
        disks.hear(2, true);
        assert_eq!([admits(&[2, 3, 4]), admits(&[1, 2, 3])], [true, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn bills_wait_for_room() {
        let disk = MemoryDisk::new();
        let disks = disks(&disk);
        let room = || timeout(Duration::from_secs(9), disks.room_for_bills("the bills"));
        disk.set_free(1_000);
        assert!(room().await.is_err());
        disk.set_free(1 << 29);
        assert_eq!(room().await, Ok(()));
        disk.set_free(0);
        disks.stopping.cancel();
        assert_eq!(room().await, Ok(()), "a node that stops");
    }
}

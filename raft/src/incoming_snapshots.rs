//! Snapshots on their way to this node, one a group. The calls that bring them are answered in `receive.rs`.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;

use crate::refused_call::RefusedCall;
use crate::store::pages::Tally;
use crate::store::snapshot::SnapshotWriter;
use crate::types::{GroupId, Vote};
use crate::wire::proto::{self, RefusalCode};

/// A snapshot on its way in; one a group, a new one replaces the old.
pub(crate) struct Transfer {
    pub number: u64,
    pub vote: Vote,
    pub manifest: proto::Manifest,
    pub writer: Box<dyn SnapshotWriter>,
    /// Of the pages so far. At the end it must be what the manifest says.
    pub tally: Tally,
}

/// The snapshots on their way in.
#[derive(Default)]
pub(crate) struct Transfers {
    /// `None` while a part is being written.
    pub open: Mutex<BTreeMap<GroupId, Option<Transfer>>>,
    pub numbers: AtomicU64,
}

impl Transfers {
    pub fn clear(&self) {
        self.open.lock().clear();
    }

    pub fn take(&self, group: GroupId, number: u64) -> Result<Transfer, RefusedCall> {
        let mut open = self.open.lock();
        match open.get_mut(&group) {
            Some(slot) if slot.as_ref().is_some_and(|transfer| transfer.number == number) => {
                Ok(slot.take().expect("looked at right before"))
            }
            _ => Err(RefusedCall(
                RefusalCode::NoTransfer,
                format!("snapshot transfer {number} of group {group} is not in progress; restart the transfer"),
            )),
        }
    }

    /// Forgets a transfer that was taken for good, unless another began meanwhile.
    pub fn end(&self, group: GroupId) {
        let mut open = self.open.lock();
        if matches!(open.get(&group), Some(None)) {
            open.remove(&group);
        }
    }

    /// Puts a transfer back, unless another began meanwhile.
    pub fn put_back(&self, group: GroupId, transfer: Transfer) {
        let mut open = self.open.lock();
        if let Some(slot @ None) = open.get_mut(&group) {
            *slot = Some(transfer);
        }
    }
}

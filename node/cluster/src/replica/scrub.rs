//! Verifies the bills and archives that a shard names, and repairs those that this disk has lost.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use reckoner_core::base::hash::hex;
use reckoner_core::base::id::{ShardId, Slot};
use reckoner_core::base::time::CycleId;
use reckoner_core::content::ContentId;
use reckoner_core::usage::id_runs::ID_RUN_SLOT;
use reckoner_sdk::task;
use reckoner_shard::machine::query::View;
use tokio::time::Instant;

use super::completeness::Completeness;
use super::registry::ReplicaRegistry;
use crate::peers::check_results::ShardChecks;
use crate::peers::contents;
use crate::peers::resources::Resources;

/// The highest rate at which a check hashes state or reads bills.
const BYTES_PER_SECOND: u64 = 64 << 20;

/// The bytes between two pauses.
pub(super) const BYTES_AT_ONCE: u64 = 4 << 20;

/// One pass reads this much. The next pass continues from there.
const PASS_BYTES_MAX: u64 = 256 << 20;

/// The cycles and slots to verify. A pass can take minutes, and a view of the shard would keep a second copy of every
/// customer that changes in that time.
pub(super) struct ScrubScope {
    cycles: BTreeSet<CycleId>,
    slots: Vec<Slot>,
}

impl ScrubScope {
    pub fn of(view: &View) -> ScrubScope {
        let slots = view.slots.keys().copied().map(Slot).chain([ID_RUN_SLOT]).collect();
        ScrubScope { cycles: view.billed_cycles(), slots }
    }
}

/// Scrubs the files of one replica, one pass at a time.
pub(super) struct Scrubber {
    shard: ShardId,
    resources: Arc<Resources>,
    registry: Arc<dyn ReplicaRegistry>,
    completeness: Arc<Completeness>,
    checks: Arc<Mutex<ShardChecks>>,
    waiting: Mutex<Option<ScrubScope>>,
    turn: tokio::sync::Mutex<()>,
}

impl Scrubber {
    pub fn new(
        shard: ShardId,
        resources: &Arc<Resources>,
        registry: Arc<dyn ReplicaRegistry>,
        completeness: Arc<Completeness>,
    ) -> Scrubber {
        let (checks, (waiting, turn)) = (resources.checks.of(shard), Default::default());
        Scrubber { shard, resources: resources.clone(), registry, completeness, checks, waiting, turn }
    }

    /// Starts a pass after the running one. It replaces a pass that is still waiting.
    pub fn schedule(self: Arc<Self>, scope: ScrubScope) {
        if self.waiting.lock().replace(scope).is_some() {
            return;
        }
        task::spawn(async move {
            let _turn = self.turn.lock().await;
            let Some(scope) = self.waiting.lock().take() else { return };
            self.scrub(scope).await;
        });
    }

    async fn scrub(&self, ScrubScope { cycles, slots }: ScrubScope) {
        let (from, begun, mut read_bytes) = (self.checks.lock().scrubbed, Instant::now(), 0);
        // A slot at a time: listing a whole month costs more than reading a part of it.
        let parts = cycles.into_iter().flat_map(|cycle| slots.iter().map(move |slot| (cycle, *slot)));
        let parts: Vec<_> = parts.filter(|part| from.is_none_or(|last| *part >= (last.cycle, last.slot))).collect();
        for (cycle, slot) in parts {
            let Some(view) = self.registry.view_of_slot(self.shard, slot).await else { return };
            let of_slot = Arc::new(view.only(&[slot]));
            let Ok(contents::NamedContents { ids: contents, pages, .. }) =
                contents::named(&self.resources, &of_slot, cycle).await
            else {
                return;
            };
            let mut left = &contents[from.map_or(0, |last| contents.partition_point(|id| *id <= last))..];
            while !left.is_empty() {
                let Ok(read) = contents::verify(&self.resources, left, BYTES_AT_ONCE as usize).await else { return };
                for (id, copies) in left.iter().zip(&read) {
                    // A page is kept twice, so that a node alone survives the loss of one.
                    let is_weak = copies.sound == 1 && copies.damaged > 0 && pages.binary_search(id).is_ok();
                    if copies.sound == 0 || is_weak {
                        self.mend(*id, is_weak).await;
                    }
                    self.checks.lock().scrubbed = Some(*id);
                    read_bytes += copies.bytes;
                }
                left = &left[read.len()..];
                if read_bytes >= PASS_BYTES_MAX {
                    return;
                }
                pace(begun, read_bytes).await;
            }
        }
        self.checks.lock().scrubbed = None;
    }

    /// Restores a bill or archive from a peer, or from its second copy on this disk.
    async fn mend(&self, id: ContentId, has_copy: bool) {
        // A replica that has just got its state from another has not got all bills yet.
        if !has_copy && !self.completeness.is_whole() {
            return;
        }
        let (name, cycle) = (hex(&id.hash), id.cycle);
        self.resources.counts.mended.inc();
        let resources = &self.resources;
        match if has_copy { contents::copy(resources, id).await } else { contents::mend(resources, id).await } {
            Ok(()) => {
                tracing::error!(shard = %self.shard, %cycle, name, "repaired a damaged or missing bill or archive")
            }
            Err(reason) => {
                tracing::error!(
                    shard = %self.shard, %cycle, name, reason,
                    "could not repair a damaged or missing bill or archive"
                )
            }
        }
    }
}

/// Waits until so many bytes may have been read since `begun`.
pub(super) async fn pace(begun: Instant, bytes: u64) {
    if bytes >= BYTES_AT_ONCE {
        tokio::time::sleep_until(begun + Duration::from_micros(bytes * 1_000_000 / BYTES_PER_SECOND)).await;
    }
}

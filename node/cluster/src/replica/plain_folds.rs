//! Machine version 3: a replica's folds of plain customers, a slot at a time. As in [`super::folds`], stored bodies are
//! on this node's disk before their hashes are told to anybody, and what a majority agrees on is compared with them
//! here. Most bills need no disk before: the entry that issues them makes the page that holds them.
//!
//! A customer may become an exception while its slot is folded, so replicas that began at different entries have
//! folded different sets. They are compared on those that are still plain, which every replica has folded.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{ShardId, Slot};
use reckoner_core::base::packed::{Pack as _, hash_bytes};
use reckoner_core::base::time::CycleId;
use reckoner_core::content::ContentId;
use reckoner_runtime::workers;
use reckoner_sdk::task;
use reckoner_shard::machine::command::PlainBill;
use reckoner_shard::machine::invoicing::fold_source::NoSource;
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::record::standings::CloseStage;
use reckoner_shard::machine::v3::plain_fold::{DoubleFold, PlainWriters};
use tokio::sync::{Notify, watch};

use super::billing;
use super::folds::Doubt;
use crate::peers::contents;
use crate::peers::resources::Resources;
use crate::store::bills::BillStore as _;

/// Slots join a job, which has one flush, until it has so many customers.
const JOB_CUSTOMERS: u32 = 2_048;

/// How long a job waits for what it lacks: a disk with room, a catalogue.
const RETRY: Duration = Duration::from_secs(1);

/// The bills of one cut, in the order of their customers.
pub type PlainBills = Arc<[PlainBill]>;

/// The fold of a slot.
struct SlotFold {
    /// The entry of its cut.
    cut: u64,
    /// Its bills, once they are on disk.
    result: watch::Receiver<Option<PlainBills>>,
    /// Keeps what the node's writers have prepared for the slots that follow.
    _writers: IdleWriters,
}

type IdleWriters = Arc<Mutex<Vec<PlainWriters>>>;
type Job = Vec<(Slot, watch::Sender<Option<PlainBills>>)>;

/// The folds of one shard's plain customers on this replica.
#[derive(Clone)]
pub struct PlainFolds {
    shard: ShardId,
    resources: Arc<Resources>,
    slots: Arc<Mutex<BTreeMap<Slot, SlotFold>>>,
    /// Told when a job ends.
    wake: Arc<Notify>,
}

impl PlainFolds {
    pub fn new(shard: ShardId, resources: &Arc<Resources>, wake: &Arc<Notify>) -> Self {
        Self { shard, resources: resources.clone(), slots: Arc::default(), wake: wake.clone() }
    }

    /// Begins the folds of those slots that have a cut in `view`, unless they were begun.
    pub fn begin(&self, view: &View, slots: impl IntoIterator<Item = Slot>) {
        let mut begun = self.slots.lock();
        let (mut job, mut customers) = (Job::new(), 0);
        for data in slots.into_iter().filter_map(|slot| view.slot(slot)) {
            let Some((cycle, cut)) = data.roots.plain_cut() else { continue };
            if begun.get(&data.slot).is_some_and(|known| known.cut == cut) {
                continue;
            }
            let (done, result) = watch::channel(None);
            begun.insert(data.slot, SlotFold { cut, result, _writers: self.writers() });
            job.push((data.slot, done));
            customers += data.plain_stage_counts(cycle)[CloseStage::Cut];
            if customers >= JOB_CUSTOMERS {
                self.spawn(view, std::mem::take(&mut job));
                customers = 0;
            }
        }
        if !job.is_empty() {
            self.spawn(view, job);
        }
    }

    /// What is known of a fold: `None` where it was not begun, else its bills, once it has them.
    pub fn result(&self, slot: Slot, cut: u64) -> Option<Option<PlainBills>> {
        self.watch(slot, cut).map(|result| result.borrow().clone())
    }

    /// Lets go of bills that are recorded.
    pub fn forget(&self, slot: Slot) {
        self.slots.lock().remove(&slot);
    }

    /// Whether all of `agreed` is on this disk, and its fold was not begun since the start: then it was compared.
    pub async fn are_recorded(&self, slot: Slot, (cycle, cut): (CycleId, u64), agreed: &[PlainBill]) -> bool {
        let stored = agreed.iter().filter(|bill| bill.archive.is_some());
        let of_close = stored.flat_map(|bill| bill.body.into_iter().chain(bill.archive)).map(|hash| (cycle, hash));
        let corrections = agreed.iter().filter_map(|bill| Some((cycle.previous(), bill.correction()?.body?)));
        let ids = || of_close.chain(corrections).map(|(cycle, hash)| ContentId { cycle, slot, hash }).collect();
        self.watch(slot, cut).is_none() && contents::are_here(&self.resources, ids()).await
    }

    /// Waits for this replica's own fold, and compares it with what is about to be recorded.
    ///
    /// # Errors
    /// A bill differs, or the fold has no result: this replica must stop.
    pub async fn compare(
        &self,
        view: &View,
        slot: Slot,
        cut: (CycleId, u64),
        agreed: &[PlainBill],
    ) -> Result<(), Doubt> {
        self.compare_with_corrections(view, slot, cut, agreed).await.map(drop)
    }

    /// The same, and answers whether this replica has the bodies of all corrections. It has none where it could not
    /// read their page.
    ///
    /// # Errors
    /// As [`PlainFolds::compare`].
    pub async fn compare_with_corrections(
        &self,
        view: &View,
        slot: Slot,
        cut: (CycleId, u64),
        agreed: &[PlainBill],
    ) -> Result<bool, Doubt> {
        // The machine passes over another cut, and over customers that are no longer plain.
        let Some(data) = view.slot(slot).filter(|data| data.roots.plain_cut() == Some(cut)) else { return Ok(true) };
        let (cycle, cut) = cut;
        let mut agreed = agreed.iter().filter(|bill| data.is_plain_cut(bill.number));
        self.begin(view, [slot]);
        let ended = || Doubt::Failed(format!("the bill computation for slot {slot} ended without a result"));
        let mut result = self.watch(slot, cut).ok_or_else(ended)?;
        let own = result.wait_for(Option::is_some).await.ok().and_then(|own| own.clone()).ok_or_else(ended)?;
        let (mut own, mut is_complete) = (own.iter(), true);
        let mut is_same = |bill: &PlainBill| match own.find(|own| own.number == bill.number) {
            Some(own) if own.correction().is_some() != bill.correction().is_some() => {
                is_complete &= bill.correction().is_none();
                own.without_correction() == bill.without_correction()
            }
            own => own == Some(bill),
        };
        match agreed.find(|bill| !is_same(bill)) {
            None => Ok(is_complete),
            Some(bill) => {
                let root = data.roots[bill.number].name();
                Err(Doubt::Differs(format!(
                    "this node and the majority of replicas computed different bills for customer {root} in cycle \
                     {cycle}"
                )))
            }
        }
    }

    fn watch(&self, slot: Slot, cut: u64) -> Option<watch::Receiver<Option<PlainBills>>> {
        self.slots.lock().get(&slot).filter(|known| known.cut == cut).map(|known| known.result.clone())
    }

    /// All shards share them, so that what one has prepared is in the processor's cache for the next.
    fn writers(&self) -> IdleWriters {
        let mut shared = self.resources.plain_writers.lock();
        let writers = shared.upgrade().unwrap_or_default();
        *shared = Arc::downgrade(&writers);
        writers
    }

    fn spawn(&self, view: &View, job: Job) {
        let slots: Vec<Slot> = job.iter().map(|(slot, _)| *slot).collect();
        let (folds, view) = (self.clone(), Arc::new(view.only(&slots)));
        task::spawn(async move {
            // Turns are never closed.
            let _turn = folds.resources.fold_turns.batches.acquire().await;
            let all = folds.work(view, slots).await;
            job.into_iter().zip(all).for_each(|((_, done), bills)| drop(done.send_replace(Some(bills))));
            folds.wake.notify_one();
        });
    }

    /// The bills of each slot, however often it takes; none where the node stops.
    async fn work(&self, view: Arc<View>, slots: Vec<Slot>) -> Vec<PlainBills> {
        while !self.resources.stopping.is_cancelled() {
            self.resources.disks.room_for_bills(&format!("the bills of {} slots", slots.len())).await;
            let (folds, view, slots) = (self.clone(), view.clone(), slots.clone());
            let folded = workers::run(self.resources.workers.as_ref(), move || {
                let idle = folds.writers();
                let mut writers = idle.lock().pop().unwrap_or_default();
                let folded = fold_all(&folds.resources, &view, &slots, &mut writers);
                idle.lock().push(writers);
                folded
            });
            let why = match folded.await {
                Ok(Ok(Ok(all))) => return all,
                Ok(Ok(Err(missing))) => match billing::supply(&self.resources, missing.into()).await {
                    Ok(()) => continue,
                    Err(refusal) => refusal.to_string(),
                },
                Ok(Err(error)) => error.to_string(),
                Err(lost) => lost.to_string(),
            };
            tracing::warn!(shard = %self.shard, why, "the bills of plain customers are delayed; retrying");
            tokio::time::sleep(RETRY).await;
        }
        Vec::new()
    }
}

/// Folds slots, and stores what they came to with one flush. Blocks.
fn fold_all(
    resources: &Resources,
    view: &View,
    slots: &[Slot],
    writers: &mut PlainWriters,
) -> io::Result<Result<Vec<PlainBills>, NoSource>> {
    // The writer of machine version 1 is not believed again if it was wrong once.
    let counts = &resources.counts;
    let double = if counts.writer_differences.get() == 0 { DoubleFold::Drawn } else { DoubleFold::All };
    let pages = |id: &ContentId| resources.bills.get(id).ok().flatten().map(Vec::from);
    let folds = match view.fold_plain_slots(slots, (resources.catalogues.as_ref(), &pages), double, writers) {
        Ok(folds) => folds,
        Err(missing) => return Ok(Err(missing)),
    };

    let (mut all, mut contents) = (Vec::new(), Vec::new());
    for (&slot, fold) in slots.iter().zip(folds) {
        let (cycle, _) = view.slot(slot).and_then(|data| data.roots.plain_cut()).expect("a job has slots with a cut");
        counts.double_folds.inc_by(fold.compared);
        counts.writer_differences.inc_by(fold.differences.len() as u64);
        if let Some(example) = fold.differences.first() {
            let bills = fold.differences.len();
            tracing::error!(
                %cycle, bills, %example,
                "internal error: the bulk computation for plain customers and the general bill computation produced \
                 different bills"
            );
        }
        for (cycle, made) in [(cycle, fold.contents), (cycle.previous(), fold.corrections)] {
            contents
                .extend(made.into_iter().map(|(hash, bytes)| (ContentId { cycle, slot, hash }, Bytes::from(bytes))));
        }
        all.push(fold.bills.into());
    }
    if contents.is_empty() {
        return Ok(Ok(all));
    }
    resources.bills.put(contents)?;
    resources.bills.flush()?;
    Ok(Ok(all))
}

/// One hash over the bills of the customers with these numbers, which rise; `None` where one of them has none.
pub fn digest(bills: &[PlainBill], numbers: &[u32]) -> Option<Hash> {
    digests(bills, numbers)?.first_chunk().copied()
}

/// The same, followed by a hash over their corrections if they have any.
pub fn digests(bills: &[PlainBill], numbers: &[u32]) -> Option<Vec<u8>> {
    let (mut closes, mut corrections, mut bills) = (Vec::with_capacity(bills.len() * 48), Vec::new(), bills.iter());
    for number in numbers {
        let bill = bills.find(|bill| bill.number == *number)?;
        closes.bytes(hash_bytes(&bill.body));
        closes.signed(bill.payable.0);
        closes.bytes(hash_bytes(&bill.archive));
        if let Some(correction) = bill.correction() {
            corrections.number(*number);
            corrections.bytes(hash_bytes(&correction.body));
        }
    }
    let hashed = [Some(closes), Some(corrections).filter(|own| !own.is_empty())].into_iter().flatten();
    Some(hashed.flat_map(|bytes| *blake3::hash(&bytes).as_bytes()).collect())
}

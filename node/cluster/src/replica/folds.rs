//! Computes the bills of cut cycles and bill runs on this replica. The bodies of a small close go into the log. All
//! others are written to disk with their counters before their hashes are reported. The majority's result is compared
//! with this replica's before the machine records it. The cutoff fixes every input, so each step is safe to repeat.
//!
//! Many small hierarchies are one job, with one flush. A large one is a job by itself and waits for those of its own
//! size only, so that it holds up nobody else.

use std::collections::BTreeMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use reckoner_core::base::hash::{Hash, hex};
use reckoner_core::base::id::{AccountId, ShardId};
use reckoner_core::base::packed::{Pack as _, hash_bytes};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::CycleId;
use reckoner_core::content::ContentId;
use reckoner_core::placement::slot_of;
use reckoner_rating::body::bill::{BillBody, postings};
use reckoner_rating::body::codec;
use reckoner_rating::invoicing::cycle::BillHash;
use reckoner_rating::invoicing::kind::Cause;
use reckoner_runtime::workers::{self, SMALL_FOLD_MAX};
use reckoner_sdk::task;
use reckoner_shard::machine::command::{BilledRoot, Command};
use reckoner_shard::machine::encoding::codec::encode_command;
use reckoner_shard::machine::invoicing::batch_rater::BatchRater;
use reckoner_shard::machine::query::View;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::billing::{self, FoldScope};
use super::stored_bills::FoldUnavailable;
use crate::peers::contents;
use crate::peers::resources::Resources;
use crate::store::bills::BillStore as _;

/// Hierarchies of one job.
const RUNS_MAX: usize = 1_024;

/// A job with so many customers is part of a large close.
const BATCH_MIN: usize = 32;

/// A close with more counters and observations, or more bytes of bodies, is stored beside its page. A row passes
/// through the log, and is written while its shard waits.
const ROW_COUNTERS_MAX: usize = 256;
const ROW_BODY_BYTES_MAX: usize = 64 << 10;

/// Bytes that are gathered before they are put on disk.
const PUT_BYTES: usize = 8 << 20;

/// Bytes of the hashes and postings of one hierarchy's bills: they are one entry of the log.
const BILLED_BYTES_MAX: usize = 7 << 20;

/// Fewer bills and postings than these fit that whatever their names, so they are not measured.
const ROWS_UNMEASURED: usize = 1_000;

/// How long a job waits for what it lacks: a disk with room, a node that has an older bill.
const RETRY: Duration = Duration::from_secs(1);

/// What is billed at once: a cut cycle, or the billing run at an entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FoldTask {
    pub root: AccountId,
    pub cycle: CycleId,
    pub run: Option<u64>,
}

/// What a fold came to: bills, or why there can be none.
#[derive(Debug)]
pub struct FoldOutcome {
    /// What the leader will propose.
    pub billed: BilledRoot,
    /// One hash over all of it, for comparing replicas.
    pub digest: Hash,
    /// It failed because an earlier bill or archive is lost on every node. That says nothing of the state.
    pub lacks_input: bool,
}

impl FoldOutcome {
    pub fn task(&self) -> FoldTask {
        FoldTask { root: self.billed.root.clone(), cycle: self.billed.cycle, run: self.billed.run }
    }
}

/// A fold's end: its result, or why there is none.
pub type FoldResult = Result<Arc<FoldOutcome>, String>;

/// Why what a majority agreed on is not recorded here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Doubt {
    /// This replica's own is another one: its state is wrong.
    Differs(String),
    /// This replica has none of its own.
    Failed(String),
}

type FoldWatch = watch::Receiver<Option<FoldResult>>;
type Job = Vec<(FoldTask, watch::Sender<Option<FoldResult>>)>;

/// The folds of one shard on this replica.
#[derive(Clone)]
pub struct Folds {
    shard: ShardId,
    resources: Arc<Resources>,
    tasks: Arc<Mutex<BTreeMap<FoldTask, FoldWatch>>>,
    /// Since when the shard waits for bills that its log records. It serves nobody meanwhile.
    holds_up: Arc<Mutex<Option<Instant>>>,
    /// The hierarchies whose folds have ended since [`Folds::take_ended`], and who is told of them.
    ended: Arc<Mutex<Vec<AccountId>>>,
    pub(super) wake: Arc<Notify>,
}

impl Folds {
    pub fn new(shard: ShardId, resources: &Arc<Resources>, wake: &Arc<Notify>) -> Self {
        let (tasks, holds_up, ended) = Default::default();
        Self { shard, resources: resources.clone(), tasks, holds_up, ended, wake: wake.clone() }
    }

    /// Begins the folds of cut cycles and billing runs in `view`, unless they were begun.
    pub fn begin<'a>(&self, view: &Arc<View>, cycles: impl IntoIterator<Item = (&'a AccountId, CycleId)>) {
        let mut tasks = self.tasks.lock();
        let (mut small, mut size) = (Job::new(), 0);
        for (root, cycle) in cycles {
            let Some(task) = due_task(view, root, cycle).filter(|task| !tasks.contains_key(task)) else { continue };
            let (done, result) = watch::channel(None);
            tasks.insert(task.clone(), result);
            let own = view.fold_size(root);
            if own > SMALL_FOLD_MAX {
                self.spawn(view, vec![(task, done)], own);
                continue;
            }
            if small.len() >= RUNS_MAX || size + own > SMALL_FOLD_MAX {
                self.spawn(view, std::mem::take(&mut small), size);
                size = 0;
            }
            small.push((task, done));
            size += own;
        }
        if !small.is_empty() {
            self.spawn(view, small, size);
        }
    }

    /// What is known of a fold: `None` where it was not begun, else its end, once it has one.
    pub fn result(&self, task: &FoldTask) -> Option<Option<FoldResult>> {
        self.tasks.lock().get(task).map(|waiting| waiting.borrow().clone())
    }

    /// The hierarchies whose folds have ended since the last call.
    pub fn take_ended(&self) -> Vec<AccountId> {
        std::mem::take(&mut self.ended.lock())
    }

    /// Lets go of results that are recorded.
    pub fn forget(&self, root: &AccountId, cycle: CycleId) {
        let first = FoldTask { root: root.clone(), cycle, run: None };
        let mut tasks = self.tasks.lock();
        let of_cycle =
            tasks.range(first..).map(|(task, _)| task).take_while(|task| (&task.root, task.cycle) == (root, cycle));
        for task in of_cycle.cloned().collect::<Vec<_>>() {
            tasks.remove(&task);
        }
    }

    /// Whether all of `agreed` is on this disk, and no fold of it was begun since the start: then this replica, or the
    /// one that it got its bills from, has folded it before. That its state is the others' is checked beside that.
    pub async fn are_recorded(&self, agreed: &[BilledRoot]) -> bool {
        let is_begun = {
            let tasks = self.tasks.lock();
            let task = |own: &BilledRoot| FoldTask { root: own.root.clone(), cycle: own.cycle, run: own.run };
            agreed.iter().any(|own| tasks.contains_key(&task(own)))
        };
        if is_begun {
            return false;
        }
        let is_in_page =
            |billed: &&BilledRoot| billed.run.is_none() && billed.archive.is_none() && billed.failure.is_none();
        let ids = agreed.iter().filter(|billed| !is_in_page(billed)).flat_map(|billed| {
            let hashes = billed.bills.iter().map(|bill| bill.body_hash).chain(billed.archive);
            hashes.map(|hash| ContentId { cycle: billed.cycle, slot: slot_of(billed.root.as_str()), hash })
        });
        let ids: Vec<ContentId> = ids.collect();
        // What left nothing on the disk cannot be found there.
        if ids.is_empty() {
            return agreed.iter().all(|billed| is_in_page(&billed));
        }
        contents::are_here(&self.resources, ids).await
    }

    /// How long the shard has been waiting for bills that its log records.
    pub fn hold_up_for(&self) -> Option<Duration> {
        self.holds_up.lock().map(|since| since.elapsed())
    }

    /// Waits for this replica's own folds and compares them with what is about to be recorded.
    ///
    /// # Errors
    /// One differs, or has no result: this replica must stop.
    pub async fn compare(&self, view: &Arc<View>, agreed: &[BilledRoot]) -> Result<(), Doubt> {
        self.holding_up(self.compare_all(view, agreed)).await
    }

    /// Notes that the shard waits for a comparison while that lasts.
    pub async fn holding_up<T>(&self, comparison: impl Future<Output = T>) -> T {
        *self.holds_up.lock() = Some(Instant::now());
        let compared = comparison.await;
        *self.holds_up.lock() = None;
        compared
    }

    async fn compare_all(&self, view: &Arc<View>, agreed: &[BilledRoot]) -> Result<(), Doubt> {
        // A failure issues nothing, and its cause may have healed by the time that the log is applied again.
        let agreed: Vec<&BilledRoot> = agreed.iter().filter(|own| own.failure.is_none()).collect();
        self.begin(view, agreed.iter().map(|own| (&own.root, own.cycle)));
        for agreed in agreed {
            let task = due_task(view, &agreed.root, agreed.cycle).filter(|task| task.run == agreed.run);
            // Others were recorded before, or the machine refuses them.
            let Some(task) = task else { continue };
            let waiting = self.tasks.lock().get(&task).cloned();
            let mut waiting = waiting.ok_or_else(|| Doubt::Failed("the bill computation was discarded".to_owned()))?;
            let own = waiting.wait_for(Option::is_some).await.ok().and_then(|result| result.clone());
            let own = own
                .unwrap_or_else(|| Err("the bill computation ended without a result".to_owned()))
                .map_err(Doubt::Failed)?;
            if (own.digest != digest(agreed) || own.billed.bodies != agreed.bodies) && !own.lacks_input {
                return Err(Doubt::Differs(format!(
                    "the bills of customer {} for cycle {} differ between replicas: the majority agreed on hash {}, \
                     but this node computed hash {}",
                    agreed.root,
                    agreed.cycle,
                    hex(&digest(agreed)),
                    hex(&own.digest)
                )));
            }
        }
        Ok(())
    }

    /// `size` is of the whole job: series and accounts.
    fn spawn(&self, view: &Arc<View>, job: Job, size: usize) {
        let slots: Vec<_> = job.iter().map(|(task, _)| slot_of(task.root.as_str())).collect();
        let (folds, view) = (self.clone(), Arc::new(view.only(&slots)));
        task::spawn(async move {
            // Turns are never closed.
            let turns = &folds.resources.fold_turns;
            let _turn = if job.len() >= BATCH_MIN { &turns.batches } else { turns.of(size) }.acquire().await;
            folds.work(&view, job).await;
        });
    }

    fn end(&self, task: FoldTask, done: &watch::Sender<Option<FoldResult>>, result: FoldResult) {
        done.send_replace(Some(result));
        self.ended.lock().push(task.root);
        self.wake.notify_one();
    }

    /// Gives a task up whose input no node has any more, so that the hierarchy's other months go on.
    async fn fail_if_lost(&self, task: &FoldTask, missing: &FoldUnavailable) -> Option<FoldOutcome> {
        let FoldUnavailable::Content(id) = missing else { return None };
        contents::read_unless_lost(&self.resources, *id).await.ok()?.is_none().then(|| {
            let why = format!(
                "the customer's earlier bills or counters are lost on every node; restore bills/{}.packs",
                id.cycle
            );
            FoldOutcome { lacks_input: true, ..failed(task, why) }
        })
    }

    /// Folds what it can, fetches what is missing for the rest, and goes on until all have a result.
    async fn work(&self, view: &Arc<View>, mut job: Job) {
        while !job.is_empty() && !self.resources.stopping.is_cancelled() {
            let tasks: Vec<FoldTask> = job.iter().map(|(task, _)| task.clone()).collect();
            self.resources.disks.room_for_bills(&format!("the bills of {} hierarchies", tasks.len())).await;
            let (resources, view) = (self.resources.clone(), view.clone());
            let folded =
                workers::run(self.resources.workers.as_ref(), move || fold_all(&resources, &view, &tasks)).await;
            let results = match folded {
                Ok(Ok(results)) => results,
                Ok(Err(error)) => {
                    tracing::error!(shard = %self.shard, %error, "could not store bills; retrying");
                    tokio::time::sleep(RETRY).await;
                    continue;
                }
                // The node stops, or the job's panic is in the log.
                Err(lost) => {
                    return job.into_iter().for_each(|(task, done)| self.end(task, &done, Err(lost.to_string())));
                }
            };

            let mut waiting = Job::new();
            let mut is_helped = false;
            for ((task, done), result) in job.into_iter().zip(results) {
                match result {
                    Ok(folded) => self.end(task, &done, Ok(folded)),
                    Err(FoldUnavailable::Refused(refusal)) => {
                        let (root, cycle) = (&task.root, task.cycle);
                        tracing::error!(
                            shard = %self.shard, %root, %cycle, %refusal,
                            "cannot compute the bills of a billing cycle"
                        );
                        self.end(task, &done, Err(refusal.to_string()));
                    }
                    Err(missing) => {
                        if let Some(outcome) = self.fail_if_lost(&task, &missing).await {
                            self.end(task, &done, Ok(Arc::new(outcome)));
                            continue;
                        }
                        match billing::supply(&self.resources, missing).await {
                            Ok(()) => is_helped = true,
                            Err(refusal) => {
                                tracing::warn!(
                                    shard = %self.shard, root = %task.root, cycle = %task.cycle, %refusal,
                                    "bills are delayed"
                                );
                            }
                        }
                        waiting.push((task, done));
                    }
                }
            }
            job = waiting;
            if !job.is_empty() && !is_helped {
                tokio::time::sleep(RETRY).await;
            }
        }
    }
}

/// The task of a cycle that is to be billed in a view; `None` where it is not.
fn due_task(view: &View, root: &AccountId, cycle: CycleId) -> Option<FoldTask> {
    let cycles = view.cycles(root).ok()?;
    let run = cycles.run.as_ref().filter(|run| run.cycle == cycle).map(|run| run.index);
    let is_due = cycles.closing() == Some(cycle) || run.is_some();
    is_due.then(|| FoldTask { root: root.clone(), cycle, run })
}

/// Folds tasks in their order, and stores what they came to with one flush. Blocks.
///
/// # Errors
/// The disk's: nothing of it may be told to anybody.
fn fold_all(
    resources: &Resources,
    view: &View,
    tasks: &[FoldTask],
) -> io::Result<Vec<Result<Arc<FoldOutcome>, FoldUnavailable>>> {
    let mut results = Vec::with_capacity(tasks.len());
    let (mut contents, mut bytes, mut is_stored) = (Vec::new(), 0, false);
    let mut rater = if tasks.len() > 1 { resources.raters.take() } else { BatchRater::default() };
    for task in tasks {
        let from = contents.len();
        results.push(fold((resources, &mut rater), view, task, &mut contents));
        is_stored |= !contents.is_empty();
        bytes += contents[from..].iter().map(|(_, content): &(ContentId, Bytes)| content.len()).sum::<usize>();
        if bytes >= PUT_BYTES {
            resources.bills.put(std::mem::take(&mut contents))?;
            bytes = 0;
        }
    }
    // The buffers of a large customer, which is a job by itself, are not worth keeping.
    if tasks.len() > 1 {
        resources.raters.put_back(rater);
    }
    if is_stored {
        resources.bills.put(contents)?;
        resources.bills.flush()?;
    }
    Ok(results)
}

/// Folds one task; its bodies and its counters go to `contents`.
fn fold(
    (resources, rater): (&Resources, &mut BatchRater),
    view: &View,
    task: &FoldTask,
    contents: &mut Vec<(ContentId, Bytes)>,
) -> Result<Arc<FoldOutcome>, FoldUnavailable> {
    let (root, cycle, from) = (&task.root, task.cycle, contents.len());
    let mut keep = |bytes: Vec<u8>, hash: Hash| {
        contents.push((ContentId { cycle, slot: slot_of(root.as_str()), hash }, bytes.into()));
        hash
    };
    let cause = view.run_of(root, cycle).map(|run| run.cause);
    // What bodies are made of is let go before they are written: of a large customer each is gigabytes.
    let mut is_small_close = cause.is_none() && supports(view.machine, Feature::OneClose);
    let (bodies, unpriced, claimed): (Vec<BillBody>, _, _) = if matches!(cause, Some(Cause::Refund(_))) {
        match billing::refunded(resources, view, root, cycle)? {
            Ok(note) => (Vec::from_iter(note), None, None),
            Err(why) => return Ok(Arc::new(failed(task, why.to_string()))),
        }
    } else {
        let mut source = billing::gather(
            (resources, &rater.sharing(resources.catalogues.as_ref())),
            view,
            root,
            cycle,
            FoldScope::Due,
        )?;
        is_small_close &= source.fold.counters.iter().map(|counter| 1 + counter.observations.len()).sum::<usize>()
            <= ROW_COUNTERS_MAX;
        match computed(|| rater.documents(&source.fold, source.cause.as_ref(), (&source.earlier, &source.voided))) {
            Ok(own) => (own.bodies, own.unpriced, source.fold.run.take()),
            Err(why) => {
                // A panic may have left its buffers half written.
                *rater = BatchRater::default();
                tracing::error!(%root, %cycle, why, "bills cannot be computed");
                return Ok(Arc::new(failed(task, why)));
            }
        }
    };

    let (run, postings, sales) = (task.run, postings(&bodies), billing::sales(resources, view, &bodies)?);
    let numbers_zero_bills = supports(view.machine, Feature::TaxedZeroBills);
    let taxed_at_zero = (0..).zip(&bodies).filter(|(_, body)| numbers_zero_bills && body.is_taxed_at_zero());
    let taxed_at_zero = taxed_at_zero.map(|(position, _)| position).collect();
    let payables = bodies.iter().map(|body| body.payable).collect();
    let (mut bills, mut encoded) = (Vec::with_capacity(bodies.len()), Vec::with_capacity(bodies.len()));
    let mut add = |body: &BillBody, bytes: Vec<u8>| {
        bills.push(BillHash {
            payer: body.payer.clone(),
            currency: body.currency,
            body_hash: codec::body_hash(&bytes),
        });
        encoded.push(bytes);
    };
    if is_small_close {
        bodies.iter().for_each(|body| add(body, rater.encoder.encode(body).to_vec()));
        rater.recycle(bodies);
    } else {
        bodies.into_iter().for_each(|body| add(&body, codec::encode(&body)));
    }
    let is_in_page = is_small_close && encoded.iter().map(Vec::len).sum::<usize>() <= ROW_BODY_BYTES_MAX;
    if !is_in_page {
        encoded.drain(..).zip(&bills).for_each(|(bytes, bill)| _ = keep(bytes, bill.body_hash));
    }
    let archive = match claimed {
        _ if is_in_page || cause.is_some_and(|cause| !cause.rates_cycle()) => None,
        Some((_, archive)) => Some(archive),
        None => Some(view.archive(root, cycle).map_err(FoldUnavailable::Refused)?),
    };
    let archive = archive.map(|archive| {
        let hash = *blake3::hash(&archive).as_bytes();
        keep(archive, hash)
    });
    let billed = BilledRoot {
        root: root.clone(),
        cycle,
        bills,
        payables,
        sales,
        postings,
        run,
        archive,
        unpriced,
        taxed_at_zero,
        bodies: encoded,
        failure: None,
    };
    if let Err(why) = check_size(&billed) {
        contents.truncate(from);
        tracing::error!(%root, %cycle, why, "bills cannot be computed");
        return Ok(Arc::new(failed(task, why)));
    }
    Ok(Arc::new(FoldOutcome { digest: digest(&billed), billed, lacks_input: false }))
}

/// Refuses bills that the log would not take, so that they are withdrawn with a reason and not proposed for ever.
fn check_size(billed: &BilledRoot) -> Result<(), String> {
    let (bills, postings) = (billed.bills.len(), billed.postings.len());
    let command = || Command::Billed { slot: slot_of(billed.root.as_str()), roots: vec![billed.clone()] };
    let bytes =
        if bills + postings + billed.sales.len() < ROWS_UNMEASURED { 0 } else { encode_command(&command()).len() };
    if bytes > BILLED_BYTES_MAX {
        return Err(format!(
            "the result of the customer's {bills} bills is too large to store ({bytes} bytes, limit \
             {BILLED_BYTES_MAX}), because they update {postings} running totals for annual prices and prepaid fees; \
             reduce the number of annual prices and prepaid fees"
        ));
    }
    Ok(())
}

/// A panic in one fold is a failure of that one alone.
fn computed<T>(compute: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    let panicked = |_| Err("an internal error stopped the bill computation; a newer version may fix it".to_owned());
    catch_unwind(AssertUnwindSafe(compute)).unwrap_or_else(panicked)
}

/// That a task has no bills, which a majority agrees on like on bills.
fn failed(task: &FoldTask, why: String) -> FoldOutcome {
    let (bills, payables, sales, postings) = Default::default();
    let (root, cycle, run) = (task.root.clone(), task.cycle, task.run);
    let billed = BilledRoot {
        root,
        cycle,
        bills,
        payables,
        sales,
        postings,
        run,
        archive: None,
        unpriced: None,
        taxed_at_zero: Vec::new(),
        bodies: Vec::new(),
        failure: Some(why),
    };
    FoldOutcome { digest: digest(&billed), billed, lacks_input: false }
}

/// One hash over all that a fold came to.
fn digest(billed: &BilledRoot) -> Hash {
    let mut bytes = Vec::with_capacity(256);
    bytes.bytes(billed.root.as_str().as_bytes());
    bytes.number(billed.cycle.ordinal());
    bytes.number(billed.bills.len() as u64);
    for bill in &billed.bills {
        bytes.bytes(bill.payer.as_str().as_bytes());
        bytes.bytes(bill.currency.as_str().as_bytes());
        bytes.bytes(&bill.body_hash);
    }
    bytes.number(billed.postings.len() as u64);
    for posting in &billed.postings {
        bytes.bytes(posting.balance.to_string().as_bytes());
        bytes.signed(posting.amount.0);
    }
    bytes.signed(billed.run.map_or(-1, i128::from));
    bytes.bytes(hash_bytes(&billed.archive));
    for (at, sale) in &billed.sales {
        bytes.number(*at);
        bytes.signed(sale.amount.0);
    }
    // Another version of the program may say it in other words.
    bytes.number(billed.failure.is_some());
    *blake3::hash(&bytes).as_bytes()
}

#[cfg(test)]
mod tests {
    use reckoner_core::base::money::Money;
    use reckoner_rating::invoicing::cycle::Posting;

    use super::*;

    #[test]
    fn bills_that_fit_no_entry_are_refused_with_their_size() {
        let billed = |payers: usize| {
            let name = |payer| format!("pool_units/storage/2024-09-01..2025-09-01/payer-{payer}");
            let posting = |payer| Posting { balance: name(payer).parse().unwrap(), amount: Money::ONE };
            let task = FoldTask { root: "acme".parse().unwrap(), cycle: "2024-09".parse().unwrap(), run: None };
            BilledRoot { postings: (0..payers).map(posting).collect(), ..failed(&task, String::new()).billed }
        };
        assert_eq!(check_size(&billed(50_000)), Ok(()));
        assert!(check_size(&billed(120_000)).unwrap_err().contains("120000 running totals"));
    }
}

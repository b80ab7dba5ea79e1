//! Workers: folds, stores and checks of documents, off the actors and off the runtime's threads. The twin runs a job in
//! place, so that a simulation has one thread. Threads and blocking tasks of this crate begin here and nowhere else.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::time::Duration;

use mimalloc::sys::mi_option_page_max_reclaim;
use reckoner_raft::machine::{InPlaceWorkers, Workers};
use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

/// Processors that this process may use.
pub fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Tasks that a busy thread of the runtime polls before it looks at sockets and timers. Some take milliseconds, so with
/// tokio's 61 a batch could lie unread for a tenth of a second.
const POLLS_BETWEEN_EVENTS: u32 = 7;

/// The runtime that a node should run on. This also configures the allocator for its threads.
///
/// # Errors
/// The system gives no threads or no files.
pub fn runtime() -> std::io::Result<Runtime> {
    share_pages_between_threads();
    Builder::new_multi_thread().enable_all().event_interval(POLLS_BETWEEN_EVENTS).build()
}

/// Limits the partly used pages that a thread takes back for itself, unless `MIMALLOC_PAGE_MAX_RECLAIM` is set.
/// A shard moves between threads, and no other thread can reuse the free space in the pages of one that has gone idle.
fn share_pages_between_threads() {
    const PAGES_PER_SIZE_MAX: std::ffi::c_long = 4;
    if std::env::var_os("MIMALLOC_PAGE_MAX_RECLAIM").is_none() {
        mimalloc::option_set(mi_option_page_max_reclaim, PAGES_PER_SIZE_MAX);
    }
}

/// How much less of a busy processor a worker gets than the threads that serve usage: about a tenth.
#[cfg(target_os = "linux")]
const NICENESS: i32 = 10;

/// Threads of their own, a few at a time, which give way to those of the runtime. More jobs at once would only cost
/// memory: each holds a view of a shard.
pub struct ThreadWorkers {
    /// Only its blocking threads are used. Present until dropped.
    pool: Option<Runtime>,
}

impl ThreadWorkers {
    /// `parallel` jobs at a time, at least one.
    pub fn new(parallel: usize) -> Self {
        let mut builder = Builder::new_current_thread();
        builder.max_blocking_threads(parallel.max(1)).thread_name("worker").on_thread_start(give_way);
        Self { pool: Some(builder.build().expect("a runtime without drivers asks nothing of the system")) }
    }

    /// More jobs at a time than folds may be under way, so that readers never wait for bills.
    pub fn for_this_machine() -> Self {
        Self::new(2 * processors() + LARGE_CLASSES + 2)
    }
}

impl Workers for ThreadWorkers {
    fn run(&self, job: Box<dyn FnOnce() + Send>) {
        // Tasks that a job starts belong to the caller's runtime.
        let caller = Handle::current();
        self.pool.as_ref().expect("it is there until it is dropped").spawn_blocking(move || {
            let _entered = caller.enter();
            job();
        });
    }
}

impl Drop for ThreadWorkers {
    fn drop(&mut self) {
        // The last holder may be a task or a job, and neither may wait.
        self.pool.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

/// Lowers the priority of this thread. Other systems have one for the whole process.
fn give_way() {
    #[cfg(target_os = "linux")]
    if let Ok(own) = rustix::process::getpriority_process(Some(rustix::process::getpid())) {
        // A system that refuses only makes usage wait longer.
        let _ = rustix::process::setpriority_process(None, own + NICENESS);
    }
}

/// Runs long work that also blocks on a thread and a runtime of its own.
pub fn on_own_thread(name: &str, work: impl AsyncFnOnce() + Send + 'static) -> std::io::Result<()> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    std::thread::Builder::new().name(name.to_owned()).spawn(move || runtime.block_on(work())).map(drop)
}

/// Does work of some milliseconds here and now. Another thread serves this thread's tasks meanwhile.
pub fn in_place<T>(work: impl FnOnce() -> T) -> T {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::MultiThread => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// Series and accounts of a small fold, about: some tenths of a second of a processor.
pub const SMALL_FOLD_MAX: usize = 50_000;

/// Classes of large folds, each for those up to eight times as large as the class before.
const LARGE_CLASSES: usize = 3;

/// Turns of a node's folds, which hold processors and views of shards: many small ones, and beside them one of each
/// class of large ones, so that no customer waits for one that is much larger.
pub struct FoldTurns {
    small: Semaphore,
    large: [Semaphore; LARGE_CLASSES],
    /// Batches of many customers wait among themselves, so that a bill run holds up no single bill.
    pub batches: Semaphore,
}

impl Default for FoldTurns {
    fn default() -> Self {
        let (small, batches) = (Semaphore::new(processors()), Semaphore::new(processors()));
        Self { small, large: std::array::from_fn(|_| Semaphore::new(1)), batches }
    }
}

impl FoldTurns {
    /// The turns for a fold of that many series and accounts.
    pub fn of(&self, size: usize) -> &Semaphore {
        if size <= SMALL_FOLD_MAX {
            return &self.small;
        }
        let class = (size / SMALL_FOLD_MAX).ilog(8) as usize;
        &self.large[class.min(LARGE_CLASSES - 1)]
    }
}

/// How long an entry keeps its turn. One whose shard has no majority must not hold up the bills of others.
const ENTRY_TURN_MAX: Duration = Duration::from_millis(50);

/// Turns of the long entries of bill runs. Every shard has some at a month's end, and each is applied by a thread that
/// does not give way. All at once they would share the processors, and usage would wait behind each for as long as all
/// take together.
pub struct EntryTurns(Semaphore);

impl Default for EntryTurns {
    fn default() -> Self {
        Self(Semaphore::new(processors().div_ceil(2)))
    }
}

impl EntryTurns {
    /// Begins a proposal in its turn, and waits for its end.
    pub async fn take<T>(&self, proposal: impl Future<Output = T>) -> T {
        let (turn, mut proposal) = (self.0.acquire().await, pin!(proposal));
        let in_turn = timeout(ENTRY_TURN_MAX, &mut proposal).await;
        drop(turn);
        match in_turn {
            Ok(outcome) => outcome,
            Err(_) => proposal.await,
        }
    }
}

/// A job that reads at most this many prices, clauses, counters and lines is too short to delay usage.
const SHORT_JOB_MAX: usize = 200;

/// The workers for a job of some `size`. A short one runs on the caller's thread, and must not use the disk.
pub fn for_size(workers: &dyn Workers, size: usize) -> &dyn Workers {
    if size <= SHORT_JOB_MAX { &InPlaceWorkers } else { workers }
}

/// Why a job has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JobLost {
    /// It panicked, which is an error of the program; these are its last words.
    #[error("an internal error aborted the task: {0}")]
    Panicked(String),
    #[error("the node is stopping")]
    Stopped,
}

/// Runs `job` on `workers` and hands back its result. A panic ends the job and nothing else.
pub async fn run<T: Send + 'static>(
    workers: &dyn Workers,
    job: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JobLost> {
    let (give, take) = oneshot::channel();
    workers.run(Box::new(move || {
        // Whoever asked may have gone while the job waited, or goes while it runs.
        if give.is_closed() {
            return;
        }
        let _ = give.send(catch_unwind(AssertUnwindSafe(job)).map_err(|panic| {
            let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
            JobLost::Panicked(text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_default())
        }));
    }));
    take.await.unwrap_or_else(|_| Err(JobLost::Stopped))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_fold_waits_for_one_that_is_much_larger() {
        let turns = FoldTurns::default();
        let _largest = turns.of(5_000_000).try_acquire().unwrap();
        assert!(turns.of(4_000_000).try_acquire().is_err(), "two of one class have one after the other their turn");
        let _medium = turns.of(500_000).try_acquire().unwrap();
        let _large = turns.of(SMALL_FOLD_MAX + 1).try_acquire().unwrap();
        assert!(turns.of(SMALL_FOLD_MAX).try_acquire().is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn entries_take_turns_and_one_that_hangs_loses_its_turn() {
        let (turns, begun) = (EntryTurns(Semaphore::new(1)), tokio::time::Instant::now());
        let entry = |milliseconds| {
            turns.take(async move {
                tokio::time::sleep(Duration::from_millis(milliseconds)).await;
                begun.elapsed().as_millis()
            })
        };
        let ends = futures::future::join_all([10, 20, 5_000, 10].map(entry)).await;
        assert_eq!(ends, [10, 10 + 20, 30 + 5_000, 30 + 50 + 10]);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_go_on_beside_work_in_place() {
        let (give, take) = std::sync::mpsc::channel();
        let work = tokio::spawn(async move {
            tokio::spawn(async move { give.send(()) });
            in_place(|| take.recv_timeout(std::time::Duration::from_secs(20)))
        });
        assert_eq!(work.await.unwrap(), Ok(()));
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn workers_give_way() {
        let niceness = || rustix::process::getpriority_process(None).unwrap();
        assert_eq!(run(&ThreadWorkers::new(1), niceness).await, Ok((niceness() + NICENESS).min(19)));
    }

    #[tokio::test]
    async fn results_come_back_and_a_panic_is_an_error() {
        let threads = ThreadWorkers::new(1);
        assert_eq!(run(&threads, || 6 * 7).await, Ok(42));
        let lost = JobLost::Panicked("on purpose".to_owned());
        assert_eq!(run(&threads, || panic!("on purpose")).await, Err::<(), _>(lost.clone()));
        assert_eq!(run(&threads, || 1).await, Ok(1), "a panic gives its place back");
        assert_eq!(run(&InPlaceWorkers, || 2).await, Ok(2));
        assert_eq!(run(&InPlaceWorkers, || panic!("on {}", "purpose")).await, Err::<(), _>(lost));
    }
}

//! Small reads of each store, again and again, so that a disk that fails or hangs is noticed before somebody needs it.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use reckoner_raft::machine::{Workers, on_worker};
use reckoner_sdk::task;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Between two reads of a store.
const INTERVAL: Duration = Duration::from_secs(1);

/// A read of a few bytes that takes longer means a disk that hangs.
const PATIENCE: Duration = Duration::from_secs(1);

/// A small read of one store; it may block.
pub type SmallRead = Arc<dyn Fn() -> io::Result<()> + Send + Sync>;

/// The stores of a node, and how they last answered.
pub struct Probes(Vec<Probe>);

struct Probe {
    /// As in "the store of bills".
    name: &'static str,
    read: SmallRead,
    answer: Mutex<Answer>,
}

/// The last word of a store.
#[derive(Default)]
struct Answer {
    /// Since when a read is under way.
    asked: Option<Instant>,
    /// Why the last one failed, if it did.
    failure: Option<String>,
}

impl Probes {
    pub fn new(stores: Vec<(&'static str, SmallRead)>) -> Arc<Probes> {
        let probe = |(name, read)| Probe { name, read, answer: Mutex::default() };
        Arc::new(Probes(stores.into_iter().map(probe).collect()))
    }

    /// Reads every store until `end`, each beside the others: one that hangs holds up none.
    pub fn watch(self: &Arc<Self>, workers: &Arc<dyn Workers>, end: &CancellationToken) {
        for at in 0..self.0.len() {
            let (probes, workers, end) = (self.clone(), workers.clone(), end.clone());
            task::spawn(async move {
                while !end.is_cancelled() {
                    probes.0[at].ask(workers.as_ref()).await;
                    // Either way it is time to look again, or over.
                    let _ = tokio::time::timeout(INTERVAL, end.cancelled()).await;
                }
            });
        }
    }

    /// Stores that fail, or have not answered in time, as the beginnings of sentences.
    pub fn errors(&self) -> Vec<String> {
        self.0.iter().filter_map(Probe::fault).collect()
    }
}

impl Probe {
    async fn ask(&self, workers: &dyn Workers) {
        self.answer.lock().asked = Some(Instant::now());
        let read = self.read.clone();
        let failure = on_worker(workers, move || read()).await.err().map(|error| error.to_string());
        *self.answer.lock() = Answer { asked: None, failure };
    }

    fn fault(&self) -> Option<String> {
        let answer = self.answer.lock();
        let late = answer.asked.map(|asked| asked.elapsed()).filter(|late| *late > PATIENCE);
        match (late, &answer.failure) {
            (Some(late), _) => Some(format!("{} has not responded to a test read for {} s", self.name, late.as_secs())),
            (None, Some(failure)) => Some(format!("{} cannot be read ({failure})", self.name)),
            (None, None) => None,
        }
    }
}

/// Reads a byte of the first file in a folder, or in one of its folders; a folder may be empty.
pub fn read_folder(folder: &Path) -> io::Result<()> {
    first_byte(folder).map(|_| ())
}

fn first_byte(folder: &Path) -> io::Result<bool> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let found = match entry.file_type()?.is_dir() {
            true => first_byte(&entry.path()),
            false => File::open(entry.path()).and_then(|mut file| file.read(&mut [0])).map(|_| true),
        };
        match found {
            Ok(true) => return Ok(true),
            Ok(false) => (),
            // Files come and go while a store works.
            Err(error) if error.kind() == io::ErrorKind::NotFound => (),
            Err(error) => return Err(error),
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use reckoner_raft::machine::BlockingWorkers;

    use super::*;

    /// Waits for reads on other threads, without advancing the paused clock.
    async fn wait_until(is_done: impl Fn() -> bool) {
        let begun = std::time::Instant::now();
        while !is_done() {
            assert!(begun.elapsed() < Duration::from_secs(60), "a read hangs");
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_store_that_fails_or_hangs_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let (log, bills) = (folder.path().join("log"), folder.path().join("bills"));
        fs::create_dir_all(log.join("inner")).unwrap();
        let (go, hang) = mpsc::channel::<()>();
        let hang = Mutex::new(hang);
        let probes = Probes::new(vec![
            ("the log", Arc::new(move || read_folder(&log))),
            ("the bill store", Arc::new(move || read_folder(&bills))),
            ("the document store", Arc::new(move || drop_error(hang.lock().recv()))),
        ]);
        assert_eq!(probes.errors(), Vec::<String>::new());

        let (end, workers) = (CancellationToken::new(), Arc::new(BlockingWorkers) as Arc<dyn Workers>);
        probes.watch(&workers, &end);
        let is_reading = |at: usize| probes.0[at].answer.lock().asked.is_some();
        wait_until(|| !probes.errors().is_empty() && !is_reading(0) && is_reading(2)).await;
        tokio::time::advance(PATIENCE + Duration::from_millis(200)).await;
        let errors = probes.errors();
        assert!(errors[0].starts_with("the bill store cannot be read (No such file"), "{errors:?}");
        assert_eq!(errors[1..], ["the document store has not responded to a test read for 1 s"]);

        fs::create_dir(folder.path().join("bills")).unwrap();
        go.send(()).unwrap();
        wait_until(|| !(0..3).any(is_reading)).await;
        tokio::time::advance(INTERVAL + Duration::from_millis(200)).await;
        wait_until(|| probes.errors().is_empty()).await;
        end.cancel();
        drop(go);
    }

    /// A channel without a sender is no fault of a store.
    fn drop_error(received: Result<(), mpsc::RecvError>) -> io::Result<()> {
        let _ = received;
        Ok(())
    }
}

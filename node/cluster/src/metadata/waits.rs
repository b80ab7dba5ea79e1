//! Who waits for what, kept on the meta group's leader: the steps of jobs, and jobs for their turn between slot moves
//! and backups.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// A backup that stops renewing its pause holds up jobs for no longer than this.
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// What steps wait for, by job, for whoever asks how far a job is. Known on the leader only.
#[derive(Default)]
pub struct Waits(Mutex<BTreeMap<String, String>>);

impl Waits {
    /// What the next step of a job waits for.
    pub fn of(&self, job: &str) -> Option<String> {
        self.0.lock().get(job).cloned()
    }

    /// Notes what a job waits for, or that it waits no more.
    pub fn set(&self, job: &str, what: Option<String>) {
        match what {
            Some(what) => drop(self.0.lock().insert(job.to_owned(), what)),
            None => drop(self.0.lock().remove(job)),
        }
    }
}

/// Jobs that wait until no slot is on its way; no move begins meanwhile.
#[derive(Default)]
pub struct Turns {
    jobs: AtomicUsize,
    /// Until this time, a backup keeps jobs and moves from starting.
    paused_until: watch::Sender<Option<Instant>>,
}

/// One of them, until it is dropped.
pub struct Turn<'a>(&'a Turns);

impl Turns {
    /// Waits in line.
    pub fn wait(&self) -> Turn<'_> {
        self.jobs.fetch_add(1, Ordering::SeqCst);
        Turn(self)
    }

    /// Whether somebody does.
    pub fn is_awaited(&self) -> bool {
        self.jobs.load(Ordering::SeqCst) > 0
    }

    /// Waits in line once no backup pauses jobs.
    pub async fn wait_after_pause(&self) -> Turn<'_> {
        let mut changes = self.paused_until.subscribe();
        loop {
            // The turn is taken before the check, so either this job sees the pause or the backup sees this job.
            let turn = self.wait();
            let until = *changes.borrow_and_update();
            let Some(until) = until.filter(|until| Instant::now() < *until) else { return turn };
            drop(turn);
            // The pause has changed or expired.
            let _ = timeout_at(until, changes.changed()).await;
        }
    }

    pub fn pause(&self) {
        self.paused_until.send_replace(Some(Instant::now() + PAUSE_MAX));
    }

    pub fn end_pause(&self) {
        self.paused_until.send_replace(None);
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.paused_until.borrow().is_some_and(|until| Instant::now() < until)
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.0.jobs.fetch_sub(1, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_job_waits_until_the_pause_ends_or_expires() {
        let (turns, start) = (Turns::default(), Instant::now());
        turns.pause();
        let backup = async {
            sleep(Duration::from_secs(8)).await;
            turns.pause();
            sleep(Duration::from_secs(8)).await;
            assert!(!turns.is_awaited(), "the backup does not wait for the jobs that wait for it");
            turns.end_pause();
        };
        drop(tokio::join!(turns.wait_after_pause(), backup));
        assert_eq!(start.elapsed().as_secs(), 16);

        turns.pause();
        let _turn = turns.wait_after_pause().await;
        assert_eq!((start.elapsed().as_secs(), turns.is_awaited(), turns.is_paused()), (26, true, false));
    }
}

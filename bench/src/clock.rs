//! Lets a scenario move its node's clock forward, through a file beside the node's data.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use reckoner_core::base::time::Timestamp;
use reckoner_runtime::clock::{Clock, SystemClock};

/// How often a node reads the file.
const INTERVAL: Duration = Duration::from_millis(100);

/// The system's clock plus the nanoseconds in the file.
pub struct ForwardClock(AtomicI64);

impl ForwardClock {
    /// Sets the time of the node in `folder`. The first call must come before its start.
    pub async fn set(folder: &Path, now: Timestamp) -> std::io::Result<()> {
        std::fs::write(folder.with_extension("clock"), (now.0 - SystemClock.now().0).to_string())?;
        tokio::time::sleep(2 * INTERVAL).await;
        Ok(())
    }

    /// `None` if the scenario does not set the time.
    pub fn of_folder(folder: &Path) -> Option<Arc<dyn Clock>> {
        let file = folder.with_extension("clock");
        let read = move || std::fs::read_to_string(&file).ok()?.parse::<i64>().ok();
        let clock = Arc::new(ForwardClock(read()?.into()));
        let shared = clock.clone();
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(INTERVAL).await;
                shared.0.fetch_max(read().unwrap_or(i64::MIN), Ordering::Relaxed);
            }
        });
        Some(clock)
    }
}

impl Clock for ForwardClock {
    fn now(&self) -> Timestamp {
        Timestamp(SystemClock.now().0 + self.0.load(Ordering::Relaxed))
    }
}

//! The clock of a node that was started for testing: the system's time plus an offset, which the data directory keeps.
//! The background loops tell it when they are idle, so that an advance can wait for the work that fell due.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;
use reckoner_core::base::id::ShardId;
use reckoner_core::base::time::Timestamp;
use reckoner_raft::store::files;

use crate::clock::{Clock, SystemClock};
use crate::config::{BadSetting, Config};

/// Holds the offset in nanoseconds. Only a data directory that is still empty can get this file.
const FILE: &str = "test-clock";

/// The background loops that act when time passes. Each shard has both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TimedLoop {
    Billing,
    Collection,
}

pub struct TestClock {
    folder: PathBuf,
    offset: AtomicI64,
    activity: Mutex<Activity>,
    /// Held by the call that is advancing the clock.
    pub advancing: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct Activity {
    round: u64,
    /// The loops that found nothing to do in a check that began in this round.
    idle: BTreeSet<(ShardId, TimedLoop)>,
    /// How many checks have found work.
    busy_checks: u64,
}

impl Clock for TestClock {
    fn now(&self) -> Timestamp {
        Timestamp(SystemClock.now().0.saturating_add(self.offset.load(Ordering::SeqCst)))
    }
}

impl TestClock {
    /// Opens the clock of a locked data directory, if the settings ask for one. `is_new` says that no node has used the
    /// directory yet.
    pub fn open(config: &Config, is_new: bool) -> Result<Option<TestClock>, BadSetting> {
        let (folder, path) = (config.data_dir.clone(), config.data_dir.join(FILE));
        let bad = |message: String| BadSetting { setting: "--test-clock", message };
        let stored = match std::fs::read_to_string(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            read => {
                let offset = read.ok().and_then(|text| text.trim().parse::<i64>().ok());
                Some(offset.ok_or_else(|| bad(format!("{} is damaged; use a new --data-dir", path.display())))?)
            }
        };
        let offset = match (start_of(config)?, stored) {
            (None, None) => return Ok(None),
            (Some(_), Some(offset)) => offset,
            (Some(start), None) if is_new => start.0 - SystemClock.now().0,
            (Some(_), None) => {
                return Err(bad(format!(
                    "{} was created without a test clock, so it may hold real bills and can never get one; use a new \
                     --data-dir",
                    folder.display()
                )));
            }
            (None, Some(_)) => {
                return Err(bad(format!(
                    "{} has a test clock; start the node with --test-clock, or use another --data-dir for real bills",
                    folder.display()
                )));
            }
        };
        let (activity, advancing) = Default::default();
        let clock = TestClock { folder, offset: AtomicI64::new(offset), activity, advancing };
        clock.store(offset).map_err(|error| bad(format!("cannot write {}: {error}", path.display())))?;
        Ok(Some(clock))
    }

    /// Moves the clock forward to `to`. The offset is on disk first, so a restart never turns the clock back.
    pub fn jump(&self, to: Timestamp) -> io::Result<()> {
        let offset = self.offset.load(Ordering::SeqCst).max(to.0 - SystemClock.now().0);
        self.store(offset)?;
        self.offset.store(offset, Ordering::SeqCst);
        Ok(())
    }

    fn store(&self, offset: i64) -> io::Result<()> {
        files::replace(&self.folder, FILE, offset.to_string().as_bytes())
    }

    /// A loop reads this before a check, and passes it to [`TestClock::report`] afterwards.
    pub fn round(&self) -> u64 {
        self.activity.lock().round
    }

    pub fn report(&self, round: u64, from: (ShardId, TimedLoop), is_idle: bool) {
        let mut activity = self.activity.lock();
        if !is_idle {
            activity.busy_checks += 1;
        } else if round == activity.round {
            activity.idle.insert(from);
        }
    }

    /// Forgets which loops were idle.
    pub fn begin_round(&self) {
        let mut activity = self.activity.lock();
        activity.round += 1;
        activity.idle.clear();
    }

    pub fn was_idle(&self, shard: ShardId, timed_loop: TimedLoop) -> bool {
        self.activity.lock().idle.contains(&(shard, timed_loop))
    }

    pub fn busy_checks(&self) -> u64 {
        self.activity.lock().busy_checks
    }
}

/// The time at which a new test clock starts, if the settings ask for one.
fn start_of(config: &Config) -> Result<Option<Timestamp>, BadSetting> {
    let Some(start) = config.test_clock.as_deref() else { return Ok(None) };
    let bad = |message: &str| BadSetting { setting: "--test-clock", message: message.to_owned() };
    if !config.join.is_empty() || config.members.len() > 1 {
        return Err(bad("a test node runs alone; remove --join and `members`"));
    }
    if config.stripe_key_file.is_some() {
        return Err(bad("Stripe does not follow the test clock; remove `stripe_key_file` to use the built-in sandbox"));
    }
    match start {
        "now" | "true" => Ok(Some(SystemClock.now())),
        _ => start.parse().map(Some).map_err(|_| bad("expected `now`, a day such as 2026-09-01, or an RFC 3339 time")),
    }
}

//! A node's random numbers.

use std::sync::atomic::{AtomicU32, Ordering};

use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};

/// Random numbers: from the system in service, from a seed in a simulation.
pub struct Draws {
    random: Mutex<SmallRng>,
    last: AtomicU32,
    job_ids: Mutex<SmallRng>,
}

impl Draws {
    pub fn new(seed: Option<u64>) -> Self {
        let source = || Mutex::new(seed.map_or_else(SmallRng::from_os_rng, SmallRng::seed_from_u64));
        Self { random: source(), last: AtomicU32::new(0), job_ids: source() }
    }

    /// An id for a job whose caller gave none.
    pub fn job_id(&self) -> String {
        format!("{:032x}", self.job_ids.lock().random::<u128>())
    }

    /// A generation for series tables: random, so that two leaders of one slot hardly ever draw the same; never 0, and
    /// never twice in a row.
    pub fn generation(&self) -> u32 {
        loop {
            let drawn: u32 = self.random.lock().random();
            if drawn != 0 && self.last.swap(drawn, Ordering::Relaxed) != drawn {
                return drawn;
            }
        }
    }
}

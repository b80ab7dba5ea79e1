//! Token buckets on the runtime's clock, which a simulation drives.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Lets so much pass a second, and saves up one second's worth.
#[derive(Debug)]
pub struct Rate {
    pub per_second: u32,
    /// Until when what has passed is being paid off.
    busy_until: Mutex<Option<Instant>>,
}

impl Rate {
    /// 0 lets everything pass.
    pub fn new(per_second: u32) -> Rate {
        Rate { per_second, busy_until: Mutex::new(None) }
    }

    /// Takes an amount, or says how long to wait. A batch that is larger than a second's worth passes and is paid off
    /// afterwards: it would never pass otherwise.
    pub fn take(&self, amount: u32) -> Result<(), Duration> {
        if self.per_second == 0 {
            return Ok(());
        }
        let (now, mut busy_until) = (Instant::now(), self.busy_until.lock());
        let debt = busy_until.map_or(Duration::ZERO, |until| until.saturating_duration_since(now));
        if let Some(wait) = debt.checked_sub(Duration::from_secs(1)) {
            return Err(wait + Duration::from_millis(1));
        }
        *busy_until = Some(now + debt + Duration::from_secs(amount.into()) / self.per_second);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_rate_holds_for_small_and_large_amounts() {
        let rate = Rate::new(10);
        assert_eq!((0..100).filter(|_| rate.take(1).is_ok()).count(), 10);
        tokio::time::advance(Duration::from_secs(60)).await;
        assert_eq!(rate.take(50), Ok(()));
        assert_eq!(rate.take(1), Err(Duration::from_millis(4_001)), "rest saves up no more than a second");
        tokio::time::advance(Duration::from_millis(4_001)).await;
        assert_eq!(rate.take(1), Ok(()));
    }
}

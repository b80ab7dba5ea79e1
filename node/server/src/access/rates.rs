//! Token buckets on the runtime's clock, which a simulation drives.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Lets so much pass in a period, and saves up one period's worth.
#[derive(Debug)]
pub struct Rate {
    pub most: u32,
    period: Duration,
    /// Until when what has passed is being paid off.
    busy_until: Mutex<Option<Instant>>,
}

impl Rate {
    /// 0 lets everything pass.
    pub fn new(per_second: u32) -> Rate {
        Rate::within(Duration::from_secs(1), per_second)
    }

    pub fn within(period: Duration, most: u32) -> Rate {
        Rate { most, period, busy_until: Mutex::new(None) }
    }

    /// Takes an amount, or says how long to wait. A batch that is larger than a period's worth passes and is paid off
    /// afterwards: it would never pass otherwise.
    pub fn take(&self, amount: u32) -> Result<(), Duration> {
        if self.most == 0 {
            return Ok(());
        }
        let (now, mut busy_until) = (Instant::now(), self.busy_until.lock());
        let debt = busy_until.map_or(Duration::ZERO, |until| until.saturating_duration_since(now));
        if let Some(wait) = debt.checked_sub(self.period) {
            return Err(wait + Duration::from_millis(1));
        }
        *busy_until = Some(now + debt + self.period * amount / self.most);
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

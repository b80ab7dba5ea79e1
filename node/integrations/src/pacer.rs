//! Spaces the requests to a rate-limited service. The rate falls when the service pushes back and rises with each
//! accepted request, so several nodes share a limit without knowing it.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

/// Requests a second.
const RATE_MIN: f64 = 0.2;

/// The share of the rate that remains after a rejection.
const DECREASE: f64 = 0.8;

/// Added for each accepted request, so a rate that is in use grows by 5 % a second.
const INCREASE: f64 = 0.05;

/// Timers are too coarse for a higher rate, so requests are no longer spaced.
const RATE_MAX: f64 = 1_000.0;

/// The longest pause that a service can ask for at once.
const PAUSE_MAX: Duration = Duration::from_secs(60);

const SECOND: Duration = Duration::from_secs(1);

/// The request rate to one service or endpoint.
pub struct Pacer {
    /// Serves the waiting requests in order.
    queue: tokio::sync::Mutex<()>,
    state: Mutex<Pace>,
}

struct Pace {
    /// Requests a second. `None`: unlimited.
    rate: Option<f64>,
    next: Instant,
    lowered_at: Option<Instant>,
    /// The start of the current second, and the accepted requests in it and in the second before.
    accepted: (Instant, u32, u32),
}

/// Permission to send one request.
#[derive(Clone, Copy)]
pub struct Turn(Instant);

impl Pacer {
    /// Starts at so many requests a second, or without a limit.
    pub fn new(rate: Option<f64>) -> Pacer {
        let now = Instant::now();
        Pacer {
            queue: Default::default(),
            state: Mutex::new(Pace { rate, next: now, lowered_at: None, accepted: (now, 0, 0) }),
        }
    }

    pub async fn turn(&self) -> Turn {
        let _first = self.queue.lock().await;
        loop {
            let (now, next) = (Instant::now(), self.state.lock().next);
            if next <= now {
                let mut pace = self.state.lock();
                // A timer that fires late must not lower the rate.
                let from = if now - next < SECOND / 100 { next } else { now };
                pace.next = pace.next.max(from + pace.rate.map_or(Duration::ZERO, |rate| SECOND.div_f64(rate)));
                return Turn(now);
            }
            sleep_until(next).await;
        }
    }

    pub fn accepted(&self) {
        let mut pace = self.state.lock();
        pace.rate = pace.rate.map(|rate| rate + INCREASE).filter(|rate| *rate < RATE_MAX);
        pace.count(1);
    }

    /// Lowers the rate, once for all requests that were sent at the old rate. Returns whether this call has lowered it.
    pub fn rejected(&self, turn: Turn, pause: Option<Duration>) -> bool {
        let (mut pace, now) = (self.state.lock(), Instant::now());
        pace.next = pace.next.max(now + pause.unwrap_or_default().min(PAUSE_MAX));
        if pace.lowered_at.is_some_and(|at| turn.0 <= at) {
            return false;
        }
        // An allowance that was not used says nothing about the limit.
        let measured = f64::from(pace.count(0)).max(1.0);
        let rate = (pace.rate.map_or(measured, |rate| rate.min(measured)) * DECREASE).max(RATE_MIN);
        (pace.rate, pace.lowered_at, pace.next) = (Some(rate), Some(now), pace.next.max(now + SECOND.div_f64(rate)));
        true
    }
}

impl Pace {
    /// Adds accepted requests, and returns how many there were in about the last second.
    fn count(&mut self, more: u32) -> u32 {
        let (start, current, before) = &mut self.accepted;
        if start.elapsed() >= SECOND {
            (*before, *current) = (if start.elapsed() < 2 * SECOND { *current } else { 0 }, 0);
            *start = Instant::now();
        }
        *current += more;
        (*current).max(*before)
    }
}

/// The delay in a `retry-after` header, if it is given in seconds.
pub fn retry_after(headers: &http::HeaderMap) -> Option<Duration> {
    headers.get(http::header::RETRY_AFTER)?.to_str().ok()?.trim().parse().ok().map(Duration::from_secs)
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;

    use super::*;

    /// Three nodes with 64 calls each share a token bucket of `limit` requests a second.
    #[tokio::test(start_paused = true)]
    async fn nodes_share_a_limit_and_use_most_of_it() {
        for limit in [1.0, 25.0, 200.0] {
            let (begun, pacers) = (Instant::now(), [(); 3].map(|()| Pacer::new(None)));
            let (bucket, counts) = (Mutex::new((limit, begun)), Mutex::new((0.0, 0.0)));
            let caller = async |pacer: &Pacer| {
                while begun.elapsed() < 300 * SECOND {
                    let turn = pacer.turn().await;
                    tokio::time::sleep(SECOND / 50).await;
                    let (mut bucket, mut counts) = (bucket.lock(), counts.lock());
                    *bucket = (f64::min(bucket.0 + bucket.1.elapsed().as_secs_f64() * limit, limit), Instant::now());
                    if bucket.0 >= 1.0 {
                        (bucket.0, counts.0) = (bucket.0 - 1.0, counts.0 + 1.0);
                        pacer.accepted();
                    } else {
                        counts.1 += 1.0;
                        pacer.rejected(turn, None);
                    }
                }
            };
            join_all(pacers.iter().cycle().take(192).map(caller)).await;
            let (accepted, rejected) = *counts.lock();
            assert!(accepted > 0.6 * limit * begun.elapsed().as_secs_f64(), "{limit}: {accepted}");
            assert!(rejected < 400.0 + 0.05 * accepted, "{limit}: {rejected} for {accepted}");
        }
    }
}

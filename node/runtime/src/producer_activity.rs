//! When each producer last sent usage through this node, and whether it sends around the clock. Kept in memory only.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use reckoner_core::base::time::{DAY, MINUTE, Timestamp};

use crate::internal::ProducerReport;

/// Bounds the memory and the labels of the metrics.
const PRODUCERS_MAX: usize = 1_000;

/// A producer is regular once it has sent for this long without a longer pause than [`PAUSE_MAX`]. No nightly batch
/// does that, however long it runs.
const REGULAR_AFTER: i64 = DAY;

/// An hourly job stays within this.
const PAUSE_MAX: i64 = 90 * MINUTE;

/// A regular producer may pause for twice its longest pause so far, and for at least this long.
const IDLE_MIN: i64 = 15 * MINUTE;

/// A silent producer is forgotten after this long.
const FORGET_AFTER: i64 = 7 * DAY;

#[derive(Default)]
pub struct ProducerActivity(Mutex<ProducerTable>);

#[derive(Default)]
struct ProducerTable {
    by_name: BTreeMap<String, SendHistory>,
    /// When a full table was last searched for room.
    swept_at: Timestamp,
}

#[derive(Clone, Copy)]
struct SendHistory {
    first: Timestamp,
    last: Timestamp,
    /// Outages, which are pauses above [`PAUSE_MAX`], do not count.
    longest_pause: i64,
}

impl SendHistory {
    fn new(now: Timestamp) -> SendHistory {
        SendHistory { first: now, last: now, longest_pause: 0 }
    }

    fn is_regular(&self) -> bool {
        self.last.0 - self.first.0 >= REGULAR_AFTER
    }

    fn is_expired(&self, now: Timestamp) -> bool {
        now.0 - self.last.0 > if self.is_regular() { FORGET_AFTER } else { PAUSE_MAX }
    }

    fn add(&mut self, now: Timestamp) {
        if self.is_expired(now) {
            *self = SendHistory::new(now);
        }
        let pause = now.0 - self.last.0;
        if pause <= PAUSE_MAX {
            self.longest_pause = self.longest_pause.max(pause);
        }
        self.last = self.last.max(now);
    }
}

impl ProducerActivity {
    /// Notes the producers of one batch or request. A name that repeats the previous one costs only a comparison.
    pub fn note<'a>(&self, producers: impl Iterator<Item = &'a str>, now: Timestamp) {
        let mut previous = "";
        for name in producers {
            if name != previous {
                self.0.lock().note(name, now);
            }
            previous = name;
        }
    }

    pub fn reports(&self, now: Timestamp) -> Vec<ProducerReport> {
        let table = self.0.lock();
        let current = table.by_name.iter().filter(|(_, history)| !history.is_expired(now));
        let report = |(name, history): (&String, &SendHistory)| ProducerReport {
            name: name.clone(),
            last_ns: history.last.0,
            idle_max_ns: history.is_regular().then_some(IDLE_MIN.max(2 * history.longest_pause)),
        };
        current.map(report).collect()
    }

    /// Forgets the producers whose names match, and returns those names.
    pub fn forget(&self, is_match: impl Fn(&str) -> bool) -> Vec<String> {
        let mut table = self.0.lock();
        let names: Vec<String> = table.by_name.keys().filter(|name| is_match(name.as_str())).cloned().collect();
        table.by_name.retain(|name, _| !is_match(name.as_str()));
        names
    }
}

impl ProducerTable {
    fn note(&mut self, name: &str, now: Timestamp) {
        if let Some(history) = self.by_name.get_mut(name) {
            history.add(now);
            return;
        }
        if self.by_name.len() >= PRODUCERS_MAX && (now.0 - self.swept_at.0).abs() >= MINUTE {
            self.by_name.retain(|_, history| !history.is_expired(now));
            self.swept_at = now;
        }
        if self.by_name.len() < PRODUCERS_MAX {
            self.by_name.insert(name.to_owned(), SendHistory::new(now));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn send(activity: &ProducerActivity, name: &str, minutes: impl Iterator<Item = i64>) {
        minutes.for_each(|minute| activity.note([name].into_iter(), Timestamp(minute * MINUTE)));
    }

    /// The allowed idle time of each producer that is known at a minute, in minutes.
    fn idle_limits(activity: &ProducerActivity, minute: i64) -> Vec<Option<i64>> {
        let reports = activity.reports(Timestamp(minute * MINUTE));
        reports.iter().map(|report| report.idle_max_ns.map(|idle| idle / MINUTE)).collect()
    }

    #[test]
    fn only_a_producer_that_sends_around_the_clock_is_regular() {
        let activity = ProducerActivity::default();
        send(&activity, "a-stream", 0..=4_320);
        send(&activity, "b-hourly", (0..=4_320).step_by(60));
        send(&activity, "c-nightly", (0..=4_320).filter(|minute| minute % 1_440 < 600));
        send(&activity, "d-upload", 4_000..=4_320);
        assert_eq!(idle_limits(&activity, 4_320), [Some(15), Some(120), None, None]);
        assert_eq!(idle_limits(&activity, 4_500), [Some(15), Some(120)]);
        assert!(idle_limits(&activity, 4_321 + 7 * 1_440).is_empty());
    }

    #[test]
    fn an_outage_does_not_change_what_is_expected_of_a_producer() {
        let activity = ProducerActivity::default();
        send(&activity, "stream", (0..=1_440).chain([2_000]));
        assert_eq!(idle_limits(&activity, 2_000), [Some(15)]);
        assert_eq!(activity.forget(|name| name == "stream"), ["stream"]);
        send(&activity, "stream", 2_001..=2_002);
        assert_eq!(idle_limits(&activity, 2_002), [None]);
    }

    #[test]
    fn short_lived_names_are_bounded_and_displace_no_regular_producer() {
        let activity = ProducerActivity::default();
        send(&activity, "a-stream", 0..=1_440);
        (0..2 * PRODUCERS_MAX).for_each(|pod| send(&activity, &format!("pod-{pod}"), 1_441..=1_441));
        assert_eq!(idle_limits(&activity, 1_441).len(), PRODUCERS_MAX);
        send(&activity, "new", 1_600..=1_600);
        assert_eq!(idle_limits(&activity, 1_600), [Some(15), None]);
    }
}

//! The burst detector: it says when an hour's value is far above what that hour usually has.
//!
//! It sees one series of integers. What is watched, and who is told, is decided elsewhere. Division rounds down, also
//! below zero.

use serde::{Deserialize, Serialize};

/// Values are clamped to this, so that the largest factor times a deviation fits into 64 bits.
const VALUE_MAX: i64 = 1 << 50;

const DAY_HOURS: u8 = 24;
const WEEK_HOURS: u8 = 168;

/// The detector only learns during its first three days.
const LEARNING_HOURS: u8 = 72;

/// The limit lies 6 to 64 deviations above the level; the factor counts eighths.
const FACTOR_MIN: i64 = 48;
const FACTOR_MAX: i64 = 512;

/// After half a year of zeros even the largest state has decayed, and a further week changes nothing.
const GAP_HOURS_MAX: u64 = 26 * WEEK_HOURS as u64;

/// The state of one watched series.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BurstDetector {
    /// The usual value of each hour of the day, in UTC.
    level: [i64; DAY_HOURS as usize],
    /// The usual distance of an hour from its level.
    deviation: i64,
    /// Changes only when an hour ends, so an hour has one limit throughout.
    factor: i64,
    /// What stayed away lately and may still be sent late.
    missing: i64,
    /// Counts the hours that have ended, up to [`LEARNING_HOURS`].
    hours: u8,
    /// So many more hours cannot signal, because an hour was above its limit.
    muted_hours: u8,
    /// Counts the hours since one was above its limit, and begins anew each week.
    quiet_hours: u8,
    /// The current hour and its value so far.
    current: Option<(i64, i64)>,
    /// Whether the current hour has raised its signal.
    signalled: bool,
}

/// A signal, in minor units.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Burst {
    /// The value of the hour so far.
    pub seen: i64,
    /// What this hour of the day usually has when it ends.
    pub usual: i64,
    pub limit: i64,
}

impl Default for BurstDetector {
    fn default() -> Self {
        BurstDetector {
            level: [0; DAY_HOURS as usize],
            deviation: 0,
            factor: FACTOR_MIN,
            missing: 0,
            hours: 0,
            muted_hours: 0,
            quiet_hours: 0,
            current: None,
            signalled: false,
        }
    }
}

impl BurstDetector {
    /// Takes the `value` so far of `hour` (hours since 1970), in minor units.
    ///
    /// A later hour first ends the current one with its last value, and the hours between as zero. An earlier hour is
    /// ignored. An hour signals at most once, and only when it is at least `floor` above its level.
    pub fn observe(&mut self, hour: i64, value: i64, floor: i64) -> Option<Burst> {
        match self.current {
            Some((current, _)) if hour < current => return None,
            Some((current, last)) if hour > current => {
                self.end_hour(hour_of_day(current), last);
                self.end_gap(hour_of_day(current + 1), hour.abs_diff(current) - 1);
            }
            _ => {}
        }
        let seen = value.clamp(0, VALUE_MAX);
        self.current = Some((hour, seen));

        let (usual, limit) = (self.level[hour_of_day(hour)], self.limit(hour_of_day(hour)));
        let armed = self.hours >= LEARNING_HOURS && self.muted_hours == 0 && !self.signalled;
        let raised = armed && seen > limit && seen - usual >= floor;
        self.signalled |= raised;
        raised.then_some(Burst { seen, usual, limit })
    }

    /// The current hour and its value so far; `None` before the first observation.
    pub fn current(&self) -> Option<(i64, i64)> {
        self.current
    }

    fn limit(&self, hour_of_day: usize) -> i64 {
        let level = self.level[hour_of_day];
        (level * 12 / 8).max(level + self.factor * self.deviation / 8) + self.missing
    }

    /// Ends `hours` hours without usage. Whole weeks beyond [`GAP_HOURS_MAX`] are skipped, with the same result.
    fn end_gap(&mut self, first_hour_of_day: usize, hours: u64) {
        let hours = hours.min(GAP_HOURS_MAX) + hours.saturating_sub(GAP_HOURS_MAX) % u64::from(WEEK_HOURS);
        for hour in first_hour_of_day..first_hour_of_day + hours as usize {
            self.end_hour(hour % usize::from(DAY_HOURS), 0);
        }
    }

    fn end_hour(&mut self, hour_of_day: usize, value: i64) {
        let (level, limit) = (self.level[hour_of_day], self.limit(hour_of_day));
        let learning = self.hours < LEARNING_HOURS;

        // A burst is not learned at once.
        let learned = if learning { value } else { value.min(limit - self.missing) };
        if self.hours < DAY_HOURS {
            self.level[hour_of_day] = learned;
            self.deviation = self.deviation.max(learned / 8);
        } else {
            self.deviation += ((learned - level).abs() - self.deviation).div_euclid(if learning { 8 } else { 32 });
            self.level[hour_of_day] += (learned - level).div_euclid(4);
        }

        // What stayed away raises the limit until it has come or is forgotten.
        self.missing -= self.missing / 24;
        if value < level * 3 / 4 {
            self.missing += level - value;
        } else if value > level {
            self.missing = (self.missing - (value - level)).max(0);
        }

        self.adapt_factor(!learning && value > limit);
        self.hours += u8::from(learning);
    }

    /// Each signal makes the next one harder, and each quiet week makes it easier.
    fn adapt_factor(&mut self, above_limit: bool) {
        let signalled = std::mem::take(&mut self.signalled);
        if signalled {
            self.factor = (self.factor * 5 / 4).min(FACTOR_MAX);
        }
        if signalled || above_limit {
            (self.muted_hours, self.quiet_hours) = (DAY_HOURS, 0);
            return;
        }

        self.muted_hours = self.muted_hours.saturating_sub(1);
        self.quiet_hours = (self.quiet_hours + 1) % WEEK_HOURS;
        if self.quiet_hours == 0 {
            self.factor = (self.factor - self.factor / 8).max(FACTOR_MIN);
        }
    }
}

fn hour_of_day(hour: i64) -> usize {
    hour.rem_euclid(i64::from(DAY_HOURS)) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The hours that signal among `values`, which follow 240 hours of 100.00. Each hour is observed as it grows.
    fn signals(values: &[i64], floor: i64) -> Vec<i64> {
        let mut detector = BurstDetector::default();
        let hours = (-240..).zip([10_000; 240].iter().chain(values));
        let looks = hours.flat_map(|(hour, value)| (1..=10).map(move |tenths| (hour, value * tenths / 10)));
        looks.filter_map(|(hour, value)| detector.observe(hour, value, floor).map(|_| hour)).collect()
    }

    #[test]
    fn a_producer_that_is_silent_for_six_hours_and_then_sends_everything_raises_nothing() {
        assert_eq!(signals(&[0, 0, 0, 0, 0, 0, 70_000, 10_000], 1_000), [0; 0]);
        assert_eq!(signals(&[0, 0, 0, 0, 0, 0, 140_000, 10_000], 1_000), [6]);
    }

    #[test]
    fn a_tenfold_hour_raises_once() {
        assert_eq!(signals(&[10_000, 100_000, 10_000], 1_000), [1]);
        assert_eq!(signals(&[100_000; 6], 1_000), [0]);
    }

    #[test]
    fn the_floor_delays_or_prevents_a_signal() {
        assert_eq!(signals(&[100_000], 90_000), [0]);
        assert_eq!(signals(&[100_000], 90_001), [0; 0]);
    }

    #[test]
    fn an_hour_above_its_limit_mutes_the_next_24() {
        let after = |quiet| signals(&[vec![100_000], vec![10_000; quiet], vec![100_000]].concat(), 0);
        assert_eq!((after(23), after(24)), (vec![0], vec![0, 25]));
    }

    #[test]
    fn a_gap_of_years_equals_its_hours_of_zero() {
        let mut skipping = BurstDetector { factor: FACTOR_MAX, ..BurstDetector::default() };
        for hour in 0..100 {
            skipping.observe(hour, i64::MAX, 0);
        }
        let mut stepping = skipping.clone();
        for hour in 100..=30_000 {
            stepping.observe(hour, 0, 0);
        }
        skipping.observe(30_000, 0, 0);
        assert_eq!(skipping, stepping);
    }

    #[test]
    fn extremes_are_clamped_and_earlier_hours_ignored() {
        let mut detector = BurstDetector::default();
        assert_eq!(detector.current(), None);
        for (hour, value) in [(i64::MIN, i64::MIN), (i64::MAX, i64::MAX), (0, 5)] {
            detector.observe(hour, value, i64::MIN);
        }
        assert_eq!(detector.current(), Some((i64::MAX, VALUE_MAX)));
    }
}

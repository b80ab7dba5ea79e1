//! The size of an allowance, minimum, maximum or monthly discount whose terms change within a period.

use ethnum::I256;
use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::base::wide::{Rounding, divide};

/// An amount or a quantity for a whole `period`, under terms that hold for the `time` within it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Portion {
    pub size: i128,
    pub time: Period,
    pub period: Period,
    /// Otherwise the period has at least the whole size, however short the time is.
    pub is_prorated: bool,
}

/// The average of the sizes, weighted by time. It is rounded once, so equal sizes come to exactly that size.
pub(crate) fn final_size(portions: impl IntoIterator<Item = Portion>) -> i128 {
    let length = |period: Period| I256::from(period.until.0) - I256::from(period.from.0);
    let (mut sum, mut denominator, mut whole) = (I256::ZERO, None, 0);
    for Portion { size, time, period, is_prorated } in portions {
        sum += I256::from(size) * *denominator.get_or_insert(length(period)) * length(time) / length(period);
        whole = if is_prorated { whole } else { size.max(whole) };
    }
    let average = divide(sum, denominator.unwrap_or(I256::ONE), Rounding::HalfUp);
    i128::try_from(average).unwrap_or(i128::MAX).max(whole)
}

/// The size while the last portion holds: as if it lasted until `end`, so that no later change alters it.
pub(crate) fn running_size(portions: &[Portion], end: Timestamp) -> i128 {
    let Some((last, earlier)) = portions.split_last() else { return 0 };
    let time = Period { until: last.time.until.max(end), ..last.time };
    final_size(earlier.iter().copied().chain([Portion { time, ..*last }]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn portion(size: i128, from: i64, until: i64, is_prorated: bool) -> Portion {
        let period = |from, until| Period { from: Timestamp(from), until: Timestamp(until) };
        Portion { size, time: period(from, until), period: period(0, 30), is_prorated }
    }

    #[test]
    fn sizes_are_weighted_by_time() {
        let upgrade = [portion(1_000, 0, 3, true), portion(10_000, 3, 30, true)];
        assert_eq!(final_size(upgrade), 100 + 9_000);
        assert_eq!(running_size(&upgrade[..1], Timestamp(30)), 1_000);
        assert_eq!(final_size([0, 10, 20].map(|from| portion(100, from, from + 10, true))), 100);
        assert_eq!(final_size([portion(100, 0, 15, false), portion(50, 15, 30, false)]), 100);
    }
}

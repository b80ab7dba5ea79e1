//! The burst detector on the labelled series of the Numenta benchmark, without a floor. Its constants were chosen on
//! these series, so the figures guard against a change and promise nothing. They are counted so:
//! - An hour without data is zero. The first 72 hours of a series, and labelled times that begin in them, do not count.
//! - A rising anomaly is found when a signal falls into its labelled time, both ends included.
//! - A signal is false outside of every labelled time. Three of these lie within a day of one; 45 lie further away.

use std::ops::RangeInclusive;

use jiff::Timestamp;
use reckoner_ledger::notify::burst::BurstDetector;

const LEARNING_HOURS: usize = 72;
const WEEK_HOURS: usize = 168;

struct LabelledSeries {
    /// Hours since 1970.
    first_hour: i64,
    /// Indices into `values`.
    labels: Vec<RangeInclusive<usize>>,
    values: Vec<Option<i64>>,
}

impl LabelledSeries {
    fn read(line: &str) -> LabelledSeries {
        let [_name, first, unit, labels, values] = line.split(';').collect::<Vec<_>>().try_into().unwrap();
        let unit: i64 = unit.parse().unwrap();
        let labels = labels.split_whitespace().map(|label| label.split_once('-').unwrap());
        let value = |text| (text != "-").then(|| i64::from_str_radix(text, 36).unwrap() * unit);
        LabelledSeries {
            first_hour: first.parse::<Timestamp>().unwrap().as_second() / 3_600,
            labels: labels.map(|(from, to)| from.parse().unwrap()..=to.parse().unwrap()).collect(),
            values: values.split(' ').map(value).collect(),
        }
    }

    fn signals(&self) -> Vec<usize> {
        let mut detector = BurstDetector::default();
        let signal = |(index, value): (usize, &Option<i64>)| {
            detector.observe(self.first_hour + index as i64, (*value)?, 0).map(|_| index)
        };
        self.values.iter().enumerate().filter_map(signal).collect()
    }

    /// Whether the highest labelled hour is at least 1.2 times the highest hour of the week before.
    fn rises(&self, label: &RangeInclusive<usize>) -> bool {
        let highest = |values: &[Option<i64>]| values.iter().flatten().copied().max().unwrap_or(0);
        let before = label.start().saturating_sub(WEEK_HOURS)..*label.start();
        highest(&self.values[label.clone()]) * 10 >= highest(&self.values[before]) * 12
    }

    fn is_labelled(&self, hour: usize, tolerance: usize) -> bool {
        self.labels.iter().any(|label| hour + tolerance >= *label.start() && hour <= label.end() + tolerance)
    }
}

#[test]
fn the_numenta_benchmark_has_its_known_signals() {
    let lines = include_str!("../data/numenta.txt").lines().filter(|line| !line.starts_with('#'));
    let all: Vec<_> = lines.map(LabelledSeries::read).collect();
    assert_eq!(all.len(), 34);

    let (mut found, mut rising, mut unlabelled, mut distant, mut hours) = (0, 0, 0, 0, 0);
    for series in &all {
        let signals = series.signals();
        for label in series.labels.iter().filter(|label| *label.start() >= LEARNING_HOURS && series.rises(label)) {
            rising += 1;
            found += usize::from(signals.iter().any(|hour| label.contains(hour)));
        }
        unlabelled += signals.iter().filter(|hour| !series.is_labelled(**hour, 0)).count();
        distant += signals.iter().filter(|hour| !series.is_labelled(**hour, 24)).count();
        hours += series.values.len() - LEARNING_HOURS;
    }
    assert_eq!((found, rising), (31, 34));
    assert_eq!((unlabelled, distant, hours / WEEK_HOURS), (48, 45, 203));
}

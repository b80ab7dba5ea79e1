//! Durations in fixed buckets, counted without a lock and printed as Prometheus reads them. The exporter of the other
//! metrics keeps each single value until somebody asks, which a node without a monitor would pay for with its memory.

use std::fmt::Write as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Upper bounds of the buckets, milliseconds: from a fast disk to an election.
const BOUNDS_MS: [u64; 12] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000];

/// How often something took how long since the node started.
#[derive(Default)]
pub struct Histogram {
    /// By bucket; the last has what took longer than all bounds.
    counts: [AtomicU64; BOUNDS_MS.len() + 1],
    micros: AtomicU64,
}

impl Histogram {
    pub fn record(&self, took: Duration) {
        let bucket = BOUNDS_MS.partition_point(|bound| Duration::from_millis(*bound) < took);
        self.counts[bucket].fetch_add(1, Ordering::Relaxed);
        self.micros.fetch_add(took.as_micros() as u64, Ordering::Relaxed);
    }

    /// In Prometheus' text form, where each bucket counts what the ones before it do.
    pub fn page(&self, name: &str, help: &str) -> String {
        let mut page = format!("# HELP {name} {help}\n# TYPE {name} histogram\n");
        let mut sum = 0;
        let bounds = BOUNDS_MS.iter().map(|bound| (*bound as f64 / 1e3).to_string()).chain(["+Inf".to_owned()]);
        for (count, bound) in self.counts.iter().zip(bounds) {
            sum += count.load(Ordering::Relaxed);
            writeln!(page, "{name}_bucket{{le=\"{bound}\"}} {sum}").expect("a string takes everything");
        }
        let seconds = self.micros.load(Ordering::Relaxed) as f64 / 1e6;
        write!(page, "{name}_sum {seconds}\n{name}_count {sum}\n\n").expect("a string takes everything");
        page
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_count_what_is_within_their_bound() {
        let histogram = Histogram::default();
        for micros in [0, 1_000, 1_001, 60_000, 9_000_000] {
            histogram.record(Duration::from_micros(micros));
        }
        let page = histogram.page("took_seconds", "how long it took");
        for line in [
            "# TYPE took_seconds histogram",
            "took_seconds_bucket{le=\"0.001\"} 2",
            "took_seconds_bucket{le=\"0.002\"} 3",
            "took_seconds_bucket{le=\"0.05\"} 3",
            "took_seconds_bucket{le=\"0.1\"} 4",
            "took_seconds_bucket{le=\"5\"} 4",
            "took_seconds_bucket{le=\"+Inf\"} 5",
            "took_seconds_sum 9.062001",
            "took_seconds_count 5",
        ] {
            assert!(page.lines().any(|own| own == line), "{line} is not in\n{page}");
        }
    }
}

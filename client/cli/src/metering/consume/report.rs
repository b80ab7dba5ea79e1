//! The consumer's counts and lag, printed as one line of text or JSON.

use std::collections::BTreeMap;
use std::io::Write as _;

use serde::Serialize;

use crate::output::{Out, count};

/// The final verdicts since this process started.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Counts {
    pub accepted: u64,
    pub late: u64,
    pub duplicate: u64,
    pub rejected: u64,
    pub tombstones: u64,
}

#[derive(Serialize)]
struct Report<'a> {
    topic: &'a str,
    #[serde(flatten)]
    counts: Counts,
    /// Absent if the end of any partition is unknown.
    lag: Option<i64>,
    partitions: Vec<PartitionLag>,
    #[serde(rename = "final")]
    is_final: bool,
}

#[derive(Serialize)]
struct PartitionLag {
    partition: i32,
    offset: i64,
    end: Option<i64>,
    lag: Option<i64>,
}

/// `offsets` has the first offset without a final verdict of each partition, and `ends` the ends that Kafka reported.
pub fn print(
    topic: &str,
    counts: Counts,
    offsets: &BTreeMap<i32, i64>,
    ends: &BTreeMap<i32, i64>,
    is_final: bool,
    out: &Out,
) {
    let lag_of = |(&partition, &offset): (&i32, &i64)| {
        let end = ends.get(&partition).copied();
        PartitionLag { partition, offset, end, lag: end.map(|end| (end - offset).max(0)) }
    };
    let partitions: Vec<PartitionLag> = offsets.iter().map(lag_of).collect();
    // A process without partitions knows nothing about the lag, and must not look up to date.
    let lag = partitions.iter().map(|own| own.lag).sum::<Option<i64>>().filter(|_| !partitions.is_empty());

    if out.is_json() {
        let line = serde_json::to_string(&Report { topic, counts, lag, partitions, is_final });
        // A closed pipe is no reason to stop counting.
        let _ = writeln!(std::io::stdout(), "{}", line.expect("numbers and strings are always JSON"));
        return;
    }
    let Counts { accepted, late, duplicate, rejected, tombstones } = counts;
    out.line(&format!(
        "{topic}: {accepted} accepted, {late} late, {duplicate} duplicate, {rejected} rejected, {}; lag {} in {}",
        count(tombstones as usize, "tombstone"),
        lag.map_or("unknown".to_owned(), |lag| lag.to_string()),
        count(partitions.len(), "partition"),
    ));
}

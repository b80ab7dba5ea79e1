//! What is measured and how it is counted: the record, its packed form, series and their numbers, the counters, and how
//! repeats are recognised.

pub mod archive_rows;
pub mod chunks;
pub mod correction;
pub mod counter;
pub mod day_log;
pub mod deduplication;
pub mod id_runs;
pub mod id_shares;
pub mod ids;
pub mod inherited_ids;
mod lane;
pub mod last_totals;
pub mod numbers;
pub mod observation;
pub mod recent_ids;
pub mod record;
pub mod segment;
mod segment_reader;
#[cfg(test)]
mod segment_test;
pub mod segment_writer;
pub mod series;
pub mod verdict;
pub mod verdict_codec;
pub mod verdict_wire;

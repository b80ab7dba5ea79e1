//! The settings of a meter that a slot needs for counting.

use std::sync::Arc;

use reckoner_core::base::id::MeterId;
use reckoner_core::pricing::document::record::EachRecord;
use reckoner_core::pricing::document::{Aggregation, Bucket, LevelDocument, LevelRecords};
use reckoner_core::pricing::versions::meters::MeterChange;
use reckoner_core::usage::observation::Join;

/// A meter that has series in a slot.
#[derive(Clone, Debug)]
pub struct MeterRow {
    /// Number of the catalogue in the slot.
    pub catalogue: u16,
    pub id: MeterId,
    pub scale: u32,
    /// The bucket of the newest version; see [`MeterRow::bucket_in`].
    pub bucket: Bucket,
    /// The changes between its versions, oldest first.
    pub changes: Vec<MeterChange>,
    pub aggregation: Aggregation,
    /// Of a level alone.
    pub level: LevelDocument,
    pub of_amount: bool,
    pub keeps_records: bool,
    pub spreads: bool,
    pub each_record: Option<Arc<EachRecord>>,
    pub is_signed: bool,
    /// Whether the newest version keeps its records in the usage archive.
    pub(crate) is_archived: bool,
    /// Ordinal of the first cycle whose catalogue version has it.
    pub since: u32,
    /// The smallest of all versions.
    pub ceiling: i128,
}

impl MeterRow {
    /// Whether a record adds its quantity to a counter and does nothing else.
    #[inline]
    pub(in crate::machine) fn only_adds(&self) -> bool {
        self.aggregation == Aggregation::Sum && !(self.of_amount | self.keeps_records | self.each_record.is_some())
    }

    /// Whether a cycle's counter is a sum and a number of records, and nothing else.
    pub fn is_month_sum(&self) -> bool {
        let is_sum = matches!(self.aggregation, Aggregation::Sum | Aggregation::Count);
        is_sum && self.bucket == Bucket::Month && !self.keeps_records && !self.has_sizes()
    }

    pub fn has_sizes(&self) -> bool {
        self.each_record.as_ref().is_some_and(|rules| !rules.sizes.is_empty())
    }

    /// A counter's bucket without its size.
    pub fn time_of(&self, bucket: Option<u16>) -> Option<u16> {
        EachRecord::time_of(self.each_record.as_deref(), bucket)
    }

    /// Whether it counts a level that a cycle goes on with where the one before ended.
    pub fn is_carried(&self) -> bool {
        self.aggregation == Aggregation::TimeWeighted && self.level.carry
    }

    /// How what it keeps beside a sum joins; `None` where it keeps nothing.
    pub fn join(&self) -> Option<Join> {
        join_of(self.aggregation, self.level.records, self.keeps_records)
    }
}

/// How what a meter keeps beside a sum joins; `None` where it keeps nothing.
pub(in crate::machine) fn join_of(aggregation: Aggregation, level: LevelRecords, keeps_records: bool) -> Option<Join> {
    match aggregation {
        Aggregation::Sum if keeps_records => Some(Join::Collect),
        Aggregation::Sum | Aggregation::Count | Aggregation::Maximum | Aggregation::Percentile95 => None,
        Aggregation::TimeWeighted if level == LevelRecords::Level => Some(Join::Latest),
        Aggregation::Latest => Some(Join::Latest),
        Aggregation::TimeWeighted | Aggregation::Unique => Some(Join::Add),
    }
}

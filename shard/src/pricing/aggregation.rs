//! What each aggregation allows, in one table (BILLING.md decision 3). How it counts a record is in `machine::record`,
//! what a cycle of it comes to in `billing::measure`.

use super::document::{Aggregation, Bucket};

/// The rules of one aggregation.
#[derive(Clone, Copy, Debug)]
pub struct AggregationRules {
    pub aggregation: Aggregation,
    /// Its name in documents.
    pub name: &'static str,
    /// The buckets that its meter may keep, and the same in words.
    pub buckets: (&'static [Bucket], &'static str),
    /// The quantities of two spans of time add up to that of both.
    pub is_additive: bool,
    /// It counts things, so its quantity has no decimals.
    pub is_count: bool,
    /// What it keeps, in words, where no correction can take a record out of that.
    pub irreversible: Option<&'static str>,
}

const CALENDAR: (&[Bucket], &str) =
    (&[Bucket::Month, Bucket::Day, Bucket::Hour, Bucket::FiveMinutes], "month, day, five_minutes or hour");
const WHOLE: (&[Bucket], &str) = (&[Bucket::Month], "month");
const SAMPLES: (&[Bucket], &str) = (&[Bucket::Hour, Bucket::FiveMinutes], "hour or five_minutes");

/// In the order of [`Aggregation`]. Snapshots store the place, so a new one comes last.
pub const AGGREGATIONS: [AggregationRules; 7] = [
    AggregationRules {
        aggregation: Aggregation::Sum,
        name: "sum",
        buckets: CALENDAR,
        is_additive: true,
        is_count: false,
        irreversible: None,
    },
    AggregationRules {
        aggregation: Aggregation::Count,
        name: "count",
        buckets: CALENDAR,
        is_additive: true,
        is_count: true,
        irreversible: None,
    },
    AggregationRules {
        aggregation: Aggregation::Maximum,
        name: "maximum",
        buckets: CALENDAR,
        is_additive: false,
        is_count: false,
        irreversible: Some("only the highest quantity"),
    },
    AggregationRules {
        aggregation: Aggregation::Latest,
        name: "latest",
        buckets: WHOLE,
        is_additive: false,
        is_count: false,
        irreversible: Some("only the latest quantity"),
    },
    AggregationRules {
        aggregation: Aggregation::Unique,
        name: "unique",
        buckets: WHOLE,
        is_additive: false,
        is_count: true,
        irreversible: None,
    },
    AggregationRules {
        aggregation: Aggregation::TimeWeighted,
        name: "time_weighted",
        buckets: WHOLE,
        is_additive: false,
        is_count: false,
        irreversible: Some("a gauge"),
    },
    AggregationRules {
        aggregation: Aggregation::Percentile95,
        name: "percentile_95",
        buckets: SAMPLES,
        is_additive: false,
        is_count: false,
        irreversible: None,
    },
];

impl Aggregation {
    pub fn rules(self) -> &'static AggregationRules {
        &AGGREGATIONS[self as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_row_stands_at_its_place_under_the_name_of_documents() {
        for (index, rules) in AGGREGATIONS.iter().enumerate() {
            assert_eq!(rules.aggregation as usize, index);
            assert_eq!(serde_json::to_value(rules.aggregation).unwrap(), rules.name);
        }
    }
}

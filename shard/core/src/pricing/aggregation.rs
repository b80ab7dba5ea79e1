//! What each aggregation allows, in one table (docs/pricing/rules/meters.md). How it counts a record is in
//! `machine::record`, what a cycle of it comes to in `reckoner_rating::usage::measure`.

use super::document::{Aggregation, Bucket};
use crate::base::refusal::{Reason, Refusal};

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

/// Rejects a correction for a meter that cannot take a record back.
pub fn check_correction(
    aggregation: Aggregation,
    keeps_records: bool,
    meter: &str,
    corrects: bool,
) -> Result<(), Refusal> {
    if !corrects {
        return Ok(());
    }
    let Some(why) = why_no_corrections(aggregation, keeps_records, meter) else { return Ok(()) };
    let remedy =
        if aggregation == Aggregation::Maximum { "retract the record of a wrong peak" } else { LOWER_THE_BILL };
    let detail = format!("{why}; send further usage without the `corrects` field, or {remedy}");
    Err(Refusal::new(Reason::InvalidValue, detail))
}

/// The remedy for excess usage on a meter that accepts no corrections.
pub const LOWER_THE_BILL: &str = "issue a credit note if too much was counted";

/// The reason why a meter accepts no corrections, or `None` if it accepts them.
pub fn why_no_corrections(aggregation: Aggregation, keeps_records: bool, meter: &str) -> Option<String> {
    let of_records = (aggregation == Aggregation::Sum && keeps_records).then_some("individual records");
    let keeps = aggregation.rules().irreversible.or(of_records)?;
    Some(format!("meter {meter} does not accept corrections, because it stores {keeps} rather than a running total"))
}

/// What of a record counts: its quantity, or the amount that it must carry where its meter counts amounts, and must not
/// where it does not.
pub fn counted_of<T>(of_amount: bool, meter: &str, quantity: T, amount: Option<T>) -> Result<T, Refusal> {
    let invalid = |detail| Err(Refusal::new(Reason::InvalidValue, detail));
    match (of_amount, amount) {
        (true, Some(amount)) => Ok(amount),
        (true, None) => {
            invalid(format!("meter {meter} counts amounts of money, but the record has no `amount`; add one"))
        }
        (false, None) => Ok(quantity),
        (false, Some(_)) => {
            invalid(format!("the record has an `amount`, but meter {meter} does not count money; remove `amount`"))
        }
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

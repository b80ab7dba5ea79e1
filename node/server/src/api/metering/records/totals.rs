//! Adds up rows by meter and by group, and compares them with a bill or with the counters.

use std::collections::BTreeMap;

use reckoner_core::base::money::{SCALE, parse_scaled, print_scaled};
use reckoner_core::pricing::document::Aggregation;
use reckoner_files::archive::Row;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{RecordGroup, RecordTotal};
use reckoner_sdk::wording::count;

use super::fields::text_of;
use super::meters::Meters;

/// The groups of one reply.
const GROUPS_MAX: usize = 10_000;

/// A number of rows and the sum of their `counted`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sum {
    /// `None` if a bill does not tell.
    pub records: Option<u64>,
    /// At 12 decimals. `None` if it is too large.
    pub counted: Option<i128>,
}

impl Default for Sum {
    fn default() -> Sum {
        Sum { records: Some(0), counted: Some(0) }
    }
}

impl Sum {
    pub fn of_row(row: &Row<'_>) -> Sum {
        Sum { records: Some(1), counted: row.counted }
    }

    pub fn of_counter(records: u64, value: i128, scale: u32) -> Sum {
        Sum { records: Some(records), counted: value.checked_mul(10_i128.pow(SCALE.saturating_sub(scale))) }
    }

    pub fn add(&mut self, other: Sum) {
        self.records = self.records.zip(other.records).map(|(one, other)| one.saturating_add(other));
        self.counted = self.counted.zip(other.counted).and_then(|(one, other)| one.checked_add(other));
    }

    fn text(self, is_additive: bool) -> Option<String> {
        self.counted.filter(|_| is_additive).map(|counted| print_scaled(counted, SCALE))
    }
}

/// By meter.
pub(super) type Sums = BTreeMap<String, Sum>;

/// The sums of the matching rows.
#[derive(Default)]
pub(super) struct Totals {
    pub by: Vec<String>,
    meters: Sums,
    /// By the values of `by`, and then by meter.
    groups: BTreeMap<(Vec<String>, String), Sum>,
}

impl Totals {
    pub fn grouped_by(by: Vec<String>) -> Totals {
        Totals { by, ..Totals::default() }
    }

    pub fn add(&mut self, row: &Row<'_>) -> Result<(), ApiError> {
        match self.meters.get_mut(row.meter) {
            Some(sum) => sum.add(Sum::of_row(row)),
            None => drop(self.meters.insert(row.meter.to_owned(), Sum::of_row(row))),
        }
        if !self.by.is_empty() {
            let values = self.by.iter().map(|name| text_of(row, name)).collect();
            self.groups.entry((values, row.meter.to_owned())).or_default().add(Sum::of_row(row));
        }
        if self.groups.len() > GROUPS_MAX {
            return Err(ApiError::invalid(format!(
                "the records have more than {GROUPS_MAX} groups; add a filter, or group by fewer names"
            )));
        }
        Ok(())
    }

    pub fn groups(&self, meters: &Meters) -> Vec<RecordGroup> {
        let group = |((values, meter), sum): (&(Vec<String>, String), &Sum)| {
            let mut group = RecordGroup::default();
            (group.values, group.meter, group.records) = (values.clone(), meter.clone(), sum.records.unwrap_or(0));
            group.counted = sum.text(meters.is_additive(meter)).unwrap_or_default();
            group
        };
        self.groups.iter().map(group).collect()
    }

    /// A total for each meter that has rows or should have some.
    pub fn compare(&self, expected: Option<&Sums>, meters: &Meters) -> Vec<RecordTotal> {
        let mut sums = self.meters.clone();
        expected.into_iter().flat_map(Sums::keys).for_each(|meter| _ = sums.entry(meter.clone()).or_default());
        let total = |(meter, sum): (String, Sum)| {
            let (mut total, is_additive) = (RecordTotal::default(), meters.is_additive(&meter));
            (total.records, total.aggregation) = (sum.records.unwrap_or(0), meters.aggregation(&meter).to_owned());
            total.counted = sum.text(is_additive).unwrap_or_default();

            // A level is also billed in cycles, and for accounts, that have no record of it.
            let is_level = meters.get(&meter).is_some_and(|meter| meter.aggregation == Aggregation::TimeWeighted);
            if let Some(expected) = expected.filter(|_| !is_level) {
                let expected = expected.get(&meter).copied().unwrap_or_default();
                (total.expected_records, total.expected_counted) = (expected.records, expected.text(is_additive));
                total.differs = expected.records.is_some_and(|records| records != total.records)
                    || total.expected_counted.as_ref().is_some_and(|counted| *counted != total.counted);
            }
            total.meter = meter;
            total
        };
        sums.into_iter().map(total).collect()
    }
}

/// States a total, and how it compares with the bill or else with the counters.
pub(super) fn sentence(total: &RecordTotal, has_bill: bool) -> String {
    let records = |number: u64| count(number as usize, "record");
    let mut text = records(total.records);
    if !total.counted.is_empty() {
        text += &format!(" {} up to {}", if total.records == 1 { "adds" } else { "add" }, total.counted);
    }
    if total.differs {
        let expected = match (total.expected_records, &total.expected_counted) {
            (Some(number), Some(counted)) => format!("{counted} from {}", records(number)),
            (Some(number), None) => records(number),
            (None, counted) => counted.clone().unwrap_or_default(),
        };
        text += &format!(", but {} {expected}", if has_bill { "the bill has" } else { "the counters have" });
        let parse = |counted: &str| parse_scaled(counted, SCALE).ok();
        let difference =
            total.expected_counted.as_deref().and_then(|expected| parse(expected)?.checked_sub(parse(&total.counted)?));
        if let Some(difference) = difference.filter(|difference| *difference != 0) {
            text += &format!(", a difference of {}", print_scaled(difference, SCALE));
        }
    } else if total.expected_records.is_some() || total.expected_counted.is_some() {
        text += if has_bill { ", as on the bill" } else { ", as in the counters" };
    }
    if total.counted.is_empty() && !matches!(total.aggregation.as_str(), "" | "sum" | "count") {
        text += &format!("; the records of a `{}` meter are not added up", total.aggregation);
    }
    text
}

//! A usage record in its row form, as files and rows on the wire carry it, and its checks. The packed form lives in
//! [`super::segment`].

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::correction::RecordReference;
use super::segment::ATTRIBUTES_MAX;
use super::series::SeriesKey;
use crate::base::id::{AccountId, NAME_BYTES_MAX, check_name};
use crate::base::money::{Excess, Money, Quantity, SCALE, print_scaled};
use crate::base::refusal::{Reason, Refusal};
use crate::base::time::{DAY, Timestamp, YEARS};
use crate::base::wide::{Rounding, power_of_ten};

/// Longest time of one record, ten years: what is longer than any reservation has a wrong date.
pub const RECORD_TIME_MAX: i64 = 3_653 * DAY;

const ROUND_IT: &str = "round the value, or set `round: half_even` on the meter";

/// What one account used of one thing, at one time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UsageRecord {
    /// Names the record for its producer; empty where the producer numbers its records.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub id: String,
    pub account: AccountId,
    pub service: String,
    pub usage_type: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub operation: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub region: String,
    /// In the meter's unit; below zero only with `corrects`, or where it changes a level.
    pub quantity: Quantity,
    /// Decides the cycle.
    pub start: Timestamp,
    /// Not before `start`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, String>,
    /// An amount of money that the record carries, for meters that keep amounts; or its share of the cycle, for those
    /// that take shares.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<Money>,
    /// The record that this one corrects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub corrects: Option<String>,
    /// What the quantity and the amount were written with beyond 12 decimals. Only a meter that rounds takes that.
    #[serde(skip)]
    pub excess: [Excess; 2],
}

impl UsageRecord {
    /// What can be said without a catalogue: names, attributes, order of times. What sign a quantity may have is its
    /// meter's to say.
    pub fn check(&self) -> Result<(), Refusal> {
        check_ids(&self.id, self.corrects.as_deref())?;
        let attributes: Vec<(&str, &str)> = self.attributes.iter().map(|(k, v)| (k.as_str(), v.as_str())).collect();
        check_dimensions(&self.service, &self.usage_type, &self.operation, &self.region, &attributes)?;
        check_times(self.start, self.end)
    }

    /// The series that it counts in.
    pub fn series(&self) -> SeriesKey {
        let attributes = self.attributes.iter().map(|(key, value)| (key.clone(), value.clone())).collect();
        let (service, usage_type) = (self.service.clone(), self.usage_type.clone());
        SeriesKey::new(
            self.account.clone(),
            service,
            usage_type,
            self.operation.clone(),
            self.region.clone(),
            attributes,
        )
    }

    /// The quantity as an integer at a meter's scale (0 to 12 decimals); QUANTITY_TOO_FINE where digits would be lost.
    pub fn scaled(&self, scale: u32) -> Result<i128, Refusal> {
        self.values().scaled(scale)
    }

    /// The record as a meter takes it that keeps `scale` decimals and rounds.
    pub fn rounded(&self, scale: u32, mode: Rounding) -> UsageRecord {
        let RecordValues { quantity, amount, excess, .. } = self.values().rounded(scale, mode);
        UsageRecord { quantity, amount, excess, ..self.clone() }
    }

    pub fn values(&self) -> RecordValues {
        let UsageRecord { quantity, start, end, amount, excess, .. } = *self;
        RecordValues { quantity, start, end, amount, excess }
    }
}

/// The numbers and times of a [`UsageRecord`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordValues {
    pub quantity: Quantity,
    pub start: Timestamp,
    pub end: Option<Timestamp>,
    pub amount: Option<Money>,
    pub excess: [Excess; 2],
}

impl RecordValues {
    /// See [`UsageRecord::scaled`].
    pub fn scaled(&self, scale: u32) -> Result<i128, Refusal> {
        if let Some(at) = self.excess.iter().position(|excess| !excess.is_none()) {
            let (what, value) = [("quantity", self.quantity.0), ("amount", self.amount.unwrap_or_default().0)][at];
            let value = print_scaled(value, SCALE);
            let detail = format!("{what} {value}... has more than {SCALE} decimals; {ROUND_IT}");
            return Err(Refusal::new(Reason::QuantityTooFine, detail));
        }
        scaled(self.quantity, scale)
    }

    /// See [`UsageRecord::rounded`].
    pub fn rounded(&self, scale: u32, mode: Rounding) -> RecordValues {
        let quantity = Quantity(self.excess[0].round(self.quantity.0, scale, mode));
        let amount = self.amount.map(|amount| Money(self.excess[1].round(amount.0, SCALE, mode)));
        RecordValues { quantity, amount, excess: Default::default(), ..*self }
    }

    /// The quantity at a meter's scale, and whether the values had to be rounded for it.
    pub fn fit(&mut self, scale: u32, rounding: Option<Rounding>) -> Result<(i128, bool), Refusal> {
        match (self.scaled(scale), rounding) {
            (Err(_), Some(mode)) => {
                *self = self.rounded(scale, mode);
                Ok((self.scaled(scale)?, true))
            }
            (exact, _) => Ok((exact?, false)),
        }
    }
}

/// Checks the lengths of a record's id and of the id that it corrects.
pub fn check_ids(id: &str, corrects: Option<&str>) -> Result<(), Refusal> {
    let invalid = |detail: String| Err(Refusal::new(Reason::InvalidValue, detail));
    if id.len() > NAME_BYTES_MAX {
        return invalid(format!(
            "the record's `id` has {} bytes, but the limit is {NAME_BYTES_MAX}; shorten it",
            id.len()
        ));
    }
    let Some(reference) = corrects.map(str::as_bytes) else { return Ok(()) };
    if !(1..=NAME_BYTES_MAX).contains(&RecordReference::decode(reference).id.len()) {
        return invalid(format!("`corrects` must be a record id of 1 to {NAME_BYTES_MAX} bytes"));
    }
    if !RecordReference::fits(reference) {
        return invalid(
            "`corrects` and `corrects_producer` are too long together; omit the producer, and set `was`".into(),
        );
    }
    Ok(())
}

/// A quantity as an integer at a meter's scale; QUANTITY_TOO_FINE where digits would be lost.
pub fn scaled(quantity: Quantity, scale: u32) -> Result<i128, Refusal> {
    let step = power_of_ten(SCALE.saturating_sub(scale));
    let whole = quantity.0 / step;
    if whole * step != quantity.0 {
        let detail =
            format!("quantity {quantity} has more decimals than its meter allows (at most {scale}); {ROUND_IT}");
        return Err(Refusal::new(Reason::QuantityTooFine, detail));
    }
    Ok(whole)
}

/// Names of a series: service and usage type are needed, operation and region may be empty, attributes are few.
pub fn check_dimensions(
    service: &str,
    usage_type: &str,
    operation: &str,
    region: &str,
    attributes: &[(&str, &str)],
) -> Result<(), Refusal> {
    let named =
        |kind, value: &str| check_name(kind, value).map_err(|bad| Refusal::new(Reason::InvalidValue, bad.to_string()));
    named("service", service)?;
    named("usage type", usage_type)?;
    for (kind, value) in [("operation", operation), ("region", region)] {
        if !value.is_empty() {
            named(kind, value)?;
        }
    }
    if attributes.len() > ATTRIBUTES_MAX {
        let detail = format!(
            "the record has {} attributes, but the limit is {ATTRIBUTES_MAX}; remove some attributes",
            attributes.len()
        );
        return Err(Refusal::new(Reason::InvalidValue, detail));
    }
    for (key, value) in attributes {
        named("attribute", key)?;
        if !value.is_empty() {
            named("attribute value", value)?;
        }
    }
    Ok(())
}

/// A record lies within the years that are kept, does not end before it starts, and lasts at most [`RECORD_TIME_MAX`].
/// Everything that takes usage asks here: files, rows on the wire, and the machine.
pub fn check_times(start: Timestamp, end: Option<Timestamp>) -> Result<(), Refusal> {
    let invalid = |detail: String| Err(Refusal::new(Reason::InvalidValue, detail));
    let last = end.unwrap_or(start);
    if start < Timestamp::FIRST || start >= Timestamp::END || last > Timestamp::END {
        let (first, until) = (YEARS.start(), YEARS.end());
        let of = if start < Timestamp::FIRST || start >= Timestamp::END { start } else { last };
        return invalid(format!(
            "usage time {of} is outside the supported years {first} to {until}; check the producer's clock"
        ));
    }
    if last < start {
        return invalid(format!("the record's `end` ({last}) is before its `start` ({start}); swap them"));
    }
    if last.0 - start.0 > RECORD_TIME_MAX {
        let days = RECORD_TIME_MAX / DAY;
        return invalid(format!(
            "the record lasts from {start} to {last}, but a record can span at most {days} days; split it into several \
             records"
        ));
    }
    Ok(())
}

/// Only a correction takes back.
pub fn check_sign(quantity: i128, corrects: bool) -> Result<(), Refusal> {
    if quantity < 0 && !corrects {
        let detail = "quantity is below zero, but the record is not a correction; to correct an earlier record, set \
                      `corrects` to that record's id";
        return Err(Refusal::new(Reason::NegativeQuantity, detail));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(rest: &str) -> UsageRecord {
        let text = format!(
            r#"{{"id":"r-1","account":"a","service":"s3","usage_type":"storage","start":"2024-09-18T22:00:00Z"{rest}}}"#
        );
        serde_json::from_str(&text).unwrap()
    }

    #[test]
    fn rows_are_checked() {
        fn check(rest: &str, expected: Result<(), Reason>) {
            assert_eq!(read(rest).check().map_err(|refusal| refusal.reason), expected, "{rest}");
        }
        check(r#","quantity":"1.5""#, Ok(()));
        check(r#","quantity":"-1.5""#, Ok(()));
        check(r#","quantity":"-1.5","corrects":"r-0""#, Ok(()));
        check(r#","quantity":"1","corrects":"""#, Err(Reason::InvalidValue));
        check(r#","quantity":"1","end":"2024-09-18T22:00:00Z""#, Ok(()));
        check(r#","quantity":"1","end":"2024-09-18T21:59:59Z""#, Err(Reason::InvalidValue));
        check(r#","quantity":"1","end":"2034-09-18T22:00:00Z""#, Ok(()));
        check(r#","quantity":"1","end":"2034-09-20T22:00:00Z""#, Err(Reason::InvalidValue));
        check(r#","quantity":"1","region":" eu""#, Err(Reason::InvalidValue));
        let many: Vec<String> = (0..17).map(|n| format!(r#""k{n}":"v""#)).collect();
        check(&format!(r#","quantity":"1","attributes":{{{}}}"#, many.join(",")), Err(Reason::InvalidValue));
        check(&format!(r#","quantity":"1","attributes":{{{}}}"#, many[1..].join(",")), Ok(()));
    }

    #[test]
    fn times_lie_within_the_years_that_are_kept() {
        fn check(start: i64, end: Option<i64>, expected: &str) {
            let found = check_times(Timestamp(start), end.map(Timestamp)).map_err(|refusal| refusal.detail);
            assert!(found.as_ref().err().map_or("", |detail| detail).contains(expected), "{start} {end:?}: {found:?}");
            assert_eq!(found.is_ok(), expected.is_empty(), "{start} {end:?}");
        }
        let (first, end) = (Timestamp::FIRST.0, Timestamp::END.0);
        for observations in [first, end - 1] {
            check(observations, None, "");
            check(observations, Some(observations), "");
        }
        check(end - 1, Some(end), "");
        check(first - 1, None, "usage time 1969-12-31T23:59:59.999999999Z is outside");
        check(end, None, "usage time 2201-01-01T00:00:00Z is outside");
        check(end - 1, Some(end + 1), "usage time 2201-01-01T00:00:00.000000001Z is outside");
        check(i64::MAX, Some(i64::MAX), "usage time 2262-04-11T23:47:16.854775807Z is outside");
        check(i64::MIN, Some(i64::MAX), "usage time 1677-09-21T00:12:43.145224192Z is outside");
        check(first, Some(end), "at most 3653 days");
        check(first + 1, Some(first), "is before its `start`");
        check(first, Some(i64::MIN), "is before its `start`");
    }

    #[test]
    fn quantities_become_integers_exactly_or_not_at_all() {
        fn check(quantity: &str, scale: u32, expected: Result<i128, Reason>) {
            let result = scaled(quantity.parse().unwrap(), scale).map_err(|refusal| refusal.reason);
            assert_eq!(result, expected, "{quantity} at {scale}");
        }
        check("1.5", 1, Ok(15));
        check("1.5", 12, Ok(1_500_000_000_000));
        check("1.5", 0, Err(Reason::QuantityTooFine));
        check("-2", 0, Ok(-2));
    }

    #[test]
    fn a_row_reads_as_it_prints() {
        let row = read(
            r#","quantity":"1.5","end":"2024-09-18T23:00:00Z","attributes":{"k":"v"},"amount":"2","corrects":"r-0""#,
        );
        assert_eq!(serde_json::from_str::<UsageRecord>(&serde_json::to_string(&row).unwrap()).unwrap(), row);
        assert!(
            serde_json::from_str::<UsageRecord>(
                r#"{"account":"a","service":"s","usage_type":"u","quantity":1,"start":"2024-09-18"}"#
            )
            .is_err()
        );
    }
}

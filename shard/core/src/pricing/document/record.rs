//! What a meter makes of each record by itself, before it is counted (docs/pricing/rules/meters.md).

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::usage::series::{Dimensions, SeriesKey};

/// The attribute under which SKUs, scopes and bills see a record's size.
pub const SIZE: &str = "size";

/// Sizes of a meter. They share a counter's 16 bits with the 744 hours of a cycle.
pub const SIZES_MAX: usize = 16;

const TIME_BITS: u16 = 10;

/// Rules that adjust each record before it is counted. A `sum` meter supports all the rules, and a `count` meter
/// supports only `sizes`. All quantities are in the meter's unit. A quantity of zero is not adjusted. After a
/// correction, the rules apply to the corrected quantity of the record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct EachRecordDocument {
    /// The minimum quantity of a record. A smaller record counts as this quantity. Default: no minimum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minimum: Option<String>,
    /// The billing increment. The part of a record's quantity above `minimum` is rounded up to a multiple of `step`.
    /// For example, with `minimum: 60` and `step: 10`, a call of 73 seconds counts as 80. Default: no rounding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    /// Up to 16 size classes, smallest first. The last class must not have `up_to`. Each usage record is assigned a
    /// class by its quantity. To price a class, match a SKU on the attribute `size`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sizes: Vec<SizeDocument>,
}

/// A size class. A usage record belongs to the first class whose `up_to` is at least the record's original quantity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SizeDocument {
    /// The name of the class, which becomes the value of the attribute `size`.
    pub id: String,
    /// The largest quantity in the class, in the meter's unit. Required on every class except the last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub up_to: Option<String>,
}

/// The same for use. All numbers are at the meter's scale, and none is below zero.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EachRecord {
    pub minimum: i128,
    /// 0 for none.
    pub step: i128,
    /// Each with the largest quantity that it holds.
    pub sizes: Vec<(Arc<str>, i128)>,
}

impl EachRecord {
    /// What a record counts. One that is too large for that stays too large for any counter.
    pub fn counted(&self, quantity: i128) -> i128 {
        let beyond = quantity.saturating_abs().saturating_sub(self.minimum).max(0);
        let missing = if self.step > 0 { (-beyond).rem_euclid(self.step) } else { 0 };
        quantity.signum() * self.minimum.saturating_add(beyond).saturating_add(missing)
    }

    /// The bucket of a record: its size stands above its day or hour, so each size has counters of its own.
    pub fn bucket(&self, quantity: i128, time: Option<u16>) -> Option<u16> {
        let size = self.sizes.iter().position(|(_, up_to)| quantity.saturating_abs() <= *up_to);
        size.map_or(time, |size| Some((size as u16) << TIME_BITS | time.unwrap_or(0)))
    }

    /// The bucket of the same size at another day or hour.
    pub fn with_time(bucket: u16, time: u16) -> u16 {
        (bucket >> TIME_BITS << TIME_BITS) | time
    }

    /// The day or hour of a bucket, without the size of a meter with these `rules`.
    pub fn time_of(rules: Option<&EachRecord>, bucket: Option<u16>) -> Option<u16> {
        rules.and_then(|rules| rules.size_of(bucket)).map(|(_, time)| time).or(bucket)
    }

    /// The bucket of the whole month that has the same size.
    pub fn without_time(rules: Option<&EachRecord>, bucket: Option<u16>) -> Option<u16> {
        rules.and_then(|rules| rules.size_of(bucket)).and(bucket).map(|bucket| EachRecord::with_time(bucket, 0))
    }

    /// The size and the day or hour of a bucket; `None` where the meter has no sizes.
    pub fn size_of(&self, bucket: Option<u16>) -> Option<(&Arc<str>, u16)> {
        let (size, _) = self.sizes.get(usize::from(bucket? >> TIME_BITS))?;
        Some((size, bucket? & ((1 << TIME_BITS) - 1)))
    }
}

/// A series with a size among its attributes.
pub fn with_size(series: &SeriesKey, size: &str) -> SeriesKey {
    let attributes = series.attributes.iter().cloned().chain([(SIZE.to_owned(), size.to_owned())]).collect();
    let Dimensions { service, usage_type, operation, region, .. } = &*series.dimensions;
    SeriesKey::new(series.account.clone(), service, usage_type, operation, region, attributes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_has_its_minimum_and_then_steps() {
        let rule = EachRecord { minimum: 30, step: 20, sizes: Vec::new() };
        let counted = [0, 1, 30, 31, 50, 51, -31, i128::MIN].map(|quantity| rule.counted(quantity));
        assert_eq!(counted, [0, 30, 30, 50, 50, 70, -50, -i128::MAX]);
    }
}

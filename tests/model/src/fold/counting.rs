//! Records of a case as the counters that the engine folds, gathered without a machine: thousands of cases stay quick,
//! and their records need no order. What a machine makes of records is for the histories to test.

use std::collections::BTreeMap;

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::money::Quantity;
use reckoner_core::base::time::{CycleId, DAY, HOUR, Period, Timestamp};
use reckoner_core::pricing::catalogue::{Catalogue, Meter, MeterIndex};
use reckoner_core::pricing::document::{Aggregation, Bucket, LevelRecords};
use reckoner_core::pricing::spread::parts;
use reckoner_core::usage::observation::{Entry, Join, Observation, addition_key};
use reckoner_core::usage::record::{UsageRecord, scaled};
use reckoner_core::usage::series::SeriesKey;
use reckoner_rating::input::Counter;

/// What was counted of one series, in one bucket.
struct CountedSeries {
    meter: MeterIndex,
    value: i128,
    records: u64,
    /// What its meter keeps beside a sum, and how it joins.
    observations: BTreeMap<i128, Observation>,
    join: Join,
}

/// The counters of one cycle, with what they keep beside their sums.
#[derive(Default)]
pub struct Counters(BTreeMap<(SeriesKey, Option<u16>), (CountedSeries, Vec<Entry>)>);

impl Counters {
    /// Gathers records that are all good.
    pub fn gather(
        catalogue: &Catalogue,
        hierarchy: &Hierarchy,
        cycle: CycleId,
        rows: &[UsageRecord],
    ) -> Result<Counters, String> {
        let mut counters = Counters::default();
        for row in rows {
            let key = row.series();
            let meter = catalogue.meter_of(&key.service, &key.usage_type, &key.operation, &key.region, &key.attributes);
            let index = meter.map_err(|error| format!("{row:?}: {error}"))?;
            let meter = catalogue.meter(index);
            let amount = row.amount.filter(|_| meter.of_amount).map(|amount| Quantity(amount.0));
            let quantity =
                scaled(amount.unwrap_or(row.quantity), meter.scale).map_err(|refusal| refusal.to_string())?;
            match row.end.filter(|end| meter.spreads && *end > row.start) {
                Some(end) => {
                    let account = hierarchy.account(&row.account).and_then(|account| account.periods()).unwrap_or(&[]);
                    let moves: Vec<Timestamp> = account.iter().flat_map(|own| [own.from, own.until]).collect();
                    let time = Period { from: row.start, until: end };
                    let parts = parts(quantity, &time, (meter.bucket, &hierarchy.calendar), &moves)
                        .map_err(|refusal| refusal.to_string())?;
                    let mut sums: BTreeMap<Option<u16>, i128> = BTreeMap::new();
                    for part in parts.iter().filter(|part| part.at.cycle() == cycle) {
                        *sums.entry(bucket_of(meter.bucket, cycle, part.at)).or_default() += part.quantity;
                    }
                    for (bucket, sum) in sums {
                        counters.add((key.clone(), bucket), index, sum, 1, None);
                    }
                }
                None => counters.count(row, key, (index, meter), quantity, cycle),
            }
        }
        for (counted, entries) in counters.0.values_mut() {
            let observations = std::mem::take(&mut counted.observations).into_iter();
            *entries =
                observations.flat_map(|(at, observations)| Entry::all_of(at, observations, counted.join)).collect();
        }
        Ok(counters)
    }

    /// As a fold takes them.
    pub fn input(&self) -> impl Iterator<Item = Counter<'_>> {
        self.0.iter().map(|((series, bucket), (counted, observations))| Counter {
            series,
            meter: counted.meter,
            bucket: *bucket,
            value: counted.value,
            records: counted.records,
            observations,
            days: &[],
        })
    }

    fn count(
        &mut self,
        row: &UsageRecord,
        key: SeriesKey,
        (index, meter): (MeterIndex, &Meter),
        quantity: i128,
        cycle: CycleId,
    ) {
        let is_level = meter.aggregation == Aggregation::TimeWeighted;
        let is_before = row.start < cycle.start() && is_level && meter.level.carry;
        if row.start.cycle() != cycle && !is_before {
            return;
        }

        let (start, id) = (i128::from(row.start.0), row.id.as_bytes().into());
        let plain = Observation { value: quantity, ..Observation::default() };
        let (observations, sum) = match meter.aggregation {
            Aggregation::Latest => {
                let end = row.end.unwrap_or(row.start).0;
                (Some((0, Observation { end, id, ..plain }, Join::Latest)), 0)
            }
            Aggregation::TimeWeighted if meter.level.records == LevelRecords::Change => {
                (Some((start, plain, Join::Add)), quantity)
            }
            Aggregation::TimeWeighted if meter.level.takes_shares() => {
                let key = addition_key(row.start, row.amount.map(|share| share.0)).expect("a share that was drawn");
                (Some((key, plain, Join::Add)), quantity)
            }
            Aggregation::TimeWeighted => (Some((start, Observation { id, ..plain }, Join::Latest)), 0),
            Aggregation::Sum if meter.keeps_records => {
                (Some((start, Observation { id, ..plain }, Join::Collect)), quantity)
            }
            Aggregation::Unique => {
                let value = if row.corrects.is_some() { -1 } else { 1 };
                (Some((quantity.abs(), Observation { value, ..Observation::default() }, Join::Add)), 0)
            }
            Aggregation::Sum | Aggregation::Maximum | Aggregation::Percentile95 => (None, quantity),
            Aggregation::Count => unreachable!("counts are drawn as counters"),
        };
        // Of a record before the cycle only the level that it leaves counts.
        let (sum, records) = if is_before { (0, 0) } else { (sum, 1) };
        let address = (key, bucket_of(meter.bucket, cycle, row.start));
        if meter.aggregation == Aggregation::Maximum {
            let known = self.0.get(&address).map_or(0, |(known, _)| known.value);
            return self.add(address, index, sum.max(known) - known, records, observations);
        }
        self.add(address, index, sum, records, observations);
    }

    fn add(
        &mut self,
        address: (SeriesKey, Option<u16>),
        meter: MeterIndex,
        sum: i128,
        records: u64,
        observations: Option<(i128, Observation, Join)>,
    ) {
        let join = observations.as_ref().map_or(Join::Add, |(.., join)| *join);
        let empty = || (CountedSeries { meter, value: 0, records: 0, observations: BTreeMap::new(), join }, Vec::new());
        let (counted, _) = self.0.entry(address).or_insert_with(empty);
        (counted.value, counted.records) = (counted.value + sum, counted.records + records);
        if let Some((at, observations, join)) = observations {
            counted
                .observations
                .entry(at)
                .and_modify(|own| own.join(observations.clone(), join))
                .or_insert(observations);
        }
    }
}

/// Ordinal of the hour, day or five minutes in the cycle; none of a month.
fn bucket_of(bucket: Bucket, cycle: CycleId, at: Timestamp) -> Option<u16> {
    let length = match bucket {
        Bucket::Month => return None,
        Bucket::Day => DAY,
        Bucket::Hour => HOUR,
        Bucket::FiveMinutes => HOUR / 12,
    };
    Some(((at.0 - cycle.start().0) / length) as u16)
}

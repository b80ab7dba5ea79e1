//! Retracts records of `maximum` meters. The peak of a day or a bucket falls to that of its other records.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::money::Quantity;
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_files::source::completion;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{ArchivedRecord, DocumentsRequest, Hierarchy, UsageRow};

use super::history::{History, parsed};
use super::selection::{catalogue, scan_meter};

/// The meter, the series and the start of a bucket.
type BucketKey = (Vec<String>, i64);

#[derive(Default)]
struct Bucket {
    /// Including retractions.
    records: u64,
    /// The values that still count, by position.
    values: BTreeMap<u64, Quantity>,
}

impl Bucket {
    fn peak(&self) -> Quantity {
        self.values.values().copied().max().unwrap_or_default()
    }
}

/// The buckets that selected rows lie in.
#[derive(Default)]
pub(super) struct Peaks {
    calendar: Calendar,
    /// By meter and cycle.
    bucket_lengths: BTreeMap<(String, String), i64>,
    buckets: BTreeMap<BucketKey, Bucket>,
}

impl Peaks {
    pub async fn load(client: &Client, customer: &Hierarchy, history: &History) -> Result<Peaks, Error> {
        let (mut peaks, rows) = (Peaks::default(), history.rows.values().filter(|row| is_peak(row)));
        if rows.clone().next().is_none() {
            return Ok(peaks);
        }
        let request = DocumentsRequest {
            customer: customer.customer.clone(),
            recent: true,
            without_accounts: true,
            ..Default::default()
        };
        if let Some(hierarchy) = completion::customer_versions(client, request).await?.0.hierarchy {
            let cycles = &hierarchy.cycles;
            peaks.calendar =
                Calendar::new(cycles.day, cycles.zone.as_deref(), &cycles.offsets).map_err(Error::invalid)?;
        }
        for row in rows.clone() {
            if let Entry::Vacant(place) = peaks.bucket_lengths.entry((row.meter.clone(), row.cycle.clone())) {
                let catalogue = catalogue(client, customer, Some(parsed::<CycleId>(row, &row.cycle)?)).await?;
                let length = catalogue.meter_by_id(&row.meter).and_then(|meter| catalogue.meter(meter).bucket.length());
                place.insert(length.unwrap_or(DAY));
            }
            peaks.buckets.extend(peaks.key_of(row).map(|key| (key, Bucket::default())));
        }

        for meter in BTreeSet::from_iter(rows.map(|row| &*row.meter)) {
            let visit = |row: ArchivedRecord| {
                if let Some(bucket) = peaks.key_of(&row).and_then(|key| peaks.buckets.get_mut(&key)) {
                    bucket.records += 1;
                    if row.corrects.is_empty() && !history.retractions.contains_key(&row.position) {
                        bucket.values.insert(row.position, parsed(&row, &row.counted)?);
                    }
                }
                Ok(())
            };
            scan_meter(client, (customer, meter), visit).await?;
        }
        Ok(peaks)
    }

    fn key_of(&self, row: &ArchivedRecord) -> Option<BucketKey> {
        let length = self.bucket_lengths.get(&(row.meter.clone(), row.cycle.clone()))?;
        let attributes = row.attributes.iter().flat_map(|pair| [&pair.name, &pair.value]);
        let series = [&row.meter, &row.account, &row.operation, &row.region].into_iter().chain(attributes);
        Some((series.cloned().collect(), self.calendar.local(Timestamp(row.start_ns)).0.div_euclid(*length)))
    }

    /// Makes a `record` take a row out of its bucket, provided that no other record has arrived there since.
    pub fn retract(&mut self, row: &ArchivedRecord, record: &mut UsageRow) {
        let key = self.key_of(row).unwrap_or_default();
        let bucket = self.buckets.entry(key).or_default();
        let was = bucket.peak();
        bucket.values.remove(&row.position);
        let difference = Quantity(bucket.peak().0 - was.0).to_string();
        (record.quantity, record.amount) =
            if row.amount.is_empty() { (difference, None) } else { ("0".to_owned(), Some(difference)) };
        (record.was, record.bucket_records) = (Some(was.to_string()), Some(bucket.records));
        bucket.records += 1;
    }
}

pub(super) fn is_peak(row: &ArchivedRecord) -> bool {
    row.aggregation == "maximum"
}

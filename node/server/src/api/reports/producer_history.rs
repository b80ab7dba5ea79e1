//! What producers have sent to some slots: restated totals, and files that were counted by line number.

use std::collections::BTreeSet;
use std::sync::Arc;

use reckoner_cluster::routing::context::Context;
use reckoner_core::base::money::print_scaled;
use reckoner_core::base::time::Timestamp;
use reckoner_core::usage::ids::producer_hash;
use reckoner_core::usage::series::SeriesKey;
use reckoner_files::usage::FILE_PRODUCER_PREFIX;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{self, FilesPartReply, FilesPartRequest, TotalsPartReply, TotalsPartRequest};
use reckoner_shard::machine::metering::producers::history::RestatedSeries;

use super::slots::{LEDGER_PART_CUSTOMERS, SlotScan};
use crate::access::caller::Caller;

/// Customers of one part: some 10 MB if each has a few series with daily totals.
const TOTALS_PART_CUSTOMERS: usize = 5_000;

pub async fn totals(
    context: &Arc<Context>,
    caller: &Caller,
    request: TotalsPartRequest,
) -> Result<TotalsPartReply, ApiError> {
    caller.check_producer(&request.producer)?;
    let scan = SlotScan::begin(context, request.slots, TOTALS_PART_CUSTOMERS).await?;
    let (first, last) = (Timestamp(request.first_ns), Timestamp(request.last_ns));
    let read = move |scan: &SlotScan| {
        scan.slots().flat_map(|data| data.restated_series(&request.producer, first, last)).map(series_out).collect()
    };
    Ok(TotalsPartReply { series: scan.on_worker(read).await?, slots: scan.slot_count() })
}

fn series_out(RestatedSeries { customer, hash, counter, totals }: RestatedSeries) -> proto::RestatedSeries {
    let scale = counter.as_ref().map_or(0, |(_, scale)| *scale);
    let total_out = |(start, total, as_of): (Timestamp, i128, Timestamp)| proto::RestatedTotal {
        start_ns: start.0,
        total: print_scaled(total, scale),
        as_of_ns: as_of.0,
    };
    let (row, totals) = (counter.map(|(key, _)| row_out(&key)), totals.into_iter().map(total_out).collect());
    proto::RestatedSeries { customer: customer.to_string(), hash, row, scale, totals }
}

fn row_out(key: &SeriesKey) -> proto::UsageRow {
    let attribute = |(name, value): &(String, String)| proto::Attribute { name: name.clone(), value: value.clone() };
    proto::UsageRow {
        account: key.account.to_string(),
        service: key.service.clone(),
        usage_type: key.usage_type.clone(),
        operation: key.operation.clone(),
        region: key.region.clone(),
        attributes: key.attributes.iter().map(attribute).collect(),
        ..proto::UsageRow::default()
    }
}

pub async fn files(context: &Arc<Context>, request: FilesPartRequest) -> Result<FilesPartReply, ApiError> {
    let scan = SlotScan::begin(context, request.slots, LEDGER_PART_CUSTOMERS).await?;
    let read = |scan: &SlotScan| {
        let mut hashes = BTreeSet::new();
        for known in scan.slots().map(|data| &data.deduplication) {
            let files = known.producers.iter().filter(|producer| producer.name.starts_with(FILE_PRODUCER_PREFIX));
            hashes.extend(files.map(|producer| producer_hash(&producer.name)));
            hashes.extend(known.departed.producers.iter().map(|(hash, _)| *hash));
        }
        Vec::from_iter(hashes)
    };
    Ok(FilesPartReply { producers: scan.on_worker(read).await?, slots: scan.slot_count() })
}

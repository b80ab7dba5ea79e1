//! `usage push --dry-run`: shows the first records as they would be counted, and checks the whole file.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::MeterId;
use reckoner_core::base::money::Quantity;
use reckoner_core::base::time::CycleId;
use reckoner_core::placement::slot_of;
use reckoner_core::usage::record::UsageRecord;
use reckoner_intake::unpriced::{UNPRICED_LISTED, UnpricedKind};
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{CheckUsageRequest, RecordToCheck, RejectedRecord};
use reckoner_sdk::wire::usage::row;
use serde::Serialize;

use super::checked_records::{Assignment, CheckedRecords, WINDOW};
use super::problems::Problem;
use super::push_report::warn_of_unpriced;
use crate::Exit;
use crate::output::Out;

const RECORDS_SHOWN: usize = 10;

/// The JSON output of `usage push --dry-run`.
#[derive(Serialize)]
struct DryRunReport {
    file: String,
    dry_run: bool,
    /// Records that passed all checks.
    records: u64,
    first: Vec<FirstRecord>,
    totals: Vec<MeterTotal>,
    problems: Vec<Problem>,
    unpriced: Vec<UnpricedKind>,
    #[serde(skip_serializing_if = "Option::is_none")]
    stopped: Option<String>,
}

#[derive(Serialize)]
struct FirstRecord {
    line: u64,
    #[serde(flatten)]
    record: UsageRecord,
    meter: MeterId,
    cycle: CycleId,
    priced: bool,
}

#[derive(Serialize)]
struct MeterTotal {
    cycle: CycleId,
    meter: MeterId,
    records: u64,
    /// The sum of the records' quantities, or of their amounts if they have any, whatever the meter's aggregation.
    quantity: Quantity,
}

pub(super) async fn run(
    file: &str,
    mut records: CheckedRecords<'_>,
    are_totals: bool,
    out: &Out,
) -> Result<Exit, Error> {
    let (mut first, mut unpriced) = (Vec::new(), BTreeSet::new());
    let mut totals: BTreeMap<(CycleId, MeterId), (u64, i128)> = BTreeMap::new();
    while let Some(window) = records.next(WINDOW).await? {
        for (line, record, assignment) in accepted(&mut records, window, are_totals).await? {
            let Assignment { meter, quantity, cycle, is_unpriced, .. } = assignment;
            let (count, sum) = totals.entry((cycle, meter.clone())).or_default();
            (*count, *sum) = (*count + 1, sum.saturating_add(record.amount.map_or(quantity.0, |amount| amount.0)));
            if is_unpriced && unpriced.len() < UNPRICED_LISTED {
                unpriced.insert((*record.series().dimensions).clone());
            }
            if first.len() < RECORDS_SHOWN {
                first.push(FirstRecord {
                    line,
                    record: UsageRecord { quantity, ..record },
                    meter,
                    cycle,
                    priced: !is_unpriced,
                });
            }
        }
    }

    let CheckedRecords { problems, stopped, .. } = records;
    let (rejected, unpriced) = (problems.count(), Vec::from_iter(unpriced.into_iter().map(UnpricedKind::from)));
    problems.tell(out);
    stopped.iter().for_each(|error| out.error(error));
    warn_of_unpriced(&unpriced, out);
    let total = |((cycle, meter), (records, sum))| MeterTotal { cycle, meter, records, quantity: Quantity(sum) };
    let totals: Vec<MeterTotal> = totals.into_iter().map(total).collect();
    let report = DryRunReport {
        file: file.to_owned(),
        dry_run: true,
        records: totals.iter().map(|own| own.records).sum(),
        first,
        totals,
        problems: problems.into_list(),
        unpriced,
        stopped: stopped.map(|error| error.to_string()),
    };
    if out.is_json() {
        out.json(&report)
    } else {
        show(&report, out)
    }
    out.say(&format!(
        "dry run: {} valid, {rejected} invalid; nothing was counted. Only a push finds duplicates and \
         corrections that are too large",
        report.records
    ));
    if rejected > 0 || report.stopped.is_some() {
        return Ok(Exit::Failed);
    }
    out.next("run the same command without --dry-run");
    Ok(Exit::Ok)
}

/// The records that their shards would count. The others are added to the problems.
async fn accepted(
    records: &mut CheckedRecords<'_>,
    window: Vec<(u64, UsageRecord, String)>,
    are_totals: bool,
) -> Result<Vec<(u64, UsageRecord, Assignment)>, Error> {
    let (mut assigned, mut by_shard) = (Vec::new(), BTreeMap::<_, (Vec<usize>, CheckUsageRequest)>::new());
    for (line, record, _) in window {
        match records.assign(&record).await? {
            Err(refusal) => records.problems.add(line, &refusal.reason.code(), &refusal.detail),
            Ok(assignment) => {
                let Assignment { ref customer, scale, quantity, .. } = assignment;
                // A restated total may be negative, like a correction.
                let corrects = if are_totals { Some("total".to_owned()) } else { record.corrects.clone() };
                let row =
                    Some(row(&UsageRecord { quantity, corrects, excess: Default::default(), ..record.clone() }, 0));
                let (positions, request) =
                    by_shard.entry(records.client.shard_of(slot_of(customer.as_str())).await?).or_default();
                request.records.push(RecordToCheck { customer: customer.to_string(), scale, row });
                positions.push(assigned.len());
                assigned.push(Some((line, record, assignment)));
            }
        }
    }
    for (positions, request) in by_shard.into_values() {
        let rejected = match records.client.check_usage(request).await {
            // A restricted token may not make the call.
            Err(Error::Refused { code, .. }) if code == "FORBIDDEN" => continue,
            reply => reply?.rejected,
        };
        for RejectedRecord { index, refusal } in rejected {
            if let Some(((line, ..), refusal)) = assigned[positions[index as usize]].take().zip(refusal) {
                records.problems.add(line, &refusal.reason, &refusal.detail);
            }
        }
    }
    Ok(assigned.into_iter().flatten().collect())
}

fn show(report: &DryRunReport, out: &Out) {
    let row = |FirstRecord { line, record, meter, cycle, priced }: &FirstRecord| {
        let named = [("operation", &record.operation), ("region", &record.region)].into_iter();
        let all = named.chain(record.attributes.iter().map(|(name, value)| (name.as_str(), value)));
        let dimensions = all.filter(|(_, value)| !value.is_empty()).map(|(name, value)| format!("{name}={value}"));
        vec![
            line.to_string(),
            record.id.replace(char::is_control, " "),
            record.account.to_string(),
            meter.to_string(),
            dimensions.collect::<Vec<_>>().join(" "),
            record
                .amount
                .map_or_else(|| record.quantity.to_string(), |amount| format!("{} (amount {amount})", record.quantity)),
            record.start.to_string(),
            cycle.to_string(),
            if *priced { "yes" } else { "no" }.to_owned(),
        ]
    };
    if !report.first.is_empty() {
        let header = ["line", "id", "account", "meter", "dimensions", "quantity", "start", "cycle", "priced"];
        out.table(&header, &[0, 5], report.first.iter().map(row).collect());
        let total = |own: &MeterTotal| {
            vec![own.cycle.to_string(), own.meter.to_string(), own.records.to_string(), own.quantity.to_string()]
        };
        out.line("");
        out.table(&["cycle", "meter", "records", "sum"], &[2, 3], report.totals.iter().map(total).collect());
    }
}

//! The ids and producers of a repair's records, and their way to the cluster.

use std::time::Duration;

use reckoner_core::base::refusal::Reason;
use reckoner_core::placement::slot_of;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{ArchivedRecord, PushRowsRequest, Refusal, UsageRow, VerdictKind};

/// The records of one call. With the largest properties they still fit into one batch.
pub(super) const RECORDS_PER_CALL: usize = 500;
const RETRIES_MAX: u32 = 60;
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// A producer is used up at most once in the time that ids are kept.
const PRODUCERS_MAX: u32 = 200;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repair {
    Retract,
    Backfill,
}

/// What became of a record.
#[derive(Clone)]
pub(super) enum Outcome {
    Counted,
    Duplicate,
    Rejected(Refusal),
}

impl Repair {
    pub fn verb(self) -> &'static str {
        match self {
            Repair::Retract => "retract",
            Repair::Backfill => "backfill",
        }
    }

    /// The id of the record that a row gives on a meter. One row can be backfilled into several meters.
    pub fn id(self, row: &ArchivedRecord, meter: &str) -> String {
        let id = format!("{}-{}-{}", self.verb(), slot_of(&row.customer).0, row.position);
        match self {
            Repair::Retract => id,
            Repair::Backfill => format!("{id}-{:.12}", blake3::hash(meter.as_bytes()).to_hex().as_str()),
        }
    }

    /// If this repair sent the row, the position of the row that it was made from.
    pub fn source_of(self, row: &ArchivedRecord) -> Option<u64> {
        row.producer.strip_prefix("usage-")?.strip_prefix(self.verb())?;
        row.id.strip_prefix(self.verb())?.strip_prefix('-')?.split('-').nth(1)?.parse().ok()
    }

    fn producer(self, number: u32) -> String {
        if number == 1 { format!("usage-{}", self.verb()) } else { format!("usage-{}-{number}", self.verb()) }
    }

    /// Sends up to [`RECORDS_PER_CALL`] records, which count in their order.
    ///
    /// A producer whose ids have expired accepts no old usage. The archive has shown that these records are new, so
    /// they go to the next producer. A concurrent run is rejected alike, and takes the same one.
    pub async fn send(self, client: &Client, records: &[UsageRow]) -> Result<Vec<Outcome>, Error> {
        let mut outcomes = vec![Outcome::Counted; records.len()];
        let mut waiting = Vec::from_iter(0..records.len());
        for number in 1..=PRODUCERS_MAX {
            push(client, &self.producer(number), records, waiting.clone(), &mut outcomes).await?;
            let too_old = Reason::IdTooOld.code();
            waiting.retain(|index| matches!(&outcomes[*index], Outcome::Rejected(why) if why.reason == too_old));
            if waiting.is_empty() {
                break;
            }
        }
        Ok(outcomes)
    }
}

/// Sends the records at the indices `waiting` until each has its outcome.
async fn push(
    client: &Client,
    producer: &str,
    records: &[UsageRow],
    mut waiting: Vec<usize>,
    outcomes: &mut [Outcome],
) -> Result<(), Error> {
    let mut obstacle = Refusal::default();
    for _ in 0..RETRIES_MAX {
        let request = PushRowsRequest {
            producer: producer.to_owned(),
            rows: waiting.iter().map(|index| records[*index].clone()).collect(),
            ..Default::default()
        };
        let sent = std::mem::take(&mut waiting);
        for verdict in client.push_rows(request).await?.verdicts {
            let indices = sent.iter().skip(verdict.first as usize).take(verdict.count as usize);
            let outcome = match verdict.kind() {
                VerdictKind::Accepted | VerdictKind::Late => Outcome::Counted,
                VerdictKind::Duplicate => Outcome::Duplicate,
                VerdictKind::Refused => Outcome::Rejected(verdict.refusal.unwrap_or_default()),
                VerdictKind::Retry | VerdictKind::Unspecified => {
                    obstacle = verdict.refusal.unwrap_or_default();
                    waiting.extend(indices);
                    continue;
                }
            };
            indices.for_each(|index| outcomes[*index] = outcome.clone());
        }
        if waiting.is_empty() {
            return Ok(());
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    Err(Error::unavailable(format!("{}: {}", obstacle.reason, obstacle.detail)))
}

/// A row as a record of the same series and time, with its properties and without a quantity.
pub(super) fn record_like(row: &ArchivedRecord, id: String) -> UsageRow {
    let mut record = UsageRow::default();
    [record.account, record.service, record.usage_type, record.operation, record.region] =
        [&row.account, &row.service, &row.usage_type, &row.operation, &row.region].map(String::clone);
    (record.id, record.start_ns, record.end_ns) = (id, row.start_ns, row.end_ns);
    (record.attributes, record.properties) = (row.attributes.clone(), row.properties.clone().unwrap_or_default());
    record
}

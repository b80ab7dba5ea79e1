//! Adds up the rows of an export by series and period, and sends the sums as restated totals.

use std::sync::Arc;

use hashbrown::HashMap;
use parking_lot::Mutex;
use reckoner_sdk::batch::batcher::Batcher;
use reckoner_sdk::batch::gather::BatchSettings;
use reckoner_sdk::batch::records::AnsweredRecords;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::Position;
use reckoner_shard::base::id::{AccountId, ProducerId};
use reckoner_shard::base::refusal::{Reason, Refusal};
use reckoner_shard::base::time::{DAY, Timestamp};
use reckoner_shard::machine::command::Verdict;
use reckoner_shard::usage::record::UsageRecord;
use reckoner_shard::usage::series::SeriesKey;

/// Totals of one export, which are all held in memory.
const TOTALS_MAX: usize = 2_000_000;
/// Totals whose accounts are looked up together.
const WINDOW: usize = 8_192;

/// The totals of one export.
#[derive(Debug, Default)]
pub struct TotalList {
    /// The id of a total is its position.
    totals: Vec<UsageRecord>,
    positions: HashMap<(SeriesKey, Timestamp), usize>,
}

impl TotalList {
    /// Adds a checked record to the total of its series and start, and returns that total's position.
    pub fn add(&mut self, record: UsageRecord) -> Result<usize, Refusal> {
        let key = (record.series(), record.start);
        let Some(&at) = self.positions.get(&key) else {
            let at = self.totals.len();
            if at == TOTALS_MAX {
                let detail = format!("the export has more than {TOTALS_MAX} totals; split it by customer or by period");
                return Err(Refusal::new(Reason::LimitReached, detail));
            }
            self.positions.insert(key, at);
            self.totals.push(UsageRecord { id: at.to_string(), corrects: None, ..record });
            return Ok(at);
        };

        let total = &mut self.totals[at];
        let too_large = || Refusal::new(Reason::QuantityTooLarge, "the total of this series and period is too large");
        let amount = total.amount.unwrap_or_default().checked_add(record.amount.unwrap_or_default());
        let (amount, quantity) = amount.zip(total.quantity.checked_add(record.quantity)).ok_or_else(too_large)?;
        (total.quantity, total.amount) = (quantity, total.amount.or(record.amount).map(|_| amount));
        total.end = total.end.max(record.end);
        for (kept, more) in total.excess.iter_mut().zip(record.excess) {
            *kept = if kept.is_none() { more } else { *kept };
        }
        Ok(at)
    }

    pub fn totals(&self) -> &[UsageRecord] {
        &self.totals
    }

    /// The time of the export: `stated`, or else the start of the latest period with usage. A time in the future is a
    /// mistake, and would block every later export.
    pub fn as_of(&self, stated: Option<Timestamp>, now: Timestamp) -> Result<Timestamp, Error> {
        let is_possible = |at: &Timestamp| at.0 <= now.0 + DAY;
        let with_usage = self.totals.iter().filter(|own| counted(own) != 0).map(|own| own.start);
        match stated {
            Some(at) if !is_possible(&at) => {
                Err(Error::invalid(format!("the export's time, {at}, lies in the future; check --as-of")))
            }
            _ => Ok(stated.or(with_usage.filter(is_possible).max()).unwrap_or_default()),
        }
    }

    /// Sends all totals. Returns a verdict for each, and one log position for each shard.
    pub async fn send(
        &self,
        client: &Client,
        producer: ProducerId,
        as_of: Timestamp,
        settings: BatchSettings,
    ) -> Result<(Vec<Verdict>, Vec<Position>), Error> {
        let verdicts = Arc::new(Mutex::new(vec![None; self.totals.len()]));
        let shared = verdicts.clone();
        let sink = move |answered: AnsweredRecords<'_>| {
            let mut verdicts = shared.lock();
            answered.ids().flat_map(str::parse::<usize>).for_each(|at| verdicts[at] = Some(answered.verdict.clone()));
        };
        let batcher = Batcher::of_totals(client.clone(), producer, as_of, settings, sink).await?;

        // Credits come after the charges that they reduce.
        let (credits, charges): (Vec<_>, Vec<_>) = self.totals.iter().partition(|own| counted(own) < 0);
        for totals in [charges, credits] {
            for window in totals.chunks(WINDOW) {
                let accounts: Vec<AccountId> = window.iter().map(|own| own.account.clone()).collect();
                batcher.look_up(&accounts).await?;
                for total in window {
                    batcher.push_record(None, total).await?;
                }
            }
            batcher.flush().await?;
        }
        let verdicts: Option<Vec<Verdict>> = std::mem::take(&mut *verdicts.lock()).into_iter().collect();
        let verdicts =
            verdicts.ok_or_else(|| Error::unavailable("some totals got no ingest result; send them again"))?;
        Ok((verdicts, batcher.positions()))
    }
}

/// Only a meter that counts money takes a record with an amount.
fn counted(total: &UsageRecord) -> i128 {
    total.amount.map_or(total.quantity.0, |amount| amount.0)
}

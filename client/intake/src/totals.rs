//! Adds up the rows of an export by series and period, and sends the sums as restated totals.

use std::sync::Arc;

use hashbrown::HashMap;
use parking_lot::Mutex;
use reckoner_core::base::id::{AccountId, ProducerId};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{DAY, Timestamp};
use reckoner_core::usage::record::UsageRecord;
use reckoner_core::usage::series::SeriesKey;
use reckoner_core::usage::verdict::Verdict;
use reckoner_sdk::batch::batcher::Batcher;
use reckoner_sdk::batch::gather::BatchSettings;
use reckoner_sdk::batch::records::AnsweredRecords;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::Position;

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
    /// By position, for the totals that have any.
    properties: HashMap<usize, String>,
}

impl TotalList {
    /// Adds a checked record to the total of its series and start, and returns that total's position.
    pub fn add(&mut self, record: UsageRecord) -> Result<usize, Refusal> {
        self.add_with_properties(record, String::new())
    }

    /// The same with checked properties. They describe a total only if all its rows have the same.
    pub fn add_with_properties(&mut self, record: UsageRecord, properties: String) -> Result<usize, Refusal> {
        let key = (record.series(), record.start);
        let Some(&at) = self.positions.get(&key) else {
            let at = self.totals.len();
            if at == TOTALS_MAX {
                let detail = format!("the export has more than {TOTALS_MAX} totals; split it by customer or by period");
                return Err(Refusal::new(Reason::LimitReached, detail));
            }
            self.positions.insert(key, at);
            self.properties.extend((!properties.is_empty()).then_some((at, properties)));
            self.totals.push(UsageRecord { id: at.to_string(), corrects: None, ..record });
            return Ok(at);
        };

        if self.properties.get(&at) != Some(&properties) {
            self.properties.remove(&at);
        }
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
                Err(Error::invalid(format!("the export's time, {at}, lies in the future; check `as_of`")))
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
        let (credits, charges): (Vec<_>, Vec<_>) =
            self.totals.iter().enumerate().partition(|(_, total)| counted(total) < 0);
        for totals in [charges, credits] {
            for window in totals.chunks(WINDOW) {
                let accounts: Vec<AccountId> = window.iter().map(|(_, total)| total.account.clone()).collect();
                batcher.look_up(&accounts).await?;
                for (at, total) in window {
                    let properties = self.properties.get(at).map_or("", String::as_str);
                    batcher.push_record_with_properties(None, total, properties).await?;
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
pub(crate) fn counted(total: &UsageRecord) -> i128 {
    total.amount.map_or(total.quantity.0, |amount| amount.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_total_has_the_properties_that_all_its_rows_share() {
        let json = r#"{"account":"a","service":"s","usage_type":"u","quantity":"1","start":"2026-09-04T00:00:00Z"}"#;
        for (rows, expected) in [
            (&["a"][..], Some("a")),
            (&["a", "a"], Some("a")),
            (&["a", "b", "a"], None),
            (&["", "a"], None),
            (&["a", ""], None),
        ] {
            let mut list = TotalList::default();
            for properties in rows {
                list.add_with_properties(serde_json::from_str(json).unwrap(), (*properties).to_owned()).unwrap();
            }
            assert_eq!(list.properties.get(&0).map(String::as_str), expected, "{rows:?}");
        }
    }
}

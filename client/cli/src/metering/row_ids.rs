//! Identifies the records of a file without ids by their content, and compares the file with those pushed before.
//!
//! Equal records in two files can be the same usage or further usage. They are taken to be the same only if the later
//! file has all counted records of the earlier one. So each push leaves a mark for its set of counted records.

use std::fmt;

use hashbrown::HashMap;
use reckoner_core::base::id::{AccountId, ProducerId};
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::slot_of;
use reckoner_core::usage::record::UsageRecord;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{FileMark, RecordKey};
use reckoner_shard::machine::metering::producers::IDLE_DAYS_MAX;

use super::checked_records::{CheckedRecords, WINDOW};
use super::file_marks::{content_producer, mismatch};

/// The producer of all records with derived ids. A token that is restricted to the producers `file-*` can use it.
pub(super) const ROWS_PRODUCER: &str = "file-rows";

/// Lines that a rejection names.
const LINES_NAMED: usize = 5;

/// A hash of a record's fields, and the number of equal records before it in the file. The format must never change, or
/// a file that is pushed again would count again.
#[derive(Clone, Copy, Debug)]
pub(super) struct RowId([u8; 16]);

impl fmt::Display for RowId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:032x}", u128::from_be_bytes(self.0))
    }
}

/// The state of a mark. It is stored as the number of lines, which can only rise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MarkState {
    Absent = 0,
    Current = 1,
    /// A later file has these records and more.
    Outgrown = 2,
}

/// A record whose account has a customer.
struct Row {
    line: u64,
    id: RowId,
    customer: AccountId,
    start: Timestamp,
    is_counted: bool,
}

/// The records of one file.
pub(super) struct FileRows<'c> {
    client: &'c Client,
    producer: ProducerId,
    /// For each record. `None` for one that is counted by its line.
    pub ids: Vec<Option<RowId>>,
    rows: Vec<Row>,
    /// Names the parts of the file that are counted by line. A file that has lost them is another file.
    pub line_producers: Vec<ProducerId>,
}

/// Without the values for a reading, so that readings of one time are numbered and the last one wins.
fn content_hash(record: &UsageRecord, is_reading: bool) -> [u8; 12] {
    let UsageRecord { account, service, usage_type, operation, region, attributes, corrects, .. } = record;
    let texts = [account.as_str(), service, usage_type, operation, region, corrects.as_deref().unwrap_or_default()];
    let mut bytes = Vec::with_capacity(256);
    for text in texts.into_iter().chain(attributes.iter().flat_map(|(name, value)| [name.as_str(), value.as_str()])) {
        bytes.extend((text.len() as u32).to_le_bytes());
        bytes.extend(text.as_bytes());
    }
    bytes.extend([record.start, record.end.unwrap_or(record.start)].iter().flat_map(|time| time.0.to_le_bytes()));
    if !is_reading {
        bytes.extend([record.quantity.0, record.amount.unwrap_or_default().0].into_iter().flat_map(i128::to_le_bytes));
    }
    *blake3::hash(&bytes).as_bytes().first_chunk().expect("a hash has 32 bytes")
}

impl<'c> FileRows<'c> {
    /// Derives the ids of all records for whose line `has_id` is true. Invalid lines are left in `records.problems`.
    pub async fn read(
        records: &mut CheckedRecords<'c>,
        producer: ProducerId,
        has_id: &(dyn Fn(u64) -> bool + Sync),
    ) -> Result<FileRows<'c>, Error> {
        let (mut ids, mut rows) = (Vec::new(), Vec::new());
        let (mut copies, mut readings) = (HashMap::<[u8; 12], u32>::new(), HashMap::new());
        while let Some(window) = records.next(WINDOW).await? {
            for (line, record, _) in window {
                if !has_id(line) {
                    ids.push(None);
                    continue;
                }
                let series = record.series();
                if !readings.contains_key(&series)
                    && let Ok(assignment) = records.assign(&record).await?
                {
                    readings.insert(series.clone(), assignment.is_reading);
                }
                let hash = content_hash(&record, readings.get(&series) == Some(&true));
                let (copy, mut id) = (copies.entry(hash).or_default(), RowId([0; 16]));
                id.0[..12].copy_from_slice(&hash);
                id.0[12..].copy_from_slice(&copy.to_be_bytes());
                *copy += 1;
                ids.push(Some(id));
                if let Some(customer) = records.customer(&record).await? {
                    rows.push(Row { line, id, customer, start: record.start, is_counted: false });
                }
            }
        }
        Ok(FileRows { client: records.client, producer, ids, rows, line_producers: Vec::new() })
    }

    /// Rejects a file that could count usage twice or drop it. `source` is a hash of its bytes and its mapping. Returns
    /// the name of the set of its records that are already counted.
    pub async fn check(&mut self, file: &str, source: blake3::Hash, is_partial: bool) -> Result<blake3::Hash, Error> {
        self.look_up().await?;
        let (counted, all) = (self.set_of(|row| row.is_counted), self.set_of(|_| true));
        let count = self.rows.iter().filter(|row| row.is_counted).count();
        if self.rows.is_empty() {
            return Ok(counted);
        }

        // A push that broke off, or had rejections, goes on with the same records.
        let is_repeated = self.mark(all).await? != MarkState::Absent;
        if count == 0 && !is_repeated && self.mark(source).await? != MarkState::Absent {
            return Err(mismatch(format!(
                "{file} was already pushed with other options for its times or numbers; nothing was sent. To count it \
                 again as further usage, add --producer with a new name"
            )));
        }
        if count > 0 && !is_repeated && !is_partial && self.mark(counted).await? != MarkState::Current {
            let lines = self.rows.iter().filter(|row| row.is_counted).take(LINES_NAMED).map(|row| row.line.to_string());
            return Err(mismatch(format!(
                "{file} has {count} of its {} records in common with earlier files (line {}{}), but is not a file of \
                 the last {IDLE_DAYS_MAX} days with rows added, so usage could count twice or be dropped; nothing was \
                 sent. If a counted row was edited, undo that and add a row that corrects it. If the file is older or \
                 overlaps another, use --partial to count only the new rows. If all rows are further usage, add \
                 --producer with a new name",
                self.rows.len(),
                Vec::from_iter(lines).join(", "),
                if count > LINES_NAMED { ", ..." } else { "" }
            )));
        }
        self.store_mark(all, MarkState::Current).await?;
        Ok(counted)
    }

    /// Marks the records that are counted after the push. `before` is the result of [`FileRows::check`].
    pub async fn store_marks(
        &mut self,
        source: blake3::Hash,
        before: blake3::Hash,
        has_rejections: bool,
    ) -> Result<(), Error> {
        match has_rejections {
            true => self.look_up().await?,
            false => self.rows.iter_mut().for_each(|row| row.is_counted = true),
        }
        if !self.rows.iter().any(|row| row.is_counted) {
            return Ok(());
        }
        let counted = self.set_of(|row| row.is_counted);
        self.store_mark(counted, MarkState::Current).await?;
        self.store_mark(source, MarkState::Current).await?;
        if before != counted && before != self.set_of(|_| false) {
            self.store_mark(before, MarkState::Outgrown).await?;
        }
        Ok(())
    }

    /// Asks the cluster which records it has counted.
    async fn look_up(&mut self) -> Result<(), Error> {
        let mut shards = HashMap::<u32, Vec<&mut Row>>::new();
        for row in self.rows.iter_mut().filter(|row| !row.is_counted) {
            shards.entry(self.client.shard_of(slot_of(row.customer.as_str())).await?.0).or_default().push(row);
        }
        for rows in shards.values_mut().flat_map(|rows| rows.chunks_mut(WINDOW)) {
            let mut keys = Vec::with_capacity(rows.len());
            for row in &*rows {
                keys.push(RecordKey {
                    customer: row.customer.to_string(),
                    id: row.id.to_string(),
                    start_ns: row.start.0,
                });
            }
            for (row, is_counted) in rows.iter_mut().zip(self.client.find_ids(&self.producer, keys).await?) {
                row.is_counted = is_counted;
            }
        }
        Ok(())
    }

    /// Names a set of records, whatever their order.
    fn set_of(&self, has: fn(&Row) -> bool) -> blake3::Hash {
        let ids = self.rows.iter().filter(|row| has(row)).map(|row| u128::from_be_bytes(row.id.0));
        let mut hasher = blake3::Hasher::new();
        hasher.update(b"rows").update(&ids.fold(0, u128::wrapping_add).to_le_bytes());
        for producer in &self.line_producers {
            hasher.update(producer.as_str().as_bytes());
        }
        hasher.finalize()
    }

    async fn mark(&self, name: blake3::Hash) -> Result<MarkState, Error> {
        Ok(match self.client.open_producer(&content_producer(name)?, None, None).await?.file {
            None => MarkState::Absent,
            Some(mark) if mark.lines == MarkState::Current as u64 => MarkState::Current,
            Some(_) => MarkState::Outgrown,
        })
    }

    async fn store_mark(&self, name: blake3::Hash, state: MarkState) -> Result<(), Error> {
        let (name, mark) = (content_producer(name)?, FileMark { lines: state as u64, ..FileMark::default() });
        let opened = self.client.open_producer(&name, None, None).await?;
        if opened.file.is_none_or(|stored| stored.lines < mark.lines) {
            self.client.open_producer(&name, Some(opened.epoch), Some(mark)).await?;
        }
        Ok(())
    }
}

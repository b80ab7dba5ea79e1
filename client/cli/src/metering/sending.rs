//! Sends the records of a file under one producer, and traces each rejection back to its line.

use std::collections::VecDeque;
use std::sync::Arc;

use hashbrown::HashMap;
use indicatif::ProgressBar;
use parking_lot::Mutex;
use reckoner_core::base::id::ProducerId;
use reckoner_core::usage::record::UsageRecord;
use reckoner_core::usage::verdict::Verdict;
use reckoner_files::rows::mapper::RowTexts;
use reckoner_files::usage::{Row, UsageReader};
use reckoner_intake::calendars::Calendars;
use reckoner_sdk::batch::batcher::Batcher;
use reckoner_sdk::batch::buffer::{BufferedRecord, RecordBuffer};
use reckoner_sdk::batch::feeder::Feeder;
use reckoner_sdk::batch::gather::BatchSettings;
use reckoner_sdk::batch::records::AnsweredRecords;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::record_text::RecordView;
use reckoner_sdk::text_value::MaybeText;
use tokio::time::Instant;

use super::checked_records::WINDOW;
use super::problems::{Problems, UNREADABLE};
use super::push_report::PushOutcome;
use super::row_ids::RowId;
use super::survey::lacks_meter;

/// The problems and pending lines of a running push.
struct LineEvent {
    problems: Problems,
    /// Lines of records that have no verdict yet, by id.
    lines: Lines,
}

impl LineEvent {
    fn answered(&mut self, answered: AnsweredRecords<'_>) {
        let refusal = match answered.verdict {
            Verdict::Refused(refusal) => Some((refusal.reason.code(), &refusal.detail)),
            _ => None,
        };
        for id in answered.ids() {
            let line = self.lines.take(id);
            if let (Some((reason, detail)), Some(line)) = (&refusal, line) {
                self.problems.add(line, reason, detail);
            }
        }
        if let Some((reason, detail)) = &refusal {
            answered.numbers().for_each(|line| self.problems.add(line, reason, detail));
        }
    }
}

/// The lines of records that are under way. Records with the same id get their verdicts in the order of their lines.
#[derive(Default)]
struct Lines {
    first: HashMap<Box<str>, u64>,
    /// Few ids are under way twice.
    more: HashMap<Box<str>, VecDeque<u64>>,
}

impl Lines {
    fn add(&mut self, id: &str, line: u64) {
        if self.first.contains_key(id) {
            self.more.entry(id.into()).or_default().push_back(line);
        } else {
            self.first.insert(id.into(), line);
        }
    }

    fn take(&mut self, id: &str) -> Option<u64> {
        let Some(next) = self.more.get_mut(id).and_then(VecDeque::pop_front) else {
            self.more.remove(id);
            return self.first.remove(id);
        };
        self.first.get_mut(id).map(|line| std::mem::replace(line, next))
    }
}

/// Sends the records of one file, in one pass for each producer.
pub(super) struct FileSender<'c> {
    pub client: &'c Client,
    pub settings: BatchSettings,
    pub bar: ProgressBar,
    pub calendars: Calendars,
    /// Properties are sent only to a cluster that keeps them.
    pub is_archived: bool,
}

/// A row that is a record. One that fails its checks goes to the batcher too, which reports it as rejected.
type CheckedRow = MaybeText<Result<BufferedRecord, Box<UsageRecord>>>;

/// The records that one pass over a file sends, and what identifies them.
#[derive(Clone, Copy)]
pub(super) enum Identity<'i> {
    /// All records, by the ids that they have.
    OwnIds,
    /// The records that have an id in this list, which has an entry for each record of the file.
    DerivedIds(&'i [Option<RowId>]),
    /// The records up to the line `last`, by their lines.
    Lines { epoch: u64, last: u64 },
}

fn check_row(
    buffer: &mut RecordBuffer,
    written: RowTexts<'_>,
    derived_id: Option<RowId>,
    is_archived: bool,
) -> Result<CheckedRow, String> {
    let derived_id = derived_id.map(|id| id.to_string());
    let properties = buffer.add_properties(if is_archived { written.fields.properties } else { "" });
    let row = written.view().map_err(|refusal| refusal.detail)?;
    Ok(row.map(|view| {
        let view = RecordView { id: derived_id.as_deref().unwrap_or(view.id), ..view };
        let mut record = buffer.add(&view).map_err(|_| Box::new(view.to_record()))?;
        record.properties = properties;
        Ok(record)
    }))
}

impl FileSender<'_> {
    /// Waits for all verdicts.
    pub async fn send(
        &mut self,
        reader: UsageReader,
        (producer, identity): (ProducerId, Identity<'_>),
        outcome: &mut PushOutcome,
    ) -> Result<(), Error> {
        let told = Arc::new(Mutex::new(LineEvent { problems: Problems::new(0), lines: Lines::default() }));
        let (shared, bar) = (told.clone(), self.bar.clone());
        let sink = move |answered: AnsweredRecords<'_>| {
            bar.inc(answered.count());
            shared.lock().answered(answered);
        };
        let (client, settings) = (self.client.clone(), self.settings.clone());
        let batcher = match identity {
            Identity::Lines { epoch, .. } => Batcher::sequenced(client, producer, epoch, settings, sink).await?,
            Identity::OwnIds | Identity::DerivedIds(_) => Batcher::by_id(client, producer, settings, sink).await?,
        };

        std::mem::swap(&mut told.lock().problems, &mut outcome.problems);
        let fed = self.feed(&batcher, reader, identity, &told, outcome).await;
        // The records before a cut-off end or a failure get their verdicts before that is reported.
        let flushed = batcher.flush().await.map(drop);
        std::mem::swap(&mut told.lock().problems, &mut outcome.problems);

        let (sum, more) = (&mut outcome.totals, batcher.totals());
        (sum.accepted, sum.late) = (sum.accepted + more.accepted, sum.late + more.late);
        (sum.duplicate, sum.refused) = (sum.duplicate + more.duplicate, sum.refused + more.refused);
        fed.and(flushed)
    }

    async fn feed(
        &mut self,
        batcher: &Batcher,
        mut reader: UsageReader,
        identity: Identity<'_>,
        told: &Mutex<LineEvent>,
        outcome: &mut PushOutcome,
    ) -> Result<(), Error> {
        let (client, is_by_line, mut position) = (self.client, matches!(identity, Identity::Lines { .. }), 0);
        let (mut buffer, mut feeder) = (RecordBuffer::default(), Feeder::new(client, batcher));
        let mut window: Vec<Row<CheckedRow>> = Vec::with_capacity(WINDOW);
        loop {
            buffer.clear_ids();
            while window.len() < WINDOW {
                let id =
                    if let Identity::DerivedIds(ids) = identity { ids.get(position).copied().flatten() } else { None };
                position += 1;
                match reader.read_texts(|written| check_row(&mut buffer, written, id, self.is_archived)) {
                    Some(Ok(row)) => match identity {
                        Identity::DerivedIds(_) if id.is_none() => (),
                        Identity::Lines { last, .. } if row.line > last => (),
                        _ => window.push(row),
                    },
                    Some(Err(error)) => outcome.stopped = Some(error),
                    None => break,
                }
            }
            if window.is_empty() {
                outcome.unpriced.append(&mut feeder.unpriced);
                return Ok(());
            }
            let valid = window.iter().filter_map(|row| row.record.as_ref().ok()?.record.as_ref().ok());
            let has_days = valid.clone().any(|record| record.days.any());
            let mut accounts: Vec<_> = valid.map(|record| record.account.clone()).collect();
            accounts.dedup();
            let since = Instant::now();
            batcher.look_up(&accounts).await?;
            if has_days {
                self.calendars.load(client, &accounts, since, &|_| true).await?;
            }

            for Row { line, mut record } in window.drain(..) {
                if let Ok(MaybeText { record: Ok(own), .. }) = &mut record
                    && let Err(refusal) = self.calendars.place(&own.account, own.days, &mut own.values)
                {
                    record = Err(refusal.detail);
                }
                if let Ok(MaybeText { record: Ok(parsed), exact_id: Some(id), .. }) = &mut record {
                    feeder.use_exact_id(&buffer, parsed, (*id, since)).await?;
                }
                let refusal = match &record {
                    Ok(MaybeText { record: Ok(own), unless_unique: Some(refusal), .. }) => {
                        Box::pin(client.text_refusal(&buffer.to_record(own), refusal.clone(), since)).await?
                    }
                    _ => None,
                };
                let unreadable = refusal.as_ref().filter(|own| !lacks_meter(own));
                let record = match unreadable.map_or(record, |own| Err(own.detail.clone())) {
                    Ok(row) => row.record,
                    Err(why) => {
                        outcome.unreadable += 1;
                        told.lock().problems.add(line, UNREADABLE, &why);
                        continue;
                    }
                };
                outcome.records += 1;
                if !is_by_line {
                    told.lock().lines.add(record.as_ref().map_or_else(|own| &*own.id, |own| buffer.id(own)), line);
                }
                match (record, refusal) {
                    (Ok(record), Some(refusal)) => {
                        batcher.refuse(is_by_line.then_some(line), buffer.id(&record), refusal)?
                    }
                    (Ok(record), None) => feeder.push(is_by_line.then_some(line), &buffer, &record).await?,
                    (Err(record), _) => batcher.push_record(is_by_line.then_some(line), &record).await?,
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_one_id_come_back_in_order_and_are_forgotten() {
        let mut lines = Lines::default();
        for (id, line) in [("a", 1), ("b", 2), ("a", 3), ("a", 4)] {
            lines.add(id, line);
        }
        let taken: Vec<_> = ["a", "a", "b", "a", "a"].map(|id| lines.take(id)).to_vec();
        assert_eq!(taken, [Some(1), Some(3), Some(2), Some(4), None]);
        assert!(lines.first.is_empty() && lines.more.is_empty());
    }
}

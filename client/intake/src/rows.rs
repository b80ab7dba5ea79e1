//! Rows with ids of one producer, as the intake reads them.

use std::collections::BTreeMap;

use reckoner_core::base::id::ProducerId;
use reckoner_core::base::money::Quantity;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_sdk::batch::buffer::{BufferedRecord, RecordBuffer};
use reckoner_sdk::record_text::RecordView;
use reckoner_sdk::text_value::{MaybeText, is_unique};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::calendars::Calendars;
use super::records::{RecordBody, RecordHead, Records};

/// A request body in JSON.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Envelope<'a> {
    pub producer: Option<String>,
    pub epoch: Option<u64>,
    /// Number of the first row.
    pub sequence: Option<u64>,
    #[serde(borrow)]
    pub rows: Vec<&'a RawValue>,
}

pub fn envelope_of(text: &str) -> Result<Envelope<'_>, String> {
    let like = r#"the request body must have the form {"producer": "web", "rows": [...]}"#;
    let envelope: Envelope = serde_json::from_str(text).map_err(|error| format!("{like}: {error}"))?;
    if envelope.epoch.is_some() != envelope.sequence.is_some() || !text.trim_start().starts_with('{') {
        return Err(format!("{like}; `epoch` and `sequence` (the number of the first row) must be set together"));
    }
    Ok(envelope)
}

/// Collects the rows of a request.
#[derive(Default)]
pub struct RowList {
    buffer: RecordBuffer,
    /// All ids, one after the other.
    ids: String,
    /// Each row, and where its id ends.
    rows: Vec<(Result<BufferedRecord, Refusal>, usize)>,
    /// [`MaybeText::unless_unique`] of the rows whose quantity is a text, by position.
    unless_unique: BTreeMap<usize, Refusal>,
    /// [`MaybeText::exact_id`] by position, up to the last row that has one.
    exact_ids: Vec<Option<Quantity>>,
}

impl RowList {
    /// A list with room for so many rows.
    pub fn with_capacity(rows: usize) -> RowList {
        RowList { buffer: RecordBuffer::with_capacity(rows), rows: Vec::with_capacity(rows), ..RowList::default() }
    }

    /// Adds a row with its checked properties, or the reason why it is invalid.
    pub fn push(&mut self, id: &str, row: Result<MaybeText<RecordView<'_>>, Refusal>, properties: &str) {
        let row = row.and_then(|MaybeText { record, unless_unique, exact_id }| {
            if exact_id.is_some() {
                self.exact_ids.resize(self.rows.len(), None);
                self.exact_ids.push(exact_id);
            }
            self.unless_unique.extend(unless_unique.map(|refusal| (self.rows.len(), refusal)));
            let mut record = self.buffer.add(&record)?;
            record.properties = self.buffer.add_properties(properties);
            Ok(record)
        });
        let row = row.and_then(|record| match id.is_empty() {
            false => Ok(record),
            true => {
                let detail = "the row has no `id`, and the request has no producer session number (`epoch`); give the \
                    row an `id`, or open the producer to get an `epoch` and give each row a sequence number";
                Err(Refusal::new(Reason::InvalidValue, detail))
            }
        });
        self.ids.push_str(id);
        self.rows.push((row, self.ids.len()));
    }

    pub fn count(&self) -> usize {
        self.rows.len()
    }

    /// The valid rows.
    pub fn valid(&self) -> impl Iterator<Item = &BufferedRecord> {
        self.rows.iter().flat_map(|(row, _)| row)
    }

    /// Moves dates to midnight in their customers' time zones.
    pub fn place_days(&mut self, calendars: &Calendars) {
        for (row, _) in &mut self.rows {
            if let Ok(record) = row
                && let Err(refusal) = calendars.place(&record.account, record.days, &mut record.values)
            {
                *row = Err(refusal);
            }
        }
    }

    /// The rows as those of a producer, and the buffer that holds their texts.
    pub fn of(mut self, producer: ProducerId) -> (RowsById, RecordBuffer) {
        let buffer = std::mem::take(&mut self.buffer);
        (RowsById { producer, list: self }, buffer)
    }
}

pub struct RowsById {
    producer: ProducerId,
    list: RowList,
}

impl Records for RowsById {
    fn count(&self) -> usize {
        self.list.count()
    }

    fn label(&self, at: usize) -> (Option<&str>, &str) {
        let RowList { ids, rows, .. } = &self.list;
        (Some(self.producer.as_str()), &ids[at.checked_sub(1).map_or(0, |before| rows[before].1)..rows[at].1])
    }

    fn head(&self, at: usize) -> Result<RecordHead<'_>, Refusal> {
        let BufferedRecord { account, values, .. } = self.list.rows[at].0.as_ref().map_err(Clone::clone)?;
        Ok(RecordHead { producer: &self.producer, account: account.as_str(), start: values.start, end: values.end })
    }

    fn body(&mut self, at: usize, catalogue: &Catalogue, buffer: &mut RecordBuffer) -> Result<RecordBody, Refusal> {
        let record = self.list.rows[at].0.clone()?;
        if let Some(refusal) = self.list.unless_unique.get(&at) {
            // The intake rejects a record without a meter, after it has looked for a newer catalogue.
            let own = buffer.dimensions(&record);
            if is_unique(catalogue, [&own.service, &own.usage_type, &own.operation, &own.region]) == Some(false) {
                return Err(refusal.clone());
            }
        }
        Ok(RecordBody {
            record,
            meter: None,
            is_partial: false,
            exact_id: self.list.exact_ids.get(at).copied().flatten(),
        })
    }
}

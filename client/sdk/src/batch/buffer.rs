//! Holds many records without an allocation for each: their ids share one string, and equal dimensions are stored and
//! checked once.

use std::hash::BuildHasher as _;
use std::ops::Range;
use std::sync::Arc;

use hashbrown::{DefaultHashBuilder, HashTable};
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::text::is_same_text;
use reckoner_core::usage::record::{RecordValues, UsageRecord, check_dimensions, check_ids, check_times};
use reckoner_core::usage::series::Dimensions;

use crate::record_text::{BareDays, RecordView};

/// The texts of [`BufferedRecord`]s.
#[derive(Clone, Debug, Default)]
pub struct RecordBuffer {
    ids: String,
    properties: String,
    dimensions: Vec<Arc<Dimensions>>,
    /// The hash of each set of dimensions, and its position.
    index: HashTable<(u64, u32)>,
    hasher: DefaultHashBuilder,
}

/// A record that has passed all checks which need no catalogue.
#[derive(Clone, Debug)]
pub struct BufferedRecord {
    pub account: AccountId,
    /// Numbers the distinct dimensions in the buffer, from 0.
    pub dimensions: u32,
    pub values: RecordValues,
    pub days: BareDays,
    id: Range<u32>,
    /// The id of the corrected record lies between `id` and here.
    corrects_end: u32,
    #[doc(hidden)]
    pub properties: PropertiesSpan,
}

/// The position of a record's properties in a buffer. The default stands for none.
#[derive(Clone, Copy, Debug, Default)]
#[doc(hidden)]
pub struct PropertiesSpan {
    start: u32,
    end: u32,
}

impl RecordBuffer {
    /// A buffer with room for the ids of so many records, if those are UUIDs.
    pub fn with_capacity(records: usize) -> RecordBuffer {
        RecordBuffer { ids: String::with_capacity(records * 36), ..RecordBuffer::default() }
    }

    /// Checks a record and stores its texts.
    pub fn add(&mut self, view: &RecordView<'_>) -> Result<BufferedRecord, Refusal> {
        check_ids(view.id, view.corrects)?;
        let dimensions = self.number_of(view)?;
        check_times(view.values.start, view.values.end)?;
        let begin = self.ids.len() as u32;
        self.ids.push_str(view.id);
        let id = begin..self.ids.len() as u32;
        self.ids.push_str(view.corrects.unwrap_or_default());
        let (account, corrects_end) = (view.account.clone(), self.ids.len() as u32);
        let properties = PropertiesSpan::default();
        Ok(BufferedRecord { account, dimensions, values: view.values, days: view.days, id, corrects_end, properties })
    }

    /// Stores properties that have been checked.
    #[doc(hidden)]
    #[inline]
    pub fn add_properties(&mut self, json: &str) -> PropertiesSpan {
        let start = self.properties.len() as u32;
        self.properties.push_str(json);
        PropertiesSpan { start, end: self.properties.len() as u32 }
    }

    #[doc(hidden)]
    #[inline]
    pub fn properties(&self, span: PropertiesSpan) -> &str {
        self.properties.get(span.start as usize..span.end as usize).unwrap_or_default()
    }

    pub fn id(&self, record: &BufferedRecord) -> &str {
        &self.ids[record.id.start as usize..record.id.end as usize]
    }

    /// The id of the record that this one corrects, or nothing.
    pub fn corrects(&self, record: &BufferedRecord) -> &str {
        &self.ids[record.id.end as usize..record.corrects_end as usize]
    }

    pub fn dimensions(&self, record: &BufferedRecord) -> &Arc<Dimensions> {
        &self.dimensions[record.dimensions as usize]
    }

    /// A copy that owns its texts.
    pub fn to_record(&self, record: &BufferedRecord) -> UsageRecord {
        let Dimensions { service, usage_type, operation, region, attributes } = &**self.dimensions(record);
        let view = RecordView {
            id: self.id(record),
            account: record.account.clone(),
            service,
            usage_type,
            operation,
            region,
            attributes: attributes.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect(),
            values: record.values,
            days: record.days,
            corrects: Some(self.corrects(record)).filter(|id| !id.is_empty()),
        };
        view.to_record()
    }

    /// Forgets the ids and the properties of all records so far. Dimensions keep their numbers.
    pub fn clear_ids(&mut self) {
        self.ids.clear();
        self.properties.clear();
    }

    fn number_of(&mut self, view: &RecordView<'_>) -> Result<u32, Refusal> {
        let RecordView { service, usage_type, operation, region, ref attributes, .. } = *view;
        let names = [service, usage_type, operation, region];
        let hash = self.hasher.hash_one((names, attributes));
        let is_same = |own: &Dimensions| {
            let own_attributes = own.attributes.iter().map(|(name, value)| (name.as_str(), value.as_str()));
            let own_names = [&own.service, &own.usage_type, &own.operation, &own.region];
            own_names.into_iter().zip(names).all(|(own, name)| is_same_text(own, name))
                && own_attributes.eq(attributes.iter().copied())
        };
        if let Some((_, number)) = self.index.find(hash, |(_, number)| is_same(&self.dimensions[*number as usize])) {
            return Ok(*number);
        }

        check_dimensions(service, usage_type, operation, region, attributes)?;
        let [service, usage_type, operation, region] = names.map(str::to_owned);
        let attributes = attributes.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let number = self.dimensions.len() as u32;
        self.dimensions.push(Arc::new(Dimensions { service, usage_type, operation, region, attributes }));
        self.index.insert_unique(hash, (hash, number), |(hash, _)| *hash);
        Ok(number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record_text::RecordTexts;

    #[test]
    fn records_come_back_whole_and_equal_dimensions_share_a_number() {
        let texts = |id, corrects, attributes: &[(&'static str, &'static str)]| RecordTexts {
            id,
            corrects,
            attributes: attributes.to_vec(),
            account: "acme",
            service: "llm",
            usage_type: "tokens",
            quantity: "1.5",
            start: "2024-09-18",
            ..RecordTexts::default()
        };
        let all = [
            texts("a", "", &[("model", "x"), ("zone", "1")]),
            texts("bb", "a", &[("zone", "1"), ("model", "x")]),
            texts("c", "", &[("model", "x")]),
        ];
        let mut buffer = RecordBuffer::default();
        let added = all.clone().map(|own| buffer.add(&own.view().unwrap()).unwrap());
        assert_eq!(added.each_ref().map(|own| own.dimensions), [0, 0, 1]);
        assert_eq!(added.map(|own| buffer.to_record(&own)), all.map(|own| own.record().unwrap()));
        assert!(buffer.add(&texts("d", "", &[("model", " x")]).view().unwrap()).is_err());
    }
}

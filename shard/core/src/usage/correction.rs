//! The reference from a correction to its record. It travels in the `corrects` column of a segment.
//!
//! ```text
//! reference = id, [0, producer, 0, was, 0, bucket records]       texts; the numbers are decimal, or empty
//! ```

use crate::base::id::NAME_BYTES_MAX;
use crate::base::money::Quantity;
use crate::base::refusal::{Reason, Refusal};

/// The longest reference that a segment holds.
pub const REFERENCE_BYTES_MAX: usize = u8::MAX as usize;

/// The record that a correction changes, and what its sender knows about it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecordReference<'r> {
    pub id: &'r [u8],
    /// Empty if the correction's own producer sent the record.
    pub producer: &'r str,
    /// The record's quantity before the correction. For a peak, the peak of its bucket.
    pub was: Option<Quantity>,
    /// The number of records that a peak's bucket must have.
    pub bucket_records: Option<u64>,
}

impl<'r> RecordReference<'r> {
    /// Bytes of any other form are an id.
    pub fn decode(bytes: &'r [u8]) -> RecordReference<'r> {
        fn number<T: std::str::FromStr>(text: &str) -> Option<Option<T>> {
            if text.is_empty() { Some(None) } else { text.parse().ok().map(Some) }
        }
        let with_details = || {
            let mut parts = str::from_utf8(bytes).ok()?.rsplitn(4, '\0');
            let (bucket_records, was) = (number(parts.next()?)?, number(parts.next()?)?);
            let (producer, id) = (parts.next()?, parts.next()?.as_bytes());
            (producer.len() <= NAME_BYTES_MAX).then_some(RecordReference { id, producer, was, bucket_records })
        };
        bytes.contains(&0).then(with_details).flatten().unwrap_or(RecordReference { id: bytes, ..Default::default() })
    }

    /// The record's producer, given that of the correction.
    pub fn producer_or(&self, own: &'r str) -> &'r str {
        if self.producer.is_empty() { own } else { self.producer }
    }

    pub fn has_details(&self) -> bool {
        !self.producer.is_empty() || self.was.is_some() || self.bucket_records.is_some()
    }

    pub fn encode(&self) -> String {
        let id = String::from_utf8_lossy(self.id);
        let was = self.was.map(|was| was.to_string()).unwrap_or_default();
        let records = self.bucket_records.map(|records| records.to_string()).unwrap_or_default();
        if self.has_details() { format!("{id}\0{}\0{was}\0{records}", self.producer) } else { id.into_owned() }
    }

    /// Whether a segment can hold these bytes.
    pub fn fits(bytes: &[u8]) -> bool {
        bytes.len() <= REFERENCE_BYTES_MAX && RecordReference::decode(bytes).id.len() <= NAME_BYTES_MAX
    }
}

/// The rejection of a reference with details while a node runs an older release.
pub fn needs_record_states() -> Refusal {
    let detail =
        "`was`, `corrects_producer` and retractions need every node to run this release; finish the upgrade first";
    Refusal::new(Reason::InvalidValue, detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reference_reads_as_it_was_written() {
        let plain = RecordReference { id: b"a\0b", ..Default::default() };
        let whole = RecordReference { producer: "api", was: "-1.5".parse().ok(), bucket_records: Some(0), ..plain };
        for reference in [plain, whole, RecordReference { producer: "", bucket_records: None, ..whole }] {
            assert_eq!(RecordReference::decode(reference.encode().as_bytes()), reference);
        }
        assert_eq!(plain.encode(), "a\0b");
        assert_eq!(RecordReference::decode(b"a\0b\0c\0d").id, b"a\0b\0c\0d");
    }
}

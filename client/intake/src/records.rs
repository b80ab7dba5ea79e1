//! The records of a request, whatever their format.

use reckoner_core::base::id::ProducerId;
use reckoner_core::base::money::Quantity;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::catalogue::{Catalogue, MeterIndex};
use reckoner_sdk::batch::buffer::{BufferedRecord, RecordBuffer};

/// The fields of a record that can be read without its catalogue.
pub struct RecordHead<'r> {
    pub producer: &'r ProducerId,
    pub account: &'r str,
    pub start: Timestamp,
    pub end: Option<Timestamp>,
}

/// A record as its customer's catalogue reads it.
pub struct RecordBody {
    pub record: BufferedRecord,
    /// The meter that the sender has named, if any.
    pub meter: Option<MeterIndex>,
    /// Whether attributes that the meter lacks were left out.
    pub is_partial: bool,
    /// See [`reckoner_sdk::text_value::MaybeText::exact_id`].
    pub exact_id: Option<Quantity>,
}

/// The records of a request, by position.
pub trait Records: Send + Sync {
    fn count(&self) -> usize;

    /// The producer and the id as they were sent, even if the record is invalid.
    fn label(&self, at: usize) -> (Option<&str>, &str);

    fn head(&self, at: usize) -> Result<RecordHead<'_>, Refusal>;

    /// Called only for a record that has a head, and again if its catalogue turns out to be another.
    fn body(&mut self, at: usize, catalogue: &Catalogue, buffer: &mut RecordBuffer) -> Result<RecordBody, Refusal>;

    /// Says whether a usage archive is recording, for the bodies that are read next.
    fn keep_properties(&mut self, _is_recording: bool) {}
}

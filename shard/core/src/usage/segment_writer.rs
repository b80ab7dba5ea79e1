//! Writes batches of the format that `segment.rs` reads and describes: each column as narrow as its values allow.

use std::hash::BuildHasher;
use std::ops::Range;

use foldhash::fast::FixedState;
use hashbrown::HashTable;

use super::correction::RecordReference;
use super::segment::{
    Before, FORMAT, PROPERTIES_BYTES_MAX, PROPERTIES_FLAG, PROPERTIES_FORMAT, Reference, TOTALS_FLAGS,
};
use super::series::{Dimensions, SeriesKey};
use crate::base::id::{NAME_BYTES_MAX, Slot};
use crate::base::time::{SECOND, Timestamp};
use crate::base::zigzag;

/// Head of a segment that is being written. The first number is that of its first record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Head<'a> {
    pub slot: Slot,
    /// The table's generation as last answered; 0 where only definitions are referenced.
    pub generation: u32,
    pub producer: &'a str,
    pub mode: HeadMode,
}

/// [`Mode`](super::segment::Mode) without the first number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HeadMode {
    Sequenced { epoch: u64, previous: Option<u64> },
    ById,
    Rerouted { epoch: u64 },
    Unordered { epoch: u64 },
}

/// A record to be packed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PackedRecord<'a> {
    pub series: Reference,
    /// Above the number of the record before; not written by id.
    pub number: u64,
    /// 1 to 128 bytes; written only by id.
    pub id: &'a [u8],
    /// At the meter's scale.
    pub quantity: i128,
    pub start: Timestamp,
    /// Not before `start`.
    pub end: Option<Timestamp>,
    /// At 12 decimals.
    pub amount: Option<i128>,
    /// Empty = corrects nothing.
    pub corrects: &'a [u8],
}

/// Writes a batch, segment by segment.
#[derive(Debug, Default)]
pub struct Writer {
    strings: Vec<u8>,
    /// The number of each string, and where it is in `strings`. Only ever looked up.
    numbers: HashTable<(u32, Range<usize>)>,
    body: Vec<u8>,
    open: Option<Open>,
    before: Before,
    records: usize,
    /// The values of the column that is being written; kept for their memory.
    values: Vec<u64>,
    /// The encoded dimensions of the latest definition; kept for their memory.
    dimensions: Vec<u8>,
    totals_as_of: Option<Timestamp>,
    /// The properties of the open segment, as they are stored. Records after the last one with properties are missing.
    property_lengths: Vec<u8>,
    properties: Vec<u8>,
    has_properties: bool,
}

/// The segment that is being written.
#[derive(Debug)]
struct Open {
    slot: Slot,
    generation: u32,
    producer: u32,
    mode: HeadMode,
    definitions: Vec<u8>,
    definition_count: u32,
    first: u64,
    last: u64,
    series: Vec<Reference>,
    steps: Vec<u64>,
    quantities: Vec<i128>,
    starts: Vec<i64>,
    ends: Vec<Option<i64>>,
    amounts: Vec<Option<i128>>,
    ids: Vec<u8>,
    id_lengths: Vec<u8>,
    corrects: Vec<u8>,
    corrects_lengths: Vec<u8>,
    /// A record had an end or an amount, or corrected another.
    has_optional: bool,
}

/// The columns `series`, `steps`, `quantities` and `starts`.
type NumberBuffers = (Vec<Reference>, Vec<u64>, Vec<i128>, Vec<i64>);

impl Open {
    /// The buffers that most segments use, empty.
    fn into_buffers(self) -> (NumberBuffers, [Vec<u8>; 3]) {
        let numbers = (emptied(self.series), emptied(self.steps), emptied(self.quantities), emptied(self.starts));
        (numbers, [self.definitions, self.ids, self.id_lengths].map(emptied))
    }

    /// Adds what few records have to the newest record.
    fn push_optional(&mut self, end: Option<Timestamp>, amount: Option<i128>, corrects: &[u8]) {
        let before = self.starts.len() - 1;
        assert!(end.is_none_or(|end| end.0 >= self.starts[before]), "a record does not end before it starts");
        self.has_optional = true;
        if end.is_some() || !self.ends.is_empty() {
            self.ends.resize(before, None);
            self.ends.push(end.map(|end| end.0));
        }
        if amount.is_some() || !self.amounts.is_empty() {
            self.amounts.resize(before, None);
            self.amounts.push(amount);
        }
        if !corrects.is_empty() || !self.corrects_lengths.is_empty() {
            assert!(RecordReference::fits(corrects), "the reference to a corrected record has been checked");
            self.corrects_lengths.resize(before, 0);
            self.corrects_lengths.push(corrects.len() as u8);
            self.corrects.extend_from_slice(corrects);
        }
    }

    /// The coarsest unit that all its times are whole in, as a power of ten.
    fn unit(&self) -> u8 {
        let times = || self.starts.iter().chain(self.ends.iter().flatten());
        if times().all(|time| time % SECOND == 0) {
            return 9;
        }
        [6, 3].into_iter().find(|unit| times().all(|time| time % 10i64.pow(u32::from(*unit)) == 0)).unwrap_or(0)
    }
}

impl Writer {
    pub fn new() -> Writer {
        Writer::default()
    }

    /// A writer of restated totals from an export of that time. Its segments must be by id and without corrections.
    pub fn of_totals(as_of: Timestamp) -> Writer {
        Writer { totals_as_of: Some(as_of), ..Writer::default() }
    }

    /// A writer with room for about so many bytes of segments and so many distinct strings.
    pub fn with_capacity(bytes: usize, strings: usize) -> Writer {
        Writer { body: Vec::with_capacity(bytes), numbers: HashTable::with_capacity(strings), ..Writer::default() }
    }

    /// Begins a segment; what follows belongs to it.
    pub fn segment(&mut self, head: &Head<'_>) {
        // Most segments have few records, so allocating their columns would cost more than filling them.
        let (numbers, bytes) = self.close().map(Open::into_buffers).unwrap_or_default();
        let ((series, steps, quantities, starts), [definitions, ids, id_lengths]) = (numbers, bytes);
        let producer = self.string(head.producer);
        self.open = Some(Open {
            slot: head.slot,
            generation: head.generation,
            producer,
            mode: head.mode,
            definitions,
            definition_count: 0,
            first: 0,
            last: 0,
            series,
            steps,
            quantities,
            starts,
            ends: Vec::new(),
            amounts: Vec::new(),
            ids,
            id_lengths,
            corrects: Vec::new(),
            corrects_lengths: Vec::new(),
            has_optional: false,
        });
    }

    /// Defines a series in the open segment; `scale` is the number of decimals that quantities are scaled to.
    ///
    /// # Panics
    /// Without an open segment.
    pub fn define(&mut self, key: &SeriesKey, scale: u32) -> Reference {
        self.define_parts(key.account.as_str(), &key.dimensions, scale)
    }

    /// The same as [`Writer::define`], for a caller that has no [`SeriesKey`].
    pub fn define_parts(&mut self, account: &str, key: &Dimensions, scale: u32) -> Reference {
        let mut written = emptied(std::mem::take(&mut self.dimensions));
        let reference = self.define_again(account, key, scale, &mut written);
        self.dimensions = written;
        reference
    }

    /// Defines a series like [`Writer::define_parts`]. `written` is empty at first and then keeps the encoded
    /// dimensions, which are valid for the same dimensions in the same batch.
    pub fn define_again(&mut self, account: &str, key: &Dimensions, scale: u32, written: &mut Vec<u8>) -> Reference {
        let account = self.string(account);
        if written.is_empty() {
            self.put_dimensions(key, written);
        }
        let open = self.open.as_mut().expect("a segment is begun before anything is defined in it");
        open.definitions.push(scale as u8);
        put_varint(&mut open.definitions, u64::from(account));
        open.definitions.extend_from_slice(written);
        open.definition_count += 1;
        Reference::Definition(open.definition_count - 1)
    }

    fn put_dimensions(&mut self, key: &Dimensions, bytes: &mut Vec<u8>) {
        for text in [&key.service, &key.usage_type, &key.operation, &key.region] {
            put_varint(bytes, u64::from(self.string(text)));
        }
        bytes.push(key.attributes.len() as u8);
        for (name, value) in &key.attributes {
            put_varint(bytes, u64::from(self.string(name)));
            put_varint(bytes, u64::from(self.string(value)));
        }
    }

    /// Adds a record to the open segment.
    ///
    /// # Panics
    /// Without an open segment; where a number does not grow, an end is before its start, or an id is longer than 128
    /// bytes: the row form's own check comes first.
    #[inline(always)]
    pub fn push(&mut self, record: &PackedRecord<'_>) {
        let open = self.open.as_mut().expect("a segment is begun before records are pushed into it");
        if !matches!(open.mode, HeadMode::ById) {
            if open.series.is_empty() {
                open.first = record.number;
                open.steps.push(0);
            } else {
                let step = record.number.checked_sub(open.last).filter(|step| *step > 0);
                open.steps.push(step.expect("numbers grow within a segment") - 1);
            }
            open.last = record.number;
        } else {
            assert!((1..=NAME_BYTES_MAX).contains(&record.id.len()), "an id has 1 to {NAME_BYTES_MAX} bytes");
            open.ids.extend_from_slice(record.id);
            open.id_lengths.push(record.id.len() as u8);
        }
        open.series.push(record.series);
        open.quantities.push(record.quantity);
        open.starts.push(record.start.0);
        if open.has_optional || record.end.is_some() || record.amount.is_some() || !record.corrects.is_empty() {
            open.push_optional(record.end, record.amount, record.corrects);
        }
        self.records += 1;
    }

    /// Gives the record that was pushed last its properties: a JSON object, or no bytes.
    ///
    /// # Panics
    /// Without such a record, if it has properties already, or if they exceed [`PROPERTIES_BYTES_MAX`].
    #[inline]
    pub fn set_properties(&mut self, properties: &[u8]) {
        if properties.is_empty() {
            return;
        }
        let records = self.open.as_ref().map_or(0, |open| open.series.len());
        assert!(self.property_lengths.len() < records * 2, "properties follow their record, once");
        assert!(properties.len() <= PROPERTIES_BYTES_MAX, "properties have at most {PROPERTIES_BYTES_MAX} bytes");
        self.property_lengths.resize(records * 2 - 2, 0);
        self.property_lengths.extend_from_slice(&(properties.len() as u16).to_le_bytes());
        self.properties.extend_from_slice(properties);
    }

    /// Records so far, over all segments.
    pub fn records(&self) -> usize {
        self.records
    }

    /// About how many bytes the batch has so far; never much less than in the end.
    pub fn bytes(&self) -> usize {
        let open = self.open.as_ref().map_or(0, |open| {
            64 + open.definitions.len() + open.ids.len() + open.corrects.len() + open.series.len() * 24
        });
        16 + self.strings.len() + self.body.len() + self.property_lengths.len() + self.properties.len() + open
    }

    /// The batch's bytes.
    pub fn finish(mut self) -> Vec<u8> {
        self.close();
        let mut bytes = Vec::with_capacity(1 + 5 + self.strings.len() + self.body.len());
        bytes.push(if self.has_properties { PROPERTIES_FORMAT } else { FORMAT });
        put_varint(&mut bytes, self.numbers.len() as u64);
        bytes.extend_from_slice(&self.strings);
        bytes.extend_from_slice(&self.body);
        bytes
    }

    fn string(&mut self, text: &str) -> u32 {
        let hash = |bytes: &[u8]| FixedState::default().hash_one(bytes);
        let (strings, bytes) = (&mut self.strings, text.as_bytes());
        if let Some((number, _)) = self.numbers.find(hash(bytes), |(_, at)| strings[at.clone()].iter().eq(bytes)) {
            return *number;
        }
        let number = self.numbers.len() as u32;
        put_varint(strings, bytes.len() as u64);
        strings.extend_from_slice(bytes);
        let at = strings.len() - bytes.len()..strings.len();
        self.numbers.insert_unique(hash(bytes), (number, at), |(_, at)| hash(&strings[at.clone()]));
        number
    }

    /// Writes the open segment, if there is one, and hands it back for its buffers.
    fn close(&mut self) -> Option<Open> {
        let open = self.open.take()?;
        let (base, unit) = (open.starts.iter().copied().min().unwrap_or(0), open.unit());
        let (step, definitions) = (10i64.pow(u32::from(unit)), u64::from(open.definition_count));

        // The head comes first. The widths of the columns are filled in once those are written.
        let has_corrects = !open.corrects_lengths.is_empty();
        let (mode, previous) = match open.mode {
            // Without records there is no first number that a previous one could lie below.
            HeadMode::Sequenced { previous, .. } => (0, previous.filter(|_| !open.series.is_empty())),
            HeadMode::ById => (1, None),
            HeadMode::Rerouted { .. } => (2, None),
            HeadMode::Unordered { .. } => (3, None),
        };
        let out = &mut self.body;
        let flags = mode | u8::from(previous.is_some()) << 2 | u8::from(has_corrects) << 3;
        let flags = if self.properties.is_empty() { flags } else { flags | PROPERTIES_FLAG };
        out.push(if self.totals_as_of.is_some() { flags | TOTALS_FLAGS } else { flags });
        let widths_at = out.len();
        out.extend_from_slice(&[0, 0, 0, unit]);
        put_varint(out, u64::from(open.slot.0));
        put_varint(out, u64::from(open.producer));
        put_varint(out, u64::from(open.generation));
        let epoch = match open.mode {
            HeadMode::Sequenced { epoch, .. } | HeadMode::Rerouted { epoch } | HeadMode::Unordered { epoch } => {
                Some(epoch)
            }
            HeadMode::ById => None,
        };
        if let Some(epoch) = epoch {
            put_varint(out, epoch);
            put_zigzag(out, open.first.wrapping_sub(self.before.last) as i64);
            if let Some(previous) = previous {
                put_varint(out, open.first.checked_sub(previous).expect("a previous number is below the first"));
            }
        }
        if let Some(as_of) = self.totals_as_of {
            put_zigzag(out, as_of.0);
        }
        put_varint(out, open.series.len() as u64);
        put_varint(out, definitions);
        let from = if unit == self.before.unit { self.before.base } else { 0 };
        put_zigzag(out, (base / step).wrapping_sub(from));
        out.extend_from_slice(&open.definitions);

        // The difference of two times fits 64 bits without a sign, the later being the second.
        let offset = |from: i64, to: i64, step: i64| to.wrapping_sub(from) as u64 / step as u64;
        let reference = |reference: &Reference| match reference {
            Reference::Definition(index) => u64::from(*index),
            Reference::Number(number) => definitions + u64::from(*number),
        };
        let end = |(end, start): (&Option<i64>, &i64)| end.map_or(0, |end| offset(*start, end, step).saturating_add(1));
        let amount = |amount: &Option<i128>| amount.map_or(0, |amount| zigzag::encode(amount).saturating_add(1));
        let mut columns = Columns { out, values: &mut self.values };
        let widths = [
            columns.narrow(open.series.iter().map(reference)),
            columns.narrow(open.steps.iter().copied()),
            columns.wide(open.quantities.iter().map(|quantity| zigzag::encode(*quantity))),
            // A constant divides several times faster.
            match step {
                SECOND => columns.narrow(open.starts.iter().map(|start| offset(base, *start, SECOND))),
                _ => columns.narrow(open.starts.iter().map(|start| offset(base, *start, step))),
            },
            columns.narrow(open.ends.iter().zip(&open.starts).map(end)),
            columns.wide(open.amounts.iter().map(amount)),
        ];
        for (byte, pair) in out[widths_at..].iter_mut().zip(widths.chunks_exact(2)) {
            *byte = pair[0] | pair[1] << 4;
        }

        out.extend_from_slice(&open.id_lengths);
        out.extend_from_slice(&open.ids);
        out.extend_from_slice(&open.corrects_lengths);
        out.extend_from_slice(&open.corrects);
        if !self.properties.is_empty() {
            self.property_lengths.resize(open.series.len() * 2, 0);
            out.append(&mut self.property_lengths);
            out.append(&mut self.properties);
            self.has_properties = true;
        }
        if !open.series.is_empty() && mode != 1 {
            self.before.last = open.last;
        }
        (self.before.unit, self.before.base) = (unit, base / step);
        Some(open)
    }
}

fn emptied<T>(mut buffer: Vec<T>) -> Vec<T> {
    buffer.clear();
    buffer
}

/// Writes columns. Each answers its width: the fewest bytes that hold every value, 0 to 8, or 9 for 16.
struct Columns<'a> {
    out: &'a mut Vec<u8>,
    values: &'a mut Vec<u64>,
}

impl Columns<'_> {
    fn narrow(&mut self, values: impl Iterator<Item = u64>) -> u8 {
        self.values.clear();
        self.values.extend(values);
        let bits = self.values.iter().fold(0, |all, value| all | value);
        let width = (64 - bits.leading_zeros()).div_ceil(8) as usize;
        if width > 0 {
            // Each value is written with 8 bytes, and the next one covers those that it does not need.
            let (begin, length) = (self.out.len(), self.values.len() * width);
            self.out.resize(begin + length + 8, 0);
            let bytes = &mut self.out[begin..];
            for (at, value) in self.values.iter().enumerate() {
                bytes[at * width..][..8].copy_from_slice(&value.to_le_bytes());
            }
            self.out.truncate(begin + length);
        }
        width as u8
    }

    /// Narrow, where they all fit.
    fn wide(&mut self, values: impl Iterator<Item = u128> + Clone) -> u8 {
        if values.clone().fold(0, |all, value| all | value) >> 64 == 0 {
            return self.narrow(values.map(|value| value as u64));
        }
        values.for_each(|value| self.out.extend_from_slice(&value.to_le_bytes()));
        9
    }
}

fn put_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

fn put_zigzag(out: &mut Vec<u8>, value: i64) {
    put_varint(out, zigzag::encode(i128::from(value)) as u64);
}

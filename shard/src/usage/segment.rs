//! The packed segment: the one form of usage on the socket, in the log and in apply. A writer, and a reader that checks
//! everything once and then copies nothing. What the records mean lives elsewhere.
//!
//! # Byte formats 1 and 2
//! Integers without another note are LEB128 varints; *zigzag* maps signed to unsigned as `(n << 1) ^ (n >> 63)`.
//! ```text
//! batch      = format (u8), strings, segment*               2 if a segment has properties, else 1
//! strings    = count, (bytes, UTF-8)*                      every string of the batch, each once
//! segment    = flags (u8), widths (3 x u8), unit (u8), slot, producer (string number), generation,
//!              [epoch, zigzag(first - last number of the segment before), [first - previous]], [zigzag(as of)],
//!              records, definitions, zigzag(base), definition*, columns
//! flags      = bits 0..1 mode: 0 sequenced, 1 by id, 2 rerouted, 3 unordered (epoch and first: all but 1);
//!              bit 2 previous follows (mode 0 only); bit 3 corrects follows;
//!              bit 4 the records are restated totals, and their export's time follows (mode 1 only);
//!              bit 5 properties follow (format 2 only)
//! widths     = two columns a byte, low nibble first: series, step | quantity, start | end, amount;
//!              a nibble is 0 to 8 bytes, or 9 for 16 bytes; 0 = the column is absent, every value in it is 0
//! unit       = times count in 10^unit nanoseconds, 0 to 9
//! base       = in units; less the base of the segment before where that has the same unit
//! definition = scale (u8), string numbers of account, service, usage type, operation, region,
//!              attributes (u8), (key, value)* strictly sorted by key
//! columns    = fixed width, little endian, one value a record:
//!   series     k < definitions: definition k of this segment; else series number k - definitions
//!   step       how many numbers were left out before this record: 0 = it follows the record before; 0 for the first
//!   quantity   zigzag, at the meter's scale
//!   start      units after base
//!   end        0 = none, else units after start, plus 1
//!   amount     0 = none, else zigzag at 12 decimals, plus 1
//!   ids        (mode 1) a length (u8) a record, then the bytes of all
//!   corrects   (flag) a length (u8) a record, 0 = none, then the bytes of all
//!   properties (flag) a length (u16) a record, 0 = none, then the bytes of all
//! ```
//! A generation of 0 says that only definitions are referenced. The number of the first record counts for the next
//! segment's delta in all modes with numbers; before the first segment the last number is 0.

use std::ops::Range;

use crate::base::formats;
use crate::base::id::{NAME_BYTES_MAX, Slot};
use crate::base::refusal::{Reason, Refusal};
use crate::base::time::Timestamp;
pub use crate::base::zigzag::decode as signed;
use crate::placement::SLOTS;

/// Records of one batch: larger ones cost latency and gain nothing (6 ns a record an entry at 8,000).
pub const BATCH_RECORDS_MAX: usize = 10_000;
/// Bytes of one batch: what one message between peers may carry.
pub const BATCH_BYTES_MAX: usize = 4 << 20;
/// Segments of one batch: one a record at the very worst.
pub const BATCH_SEGMENTS_MAX: usize = BATCH_RECORDS_MAX;
/// Definitions of one batch: one a record at the very worst; each costs look-ups.
pub const BATCH_DEFINITIONS_MAX: usize = BATCH_RECORDS_MAX;
/// Bytes of one record's properties, as JSON.
pub const PROPERTIES_BYTES_MAX: usize = 4_096;
/// First byte of a batch without properties, which every release reads.
pub const FORMAT: u8 = formats::USAGE_BATCH.oldest as u8;
/// First byte of a batch with properties.
#[doc(hidden)]
pub const PROPERTIES_FORMAT: u8 = 2;
/// The flag of a segment with properties.
pub(super) const PROPERTIES_FLAG: u8 = 0b10_0000;
/// The flags of a segment of restated totals.
pub(super) const TOTALS_FLAGS: u8 = 0b1_0001;

/// How a segment's records are recognised when they come again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// By number, from a producer that sends in order. `previous` is the last number that it sent to this slot before,
    /// `first` the first here: what lies between them, and between the numbers here, went to other slots.
    Sequenced { epoch: u64, previous: Option<u64>, first: u64 },
    /// By id.
    ById,
    /// By number, each by itself: refused elsewhere before.
    Rerouted { epoch: u64, first: u64 },
    /// By number, each by itself, from a caller that may send them in any order.
    Unordered { epoch: u64, first: u64 },
}

impl Mode {
    /// The writer's epoch; `None` by id.
    pub fn epoch(&self) -> Option<u64> {
        self.numbers().map(|(epoch, _)| epoch)
    }

    /// Epoch and first number; `None` by id.
    fn numbers(&self) -> Option<(u64, u64)> {
        match *self {
            Mode::ById => None,
            Mode::Sequenced { epoch, first, .. }
            | Mode::Rerouted { epoch, first }
            | Mode::Unordered { epoch, first } => Some((epoch, first)),
        }
    }
}

/// Which series a record counts in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reference {
    /// A number that the slot's table answered.
    Number(u32),
    /// The definition of that index in the same segment.
    Definition(u32),
}

/// A new series, as the writer names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Definition<'a> {
    /// Decimals that the writer scaled the quantities to.
    pub scale: u8,
    pub account: &'a str,
    pub service: &'a str,
    pub usage_type: &'a str,
    pub operation: &'a str,
    pub region: &'a str,
    /// Strictly sorted by key.
    pub attributes: Vec<(&'a str, &'a str)>,
}

/// Columns of one width: `get(i)` without looking at what lies before.
#[derive(Clone, Copy, Debug)]
pub struct Column<'a> {
    bytes: &'a [u8],
    /// 0 to 8, or 16.
    width: usize,
}

impl Column<'_> {
    /// True where every value is 0.
    pub fn is_absent(&self) -> bool {
        self.width == 0
    }

    /// Bytes a value: 0 to 8, or 16.
    pub fn width(&self) -> usize {
        self.width
    }

    /// The value of a record.
    #[inline]
    pub fn get(&self, index: usize) -> u128 {
        let bytes = &self.bytes[index * self.width..][..self.width];
        bytes.iter().rev().fold(0, |value, byte| value << 8 | u128::from(*byte))
    }

    /// The sum of its first `count` values; only for widths up to 8.
    fn sum(&self, count: usize) -> u128 {
        let mut values = [0; 64];
        let part = |from: usize| {
            let values = &mut values[..(count - from).min(64)];
            self.fill(from, values);
            values.iter().map(|value| u128::from(*value)).sum::<u128>()
        };
        (0..count).step_by(64).map(part).sum()
    }

    /// Fills `out` with the values from record `from` on; only for widths up to 8.
    pub fn fill(&self, from: usize, out: &mut [u64]) {
        let bytes = &self.bytes[from * self.width..(from + out.len()) * self.width];
        match self.width {
            0 => out.fill(0),
            1 => fill::<1>(bytes, out),
            2 => fill::<2>(bytes, out),
            3 => fill::<3>(bytes, out),
            4 => fill::<4>(bytes, out),
            5 => fill::<5>(bytes, out),
            6 => fill::<6>(bytes, out),
            7 => fill::<7>(bytes, out),
            8 => fill::<8>(bytes, out),
            _ => unreachable!("wide columns are read value by value"),
        }
    }
}

/// One width a copy, so that the compiler unrolls it.
fn fill<const WIDTH: usize>(bytes: &[u8], out: &mut [u64]) {
    for (slot, chunk) in out.iter_mut().zip(bytes.chunks_exact(WIDTH)) {
        let mut value = [0; 8];
        value[..WIDTH].copy_from_slice(chunk);
        *slot = u64::from_le_bytes(value);
    }
}

/// A text a record, each at most 128 bytes.
#[derive(Clone, Copy, Debug)]
pub struct Texts<'a> {
    lengths: &'a [u8],
    bytes: &'a [u8],
}

impl<'a> Texts<'a> {
    /// The texts in order of record.
    pub fn iter(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let mut rest = self.bytes;
        self.lengths.iter().map(move |length| {
            let (text, left) = rest.split_at(usize::from(*length));
            rest = left;
            text
        })
    }
}

/// The properties of each record in turn: a JSON object, or no bytes. Only their length is checked here.
#[derive(Clone, Debug)]
pub struct Properties<'a> {
    lengths: &'a [[u8; 2]],
    bytes: &'a [u8],
}

impl<'a> Iterator for Properties<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        let length = u16::from_le_bytes(*self.lengths.split_off_first()?);
        self.bytes.split_off(..usize::from(length))
    }
}

/// One checked segment.
#[derive(Clone, Debug)]
pub struct Segment<'a> {
    pub slot: Slot,
    pub generation: u32,
    pub producer: &'a str,
    pub mode: Mode,
    pub records: u32,
    pub definitions: Vec<Definition<'a>>,
    /// First possible start, nanoseconds.
    pub base: i64,
    /// Nanoseconds a unit of the time columns.
    pub unit: i64,
    pub series: Column<'a>,
    pub step: Column<'a>,
    pub quantity: Column<'a>,
    pub start: Column<'a>,
    pub end: Column<'a>,
    pub amount: Column<'a>,
    pub ids: Option<Texts<'a>>,
    pub corrects: Option<Texts<'a>>,
    /// They are kept in the usage archive, and are no part of a record's identity.
    pub properties: Option<Properties<'a>>,
    /// Set if the records are restated totals: the time of their export. Their ids are then only labels.
    pub totals_as_of: Option<Timestamp>,
}

impl Segment<'_> {
    /// The series of a record.
    pub fn reference(&self, raw: u64) -> Reference {
        let definitions = self.definitions.len() as u64;
        match raw.checked_sub(definitions) {
            None => Reference::Definition(raw as u32),
            // A number beyond 32 bits is in no table; the largest stands for it.
            Some(number) => Reference::Number(u32::try_from(number).unwrap_or(u32::MAX)),
        }
    }

    /// Start of a record from its column value. What lies beyond the range of time ends at its bounds, which no cycle
    /// holds.
    pub fn start_of(&self, raw: u64) -> Timestamp {
        let offset = i64::try_from(raw).unwrap_or(i64::MAX).saturating_mul(self.unit);
        Timestamp(self.base.saturating_add(offset))
    }

    /// End of a record from its column value.
    pub fn end_of(&self, start: Timestamp, raw: u64) -> Option<Timestamp> {
        let offset = raw.checked_sub(1)?;
        let offset = i64::try_from(offset).unwrap_or(i64::MAX).saturating_mul(self.unit);
        Some(Timestamp(start.0.saturating_add(offset)))
    }

    /// The last number of a segment with records; `None` by id and without records.
    pub fn last(&self) -> Option<u64> {
        let (_, first) = self.mode.numbers()?;
        let skipped = self.step.sum(self.records as usize) as u64;
        (self.records > 0).then(|| first + u64::from(self.records) - 1 + skipped)
    }
}

/// A checked batch over the bytes that it was read from.
#[derive(Clone, Debug)]
pub struct Batch<'a> {
    pub segments: Vec<Segment<'a>>,
    /// Over all segments.
    pub records: usize,
}

impl<'a> Batch<'a> {
    /// Checks shape and limits of the whole batch. Refused MALFORMED or BATCH_TOO_LARGE; never panics.
    pub fn read(bytes: &'a [u8]) -> Result<Batch<'a>, Refusal> {
        Batch::read_each(bytes, |_, _| ())
    }

    /// The same batch in format 1.
    #[doc(hidden)]
    pub fn without_properties(bytes: &[u8]) -> Result<Vec<u8>, Refusal> {
        let (mut plain, mut copied) = (vec![FORMAT], 1);
        Batch::read_each(bytes, |segment, span| {
            let Some(properties) = &segment.properties else { return };
            let properties_at = span.end - properties.bytes.len() - size_of_val(properties.lengths);
            plain.extend_from_slice(&bytes[copied..span.start]);
            plain.push(bytes[span.start] & !PROPERTIES_FLAG);
            plain.extend_from_slice(&bytes[span.start + 1..properties_at]);
            copied = span.end;
        })?;
        plain.extend_from_slice(&bytes[copied..]);
        Ok(plain)
    }

    /// Also shows `visit` each segment, with its position in `bytes`.
    fn read_each(bytes: &'a [u8], mut visit: impl FnMut(&Segment<'a>, Range<usize>)) -> Result<Batch<'a>, Refusal> {
        if bytes.len() > BATCH_BYTES_MAX {
            return Err(too_large("bytes", bytes.len(), BATCH_BYTES_MAX));
        }
        let mut reader = Reader { rest: bytes };
        let format = reader.byte()?;
        if !formats::USAGE_BATCH.reads(format) {
            return Err(malformed("the batch format (its first byte) is not supported by this version of Reckoner"));
        }
        let count = reader.count("strings", bytes.len())?;
        let mut strings = Vec::with_capacity(count);
        for _ in 0..count {
            let length = reader.count("bytes in a string", NAME_BYTES_MAX)?;
            let text = std::str::from_utf8(reader.take(length)?).map_err(|_| malformed("a string is not UTF-8"))?;
            strings.push(text);
        }
        // A batch has about one segment for each account that it names.
        let mut batch = Batch { segments: Vec::with_capacity(count.min(usize::from(SLOTS))), records: 0 };
        let mut before = Before::default();
        let mut definitions = 0;
        while !reader.rest.is_empty() {
            let start = bytes.len() - reader.rest.len();
            let segment = reader.segment(&strings, &mut before)?;
            visit(&segment, start..bytes.len() - reader.rest.len());
            if segment.properties.is_some() && format < PROPERTIES_FORMAT {
                return Err(malformed("a segment (group of records) has properties, which need batch format 2"));
            }
            batch.records += segment.records as usize;
            definitions += segment.definitions.len();
            batch.segments.push(segment);
            for (what, count, max) in [
                ("records", batch.records, BATCH_RECORDS_MAX),
                ("segments", batch.segments.len(), BATCH_SEGMENTS_MAX),
                ("definitions", definitions, BATCH_DEFINITIONS_MAX),
            ] {
                if count > max {
                    return Err(too_large(what, count, max));
                }
            }
        }
        Ok(batch)
    }
}

/// What the next segment's deltas count from.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Before {
    pub(super) last: u64,
    pub(super) unit: u8,
    pub(super) base: i64,
}

struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Result<&'a [u8], Refusal> {
        let (taken, rest) = self.rest.split_at_checked(count).ok_or_else(|| malformed("it is truncated"))?;
        self.rest = rest;
        Ok(taken)
    }

    fn byte(&mut self) -> Result<u8, Refusal> {
        Ok(self.take(1)?[0])
    }

    #[inline]
    fn varint(&mut self) -> Result<u64, Refusal> {
        let (value, rest) = match *self.rest {
            [low @ ..0x80, ref rest @ ..] => (u64::from(low), rest),
            [low, high @ ..0x80, ref rest @ ..] => (u64::from(low & 0x7f) | u64::from(high) << 7, rest),
            _ => return self.long_varint(),
        };
        self.rest = rest;
        Ok(value)
    }

    fn long_varint(&mut self) -> Result<u64, Refusal> {
        let mut value = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = self.byte()?;
            // The tenth byte has room for one bit.
            if shift == 63 && byte > 1 {
                break;
            }
            value |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(malformed("an integer has more than 64 bits"))
    }

    #[inline(always)]
    fn count(&mut self, what: &str, max: usize) -> Result<usize, Refusal> {
        let count = self.varint()?;
        usize::try_from(count)
            .ok()
            .filter(|count| *count <= max)
            .ok_or_else(|| malformed(&format!("the encoded data has {count} {what}, but the limit is {max}")))
    }

    #[inline(always)]
    fn text(&mut self, strings: &[&'a str]) -> Result<&'a str, Refusal> {
        let index = self.varint()?;
        let found = usize::try_from(index).ok().and_then(|index| strings.get(index));
        found.copied().ok_or_else(|| malformed(&format!("string {index} is not in its string table")))
    }

    fn segment(&mut self, strings: &[&'a str], before: &mut Before) -> Result<Segment<'a>, Refusal> {
        // The header says who sent the segment and how much follows.
        let flags = self.byte()?;
        let (flags, has_properties) = (flags & !PROPERTIES_FLAG, flags & PROPERTIES_FLAG != 0);
        let widths = [self.byte()?, self.byte()?, self.byte()?];
        let unit = self.byte()?;
        if (flags > 0b1111 && flags != TOTALS_FLAGS) || unit > 9 {
            return Err(malformed(
                "the header of a segment (group of records) has unknown flags, or a timestamp resolution coarser \
                 than one second",
            ));
        }
        let slot = self.varint()?;
        if slot >= u64::from(SLOTS) {
            return Err(malformed(&format!("slot {slot} is above the highest slot, {}", SLOTS - 1)));
        }
        let producer = self.text(strings)?;
        let generation =
            u32::try_from(self.varint()?).map_err(|_| malformed("a generation number has more than 32 bits"))?;
        let mode = self.mode(flags, before)?;
        let totals_as_of = if flags == TOTALS_FLAGS { Some(self.time()?) } else { None };
        let records = self.count("records in a segment", BATCH_RECORDS_MAX)?;
        let count = self.count("definitions in a segment", BATCH_DEFINITIONS_MAX)?;
        let base = self.base(unit, before)?;

        let mut definitions = Vec::with_capacity(count.min(self.rest.len()));
        for _ in 0..count {
            definitions.push(self.definition(strings)?);
        }

        // Each column has half a byte in the header for its width.
        let mut columns = [Column { bytes: &[], width: 0 }; 6];
        for (index, column) in columns.iter_mut().enumerate() {
            let nibble = widths[index / 2] >> (4 * (index % 2)) & 0xf;
            *column = self.column(nibble, records)?;
        }
        let [series, step, quantity, start, end, amount] = columns;
        for (name, column, max) in [("series", &series, 5), ("step", &step, 8), ("start", &start, 8), ("end", &end, 8)]
        {
            if column.width > max {
                return Err(malformed(&format!(
                    "a segment's {name} column is {} bytes wide, but the limit is {max}",
                    column.width
                )));
            }
        }

        // Ids and the ids of corrected records follow only where the header announces them.
        let ids = match mode {
            Mode::ById => Some(self.texts(records, 1)?),
            _ => None,
        };
        let corrects = if flags & 0b1000 != 0 { Some(self.texts(records, 0)?) } else { None };
        let properties = if has_properties { Some(self.properties(records)?) } else { None };

        let unit = 10i64.pow(u32::from(unit));
        let segment = Segment {
            slot: Slot(slot as u16),
            generation,
            producer,
            mode,
            records: records as u32,
            definitions,
            base,
            unit,
            series,
            step,
            quantity,
            start,
            end,
            amount,
            ids,
            corrects,
            properties,
            totals_as_of,
        };
        before.last = segment.check_numbers()?.unwrap_or(before.last);
        Ok(segment)
    }

    fn time(&mut self) -> Result<Timestamp, Refusal> {
        Ok(Timestamp(crate::base::zigzag::decode_u64(self.varint()?)))
    }

    fn mode(&mut self, flags: u8, before: &Before) -> Result<Mode, Refusal> {
        let has_previous = flags & 0b100 != 0;
        if flags & 0b11 != 0 && has_previous {
            return Err(malformed(
                "a segment (group of records) gives the sequence number of a preceding record, which is allowed only \
                 if its records are sent in sequence order",
            ));
        }
        if flags & 0b11 == 1 {
            return Ok(Mode::ById);
        }
        let epoch = self.varint()?;
        // Differences wrap around 64 bits, so that any number can follow any other.
        let first = before.last.wrapping_add(signed(u128::from(self.varint()?)) as u64);
        match flags & 0b11 {
            0 => {
                let previous = match has_previous {
                    false => None,
                    true => {
                        let distance = self.varint()?;
                        let previous = first.checked_sub(distance).filter(|_| distance > 0);
                        Some(previous.ok_or_else(|| {
                            malformed(
                                "in a segment (group of records), the sequence number that the header gives for the \
                                 preceding record must be lower than that of the segment's first record",
                            )
                        })?)
                    }
                };
                Ok(Mode::Sequenced { epoch, previous, first })
            }
            2 => Ok(Mode::Rerouted { epoch, first }),
            _ => Ok(Mode::Unordered { epoch, first }),
        }
    }

    fn base(&mut self, unit: u8, before: &mut Before) -> Result<i64, Refusal> {
        let delta = signed(u128::from(self.varint()?));
        let from = if unit == before.unit { before.base } else { 0 };
        let base = from.wrapping_add(delta as i64);
        (before.unit, before.base) = (unit, base);
        base.checked_mul(10i64.pow(u32::from(unit))).ok_or_else(|| malformed("a base time is out of range"))
    }

    fn definition(&mut self, strings: &[&'a str]) -> Result<Definition<'a>, Refusal> {
        let scale = self.byte()?;
        let [account, service, usage_type, operation, region] =
            [self.text(strings)?, self.text(strings)?, self.text(strings)?, self.text(strings)?, self.text(strings)?];
        let count = usize::from(self.byte()?);
        if count > ATTRIBUTES_MAX {
            return Err(malformed(&format!(
                "a series definition (the account, service and attributes that records share) has {count} \
                 attributes, but the limit is {ATTRIBUTES_MAX}"
            )));
        }
        let mut attributes: Vec<(&str, &str)> = Vec::with_capacity(count);
        for _ in 0..count {
            let (key, value) = (self.text(strings)?, self.text(strings)?);
            if attributes.last().is_some_and(|(last, _)| *last >= key) {
                return Err(malformed(
                    "the attributes of a series definition (the account, service and attributes that records share) \
                     are not sorted by key",
                ));
            }
            attributes.push((key, value));
        }
        Ok(Definition { scale, account, service, usage_type, operation, region, attributes })
    }

    fn column(&mut self, nibble: u8, records: usize) -> Result<Column<'a>, Refusal> {
        let width = match nibble {
            0..=8 => usize::from(nibble),
            9 => 16,
            _ => return Err(malformed("a column has an unsupported width")),
        };
        Ok(Column { bytes: self.take(records * width)?, width })
    }

    fn texts(&mut self, records: usize, shortest: u8) -> Result<Texts<'a>, Refusal> {
        let lengths = self.take(records)?;
        if lengths.iter().any(|length| *length < shortest || usize::from(*length) > NAME_BYTES_MAX) {
            return Err(malformed(&format!("a record id is not {shortest} to {NAME_BYTES_MAX} bytes long")));
        }
        let total = lengths.iter().map(|length| usize::from(*length)).sum();
        Ok(Texts { lengths, bytes: self.take(total)? })
    }

    fn properties(&mut self, records: usize) -> Result<Properties<'a>, Refusal> {
        let (lengths, _) = self.take(records * 2)?.as_chunks();
        let sizes = lengths.iter().map(|length| usize::from(u16::from_le_bytes(*length)));
        if sizes.clone().any(|size| size > PROPERTIES_BYTES_MAX) {
            return Err(malformed(&format!("a record's properties have more than {PROPERTIES_BYTES_MAX} bytes")));
        }
        Ok(Properties { lengths, bytes: self.take(sizes.sum())? })
    }
}

impl Segment<'_> {
    /// The last number, once it is certain that no number passes 64 bits.
    fn check_numbers(&self) -> Result<Option<u64>, Refusal> {
        let Some((_, first)) = self.mode.numbers() else { return Ok(None) };
        if self.records == 0 {
            return Ok(None);
        }
        if !self.step.is_absent() && self.step.get(0) != 0 {
            return Err(malformed(
                "the first record of a segment (group of records) must use the segment's starting sequence number, \
                 so its `step` column must be 0",
            ));
        }
        let last = u128::from(first) + u128::from(self.records - 1) + self.step.sum(self.records as usize);
        // The number after the last must exist too.
        let last = u64::try_from(last).ok().filter(|last| *last < u64::MAX);
        last.map(Some).ok_or_else(|| malformed("a sequence number has more than 64 bits"))
    }
}

#[cold]
fn malformed(what: &str) -> Refusal {
    Refusal::new(
        Reason::Malformed,
        format!("the batch cannot be read: {what}; check the program that encoded the batch"),
    )
}

fn too_large(what: &str, count: usize, max: usize) -> Refusal {
    Refusal::new(
        Reason::BatchTooLarge,
        format!("the batch has {count} {what}, but the limit is {max}; send smaller batches"),
    )
}

/// Attributes of one record: as many billing dimensions as peers keep; each multiplies the series.
pub const ATTRIBUTES_MAX: usize = 16;

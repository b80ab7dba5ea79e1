//! The packed segment: the one form of usage on the socket, in the log and in apply. `segment_writer.rs` writes it, and
//! `segment_reader.rs` reads it. What the records mean lives elsewhere.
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
//!   corrects   (flag) a length (u8) a record, 0 = none, then the bytes of all; see `correction.rs`
//!   properties (flag) a length (u16) a record, 0 = none, then the bytes of all
//! ```
//! A generation of 0 says that only definitions are referenced. The number of the first record counts for the next
//! segment's delta in all modes with numbers; before the first segment the last number is 0.

use crate::base::formats;
use crate::base::id::Slot;
use crate::base::time::Timestamp;
pub use crate::base::zigzag::decode as signed;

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
    pub(super) fn numbers(&self) -> Option<(u64, u64)> {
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
    pub(super) bytes: &'a [u8],
    /// 0 to 8, or 16.
    pub(super) width: usize,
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
    pub(super) fn sum(&self, count: usize) -> u128 {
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
    pub(super) lengths: &'a [u8],
    pub(super) bytes: &'a [u8],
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
    pub(super) lengths: &'a [[u8; 2]],
    pub(super) bytes: &'a [u8],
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

/// What the next segment's deltas count from.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Before {
    pub(super) last: u64,
    pub(super) unit: u8,
    pub(super) base: i64,
}

/// Attributes of one record: as many billing dimensions as peers keep; each multiplies the series.
pub const ATTRIBUTES_MAX: usize = 16;

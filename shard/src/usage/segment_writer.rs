//! Writes batches of the format that `segment.rs` reads and describes: each column as narrow as its values allow.

use std::collections::BTreeMap;

use super::segment::{Before, FORMAT, Reference, zigzag};
use super::series::SeriesKey;
use crate::base::id::{NAME_BYTES_MAX, Slot};
use crate::base::time::Timestamp;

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
    numbers: BTreeMap<Box<str>, u32>,
    body: Vec<u8>,
    open: Option<Open>,
    before: Before,
    records: usize,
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
}

impl Writer {
    pub fn new() -> Writer {
        Writer::default()
    }

    /// Begins a segment; what follows belongs to it.
    pub fn segment(&mut self, head: &Head<'_>) {
        // Most segments have few records, so allocating their columns would cost more than filling them.
        let (series, steps, quantities, starts) = self
            .close()
            .map(|last| (emptied(last.series), emptied(last.steps), emptied(last.quantities), emptied(last.starts)))
            .unwrap_or_default();
        let producer = self.string(head.producer);
        self.open = Some(Open {
            slot: head.slot,
            generation: head.generation,
            producer,
            mode: head.mode,
            definitions: Vec::new(),
            definition_count: 0,
            first: 0,
            last: 0,
            series,
            steps,
            quantities,
            starts,
            ends: Vec::new(),
            amounts: Vec::new(),
            ids: Vec::new(),
            id_lengths: Vec::new(),
            corrects: Vec::new(),
            corrects_lengths: Vec::new(),
        });
    }

    /// Defines a series in the open segment; `scale` is the number of decimals that quantities are scaled to.
    ///
    /// # Panics
    /// Without an open segment.
    pub fn define(&mut self, key: &SeriesKey, scale: u32) -> Reference {
        let mut bytes = vec![scale as u8];
        for text in [key.account.as_str(), &key.service, &key.usage_type, &key.operation, &key.region] {
            put_varint(&mut bytes, u64::from(self.string(text)));
        }
        bytes.push(key.attributes.len() as u8);
        for (name, value) in &key.attributes {
            put_varint(&mut bytes, u64::from(self.string(name)));
            put_varint(&mut bytes, u64::from(self.string(value)));
        }
        let open = self.open.as_mut().expect("a segment is begun before anything is defined in it");
        open.definitions.extend_from_slice(&bytes);
        open.definition_count += 1;
        Reference::Definition(open.definition_count - 1)
    }

    /// Adds a record to the open segment.
    ///
    /// # Panics
    /// Without an open segment; where a number does not grow, an end is before its start, or an id is longer than 128
    /// bytes: the row form's own check comes first.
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
        assert!(record.end.is_none_or(|end| end >= record.start), "a record does not end before it starts");
        open.series.push(record.series);
        open.quantities.push(record.quantity);
        open.starts.push(record.start.0);
        if record.end.is_some() || !open.ends.is_empty() {
            open.ends.resize(open.series.len() - 1, None);
            open.ends.push(record.end.map(|end| end.0));
        }
        if record.amount.is_some() || !open.amounts.is_empty() {
            open.amounts.resize(open.series.len() - 1, None);
            open.amounts.push(record.amount);
        }
        if !record.corrects.is_empty() || !open.corrects_lengths.is_empty() {
            assert!(record.corrects.len() <= NAME_BYTES_MAX, "an id has at most {NAME_BYTES_MAX} bytes");
            open.corrects_lengths.resize(open.series.len() - 1, 0);
            open.corrects_lengths.push(record.corrects.len() as u8);
            open.corrects.extend_from_slice(record.corrects);
        }
        self.records += 1;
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
        16 + self.strings.len() + self.body.len() + open
    }

    /// The batch's bytes.
    pub fn finish(mut self) -> Vec<u8> {
        self.close();
        let mut bytes = Vec::with_capacity(1 + 5 + self.strings.len() + self.body.len());
        bytes.push(FORMAT);
        put_varint(&mut bytes, self.numbers.len() as u64);
        bytes.extend_from_slice(&self.strings);
        bytes.extend_from_slice(&self.body);
        bytes
    }

    fn string(&mut self, text: &str) -> u32 {
        if let Some(number) = self.numbers.get(text) {
            return *number;
        }
        let number = self.numbers.len() as u32;
        self.numbers.insert(text.into(), number);
        put_varint(&mut self.strings, text.len() as u64);
        self.strings.extend_from_slice(text.as_bytes());
        number
    }

    /// Writes the open segment, if there is one, and hands it back for its buffers.
    fn close(&mut self) -> Option<Open> {
        let open = self.open.take()?;
        let base = open.starts.iter().copied().min().unwrap_or(0);
        let times = || open.starts.iter().copied().chain(open.ends.iter().flatten().copied());
        // Sub-second units are rare: the common cases are tried, coarsest first.
        let unit = [9u8, 6, 3].into_iter().find(|unit| times().all(|time| time % 10i64.pow(u32::from(*unit)) == 0));
        let unit = unit.unwrap_or(0);
        let step = 10i64.pow(u32::from(unit));
        // The difference of two times fits 64 bits without a sign, the later being the second.
        let offset = |from: i64, to: i64| to.wrapping_sub(from) as u64 / step as u64;
        let definitions = u64::from(open.definition_count);
        let reference = |reference: &Reference| match reference {
            Reference::Definition(index) => u64::from(*index),
            Reference::Number(number) => definitions + u64::from(*number),
        };
        let end = |(end, start): (&Option<i64>, &i64)| end.map_or(0, |end| offset(*start, end).saturating_add(1));
        let amount = |amount: &Option<i128>| amount.map_or(0, |amount| zigzag(amount).saturating_add(1));
        let columns = [
            Values::narrow(open.series.iter().map(reference)),
            Values::narrow(open.steps.iter().copied()),
            Values::wide(open.quantities.iter().map(|quantity| zigzag(*quantity))),
            Values::narrow(open.starts.iter().map(|start| offset(base, *start))),
            Values::narrow(open.ends.iter().zip(&open.starts).map(end)),
            Values::wide(open.amounts.iter().map(amount)),
        ];
        let nibbles = columns.each_ref().map(Values::nibble);

        let has_corrects = !open.corrects_lengths.is_empty();
        let (mode, previous) = match open.mode {
            // Without records there is no first number that a previous one could lie below.
            HeadMode::Sequenced { previous, .. } => (0, previous.filter(|_| !open.series.is_empty())),
            HeadMode::ById => (1, None),
            HeadMode::Rerouted { .. } => (2, None),
            HeadMode::Unordered { .. } => (3, None),
        };
        let out = &mut self.body;
        out.push(mode | u8::from(previous.is_some()) << 2 | u8::from(has_corrects) << 3);
        out.extend(nibbles.chunks_exact(2).map(|pair| pair[0] | pair[1] << 4));
        out.push(unit);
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
        put_varint(out, open.series.len() as u64);
        put_varint(out, definitions);
        let base = base / step;
        let from = if unit == self.before.unit { self.before.base } else { 0 };
        put_zigzag(out, base.wrapping_sub(from));
        out.extend_from_slice(&open.definitions);
        for column in &columns {
            column.put(out);
        }
        out.extend_from_slice(&open.id_lengths);
        out.extend_from_slice(&open.ids);
        out.extend_from_slice(&open.corrects_lengths);
        out.extend_from_slice(&open.corrects);
        if !open.series.is_empty() && mode != 1 {
            self.before.last = open.last;
        }
        (self.before.unit, self.before.base) = (unit, base);
        Some(open)
    }
}

fn emptied<T>(mut buffer: Vec<T>) -> Vec<T> {
    buffer.clear();
    buffer
}

/// One column's values, and the bits that any of them has.
enum Values {
    Narrow(Vec<u64>, u64),
    Wide(Vec<u128>),
}

impl Values {
    fn narrow(values: impl Iterator<Item = u64>) -> Values {
        let values: Vec<u64> = values.collect();
        let bits = values.iter().fold(0, |all, value| all | value);
        Values::Narrow(values, bits)
    }

    /// Narrow, where they all fit.
    fn wide(values: impl Iterator<Item = u128> + Clone) -> Values {
        let bits = values.clone().fold(0, |all, value| all | value);
        match u64::try_from(bits) {
            Ok(_) => Values::narrow(values.map(|value| value as u64)),
            Err(_) => Values::Wide(values.collect()),
        }
    }

    /// The narrowest width that holds every value: 0 to 8 bytes, or 9 for 16.
    fn nibble(&self) -> u8 {
        match self {
            Values::Narrow(_, bits) => (64 - bits.leading_zeros()).div_ceil(8) as u8,
            Values::Wide(_) => 9,
        }
    }

    fn put(&self, out: &mut Vec<u8>) {
        let values = match self {
            Values::Narrow(values, _) => values,
            Values::Wide(values) => return values.iter().for_each(|value| out.extend_from_slice(&value.to_le_bytes())),
        };
        match self.nibble() {
            0 => {}
            1 => put::<1>(values, out),
            2 => put::<2>(values, out),
            3 => put::<3>(values, out),
            4 => put::<4>(values, out),
            5 => put::<5>(values, out),
            6 => put::<6>(values, out),
            7 => put::<7>(values, out),
            _ => put::<8>(values, out),
        }
    }
}

/// One width a copy, so that the compiler unrolls it.
fn put<const WIDTH: usize>(values: &[u64], out: &mut Vec<u8>) {
    out.reserve(values.len() * WIDTH);
    for value in values {
        out.extend_from_slice(&value.to_le_bytes()[..WIDTH]);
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
    put_varint(out, zigzag(i128::from(value)) as u64);
}

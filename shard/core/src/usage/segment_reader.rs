//! Reads a batch of the format that `segment.rs` describes. It checks everything once, and copies nothing.

use std::ops::Range;

use super::correction::RecordReference;
use super::segment::{
    ATTRIBUTES_MAX, BATCH_BYTES_MAX, BATCH_DEFINITIONS_MAX, BATCH_RECORDS_MAX, BATCH_SEGMENTS_MAX, Batch, Before,
    Column, Definition, FORMAT, Mode, PROPERTIES_BYTES_MAX, PROPERTIES_FLAG, PROPERTIES_FORMAT, Properties, Segment,
    TOTALS_FLAGS, Texts, signed,
};
use crate::base::formats;
use crate::base::id::{NAME_BYTES_MAX, Slot};
use crate::base::refusal::{Reason, Refusal};
use crate::base::time::Timestamp;
use crate::placement::SLOTS;

impl<'a> Batch<'a> {
    /// Checks shape and limits of the whole batch. Refused MALFORMED or BATCH_TOO_LARGE; never panics.
    pub fn read(bytes: &'a [u8]) -> Result<Batch<'a>, Refusal> {
        Batch::read_each(bytes, |_, _| ())
    }

    /// The same batch in format 1.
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
            Mode::ById => Some(self.ids(records)?),
            _ => None,
        };
        let corrects = if flags & 0b1000 != 0 { Some(self.references(records)?) } else { None };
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

    fn ids(&mut self, records: usize) -> Result<Texts<'a>, Refusal> {
        let ids = self.texts(records)?;
        if ids.lengths.iter().any(|length| !(1..=NAME_BYTES_MAX).contains(&usize::from(*length))) {
            return Err(malformed(&format!("a record id is not 1 to {NAME_BYTES_MAX} bytes long")));
        }
        Ok(ids)
    }

    fn references(&mut self, records: usize) -> Result<Texts<'a>, Refusal> {
        let references = self.texts(records)?;
        if !references.iter().all(RecordReference::fits) {
            return Err(malformed(&format!("a record id is not 0 to {NAME_BYTES_MAX} bytes long")));
        }
        Ok(references)
    }

    fn texts(&mut self, records: usize) -> Result<Texts<'a>, Refusal> {
        let lengths = self.take(records)?;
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

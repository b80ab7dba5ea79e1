//! The rows of the usage archive, and the blocks in which they wait for their Parquet file.
//!
//! # Byte format 1
//! Values are [packed](crate::base::packed). A record is written once, however many counters it was added to.
//! ```text
//! block  = 1 (u8), record*
//! record = flags, slot, position of its first row, received, producer, id or sequence number, account, service,
//!          usage type, operation, region, attributes, (name, value)*, meter, scale, quantity, start, [end], [amount],
//!          corrects, properties, rows, row*
//! flags  = bit 0 it has a sequence number, bit 1 an end, bit 2 an amount; bit 3 it is a restated total
//! row    = customer (empty: that of the row before), cycle, late, counted
//! ```

use crate::base::formats::ARCHIVE_BLOCK;
use crate::base::id::Slot;
use crate::base::packed::{Pack, Unpacker};
use crate::base::time::{CycleId, Timestamp};

/// The first byte of a block.
pub const BLOCK_FORMAT: u8 = ARCHIVE_BLOCK.newest as u8;

/// A counted record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveRecord<'a> {
    pub slot: Slot,
    /// The time of its log entry.
    pub received: Timestamp,
    pub producer: &'a str,
    /// Empty if it has a sequence number. Like `corrects` and `properties`, it is not checked for UTF-8.
    pub id: &'a [u8],
    pub sequence: Option<u64>,
    /// With the next five fields, the series that it was counted in.
    pub account: &'a str,
    pub service: &'a str,
    pub usage_type: &'a str,
    pub operation: &'a str,
    pub region: &'a str,
    /// Sorted by name.
    pub attributes: Vec<(&'a str, &'a str)>,
    pub meter: &'a str,
    /// The decimals of `quantity` and of its rows' `counted`.
    pub scale: u32,
    /// As it was sent.
    pub quantity: i128,
    pub start: Timestamp,
    pub end: Option<Timestamp>,
    /// At 12 decimals.
    pub amount: Option<i128>,
    /// Empty if it corrects no record.
    pub corrects: &'a [u8],
    /// A JSON object, or empty.
    pub properties: &'a [u8],
    /// Its quantity is a total that replaces an earlier one.
    pub is_restated: bool,
}

/// One addition of a record to a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArchiveRow<'a> {
    /// An index into [`ArchiveRows::records`].
    pub record: u32,
    pub customer: &'a str,
    /// Numbers the rows of a slot, from 0.
    pub position: u64,
    pub cycle: CycleId,
    pub late: bool,
    pub counted: i128,
}

/// The contents of some blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ArchiveRows<'a> {
    pub records: Vec<ArchiveRecord<'a>>,
    pub rows: Vec<ArchiveRow<'a>>,
}

impl<'a> ArchiveRows<'a> {
    /// Appends the rows of a block.
    ///
    /// # Errors
    /// The bytes are not a block of a format that this version reads.
    pub fn read(&mut self, block: &'a [u8]) -> Result<(), &'static str> {
        let body = block.split_first().filter(|(format, _)| ARCHIVE_BLOCK.reads(**format));
        let mut input = Unpacker(body.ok_or("a block of usage records has an unknown format")?.1);
        while !input.is_empty() {
            let (record, first) = read_record(&mut input)?;
            let (index, mut customer) = (self.records.len() as u32, "");
            self.records.push(record);
            for position in (first..).take(input.number()?) {
                customer = Some(input.text()?).filter(|name| !name.is_empty()).unwrap_or(customer);
                let cycle = CycleId::from_ordinal(input.number()?).ok_or("a usage record has an unknown cycle")?;
                let (late, counted) = (input.number::<u8>()? == 1, input.signed()?);
                self.rows.push(ArchiveRow { record: index, customer, position, cycle, late, counted });
            }
        }
        Ok(())
    }
}

/// A record and the position of its first row.
fn read_record<'a>(input: &mut Unpacker<'a>) -> Result<(ArchiveRecord<'a>, u64), &'static str> {
    let time = |input: &mut Unpacker<'a>| input.number().map(|bits: u64| Timestamp(bits as i64));
    let flags: u8 = input.number()?;
    let (slot, position) = (Slot(input.number()?), input.number()?);
    let (received, producer) = (time(input)?, input.text()?);
    let (id, sequence) = if flags & 1 == 0 { (input.bytes()?, None) } else { (&[][..], Some(input.number()?)) };
    let record = ArchiveRecord {
        slot,
        received,
        producer,
        id,
        sequence,
        account: input.text()?,
        service: input.text()?,
        usage_type: input.text()?,
        operation: input.text()?,
        region: input.text()?,
        attributes: (0..input.number::<u8>()?)
            .map(|_| Ok((input.text()?, input.text()?)))
            .collect::<Result<_, &'static str>>()?,
        meter: input.text()?,
        scale: input.number()?,
        quantity: input.signed()?,
        start: time(input)?,
        end: (flags & 2 != 0).then(|| time(input)).transpose()?,
        amount: (flags & 4 != 0).then(|| input.signed()).transpose()?,
        corrects: input.bytes()?,
        properties: input.bytes()?,
        is_restated: flags & 8 != 0,
    };
    Ok((record, position))
}

/// Appends a record and its rows, whose positions are consecutive. Their `record` is ignored.
pub fn write_record<'a>(
    out: &mut Vec<u8>,
    record: &ArchiveRecord<'_>,
    rows: impl ExactSizeIterator<Item = ArchiveRow<'a>>,
) {
    let mut rows = rows.peekable();
    let flags = [record.sequence.is_some(), record.end.is_some(), record.amount.is_some(), record.is_restated];
    out.number(flags.into_iter().rev().fold(0_u8, |bits, flag| bits << 1 | u8::from(flag)));
    out.number(record.slot.0);
    out.number(rows.peek().map_or(0, |row| row.position));
    out.number(record.received.0 as u64);
    out.bytes(record.producer.as_bytes());
    match record.sequence {
        Some(number) => out.number(number),
        None => out.bytes(record.id),
    }
    for name in [record.account, record.service, record.usage_type, record.operation, record.region] {
        out.bytes(name.as_bytes());
    }
    out.number(record.attributes.len() as u64);
    for (name, value) in &record.attributes {
        out.bytes(name.as_bytes());
        out.bytes(value.as_bytes());
    }
    out.bytes(record.meter.as_bytes());
    out.number(record.scale);
    out.signed(record.quantity);
    out.number(record.start.0 as u64);
    record.end.into_iter().for_each(|end| out.number(end.0 as u64));
    record.amount.into_iter().for_each(|amount| out.signed(amount));
    out.bytes(record.corrects);
    out.bytes(record.properties);

    out.number(rows.len() as u64);
    let mut customer = "";
    for row in rows {
        out.bytes(if row.customer == customer { &[] } else { row.customer.as_bytes() });
        customer = row.customer;
        out.number(row.cycle.ordinal());
        out.number(row.late);
        out.signed(row.counted);
    }
}

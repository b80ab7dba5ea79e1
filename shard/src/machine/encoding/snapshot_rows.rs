//! The rows of a snapshot: series, cells, kept entries, meters and producers <-> their messages.

use std::sync::Arc;

use prost::Message;
use reckoner_core::base::id::MeterId;
use reckoner_core::base::{formats, zigzag};
use reckoner_core::pricing::aggregation::AGGREGATIONS;
use reckoner_core::pricing::document::record::EachRecord;
use reckoner_core::pricing::document::{LevelDocument, LevelRecords, LevelWeigh};
use reckoner_core::usage::counter::SideCell;
use reckoner_core::usage::deduplication::Producer;
use reckoner_core::usage::numbers::{NumberRange, Numbers};
use reckoner_core::usage::observation::{Observation, ObservationKey};
use reckoner_core::usage::series::Dimensions;

use super::wire_meters::{bucket_from_wire, bucket_to_wire, change_from_wire, change_to_wire};
use super::wire_state;
use super::wire_values::text;
use crate::machine::state::MeterRow;

/// First byte of a part.
pub const FORMAT: u8 = formats::SNAPSHOT_PART.newest as u8;

pub(in crate::machine) fn dimensions_to_wire(dimensions: &Dimensions) -> wire_state::Dimensions {
    wire_state::Dimensions {
        service: dimensions.service.clone(),
        usage_type: dimensions.usage_type.clone(),
        operation: dimensions.operation.clone(),
        region: dimensions.region.clone(),
        attributes: dimensions.attributes.iter().flat_map(|(key, value)| [key.clone(), value.clone()]).collect(),
    }
}

pub(in crate::machine) fn dimensions_from_wire(dimensions: &wire_state::Dimensions) -> Dimensions {
    Dimensions {
        service: dimensions.service.clone(),
        usage_type: dimensions.usage_type.clone(),
        operation: dimensions.operation.clone(),
        region: dimensions.region.clone(),
        attributes: dimensions.attributes.chunks_exact(2).map(|pair| (pair[0].clone(), pair[1].clone())).collect(),
    }
}

pub(in crate::machine) fn cell_to_wire(bucket: Option<u16>, cell: &SideCell) -> wire_state::CounterCell {
    let (low, high) = zigzag::to_halves(cell.value);
    wire_state::CounterCell {
        bucket: bucket.map_or(0, |bucket| u32::from(bucket) + 1),
        low,
        high,
        records: cell.records,
        number: 0,
        cycle: 0,
        days: Vec::new(),
    }
}

pub(in crate::machine) fn cell_from_wire(cell: &wire_state::CounterCell) -> Result<(Option<u16>, SideCell), String> {
    let bucket = match cell.bucket {
        0 => None,
        bucket => Some(u16::try_from(bucket - 1).map_err(|_| "a time bucket is out of range")?),
    };
    let value = zigzag::from_halves(cell.low, cell.high);
    Ok((bucket, SideCell { value, records: cell.records }))
}

pub(in crate::machine) fn observation_to_wire(
    key: &ObservationKey,
    observation: &Observation,
) -> wire_state::Observation {
    let (at_low, at_high) = zigzag::to_halves(key.at);
    let (value_low, value_high) = zigzag::to_halves(observation.value);
    wire_state::Observation {
        number: key.number,
        cycle: key.cycle,
        at_low,
        at_high,
        value_low,
        value_high,
        end: observation.end,
        id: observation.id.to_vec(),
        more: observation
            .more
            .iter()
            .map(|(id, value)| {
                let (value_low, value_high) = zigzag::to_halves(*value);
                wire_state::Observation { value_low, value_high, id: id.to_vec(), ..wire_state::Observation::default() }
            })
            .collect(),
    }
}

pub(in crate::machine) fn observation_from_wire(
    observation: &wire_state::Observation,
) -> (ObservationKey, Observation) {
    let key = ObservationKey {
        number: observation.number,
        cycle: observation.cycle,
        at: zigzag::from_halves(observation.at_low, observation.at_high),
    };
    let value = zigzag::from_halves(observation.value_low, observation.value_high);
    let more = observation
        .more
        .iter()
        .map(|more| (more.id.as_slice().into(), zigzag::from_halves(more.value_low, more.value_high)));
    (key, Observation { value, end: observation.end, id: observation.id.as_slice().into(), more: more.collect() })
}

pub(super) fn meter_to_wire(meter: &MeterRow) -> wire_state::Meter {
    let rules = meter.each_record.iter();
    let numbers = rules.flat_map(|own| [own.minimum, own.step].into_iter().chain(own.sizes.iter().map(|size| size.1)));
    wire_state::Meter {
        catalogue: meter.catalogue.into(),
        id: meter.id.to_string(),
        scale: meter.scale,
        bucket: bucket_to_wire(meter.bucket),
        changes: meter.changes.iter().map(change_to_wire).collect(),
        aggregation: meter.aggregation as u32,
        since: meter.since,
        ceiling: meter.ceiling.to_le_bytes().to_vec(),
        level: u32::from(meter.level.records == LevelRecords::Change)
            | u32::from(meter.level.weigh == LevelWeigh::Day) << 1
            | u32::from(meter.level.carry) << 2
            | u32::from(meter.level.takes_shares()) << 3,
        records: u32::from(meter.of_amount)
            | u32::from(meter.keeps_records) << 1
            | u32::from(meter.spreads) << 2
            | u32::from(meter.is_signed) << 3
            | u32::from(!meter.is_archived) << 4,
        each_record: numbers.map(|number| number.to_le_bytes().to_vec()).collect(),
        sizes: meter.each_record.iter().flat_map(|own| &own.sizes).map(|(name, _)| name.to_string()).collect(),
    }
}

pub(super) fn meter_from_wire(meter: &wire_state::Meter) -> Result<MeterRow, String> {
    let ceiling = meter.ceiling.as_slice().try_into().map_err(|_| "a meter's counter limit is not 16 bytes long")?;
    Ok(MeterRow {
        catalogue: meter.catalogue as u16,
        id: MeterId::new(&meter.id).map_err(text)?,
        scale: Some(meter.scale)
            .filter(|scale| *scale <= reckoner_core::base::money::SCALE)
            .ok_or("a meter has more than 12 decimal places")?,
        bucket: bucket_from_wire(meter.bucket)?,
        changes: meter.changes.iter().map(change_from_wire).collect::<Result<_, _>>()?,
        aggregation: match AGGREGATIONS.get(meter.aggregation as usize) {
            Some(rules) => rules.aggregation,
            None => return Err(format!("a meter has the unknown aggregation {}", meter.aggregation)),
        },
        level: LevelDocument {
            records: match meter.level {
                level if level & 8 != 0 => LevelRecords::Share,
                level if level & 1 != 0 => LevelRecords::Change,
                _ => LevelRecords::Level,
            },
            weigh: if meter.level & 2 != 0 { LevelWeigh::Day } else { LevelWeigh::Time },
            carry: meter.level & 4 != 0,
        },
        of_amount: meter.records & 1 != 0,
        keeps_records: meter.records & 2 != 0,
        spreads: meter.records & 4 != 0,
        each_record: each_record_from_wire(meter)?.map(Arc::new),
        is_signed: meter.records & 8 != 0,
        is_archived: meter.records & 16 == 0,
        since: meter.since,
        ceiling: i128::from_le_bytes(ceiling),
    })
}

fn each_record_from_wire(meter: &wire_state::Meter) -> Result<Option<EachRecord>, String> {
    let numbers = meter.each_record.iter().map(|bytes| bytes.as_slice().try_into().map(i128::from_le_bytes));
    let numbers: Vec<i128> = numbers.collect::<Result<_, _>>().map_err(text)?;
    let [minimum, step, ref bounds @ ..] = numbers[..] else { return Ok(None) };
    let sizes = meter.sizes.iter().map(|name| name.as_str().into()).zip(bounds.iter().copied()).collect();
    Ok(Some(EachRecord { minimum, step, sizes }))
}

pub(super) fn producer_to_wire(producer: &Producer) -> wire_state::Producer {
    let mut before = 0;
    let mut less = |number: u64| number.wrapping_sub(std::mem::replace(&mut before, number));
    let contents = producer.contents.iter().flat_map(|contents| contents.iter());
    wire_state::Producer {
        name: producer.name.to_string(),
        numbers: producer.numbers.iter().flat_map(|range| [less(range.first), less(range.last)]).collect(),
        members: producer.numbers.iter().flat_map(|range| [range.fewest, range.most]).collect(),
        cycle: producer.cycle,
        contents: contents.flat_map(|(number, hash)| [*number, u64::from(*hash)]).collect(),
    }
}

pub(super) fn producer_from_wire(producer: &wire_state::Producer) -> Producer {
    let mut before = 0_u64;
    let mut plus = |distance: u64| {
        before = before.wrapping_add(distance);
        before
    };
    let ranges = producer.numbers.chunks_exact(2).zip(producer.members.chunks_exact(2));
    let ranges = ranges.map(|(numbers, members)| NumberRange {
        first: plus(numbers[0]),
        last: plus(numbers[1]),
        fewest: members[0],
        most: members[1],
    });
    let mut numbers = Numbers::default();
    numbers.restore(ranges.collect());
    let contents: Vec<(u64, u32)> = producer.contents.chunks_exact(2).map(|pair| (pair[0], pair[1] as u32)).collect();
    let contents = Some(contents).filter(|contents| !contents.is_empty()).map(Arc::new);
    Producer { name: producer.name.as_str().into(), numbers, cycle: producer.cycle, contents }
}

/// The bytes of a part: its format and its checksum come first.
pub(in crate::machine) fn with_checksum(message: &impl Message) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(5 + message.encoded_len());
    bytes.extend([FORMAT, 0, 0, 0, 0]);
    message.encode(&mut bytes).expect("a vector takes any number of bytes");
    let sum = crc32c::crc32c(&bytes[5..]);
    bytes[1..5].copy_from_slice(&sum.to_le_bytes());
    bytes
}

/// A part's message, once its checksum fits.
pub(in crate::machine) fn verified(bytes: &[u8]) -> Result<&[u8], String> {
    let part = bytes.split_first_chunk::<5>().filter(|(head, _)| formats::SNAPSHOT_PART.reads(head[0]));
    let Some(([_, sum @ ..], body)) = part else {
        return Err(format!("a snapshot part ({} bytes) is not in format {}", bytes.len(), formats::SNAPSHOT_PART));
    };
    if crc32c::crc32c(body).to_le_bytes() != *sum {
        return Err("the checksum of a snapshot part does not match".to_owned());
    }
    Ok(body)
}

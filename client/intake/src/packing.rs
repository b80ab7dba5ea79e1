//! Packs routed records of one or several requests into batches for one shard, and hands each record its verdict.

use std::sync::Arc;

use bytes::Bytes;
use hashbrown::HashMap;
use reckoner_core::base::id::{ProducerId, Slot};
use reckoner_core::usage::segment::{BATCH_BYTES_MAX, BATCH_RECORDS_MAX, Reference};
use reckoner_core::usage::segment_writer::{Head, HeadMode, PackedRecord, Writer};
use reckoner_core::usage::verdict::{BatchVerdict, Verdict};
use reckoner_sdk::batch::buffer::{BufferedRecord, RecordBuffer};

/// A batch ends at this size, which leaves room in its log entry for the leader's notes.
const BATCH_BYTES_FULL: usize = BATCH_BYTES_MAX / 4 * 3;

/// About what a record with a UUID takes in a batch.
const RECORD_BYTES: usize = 64;

pub const ACCEPTED: Verdict = Verdict::Accepted { late: false };

/// A record that is ready for its shard.
pub struct RoutedRecord {
    /// Its position in the request.
    pub at: u32,
    pub slot: Slot,
    /// The decimals of its meter.
    pub scale: u32,
    /// At that scale.
    pub quantity: i128,
    pub producer: ProducerId,
    pub record: BufferedRecord,
}

/// The records of one request for one shard, in the order of the request.
pub struct Share {
    pub buffer: Arc<RecordBuffer>,
    pub records: Vec<RoutedRecord>,
}

/// Locates a record among several shares. The order is that of a batch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Origin {
    slot: Slot,
    share: u16,
    record: u32,
}

/// One batch, and the origin of each of its records.
pub struct PackedBatch {
    pub bytes: Bytes,
    origins: Vec<Origin>,
    /// Where each segment begins in `origins`.
    segments: Vec<usize>,
}

/// Packs all records, with one segment for each slot and producer. Records of a producer keep their order.
pub fn pack(shares: &[Share]) -> Vec<PackedBatch> {
    let record = |origin: &Origin| &shares[usize::from(origin.share)].records[origin.record as usize];
    let mut order = Vec::with_capacity(shares.iter().map(|share| share.records.len()).sum());
    for (share, own) in (0..).zip(shares) {
        order.extend((0..).zip(&own.records).map(|(record, own)| Origin { slot: own.slot, share, record }));
    }
    order.sort_unstable_by_key(|own| u64::from(own.slot.0) << 48 | u64::from(own.share) << 32 | u64::from(own.record));
    for of_slot in order.chunk_by_mut(|one, next| one.slot == next.slot) {
        if of_slot[1..].iter().any(|origin| record(origin).producer != record(&of_slot[0]).producer) {
            of_slot.sort_by_key(|origin| &record(origin).producer);
        }
    }

    let (mut batches, mut rest) = (Vec::new(), &order[..]);
    while !rest.is_empty() {
        let batch = pack_one(shares, rest);
        rest = &rest[batch.origins.len()..];
        batches.push(batch);
    }
    batches
}

/// Packs records from the front of `order` until the batch is full.
fn pack_one(shares: &[Share], order: &[Origin]) -> PackedBatch {
    let expected = order.len().min(BATCH_RECORDS_MAX);
    let (mut writer, mut segments) = (Writer::with_capacity(expected * RECORD_BYTES, expected), Vec::new());
    let mut written: Vec<Vec<Vec<u8>>> = vec![Vec::new(); shares.len()];
    let mut open: Option<(Slot, &ProducerId)> = None;
    let mut defined: HashMap<(&str, u16, u32, u32), Reference> = HashMap::new();
    for origin in order {
        if writer.records() == BATCH_RECORDS_MAX || writer.bytes() >= BATCH_BYTES_FULL {
            break;
        }
        let Share { buffer, records } = &shares[usize::from(origin.share)];
        let RoutedRecord { slot, scale, quantity, producer, record, .. } = &records[origin.record as usize];
        if open.replace((*slot, producer)) != Some((*slot, producer)) {
            segments.push(writer.records());
            writer.segment(&Head { slot: *slot, generation: 0, producer: producer.as_str(), mode: HeadMode::ById });
            defined.clear();
        }

        let account = record.account.as_str();
        let series = *defined.entry((account, origin.share, record.dimensions, *scale)).or_insert_with(|| {
            let (written, at) = (&mut written[usize::from(origin.share)], record.dimensions as usize);
            written.resize(written.len().max(at + 1), Vec::new());
            writer.define_again(account, buffer.dimensions(record), *scale, &mut written[at])
        });
        writer.push(&PackedRecord {
            series,
            number: 0,
            id: buffer.id(record).as_bytes(),
            quantity: *quantity,
            start: record.values.start,
            end: record.values.end,
            amount: record.values.amount.map(|amount| amount.0),
            corrects: buffer.corrects(record).as_bytes(),
        });
        writer.set_properties(buffer.properties(record.properties).as_bytes());
    }
    PackedBatch { origins: order[..writer.records()].to_vec(), bytes: writer.finish().into(), segments }
}

impl PackedBatch {
    /// How many records it has, and the slot and size of its largest segment.
    pub fn weight(&self) -> (usize, Option<(Slot, usize)>) {
        let ends = self.segments.iter().skip(1).copied().chain([self.origins.len()]);
        let sizes = self.segments.iter().zip(ends).map(|(begin, end)| (self.origins[*begin].slot, end - begin));
        (self.origins.len(), sizes.max_by_key(|(_, records)| *records))
    }

    /// Calls `tell` with the share, the position in its request and the verdict of each record that was not accepted
    /// on time.
    pub fn exceptions(&self, shares: &[Share], verdict: &BatchVerdict, mut tell: impl FnMut(usize, u32, Verdict)) {
        let mut tell_all = |origins: &[Origin], verdict: &Verdict| {
            for Origin { share, record, .. } in origins {
                let share = usize::from(*share);
                tell(share, shares[share].records[*record as usize].at, verdict.clone());
            }
        };
        if let Some(refusal) = &verdict.refused {
            return tell_all(&self.origins, &Verdict::Refused(refusal.clone()));
        }
        for segment in &verdict.segments {
            let begin = |at: u32| self.segments.get(at as usize).copied().unwrap_or(self.origins.len());
            let origins = &self.origins[begin(segment.at)..begin(segment.at + 1)];
            if let Some(refusal) = &segment.whole {
                tell_all(origins, &Verdict::Refused(refusal.clone()));
            }
            for range in segment.ranges.iter().filter(|range| range.verdict != ACCEPTED) {
                tell_all(&origins[range.first as usize..][..range.count as usize], &range.verdict);
            }
        }
    }
}

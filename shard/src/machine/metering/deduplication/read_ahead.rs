//! Reads the memory that segments with ids are about to need. Such a segment often has a single record, which follows
//! some twenty pointers that are not in the processor's cache. Following one level at a time for many segments lets
//! those reads overlap. Nothing here affects a result.

use std::hint::black_box;

use reckoner_core::usage::counter::lane_of;
use reckoner_core::usage::ids::{id_owner, key_of, producer_hash};
use reckoner_core::usage::segment::{Reference, Segment};

use crate::machine::state::{LiveSlot, State};

/// Segments that are read together. Their memory fits the first two cache levels.
pub(in crate::machine::metering) const SEGMENTS_TOGETHER: usize = 32;

/// Records of a segment that are read here. Counting reads the others this many records ahead.
pub(in crate::machine::metering) const RECORDS_AHEAD: usize = 12;

/// One record, and the probable numbers of its account, dimensions and id queue.
struct Trail<'a> {
    live: &'a LiveSlot,
    producer: &'a str,
    id: &'a [u8],
    member: usize,
    metric: Option<u32>,
    queue: Option<u32>,
}

impl State {
    /// `cycle` is the ordinal of the billing cycle that the records probably count in.
    pub(in crate::machine::metering) fn read_ahead(&self, segments: &[Segment<'_>], cycle: u32) {
        let lane = lane_of(cycle);
        let with_ids = segments.iter().filter(|segment| segment.ids.is_some());
        let slots = with_ids.filter_map(|segment| Some((segment, self.slots[usize::from(segment.slot.0)].as_deref()?)));
        for (_, LiveSlot { data, series_index, deduplication_index, writes, .. }) in slots.clone() {
            black_box((
                data.series.generation,
                data.transfers.is_some(),
                data.counters.lanes[lane].chunk_count(),
                *writes,
            ));
            black_box((series_index.entries(), deduplication_index.recent.entries()));
            black_box((data.series.members.chunk_count(), data.deduplication.producers.chunk_count()));
        }
        for (_, LiveSlot { data, opens, .. }) in slots.clone() {
            black_box((data.series.members.len(), data.series.rows.len(), data.series.metrics.len()));
            black_box((data.meters.len(), data.roots.len(), opens.first().copied()));
            data.counters.lanes[lane].touch(&[0], 0);
            black_box(data.deduplication.departed.producers.len());
            black_box(data.deduplication.recent.queue_count());
        }

        let mut trails = Vec::with_capacity(4 * SEGMENTS_TOGETHER);
        for (segment, live) in slots {
            black_box(live.data.meters.first().map(|meter| (meter.scale, meter.ceiling)));
            for (at, id) in segment.ids.iter().flat_map(|ids| ids.iter()).take(RECORDS_AHEAD).enumerate() {
                let Reference::Definition(number) = segment.reference(segment.series.get(at) as u64) else { continue };
                let (member, metric) = live.series_index.guess(&segment.definitions[number as usize]);
                let (Some(member), producer) = (member, segment.producer) else { continue };
                trails.push(Trail { live, producer, id, member: member as usize, metric, queue: None });
            }
        }
        for Trail { live, member, metric, .. } in &trails {
            let table = &live.data.series;
            black_box((table.members[*member].root, metric.map(|metric| table.metrics[metric as usize].hash)));
        }
        for Trail { live, producer, id, member, queue, .. } in &mut trails {
            let (root, index) = (live.data.series.members[*member].root, &live.deduplication_index.recent);
            index.touch(key_of(producer, root, id));
            *queue = index.guess_queue(id_owner(producer_hash(producer), root));
        }
        for Trail { live: LiveSlot { data, .. }, member, metric, queue, .. } in &trails {
            let (table, member) = (&data.series, &data.series.members[*member]);
            black_box((
                table.rows.get(member.newest as usize).map(|row| row.next),
                data.roots[member.root].catalogue(),
            ));
            black_box(metric.map(|metric| table.metrics[metric as usize].dimensions.service.len()));
            black_box(queue.map(|queue| data.deduplication.recent.queue_length(queue)));
            data.counters.lanes[lane].touch(&[u64::from(member.newest)], 0);
        }
        for Trail { live: LiveSlot { data, .. }, metric, queue, .. } in &trails {
            if let Some(own) = metric.map(|metric| &data.series.metrics[metric as usize].dimensions) {
                black_box([&own.service, &own.usage_type, &own.operation].map(|text| text.bytes().next()));
            }
            black_box(queue.map(|queue| data.deduplication.recent.newest_second(queue)));
        }
    }
}

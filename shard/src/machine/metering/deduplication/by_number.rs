//! Counts the records of a segment that have sequence numbers: recognises duplicates and remembers new numbers.

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::base::zigzag;
use reckoner_core::usage::counter::lane_of;
use reckoner_core::usage::deduplication::Producer;
use reckoner_core::usage::numbers::NumberStatus;
use reckoner_core::usage::segment::{Reference, signed};
use reckoner_core::usage::verdict::{NO_SERIES, Verdict};

use crate::machine::metering::ingest::{Order, SegmentCounter};
use crate::machine::metering::record::{Record, RecordName};

/// Records decoded at once: their columns fit the first-level cache, and their adds overlap in flight.
const BLOCK: usize = 128;

impl SegmentCounter<'_> {
    /// Records by number from a producer that sends in order: above what came before all are new.
    pub(in crate::machine::metering) fn sequenced(&mut self, producer: Option<u32>, previous: Option<u64>, first: u64) {
        let known = producer.map(|index| &self.live.data.deduplication.producers[index as usize]);
        let last = known.and_then(|known| known.numbers.last());
        let departed = self.live.data.deduplication.forgotten_until(self.segment.producer);
        let is_forgotten = departed > 0 && self.window.ordinal_of(Timestamp(self.segment.base)) <= departed;
        let by_themselves =
            self.live.data.transfers.as_deref().is_some_and(|own| own.some_arrived(Timestamp(self.segment.base)));
        let needs_checks = is_forgotten || by_themselves || self.has_ids;
        let (Some(index), Some(_)) = (producer, last.filter(|last| *last < first && !needs_checks)) else {
            return self.one_by_one(producer, previous, first, Order::Rising);
        };
        if self.segment.records == 0 {
            return;
        }

        let mut refused = Vec::new();
        let until = self.new_records(first, &mut refused);
        let records = self.segment.records as usize;
        if refused.len() < records {
            self.cover(index, self.gap_before(index, first, previous), until, &refused);
        }
    }

    /// Where the numbers begin that a segment of a producer in order speaks for.
    fn gap_before(&self, index: u32, first: u64, previous: Option<u64>) -> u64 {
        let data = &self.live.data;
        data.deduplication.producers[index as usize].numbers.gap_before(
            first,
            previous,
            data.series.members.len() as u32,
        )
    }

    /// Remembers that the numbers from `first` to `last` came, but for those that were refused.
    fn cover(&mut self, index: u32, first: u64, last: u64, refused: &[u64]) {
        let members = self.live.data.series.members.len() as u32;
        let producer = self.live.data.deduplication.producers.get_mut(index as usize).expect("the producer is known");
        producer.cycle = producer.cycle.max(self.newest);
        let mut from = first;
        for number in refused {
            if from < *number {
                producer.numbers.cover(from, number - 1, members);
            }
            from = number + 1;
        }
        if from <= last {
            producer.numbers.cover(from, last, members);
        }
    }

    /// Counts records that are all new, a block at once; answers the last number.
    fn new_records(&mut self, first: u64, refused: &mut Vec<u64>) -> u64 {
        let segment = self.segment;
        let plain = segment.end.is_absent() && segment.amount.is_absent() && segment.corrects.is_none();
        let wide = segment.quantity.width() > 8;
        let records = segment.records as usize;
        let mut corrects = segment.corrects.map(|texts| texts.iter());
        let mut next = first;
        let [mut series, mut quantities, mut starts, mut steps] = [[0u64; BLOCK]; 4];

        let mut block = 0;
        while block < records {
            // Unpack the block's columns and bring its counters into the cache.
            let count = BLOCK.min(records - block);
            segment.series.fill(block, &mut series[..count]);
            segment.start.fill(block, &mut starts[..count]);
            segment.step.fill(block, &mut steps[..count]);
            if !wide {
                segment.quantity.fill(block, &mut quantities[..count]);
            }
            let (start, above) = (segment.start_of(starts[0]), segment.definitions.len() as u64);
            let lane = &self.live.data.counters.lanes[lane_of(self.window.ordinal_of(start))];
            lane.touch(&series[..count], above);
            lane.touch_logs(&series[..count], above, self.window.day_of(start));

            let mut accepted = 0;
            for index in 0..count {
                let number = next + steps[index];
                next = number + 1;
                let start = segment.start_of(starts[index]);
                let quantity = match wide {
                    false => i128::from(zigzag::decode_u64(quantities[index])),
                    true => signed(segment.quantity.get(block + index)),
                };
                let corrected = corrects.as_mut().and_then(Iterator::next).unwrap_or(&[]);
                let known = match segment.reference(series[index]) {
                    Reference::Number(number) => number,
                    Reference::Definition(index) => match &self.defined[index as usize] {
                        Ok(target) => target.number.unwrap_or(NO_SERIES),
                        Err(_) => NO_SERIES,
                    },
                };

                // Plain records take the fast path and share one range of verdicts.
                if plain && self.count_plain(known, quantity, start) {
                    accepted += 1;
                    continue;
                }

                // Any other record ends that range and gets the full checks.
                self.ranges.push(std::mem::take(&mut accepted), Verdict::Accepted { late: false });
                let at = block + index;
                let counted = self.target(at).and_then(|target| {
                    let name = RecordName::Number(segment.producer, number);
                    let record = Record::read(segment, at, name, target, corrected, self.window);
                    self.count(at, &record)
                });
                refused.extend(counted.is_err().then_some(number));
                self.ranges.push(1, counted.unwrap_or_else(Verdict::Refused));
            }
            self.ranges.push(accepted, Verdict::Accepted { late: false });
            block += count;
        }
        next - 1
    }

    /// Records by number, each looked up: repeats, a producer's first ones here, and what came out of order or from
    /// elsewhere.
    pub(in crate::machine::metering) fn one_by_one(
        &mut self,
        producer: Option<u32>,
        previous: Option<u64>,
        first: u64,
        order: Order,
    ) {
        let segment = self.segment;
        let mut corrects = segment.corrects.map(|texts| texts.iter());
        let departed = self.live.data.deduplication.forgotten_until(segment.producer);
        let (mut next, mut last) = (first, first);
        let (mut refused, mut single) = (Vec::new(), Vec::new());
        let mut accepted: Option<(u64, u32)> = None;
        for at in 0..segment.records as usize {
            let number = next + segment.step.get(at) as u64;
            (next, last) = (number + 1, number);
            let corrected = corrects.as_mut().and_then(Iterator::next).unwrap_or(&[]);
            let verdict = self.target(at).and_then(|target| {
                let name = RecordName::Number(segment.producer, number);
                let record = Record::read(segment, at, name, target, corrected, self.window);
                let target = record.owner(self.live)?;
                let data = &self.live.data;
                let account = data.series.members[target.member as usize].account.as_str();
                // Numbers behind which this account's record may have been passed over say nothing of it.
                let by_itself = data.transfers().is_by_itself(account, record.start);
                let content = record.content_hash() ^ target.series_hash(data) as u32;
                let known = producer.map(|index| &data.deduplication.producers[index as usize]);
                let seen = known
                    .map_or(Ok(NumberStatus::New), |known| known.seen(number, target.member, by_itself, content))?;
                let is_exact = known.is_some_and(|known| known.numbers.seen_by_itself(number) == NumberStatus::Counted);
                match seen {
                    NumberStatus::Counted if order != Order::Rerouted || is_exact => return Ok(Verdict::Duplicate),
                    NumberStatus::New if departed == 0 || record.cycle > departed => {}
                    _ => return Err(too_old(segment.producer, number)),
                }
                if self.has_ids {
                    let index = &self.live.deduplication_index;
                    data.deduplication.check_customer_has_no_ids(index, segment.producer, target.root(data))?;
                }
                let verdict = self.count(at, &record)?;
                accepted = accepted.or(Some((number, content)));
                single.extend((by_itself || order != Order::Rising).then_some((number, content)));
                Ok(verdict)
            });
            refused.extend(verdict.is_err().then_some(number));
            self.ranges.push(1, verdict.unwrap_or_else(Verdict::Refused));
        }

        // Only what was counted leaves anything.
        let Some((number, content)) = accepted else { return };
        let known = &mut self.live.data.deduplication;
        let index =
            producer.unwrap_or_else(|| known.producer_or_new(&mut self.live.deduplication_index, segment.producer));
        if order == Order::Rising {
            self.cover(index, self.gap_before(index, first, previous), last, &refused);
        }
        let known: &mut Producer = self.live.data.deduplication.producers.get_mut(index as usize).expect("it is there");
        known.cycle = known.cycle.max(self.newest);
        if producer.is_none() && single.is_empty() {
            known.remember(number, content);
        }
        for (number, content) in single {
            known.numbers.add(number);
            known.remember(number, content);
        }
    }
}

/// What was forgotten is not taken on trust.
fn too_old(producer: &str, number: u64) -> Refusal {
    let detail = format!(
        "sequence number {number} of producer '{producer}' is too old to check for duplicates; if the record was not \
         counted, send it under a different producer name"
    );
    Refusal::new(Reason::NumberTooOld, detail)
}

//! Packs runs of records into batches: segments one after the other until a batch is full.

use std::collections::VecDeque;

use bytes::Bytes;
use reckoner_core::base::time::Timestamp;
use reckoner_core::usage::segment::BATCH_RECORDS_MAX;
use reckoner_core::usage::segment_writer::{Head, HeadMode, PackedRecord, Writer};

use super::{BATCH_BYTES_FULL, Driver, previous};
use crate::batch::lane::RunInFlight;
use crate::batch::records::Run;

impl Driver {
    /// Packs runs from the front into one batch; gives back what did not fit.
    pub(super) fn pack(&mut self, mut runs: VecDeque<Run>) -> (Bytes, Vec<RunInFlight>, VecDeque<Run>) {
        let mut writer = self.shared.totals_as_of.map_or_else(Writer::new, Writer::of_totals);
        let mut sent = Vec::new();
        self.numbers.begin_batch();
        while let Some(mut run) = runs.pop_front() {
            let room = BATCH_RECORDS_MAX - writer.records();
            if room == 0 || writer.bytes() >= BATCH_BYTES_FULL {
                runs.push_front(run);
                break;
            }
            if run.len() > room {
                runs.push_front(run.split(room as u32));
            }
            let definitions = self.pack_run(&mut writer, &mut run, &mut runs);
            let slot = &mut self.slots[usize::from(run.slot.0)];
            let is_ordered = self.shared.epoch.is_some() && !run.rerouted;
            assert!(!is_ordered || slot.sent < Some(run.first()), "numbers go to a slot in order");
            slot.in_flight += 1;
            if is_ordered {
                slot.sent = Some(run.last());
            }
            sent.push(RunInFlight { run, definitions });
        }
        (Bytes::from(writer.finish()), sent, runs)
    }

    /// Packs one run as a segment. A run that would make the batch too large is cut, and its rest put back.
    fn pack_run(&mut self, writer: &mut Writer, run: &mut Run, runs: &mut VecDeque<Run>) -> Vec<u32> {
        // The segment's head tells the shard how to detect duplicates.
        let slot = &self.slots[usize::from(run.slot.0)];
        let generation = slot.generation;
        let mode = match self.shared.epoch {
            Some(epoch) if run.rerouted => HeadMode::Rerouted { epoch },
            Some(epoch) if self.shared.config.unordered => HeadMode::Unordered { epoch },
            Some(epoch) => HeadMode::Sequenced { epoch, previous: previous(slot, run) },
            None => HeadMode::ById,
        };
        writer.segment(&Head { slot: run.slot, generation, producer: self.shared.producer.as_str(), mode });

        self.numbers.begin(run.records());
        let mut definitions = Vec::new();
        let mut full_after = None;
        let body = run.body.clone();
        for (index, record) in run.records().iter().enumerate() {
            let series = self.numbers.reference(record.series, generation, writer, &mut definitions);
            let extra = if record.has_extra { body.extras.get(&record.number) } else { None };
            writer.push(&PackedRecord {
                series,
                number: record.number,
                id: if self.shared.epoch.is_some() { &[] } else { body.ids.get(record.number) },
                quantity: record.quantity,
                start: Timestamp(record.start),
                end: extra.and_then(|extra| extra.end),
                amount: extra.and_then(|extra| extra.amount),
                corrects: extra.map_or(&[], |extra| extra.corrects.as_bytes()),
            });
            if let Some(extra) = extra {
                writer.set_properties(extra.properties.as_bytes());
            }

            // Only definitions, ids and extras make a record large enough to matter within a segment.
            if (!definitions.is_empty() || self.shared.epoch.is_none() || record.has_extra)
                && writer.bytes() >= BATCH_BYTES_FULL
                && index + 1 < run.len()
            {
                full_after = Some(index as u32 + 1);
                break;
            }
        }

        // The remaining records return to the front of the queue, which preserves their order.
        if let Some(count) = full_after {
            runs.push_front(run.split(count));
        }
        definitions
    }
}

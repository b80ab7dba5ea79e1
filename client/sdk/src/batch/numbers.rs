//! What has been learnt of series: their numbers in their slots' tables, by generation. Written once when a reply
//! arrives, read once a record when a batch is packed, so it is kept small and apart from the names.

use std::sync::Arc;

use reckoner_core::usage::segment::Reference;
use reckoner_core::usage::segment_writer::Writer;
use reckoner_core::usage::series::SeriesKey;
use reckoner_core::usage::verdict::NO_SERIES;

use super::records::PendingRecord;

/// Sets of dimensions whose encoding is kept while a batch is packed.
const ENCODED_MAX: usize = 16;

/// Numbers of all series of one batcher.
#[derive(Debug, Default)]
pub(super) struct Numbers {
    /// 8 bytes a series: with a million of them this is what the packing loop walks over at random.
    known: Vec<NumberState>,
    names: Vec<(SeriesKey, u8)>,
    /// Where the segment that is being packed has defined a series already.
    defined: Vec<(u32, Reference)>,
    stamp: u32,
    /// The first sets of dimensions in the open batch, each with a series that has it and its encoding.
    encoded: Vec<(u32, Vec<u8>)>,
}

#[derive(Clone, Copy, Debug, Default)]
struct NumberState {
    /// 0: never learnt.
    generation: u32,
    number: u32,
}

impl Numbers {
    /// Takes over a series under the next index.
    pub fn add(&mut self, key: SeriesKey, scale: u8) {
        self.known.push(NumberState::default());
        self.defined.push((0, Reference::Number(0)));
        self.names.push((key, scale));
    }

    /// What a series is, and the decimals of its quantities.
    pub fn name(&self, index: u32) -> &(SeriesKey, u8) {
        &self.names[index as usize]
    }

    /// Begins a batch, whose writer has seen no dimensions yet.
    pub fn begin_batch(&mut self) {
        self.encoded.clear();
    }

    /// Begins a segment of these records: nothing is defined in it.
    pub fn begin(&mut self, records: &[PendingRecord]) {
        // Their numbers lie all over memory. Read in one tight loop, they are on their way all at once.
        std::hint::black_box(records.iter().fold(0, |seen, record| seen ^ self.known[record.series as usize].number));

        self.stamp = self.stamp.wrapping_add(1);
        if self.stamp == 0 {
            self.defined.fill((0, Reference::Number(0)));
            self.stamp = 1;
        }
    }

    /// How the open segment names a series: by its number where the generation is still that of the slot, else by a
    /// definition, which is added to `definitions` the first time.
    #[inline(always)]
    pub fn reference(
        &mut self,
        index: u32,
        generation: u32,
        writer: &mut Writer,
        definitions: &mut Vec<u32>,
    ) -> Reference {
        let known = self.known[index as usize];
        if known.generation == generation && generation != 0 {
            return Reference::Number(known.number);
        }
        self.define(index, writer, definitions)
    }

    fn define(&mut self, index: u32, writer: &mut Writer, definitions: &mut Vec<u32>) -> Reference {
        let (stamp, reference) = self.defined[index as usize];
        if stamp == self.stamp {
            return reference;
        }
        let (key, scale) = &self.names[index as usize];
        let is_shared = |(own, _): &(u32, _)| Arc::ptr_eq(&self.names[*own as usize].0.dimensions, &key.dimensions);
        let at = self.encoded.iter().position(is_shared).unwrap_or(self.encoded.len());
        if at == self.encoded.len() && at < ENCODED_MAX {
            self.encoded.push((index, Vec::new()));
        }
        let reference = match self.encoded.get_mut(at) {
            Some((_, bytes)) => writer.define_again(key.account.as_str(), &key.dimensions, u32::from(*scale), bytes),
            None => writer.define(key, u32::from(*scale)),
        };
        self.defined[index as usize] = (self.stamp, reference);
        definitions.push(index);
        reference
    }

    /// Takes over the numbers that a reply gave to definitions.
    pub fn learn(&mut self, definitions: &[u32], numbers: &[u32], generation: u32) {
        for (index, number) in definitions.iter().zip(numbers) {
            if *number != NO_SERIES {
                self.known[*index as usize] = NumberState { generation, number: *number };
            }
        }
    }
}

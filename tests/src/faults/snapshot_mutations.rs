//! Snapshots that lack something or say something else: a field of a shard's snapshot is changed in its bytes, and its
//! checksum made right again, as a machine would have written them that is wrong. The format is the product's
//! (`shard/src/machine/encoding/snapshot.rs`).

#[path = "../../support/forgotten_cuts.rs"]
mod forgotten_cuts;

use prost::Message as _;
use reckoner_core::base::packed::{Pack, Unpacker};
use reckoner_shard::machine::encoding::snapshot::{FORMAT, HEADER_SECTION, ID_RUNS_SECTION};
use reckoner_shard::machine::encoding::wire_state::{Producer, SlotPart};

use super::cluster_bugs::ClusterBug;

/// What an injected bug takes out of a slot's part, or makes of it.
pub fn stripped_fields(bug: ClusterBug) -> Option<fn(&mut SlotPart)> {
    match bug {
        ClusterBug::MarksNotKept => Some(|part| part.producers.clear()),
        ClusterBug::IdsNotKept => Some(|part| (part.hours, part.id_queues) = Default::default()),
        // The list has a section of its own.
        ClusterBug::IdRunsNotListed => Some(|_| ()),
        ClusterBug::GapsFilled => Some(|part| part.producers.iter_mut().for_each(fill_gaps)),
        ClusterBug::JoinersNotKept => {
            Some(|part| part.producers.iter_mut().for_each(|producer| producer.members.fill(u32::MAX)))
        }
        ClusterBug::HomesNotKept => Some(|part| part.homes.clear()),
        ClusterBug::LateNotKept => Some(|part| part.late.clear()),
        ClusterBug::TransfersNotKept | ClusterBug::ArrivalsNotKept => Some(|part| part.transfers.clear()),
        ClusterBug::StaleNumbers => Some(|part| {
            part.rows.iter_mut().for_each(|rows| swap_first_two(rows));
        }),
        ClusterBug::CutForgotten => Some(forgotten_cuts::forget_cuts),
        // Zigzag: one more of what was counted.
        ClusterBug::FlippedCounter => Some(|part| {
            if let Some(cells) = part.dated_cells.first_mut().or(part.cells.first_mut()) {
                *cells = with_one_more(cells).expect("a lane has a cell");
            } else if let Some(cell) = part.buckets.first_mut() {
                cell.low = cell.low.wrapping_add(2);
            }
        }),
        _ => None,
    }
}

/// The packed cells of a lane, with one more in the first.
fn with_one_more(cells: &[u8]) -> Result<Vec<u8>, &'static str> {
    let (mut rest, mut changed) = (Unpacker(cells), Vec::new());
    changed.number(rest.number::<u64>()?);
    changed.number(rest.number::<u64>()?);
    changed.signed(rest.signed()? + 1);
    Ok([&changed, rest.0].concat())
}

/// Makes one range of all numbers that a producer sent.
fn fill_gaps(producer: &mut Producer) {
    let last = producer.numbers.iter().fold(0, |sum: u64, distance| sum.wrapping_add(*distance));
    if producer.numbers.len() > 2 {
        let first = producer.numbers[0];
        producer.numbers = vec![first, last.wrapping_sub(first)];
        producer.members = vec![u32::MAX; 2];
    }
}

/// A chunk without what `injected` takes out; chunks of other machines as they are.
pub fn strip(bug: ClusterBug, section: u32, chunk: &[u8]) -> Vec<u8> {
    let Some(take) = stripped_fields(bug).filter(|_| section != HEADER_SECTION) else { return chunk.to_vec() };
    let body = chunk.split_first_chunk::<5>().filter(|(head, _)| head[0] == FORMAT);
    if (bug, section) == (ClusterBug::IdRunsNotListed, ID_RUNS_SECTION) {
        return [&[FORMAT][..], &crc32c::crc32c(&[]).to_le_bytes()].concat();
    }
    let Some(Ok(mut part)) = body.map(|(_, body)| SlotPart::decode(body)) else { return chunk.to_vec() };
    take(&mut part);
    let mut bytes = vec![FORMAT, 0, 0, 0, 0];
    bytes.extend(part.encode_to_vec());
    let sum = crc32c::crc32c(&bytes[5..]);
    bytes[1..5].copy_from_slice(&sum.to_le_bytes());
    bytes
}

/// Lets the first two of some packed series change places.
fn swap_first_two(rows: &mut [u8]) {
    let mut rest = Unpacker(rows);
    let mut end_of_next = || rest.number::<u32>().and(rest.number::<u32>()).map(|_| rows.len() - rest.0.len());
    if let (Ok(first), Ok(second)) = (end_of_next(), end_of_next()) {
        rows[..second].rotate_left(first);
    }
}

#[cfg(test)]
mod tests {
    use reckoner_bills::machine::Store;
    use reckoner_core::base::id::ShardId;
    use reckoner_core::base::time::Timestamp;
    use reckoner_core::placement::{SLOTS, SlotRange};
    use reckoner_shard::machine::command::Command;
    use reckoner_shard::machine::encoding::codec::encode_commands;
    use reckoner_shard::machine::state::State;

    use super::*;

    #[test]
    fn a_stripped_snapshot_still_restores() {
        let mut state = State::new(ShardId(1));
        let slots = vec![SlotRange { first: 0, last: SLOTS - 1 }];
        let genesis = Command::Genesis { shard: ShardId(1), slots, epoch: 1, ids_bytes_max: 1 << 20 };
        state.apply(1, &encode_commands(Timestamp(1), 1, &[genesis]), &Store::default()).unwrap();
        let mut parts = Vec::new();
        state.view().write(&mut |section, bytes| parts.push((section, strip(ClusterBug::IdsNotKept, section, bytes))));
        // Nothing was there to be taken out, so it is the same state.
        assert_eq!(State::restore(parts).unwrap().hash(), state.hash());
    }
}

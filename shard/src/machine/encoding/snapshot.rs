//! State <-> bytes by slot. A section is one slot, or the shard's header; it is written in parts of bounded size, each
//! with format number and checksum. Look-ups are rebuilt, not stored. Equal states write equal bytes, so the state's
//! hash is that of its snapshot.
//!
//! ```text
//! part = 2 (u8, format), crc32c of the rest (u32, little endian), ShardHeader or SlotPart (protobuf)
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::Message;

use super::codec::{
    manifest_from_wire, manifest_to_wire, range_from_wire, range_to_wire, version_from_wire, version_to_wire,
};
pub use super::snapshot_rows::FORMAT;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{CatalogueName, MeterId, ShardId};
use reckoner_core::base::rules::{FIRST_MACHINE, MACHINE_VERSION};
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::SLOTS;
use reckoner_core::usage::id_runs::IdRuns;

use super::snapshot_rows::{verified, with_checksum};
use super::snapshot_slot::{PART_ROWS, restore_slot, write_slot_with_checksums};
use super::wire_ids::{self, run_from_wire, run_to_wire};
use super::wire_values::{cycle, hash, slot, text};
use super::{wire, wire_moves, wire_state};
use crate::machine::metering::producers::epochs::{Epochs, LatestEpoch};
use crate::machine::moves::migration_table::{ArrivingSlots, SlotMigrations};
use crate::machine::query::View;
use crate::machine::records::Outbox;
use crate::machine::records::wire::OutboxPart;
use crate::machine::state::{CatalogueVersion, Identity, LiveSlot, PendingCatalogue, State};

/// The section of the shard's header; slots are sections by their number.
pub const HEADER_SECTION: u32 = SLOTS as u32;
/// The section of slots that come from another shard and are not settled.
pub const ARRIVING_SECTION: u32 = HEADER_SECTION + 1;
/// The section of producers' epochs.
pub const EPOCHS_SECTION: u32 = HEADER_SECTION + 2;
/// The section that lists the runs of record ids.
pub const ID_RUNS_SECTION: u32 = HEADER_SECTION + 3;
/// The section of the records that wait for the usage archive.
const OUTBOX_SECTION: u32 = HEADER_SECTION + 4;

/// Why a snapshot cannot be taken as a state.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("snapshot section {section} cannot be read: {why}; restore from another copy")]
pub struct BadSnapshot {
    pub section: u32,
    pub why: String,
}

impl View {
    /// Writes the shard, part by part: header first, then each slot's parts in order.
    ///
    /// Each slot is let go once it is written, so that what has changed in it since is not in memory twice.
    pub fn write(mut self, sink: &mut dyn FnMut(u32, &[u8])) {
        sink(HEADER_SECTION, &with_checksum(&self.header()));
        let told = |(producer, told): (&str, LatestEpoch)| wire_state::ToldEpoch {
            producer: producer.to_owned(),
            epoch: told.epoch,
            at: told.at.0,
        };
        let told: Vec<_> = self.epochs.iter(self.stamp).map(told).collect();
        for producers in told.chunks(PART_ROWS) {
            sink(EPOCHS_SECTION, &with_checksum(&wire_state::ToldEpochs { producers: producers.to_vec() }));
        }
        for runs in self.id_runs.runs.chunks(PART_ROWS) {
            let runs = runs.iter().map(run_to_wire).collect();
            sink(ID_RUNS_SECTION, &with_checksum(&wire_ids::IdRuns { runs, keys: Vec::new() }));
        }
        for keys in &self.id_runs.latest_keys {
            sink(ID_RUNS_SECTION, &with_checksum(&wire_ids::IdRuns { runs: Vec::new(), keys: keys.to_vec() }));
        }
        std::mem::take(&mut self.outbox).write(&mut |part| sink(OUTBOX_SECTION, &with_checksum(&part)));
        for data in std::mem::take(&mut self.slots).into_values() {
            write_slot_with_checksums(&data, &mut |part| sink(u32::from(data.slot.0), part));
        }
        for (id, arriving) in &self.migrations.arriving {
            let (id, slots) = (*id, Some(range_to_wire(&arriving.slots)));
            let head = wire_moves::ArrivingSlots {
                id,
                slots,
                manifest: arriving.manifest.as_ref().map(manifest_to_wire),
                chunk: None,
            };
            sink(ARRIVING_SECTION, &with_checksum(&head));
            for chunk in &arriving.chunks {
                let part = wire_moves::ArrivingSlots {
                    id,
                    chunk: Some(chunk.to_vec()),
                    ..wire_moves::ArrivingSlots::default()
                };
                sink(ARRIVING_SECTION, &with_checksum(&part));
            }
        }
    }

    /// blake3 over the snapshot: the same on every replica at the same index.
    pub fn hash(&self) -> Hash {
        let mut hasher = blake3::Hasher::new();
        self.clone().write(&mut |section, bytes| {
            hasher.update(&section.to_le_bytes());
            hasher.update(&(bytes.len() as u64).to_le_bytes());
            hasher.update(bytes);
        });
        *hasher.finalize().as_bytes()
    }

    fn header(&self) -> wire_state::ShardHeader {
        let moved = |(slot, id): (&u16, &u64)| wire_moves::MovedSlot { slot: (*slot).into(), id: *id };
        let identity = self.identity.as_ref().map(|identity| wire::Genesis {
            shard: self.shard.0,
            slots: identity.slots.iter().map(range_to_wire).collect(),
            epoch: identity.epoch,
            ids_bytes_max: identity.ids_bytes_max,
        });
        wire_state::ShardHeader {
            machine_version: self.machine,
            shard: self.shard.0,
            identity,
            index: self.index,
            stamp: self.stamp.0,
            catalogues: self
                .catalogues
                .iter()
                .flat_map(|(name, versions)| versions.iter().map(|known| version_to_wire(name, known)))
                .collect(),
            pending: self
                .pending
                .iter()
                .map(|(hash, pending)| wire_moves::PendingCatalogue {
                    name: pending.name.to_string(),
                    hash: hash.to_vec(),
                    effective: pending.effective.ordinal(),
                    until: pending.until.0,
                    changed_meters: pending.changed_meters.iter().map(ToString::to_string).collect(),
                })
                .collect(),
            slots: self.slots.len() as u32,
            leaving: self.migrations.leaving.iter().map(moved).collect(),
            ended: self.migrations.ended.iter().map(moved).collect(),
            newest_id_run: self.id_runs.newest,
            next_sealed_slot: self.id_runs.next_slot.into(),
        }
    }
}

impl State {
    /// The state's hash; costs a walk over all of it.
    pub fn hash(&mut self) -> Hash {
        self.view().hash()
    }

    /// Takes a snapshot's parts, each section's parts in order and together; sections in any order.
    pub fn restore(parts: impl IntoIterator<Item = (u32, Vec<u8>)>) -> Result<State, BadSnapshot> {
        State::restore_supporting(MACHINE_VERSION, parts)
    }

    /// The same for a replica that supports versions of the machine up to `newest`.
    pub fn restore_supporting(
        newest: u32,
        parts: impl IntoIterator<Item = (u32, Vec<u8>)>,
    ) -> Result<State, BadSnapshot> {
        let mut header: Option<wire_state::ShardHeader> = None;
        let mut arriving: BTreeMap<u64, ArrivingSlots> = BTreeMap::new();
        let mut epochs = Epochs::default();
        let mut id_runs = IdRuns::default();
        let mut outbox = OutboxPart::default();
        let mut reader = SlotsReader::default();
        for (section, bytes) in parts {
            let bad = |why: String| BadSnapshot { section, why };
            match section {
                HEADER_SECTION => {
                    let read = wire_state::ShardHeader::decode(verified(&bytes).map_err(bad)?);
                    header = Some(read.map_err(|error| bad(error.to_string()))?);
                }
                ARRIVING_SECTION => {
                    let read = wire_moves::ArrivingSlots::decode(verified(&bytes).map_err(bad)?);
                    let part = read.map_err(|error| bad(error.to_string()))?;
                    restore_arriving(&mut arriving, part).map_err(bad)?;
                }
                EPOCHS_SECTION => {
                    let read = wire_state::ToldEpochs::decode(verified(&bytes).map_err(bad)?);
                    for told in read.map_err(|error| bad(error.to_string()))?.producers {
                        epochs.put(&told.producer, LatestEpoch { epoch: told.epoch, at: Timestamp(told.at) });
                    }
                }
                ID_RUNS_SECTION => {
                    let read = wire_ids::IdRuns::decode(verified(&bytes).map_err(bad)?);
                    let wire_ids::IdRuns { runs, keys } = read.map_err(|error| bad(error.to_string()))?;
                    id_runs.latest_keys.extend((!keys.is_empty()).then(|| keys.into()));
                    for run in runs {
                        id_runs.runs.push(run_from_wire(&run).map_err(bad)?);
                    }
                }
                OUTBOX_SECTION => {
                    outbox.merge(verified(&bytes).map_err(bad)?).map_err(|error| bad(error.to_string()))?
                }
                _ => reader.take(section, &bytes)?,
            }
        }
        let slots = reader.finish()?;
        let bad = |why: String| BadSnapshot { section: HEADER_SECTION, why };
        let header = header.ok_or_else(|| bad("the section is missing".to_owned()))?;
        let state = restore_shard(&header, slots, arriving, id_runs, newest).map_err(bad)?;
        let outbox = Outbox::restore(outbox).map_err(|why| BadSnapshot { section: OUTBOX_SECTION, why })?;
        Ok(State { epochs, outbox: Arc::new(outbox), ..state })
    }
}

/// Slots from their parts, each slot's parts in order and together.
#[derive(Default)]
pub(in crate::machine) struct SlotsReader {
    slots: BTreeMap<u16, Box<LiveSlot>>,
    gathering: Option<SlotInParts>,
}

/// A slot whose parts are being merged.
struct SlotInParts {
    section: u32,
    part: wire_state::SlotPart,
    parts: u32,
}

impl SlotsReader {
    /// Takes the next part.
    pub fn take(&mut self, section: u32, bytes: &[u8]) -> Result<(), BadSnapshot> {
        if self.gathering.as_ref().is_none_or(|gathering| gathering.section != section) {
            self.end_slot()?;
        }
        let bad = |why: String| BadSnapshot { section, why };
        let begun = || SlotInParts { section, part: wire_state::SlotPart::default(), parts: 0 };
        let gathering = self.gathering.get_or_insert_with(begun);
        gathering.part.merge(verified(bytes).map_err(bad)?).map_err(|error| bad(error.to_string()))?;
        gathering.parts += 1;
        Ok(())
    }

    /// All of them, by number.
    pub fn finish(mut self) -> Result<BTreeMap<u16, Box<LiveSlot>>, BadSnapshot> {
        self.end_slot()?;
        Ok(self.slots)
    }

    fn end_slot(&mut self) -> Result<(), BadSnapshot> {
        let Some(SlotInParts { section, part, parts }) = self.gathering.take() else {
            return Ok(());
        };
        let bad = |why: &str| BadSnapshot { section, why: why.to_owned() };
        if part.parts != parts || part.slot != section {
            return Err(bad("a part of the section is missing or is from another slot"));
        }
        let number = slot(section).map_err(|why| bad(&why))?.0;
        let live = restore_slot(part).map_err(|why| bad(&why))?;
        if self.slots.insert(number, Box::new(live)).is_some() {
            return Err(bad("the section appears twice"));
        }
        Ok(())
    }
}

fn restore_arriving(
    arriving: &mut BTreeMap<u64, ArrivingSlots>,
    part: wire_moves::ArrivingSlots,
) -> Result<(), String> {
    match part.chunk {
        None => {
            let (slots, manifest) = (range_from_wire(part.slots.as_ref())?, part.manifest.as_ref());
            let manifest = manifest.map(manifest_from_wire).transpose()?;
            arriving.insert(part.id, ArrivingSlots { slots, chunks: Vec::new(), manifest });
        }
        Some(chunk) => {
            let head = arriving.get_mut(&part.id).ok_or("a chunk of a slot move appears before the move's header")?;
            head.chunks.push(chunk.into());
        }
    }
    Ok(())
}

fn restore_shard(
    header: &wire_state::ShardHeader,
    slots: BTreeMap<u16, Box<LiveSlot>>,
    arriving: BTreeMap<u64, ArrivingSlots>,
    runs: IdRuns,
    newest: u32,
) -> Result<State, String> {
    // Refuse a snapshot of an unknown version or with missing slots.
    if !(FIRST_MACHINE..=newest).contains(&header.machine_version) {
        let version = header.machine_version;
        return Err(format!(
            "the snapshot uses state machine version {version}, but this binary supports only versions up to {newest}"
        ));
    }
    let found = slots.len();
    if found != header.slots as usize {
        return Err(format!("the header lists {} slots, but the snapshot contains {found}", header.slots));
    }

    let mut state = State::new(ShardId(header.shard)).supporting(newest);
    state.machine = header.machine_version;
    state.identity = match &header.identity {
        None => None,
        Some(identity) => Some(Identity {
            slots: identity.slots.iter().map(|range| range_from_wire(Some(range))).collect::<Result<_, _>>()?,
            epoch: identity.epoch,
            ids_bytes_max: identity.ids_bytes_max,
        }),
    };
    (state.index, state.stamp) = (header.index, Timestamp(header.stamp));

    // Catalogues come before the slots, because hierarchies refer to them.
    let mut catalogues: BTreeMap<CatalogueName, Vec<CatalogueVersion>> = BTreeMap::new();
    for version in &header.catalogues {
        let (name, version) = version_from_wire(version)?;
        catalogues.entry(name).or_default().push(version);
    }
    state.catalogues = Arc::new(catalogues);
    let pending = header.pending.iter().map(|pending| {
        let name = CatalogueName::new(&pending.name).map_err(text)?;
        let (effective, until) = (cycle(pending.effective)?, Timestamp(pending.until));
        let changed_meters = pending.changed_meters.iter().map(|id| MeterId::new(id).map_err(text));
        let changed_meters = changed_meters.collect::<Result<_, _>>()?;
        Ok::<_, String>((hash(&pending.hash)?, PendingCatalogue { name, effective, until, changed_meters }))
    });
    state.pending = Arc::new(pending.collect::<Result<_, _>>()?);

    let moved = |moved: &wire_moves::MovedSlot| Ok::<_, String>((slot(moved.slot)?.0, moved.id));
    let leaving: BTreeMap<u16, u64> = header.leaving.iter().map(moved).collect::<Result<_, _>>()?;
    let ended = header.ended.iter().map(moved).collect::<Result<_, _>>()?;
    for (number, live) in slots {
        if !live.data.catalogues.iter().all(|name| state.catalogues.contains_key(name)) {
            return Err("a hierarchy's catalogue is missing".to_owned());
        }
        state.slots[usize::from(number)] = Some(live);
    }
    state.migrations = Arc::new(SlotMigrations { leaving, arriving, ended });
    state.id_runs =
        Arc::new(IdRuns { newest: header.newest_id_run, next_slot: slot(header.next_sealed_slot)?.0, ..runs });
    state.recount_ids();
    Ok(state)
}

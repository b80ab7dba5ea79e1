//! Slots on their way between shards. A slot is frozen where it leaves, its bytes are staged and verified where
//! it goes, and then the meta group decides: both shards settle by that alone. Who carries bytes and asks for the
//! decision is the node's matter.
//!
//! Migrations of one slot come one after another, with rising ids; each slot remembers the latest that ended here,
//! so that a command of an older one, however late it arrives, does nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::id::{CatalogueName, Slot};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::placement::{SLOTS, SlotRange};

use super::migration_table::ArrivingSlots;
use crate::machine::command::{CatalogueVersion, Done, Effect, MigrationManifest};
use crate::machine::encoding::snapshot::SlotsReader;
use crate::machine::encoding::snapshot_slot::write_slot_with_checksums;
use crate::machine::query::View;
use crate::machine::state::{LiveSlot, State};

/// Bytes of one chunk: a few fit a message between nodes, and usage waits behind one for about a millisecond.
pub const CHUNK_BYTES_MAX: usize = 1 << 20;

/// Bytes that slots on their way may have: they are held twice for a moment, and usage of them waits meanwhile.
pub const MOVE_BYTES_MAX: usize = 4 << 30;

/// Before each part: its slot (u16) and length (u32), little endian.
const FRAME_BYTES: usize = 6;

impl View {
    /// What slots hold, in chunks of [`CHUNK_BYTES_MAX`], and the manifest that goes with them.
    ///
    /// # Errors
    /// INVALID_VALUE where a slot is not frozen, LIMIT_REACHED where they hold more than [`MOVE_BYTES_MAX`].
    pub fn pack_slots(&self, slots: SlotRange) -> Result<(Vec<Vec<u8>>, MigrationManifest), Refusal> {
        if let Some(slot) = numbers(slots).find(|slot| !self.migrations.leaving.contains_key(slot)) {
            return Err(Refusal::new(
                Reason::InvalidValue,
                format!("slot {slot} is not frozen; freeze the slot before copying it"),
            ));
        }
        let (mut chunks, mut chunk, mut bytes) = (Vec::new(), Vec::new(), 0);
        let mut hasher = blake3::Hasher::new();
        let mut put = |mut data: &[u8]| {
            hasher.update(data);
            bytes += data.len();
            while !data.is_empty() {
                let (now, later) = data.split_at(data.len().min(CHUNK_BYTES_MAX - chunk.len()));
                chunk.extend_from_slice(now);
                if chunk.len() == CHUNK_BYTES_MAX {
                    chunks.push(std::mem::take(&mut chunk));
                }
                data = later;
            }
        };
        for data in self.slots.range(slots.first..=slots.last).map(|(_, data)| data) {
            write_slot_with_checksums(data, &mut |part| {
                put(&data.slot.0.to_le_bytes());
                put(&(part.len() as u32).to_le_bytes());
                put(part);
            });
        }
        if bytes > MOVE_BYTES_MAX {
            let detail =
                format!("slots {slots} hold {bytes} bytes, but one slot move can transfer at most {MOVE_BYTES_MAX}");
            return Err(Refusal::new(Reason::LimitReached, detail));
        }
        if !chunk.is_empty() {
            chunks.push(chunk);
        }
        let (hash, stamp) = (*hasher.finalize().as_bytes(), self.stamp);
        let manifest = MigrationManifest { hash, stamp, catalogues: self.catalogues_of(slots) };
        Ok((chunks, manifest))
    }

    /// All versions of the catalogues that hierarchies of these slots use.
    pub fn catalogues_of(&self, slots: SlotRange) -> Vec<(CatalogueName, Vec<CatalogueVersion>)> {
        let data = self.slots.range(slots.first..=slots.last).map(|(_, data)| data);
        let mut names: Vec<&CatalogueName> = data.flat_map(|data| data.catalogues.iter()).collect();
        names.sort_unstable();
        names.dedup();
        let known = |name: &CatalogueName| self.catalogues.get(name).cloned().unwrap_or_default();
        names.into_iter().map(|name| (name.clone(), known(name))).collect()
    }
}

/// The slots that have come, by number.
fn slots_of(arriving: &ArrivingSlots) -> Result<BTreeMap<u16, Box<LiveSlot>>, String> {
    let bytes: Vec<u8> = arriving.chunks.iter().flat_map(|chunk| chunk.iter().copied()).collect();
    let mut rest = &bytes[..];
    let mut reader = SlotsReader::default();
    while !rest.is_empty() {
        let ((head, tail), cut) = (rest.split_at_checked(FRAME_BYTES).unzip(), "a part of the data is truncated");
        let (head, tail) = (head.ok_or(cut)?, tail.ok_or(cut)?);
        let slot = u16::from_le_bytes([head[0], head[1]]);
        let length = u32::from_le_bytes([head[2], head[3], head[4], head[5]]) as usize;
        let (part, tail) = tail.split_at_checked(length).ok_or(cut)?;
        if !arriving.slots.contains(Slot(slot)) {
            return Err(format!("the data contains the unexpected slot {slot}"));
        }
        reader.take(slot.into(), part).map_err(|bad| bad.why)?;
        rest = tail;
    }
    reader.finish().map_err(|bad| bad.why)
}

fn numbers(slots: SlotRange) -> std::ops::RangeInclusive<u16> {
    slots.first..=slots.last
}

impl State {
    /// What slots that have come hold; `None` where there are none of that move, or they are not verified.
    pub fn arrived(&self, id: u64) -> Option<View> {
        let slots = self.migrations.arriving.get(&id).filter(|arriving| arriving.manifest.is_some())?;
        let slots = slots_of(slots).ok()?;
        let copies = slots.into_iter().map(|(slot, mut live)| (slot, live.freeze()));
        Some(self.view_with(copies.collect()))
    }

    pub(in crate::machine) fn freeze_slots(&mut self, id: u64, slots: SlotRange) -> Result<Done, Refusal> {
        check_range(slots)?;
        self.check_not_ended(id, slots)?;
        let of_other = |slot: &u16| self.migrations.leaving.get(slot).is_some_and(|other| *other != id);
        if let Some(slot) = numbers(slots).find(of_other) {
            let detail = format!("slot {slot} is already part of another slot move; wait for that move to finish");
            return Err(Refusal::new(Reason::SlotMoving, detail));
        }
        if numbers(slots).all(|slot| self.migrations.leaving.contains_key(&slot)) {
            return Ok(Done::Unchanged);
        }
        for slot in numbers(slots) {
            self.check_owned(Slot(slot))?;
        }
        Arc::make_mut(&mut self.migrations).leaving.extend(numbers(slots).map(|slot| (slot, id)));
        self.release_ids(slots);
        Ok(Done::Changed)
    }

    pub(in crate::machine) fn import_slots(
        &mut self,
        id: u64,
        slots: SlotRange,
        at: u32,
        chunk: &[u8],
    ) -> Result<Done, Refusal> {
        self.check_comes(id, slots)?;
        let known = self.migrations.arriving.get(&id);
        let (next, bytes) = known.map_or((0, 0), |known| (known.chunks.len(), known.bytes()));
        if known.is_some_and(|known| known.manifest.is_some()) || (at as usize) < next {
            return Ok(Done::Unchanged);
        }
        if at as usize > next {
            let detail = format!("chunk {at} of slot move {id} arrived before chunk {next}; send chunk {next} first");
            return Err(Refusal::new(Reason::OutOfOrder, detail));
        }
        if chunk.is_empty() || chunk.len() > CHUNK_BYTES_MAX || bytes + chunk.len() > MOVE_BYTES_MAX {
            let detail = format!(
                "the slot move cannot accept a chunk of {} bytes after receiving {bytes} bytes; each chunk must have 1 \
                 to {CHUNK_BYTES_MAX} bytes, and the whole move can have at most {MOVE_BYTES_MAX} bytes",
                chunk.len()
            );
            return Err(Refusal::new(Reason::LimitReached, detail));
        }
        let arriving =
            Arc::make_mut(&mut self.migrations).arriving.entry(id).or_insert_with(|| ArrivingSlots::new(slots));
        arriving.chunks.push(chunk.into());
        Ok(Done::Changed)
    }

    pub(in crate::machine) fn verify_slots(
        &mut self,
        id: u64,
        slots: SlotRange,
        manifest: &MigrationManifest,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        self.check_comes(id, slots)?;
        let conflict = |detail: String| Err(Refusal::new(Reason::VersionConflict, detail));
        let arriving = self.migrations.arriving.get(&id).cloned().unwrap_or_else(|| ArrivingSlots::new(slots));
        match &arriving.manifest {
            // Its shard's time may have gone on meanwhile; what is frozen has not.
            Some(known) if (known.hash, &known.catalogues) == (manifest.hash, &manifest.catalogues) => {
                return Ok(Done::Unchanged);
            }
            Some(_) => return conflict(format!("slot move {id} was already verified with different content")),
            None => (),
        }

        // Both shards must price the slots by the same catalogue versions.
        for (name, versions) in &manifest.catalogues {
            if self.catalogues.get(name) != Some(versions) {
                return conflict(format!(
                    "shard {} and the source shard of slots {slots} have different versions of catalogue '{name}'; \
                     apply the latest version of the catalogue again, then move the slots",
                    self.shard
                ));
            }
        }

        // The imported chunks must match the checksum and decode into usable slots.
        let read = if arriving.hash() == manifest.hash {
            slots_of(&arriving)
        } else {
            Err("its checksum does not match the manifest".to_owned())
        };
        let read = read.and_then(|read| self.check_catalogues(&read));
        let migrations = Arc::make_mut(&mut self.migrations);
        if let Err(why) = read {
            // From the first chunk again.
            migrations.arriving.remove(&id);
            let detail = format!("the data received for slots {slots} is unusable: {why}; send the data again");
            return Err(Refusal::new(Reason::OutOfOrder, detail));
        }

        migrations.arriving.insert(id, ArrivingSlots { manifest: Some(manifest.clone()), ..arriving });
        effects.push(Effect::SlotsVerified { id });
        Ok(Done::Changed)
    }

    pub(in crate::machine) fn finish_migration(
        &mut self,
        id: u64,
        slots: SlotRange,
        epoch: Option<u64>,
    ) -> Result<Done, Refusal> {
        check_range(slots)?;
        if self.check_not_ended(id, slots).is_err() {
            return Ok(Done::Unchanged);
        }
        let Some(identity) = &self.identity else {
            let detail = format!("shard {} is still being set up and serves no customers yet; try again", self.shard);
            return Err(Refusal::new(Reason::WrongShard, detail));
        };
        let is_here = |slot: &u16| identity.slots.iter().any(|range| range.contains(Slot(*slot)));
        let here = numbers(slots).filter(is_here).count();
        let under = |slot: u16| self.migrations.leaving.get(&slot);
        let conflict = |why: &str| {
            let detail = format!("cannot finish slot move {id}, because slots {slots} {why}; the slots are unchanged");
            Err(Refusal::new(Reason::VersionConflict, detail))
        };
        if numbers(slots).any(|slot| under(slot).is_some_and(|other| *other != id)) {
            return conflict("are part of another move");
        }
        let leaving = numbers(slots).filter(|slot| under(*slot).is_some()).count();
        match epoch {
            Some(_) if here == slots.count() => self.thaw_slots(slots, id),
            Some(epoch) if here == 0 => self.take_in(id, slots, epoch)?,
            Some(_) => return conflict("are already partly in this shard"),
            None if leaving == slots.count() => self.let_go(slots),
            None if here == slots.count() || leaving > 0 => return conflict("are not all frozen"),
            None => (),
        }
        let migrations = Arc::make_mut(&mut self.migrations);
        migrations.arriving.remove(&id);
        for slot in numbers(slots) {
            migrations.leaving.remove(&slot);
            migrations.ended.insert(slot, id);
        }
        Ok(Done::Changed)
    }

    /// Hierarchies that come must find their catalogues.
    fn check_catalogues(&self, slots: &BTreeMap<u16, Box<LiveSlot>>) -> Result<(), String> {
        let mut names = slots.values().flat_map(|live| live.data.catalogues.iter());
        let missing = names.find(|name| !self.catalogues.contains_key(*name));
        missing.map_or(Ok(()), |name| Err(format!("catalogue '{name}' is not active in shard {}", self.shard)))
    }

    /// They stay after all.
    fn thaw_slots(&mut self, slots: SlotRange, id: u64) {
        for slot in numbers(slots) {
            if self.migrations.leaving.get(&slot) == Some(&id) {
                self.adopt_ids(slot);
            }
        }
    }

    /// They are another shard's.
    fn let_go(&mut self, slots: SlotRange) {
        for slot in numbers(slots) {
            self.slots[usize::from(slot)] = None;
        }
        if let Some(identity) = &mut self.identity {
            identity.slots = slots.taken_from(&identity.slots);
        }
        self.drop_foreign_id_runs();
    }

    /// They are this shard's.
    fn take_in(&mut self, id: u64, slots: SlotRange, epoch: u64) -> Result<(), Refusal> {
        let conflict = |detail: String| Refusal::new(Reason::VersionConflict, detail);
        let arriving = self.migrations.arriving.get(&id).filter(|arriving| arriving.slots == slots);
        let Some((arriving, manifest)) = arriving.and_then(|own| Some((own, own.manifest.as_ref()?))) else {
            return Err(conflict(format!(
                "slot move {id} has not delivered all data of slots {slots}; send the data first"
            )));
        };
        let read = slots_of(arriving).map_err(|why| conflict(format!("slots {slots} cannot be imported: {why}")))?;
        self.stamp = self.stamp.max(manifest.stamp);

        // Queues of ids and records come only from a shard that has upgraded, so every node supports the version.
        if read.values().any(|live| live.data.deduplication.recent.queues().next().is_some()) {
            self.upgrade(Feature::IdsOnDisk.since());
        }
        if read.values().any(|live| live.data.roots.cohorts.is_none()) {
            self.upgrade(Feature::OneClose.since());
        }
        for (slot, mut live) in read {
            if supports(self.machine, Feature::OneClose) {
                live.upgrade(self.machine, self.stamp);
            }
            self.slots[usize::from(slot)] = Some(live);
            self.adopt_ids(slot);
        }
        if let Some(identity) = &mut self.identity {
            identity.slots = slots.added_to(&identity.slots);
            identity.epoch = identity.epoch.max(epoch);
        }
        self.trim_ids();
        Ok(())
    }

    /// Slots of a move that may come here.
    fn check_comes(&self, id: u64, slots: SlotRange) -> Result<(), Refusal> {
        check_range(slots)?;
        self.check_not_ended(id, slots)?;
        let conflict = |detail: String| Err(Refusal::new(Reason::VersionConflict, detail));
        let Some(identity) = &self.identity else {
            let detail = format!("shard {} is still being set up and serves no customers yet; try again", self.shard);
            return Err(Refusal::new(Reason::WrongShard, detail));
        };
        let is_here = |slot: &u16| identity.slots.iter().any(|range| range.contains(Slot(*slot)));
        if let Some(slot) = numbers(slots).find(is_here) {
            return conflict(format!("slot {slot} is already in shard {}", self.shard));
        }
        match self.migrations.arriving.get(&id) {
            Some(arriving) if arriving.slots != slots => {
                conflict(format!("slot move {id} covers slots {}, not {slots}", arriving.slots))
            }
            _ => Ok(()),
        }
    }

    fn check_not_ended(&self, id: u64, slots: SlotRange) -> Result<(), Refusal> {
        let later = |slot: &u16| self.migrations.ended.get(slot).is_some_and(|ended| *ended >= id);
        match numbers(slots).find(later) {
            None => Ok(()),
            Some(slot) => {
                let detail = format!("slot move {id} has already finished for slot {slot}");
                Err(Refusal::new(Reason::VersionConflict, detail))
            }
        }
    }
}

fn check_range(slots: SlotRange) -> Result<(), Refusal> {
    if slots.first <= slots.last && slots.last < SLOTS {
        return Ok(());
    }
    Err(Refusal::new(
        Reason::InvalidValue,
        format!("slots {slots} are not a valid range; slot numbers go from 0 to {}", SLOTS - 1),
    ))
}

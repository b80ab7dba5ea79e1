//! Opening producers in their home slots: epochs, and how much of a file was pushed; and telling shards of the epochs
//! that were drawn.

pub mod epochs;
pub mod history;

use reckoner_core::base::id::{ProducerId, Slot};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{DAY, Timestamp};
use reckoner_core::placement::{SLOTS, slot_of};

use self::epochs::{Epochs, LatestEpoch};
use crate::machine::command::{Done, FileProgress};
use crate::machine::state::{HOMES_PER_SLOT_MAX, Home, State};

/// A producer that nobody opened for so long, and that sent nothing, is forgotten and begins with epoch 1 again: names
/// that are used once cost nothing for ever. What it sent stays known as long as its months can change.
pub const IDLE_DAYS_MAX: i64 = 62;

/// So often one more slot is looked through for such producers: each within a month.
const LOOK_EVERY: i64 = DAY / 144;

impl State {
    /// Draws an epoch, or records progress under the current one; see `Command::OpenProducer`.
    pub(in crate::machine) fn open_producer(
        &mut self,
        slot: Slot,
        producer: &ProducerId,
        epoch: Option<u64>,
        file: Option<FileProgress>,
        generation: u32,
    ) -> Result<Done, Refusal> {
        if slot != slot_of(producer.as_str()) {
            let detail =
                format!("producer '{producer}' is assigned to slot {}, not to slot {slot}", slot_of(producer.as_str()));
            return Err(Refusal::new(Reason::WrongShard, detail));
        }
        self.check_owned(slot)?;
        let known = self.slots[usize::from(slot.0)].as_ref().and_then(|live| live.data.homes.get(producer));
        let today = self.stamp.0 / DAY;
        let home = known.copied().filter(|home| !home.is_idle(today)).unwrap_or_default();
        let next = match epoch {
            None => opened(producer, home, file)?,
            Some(epoch) => progressed(producer, home, epoch, file)?,
        };
        let next = Home { day: today, ..next };
        if next == home {
            return Ok(Done::Producer { epoch: home.epoch, file: home.file });
        }
        let live = self.slot_mut(slot, generation)?;
        if home.epoch == 0 && live.data.homes.len() >= HOMES_PER_SLOT_MAX {
            let detail = format!(
                "slot {slot} (a data partition) has reached the limit of {HOMES_PER_SLOT_MAX} producers; reuse an \
                 existing producer name"
            );
            return Err(Refusal::new(Reason::LimitReached, detail));
        }
        live.data.homes.insert(producer.clone(), next);
        Ok(Done::Producer { epoch: next.epoch, file: next.file })
    }

    /// Forgets idle producers of those slots whose turn came since the shard's time was `before`.
    pub(in crate::machine) fn forget_idle_producers(&mut self, before: Timestamp) {
        let turns = before.0 / LOOK_EVERY + 1..=self.stamp.0 / LOOK_EVERY;
        for turn in turns.rev().take(usize::from(SLOTS)) {
            let slot = Slot((turn % i64::from(SLOTS)) as u16);
            // A slot that leaves is copied as it was verified.
            if self.check_owned(slot).is_err() {
                continue;
            }
            let Some(live) = self.slots[usize::from(slot.0)].as_mut() else { continue };
            // Otherwise only the slot's next authorization removes expired holds.
            if live.data.holds.as_ref().is_some_and(|holds| holds.expired(self.stamp).next().is_some()) {
                live.thaw();
                live.data
                    .holds
                    .iter_mut()
                    .for_each(|holds| std::sync::Arc::make_mut(holds).remove_expired(self.stamp, usize::MAX));
            }
            let today = self.stamp.0 / DAY;
            if live.data.homes.iter().any(|(_, home)| home.is_idle(today)) {
                live.thaw();
                let kept = live.data.homes.iter().filter(|(_, home)| !home.is_idle(today));
                live.data.homes = kept.map(|(producer, home)| (producer.clone(), *home)).collect();
            }
        }
    }
}

impl State {
    /// Tells the shard the epoch that a producer's home drew: older writers are fenced from here on.
    pub(in crate::machine) fn fence_producer(&mut self, producer: &ProducerId, epoch: u64) -> Done {
        let known = self.epochs.get(producer.as_str(), self.stamp).map(|told| told.epoch);
        self.epochs.put(producer.as_str(), LatestEpoch { epoch, at: self.stamp });
        if known >= Some(epoch) { Done::Unchanged } else { Done::Changed }
    }

    /// The producers that this shard was told of: cheap to copy.
    pub fn epochs(&self) -> &Epochs {
        &self.epochs
    }
}

impl Home {
    fn is_idle(&self, today: i64) -> bool {
        today - self.day > IDLE_DAYS_MAX
    }
}

/// The next epoch. A claim about the file must say what is recorded, so that a changed file cannot pass for the old
/// one.
fn opened(producer: &ProducerId, home: Home, claim: Option<FileProgress>) -> Result<Home, Refusal> {
    if let (Some(recorded), Some(claim)) = (home.file, claim)
        && recorded != claim
    {
        return Err(mismatch(producer, recorded));
    }
    let epoch = home.epoch.checked_add(1);
    let epoch = epoch.ok_or_else(|| {
        Refusal::new(
            Reason::LimitReached,
            format!("producer '{producer}' has reached the highest possible session number (`epoch`)"),
        )
    })?;
    Ok(Home { epoch, ..home })
}

/// Progress under the current epoch. It only grows; a late repeat of an earlier step changes nothing.
fn progressed(producer: &ProducerId, home: Home, epoch: u64, file: Option<FileProgress>) -> Result<Home, Refusal> {
    if epoch != home.epoch || epoch == 0 {
        let detail = format!(
            "the current session number (`epoch`) of producer '{producer}' is {}, not {epoch}; open the producer again",
            home.epoch
        );
        return Err(Refusal::new(Reason::StaleEpoch, detail));
    }
    match (home.file, file) {
        (Some(recorded), Some(file)) if file.lines == recorded.lines && file.digest != recorded.digest => {
            Err(mismatch(producer, recorded))
        }
        (Some(recorded), Some(file)) if file.lines <= recorded.lines => Ok(home),
        (_, Some(file)) => Ok(Home { file: Some(file), ..home }),
        (_, None) => Ok(home),
    }
}

fn mismatch(producer: &ProducerId, recorded: FileProgress) -> Refusal {
    let detail = format!(
        "the first {} lines of this file differ from the lines that producer '{producer}' already pushed; push the \
         original file with any new lines appended, or use a different producer name",
        recorded.lines
    );
    Refusal::new(Reason::ProducerMismatch, detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn progress(lines: u64, digest: u8) -> FileProgress {
        FileProgress { lines, digest: [digest; 32] }
    }

    #[test]
    fn files_are_recognised_by_what_was_pushed() {
        let producer = ProducerId::new("p").unwrap();
        let home = Home { epoch: 3, file: Some(progress(10, 1)), day: 0 };
        let open =
            |home, claim| opened(&producer, home, claim).map(|home| home.epoch).map_err(|refusal| refusal.reason);
        assert_eq!(open(Home::default(), None), Ok(1));
        assert_eq!(open(Home::default(), Some(progress(4, 1))), Ok(1));
        assert_eq!(open(home, None), Ok(4));
        assert_eq!(open(home, Some(progress(10, 1))), Ok(4));
        assert_eq!(open(home, Some(progress(10, 2))), Err(Reason::ProducerMismatch));
        assert_eq!(open(home, Some(progress(9, 1))), Err(Reason::ProducerMismatch));
        let record = |epoch, file| {
            let next = progressed(&producer, home, epoch, Some(file));
            next.map(|home| home.file.unwrap().lines).map_err(|refusal| refusal.reason)
        };
        assert_eq!(record(3, progress(12, 5)), Ok(12));
        assert_eq!(record(3, progress(10, 1)), Ok(10));
        assert_eq!(record(3, progress(10, 2)), Err(Reason::ProducerMismatch));
        assert_eq!(record(3, progress(8, 9)), Ok(10));
        assert_eq!(record(2, progress(12, 5)), Err(Reason::StaleEpoch));
        assert_eq!(record(4, progress(12, 5)), Err(Reason::StaleEpoch));
    }
}

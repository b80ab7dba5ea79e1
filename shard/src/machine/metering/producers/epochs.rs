//! Which epoch of a numbered producer may write to this shard. The producer's home draws epochs; a shard counts nothing
//! of one that it was not told of. Who asks the home and tells the shard is the node's matter.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{DAY, Timestamp};
use reckoner_core::usage::ids::producer_hash;

/// What is told once holds for so long: producers that come and go cost nothing afterwards. Nodes tell it again after
/// half the time.
pub const TOLD_FOR: i64 = 2 * DAY;

/// Parts, so that a write beside a view copies one of them.
const GROUPS: usize = 256;

/// The latest epoch of a producer, and the shard's time when it was told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LatestEpoch {
    pub epoch: u64,
    pub at: Timestamp,
}

type Group = Arc<BTreeMap<Box<str>, LatestEpoch>>;

/// The producers that this shard was told of.
#[derive(Clone, Debug)]
pub struct Epochs {
    groups: Vec<Group>,
}

impl Default for Epochs {
    fn default() -> Epochs {
        Epochs { groups: vec![Group::default(); GROUPS] }
    }
}

impl Epochs {
    /// What was last told of a producer, and still holds at a time.
    pub fn get(&self, producer: &str, now: Timestamp) -> Option<LatestEpoch> {
        let told = self.groups[group_of(producer)].get(producer).copied()?;
        Some(told).filter(|told| told.holds(now))
    }

    /// All that holds at a time, in an order that follows from it alone.
    pub fn iter(&self, now: Timestamp) -> impl Iterator<Item = (&str, LatestEpoch)> {
        let all = self.groups.iter().flat_map(|group| group.iter()).map(|(name, told)| (&**name, *told));
        all.filter(move |(_, told)| told.holds(now))
    }

    /// Takes what was told. An epoch never falls.
    pub fn put(&mut self, producer: &str, told: LatestEpoch) {
        let group = Arc::make_mut(&mut self.groups[group_of(producer)]);
        // What does not hold any more goes now and then: each time that the group has grown to a power of two.
        if group.len().is_power_of_two() && group.len() >= 64 {
            group.retain(|_, own| own.holds(told.at));
        }
        let known = group.entry(producer.into()).or_insert(told);
        *known = match known.holds(told.at) {
            true => LatestEpoch { epoch: known.epoch.max(told.epoch), at: known.at.max(told.at) },
            // As if it had gone already.
            false => told,
        };
    }

    /// Whether a writer may go on.
    ///
    /// # Errors
    /// STALE_EPOCH where a newer one was opened, UNKNOWN_EPOCH where nobody opened this one.
    pub fn check(&self, producer: &str, epoch: u64, now: Timestamp) -> Result<(), Refusal> {
        let known = self.get(producer, now).map(|told| told.epoch);
        match known {
            Some(known) if epoch == known => Ok(()),
            Some(known) if epoch < known => {
                let detail = format!(
                    "producer '{producer}' was reopened with session number (`epoch`) {known}, but this writer still \
                     uses epoch {epoch}; stop this writer, or open the producer again"
                );
                Err(Refusal::new(Reason::StaleEpoch, detail))
            }
            _ => {
                let detail = format!(
                    "{epoch} is not the current session number (`epoch`) of producer '{producer}'; open the producer, \
                     and use the `epoch` from the response"
                );
                Err(Refusal::new(Reason::UnknownEpoch, detail))
            }
        }
    }
}

impl LatestEpoch {
    fn holds(&self, now: Timestamp) -> bool {
        now.0.saturating_sub(self.at.0) < TOLD_FOR
    }
}

fn group_of(producer: &str) -> usize {
    producer_hash(producer) as usize % GROUPS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_latest_opened_epoch_writes_and_short_lives_cost_nothing() {
        let mut epochs = Epochs::default();
        let told = |epoch, day: i64| LatestEpoch { epoch, at: Timestamp(day * DAY) };
        epochs.put("p", told(3, 0));
        epochs.put("p", told(2, 1));
        let check = |epochs: &Epochs, epoch, day: i64| {
            epochs.check("p", epoch, Timestamp(day * DAY)).map_err(|refusal| refusal.reason)
        };
        assert_eq!(check(&epochs, 3, 1), Ok(()));
        assert_eq!(check(&epochs, 2, 1), Err(Reason::StaleEpoch));
        assert_eq!(check(&epochs, 4, 1), Err(Reason::UnknownEpoch));
        assert_eq!(check(&epochs, 3, 3), Err(Reason::UnknownEpoch), "nobody told it again");
        for pod in 0..200_000 {
            epochs.put(&format!("pod-{pod}"), told(1, 10 + pod / 1_000));
        }
        assert_eq!(epochs.iter(Timestamp(209 * DAY)).count(), 2_000);
        let kept: usize = epochs.groups.iter().map(|group| group.len()).sum();
        assert!(kept < 40_000, "{kept} rows are kept of 2,000 that hold");
    }
}

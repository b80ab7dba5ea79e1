//! The names of the archive's folders and files.

use std::fmt;

use reckoner_core::base::id::ShardId;
use reckoner_core::base::time::CycleId;
use reckoner_core::placement::SlotRange;

/// Displays as the file's path in the archive. Names sort by cycle, cluster, shard and number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileName {
    pub cycle: CycleId,
    pub cluster: u128,
    pub shard: ShardId,
    /// Counts the shard's files.
    pub number: u64,
    /// Covers the slots of all its rows.
    pub slots: SlotRange,
}

impl FileName {
    /// `None` unless the archive would write exactly this path.
    pub fn parse(path: &str) -> Option<FileName> {
        let (folder, file) = path.split_once('/')?;
        let mut parts = file.strip_suffix(".parquet")?.split('-');
        let name = FileName {
            cycle: cycle_of_folder(folder)?,
            cluster: u128::from_str_radix(parts.next()?, 16).ok()?,
            shard: ShardId(parts.next()?.parse().ok()?),
            number: parts.next()?.parse().ok()?,
            slots: SlotRange { first: parts.next()?.parse().ok()?, last: parts.next()?.parse().ok()? },
        };
        (name.to_string() == path).then_some(name)
    }
}

impl fmt::Display for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let FileName { cycle, cluster, shard, number, slots } = self;
        write!(f, "{}/{cluster:032x}-{}-{number:08}-{}-{}.parquet", folder_of(*cycle), shard.0, slots.first, slots.last)
    }
}

pub(super) fn folder_of(cycle: CycleId) -> String {
    format!("cycle={cycle}")
}

pub(super) fn cycle_of_folder(folder: &str) -> Option<CycleId> {
    folder.strip_prefix("cycle=")?.parse().ok()
}

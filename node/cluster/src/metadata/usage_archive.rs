//! The setting of the usage archive, and the rule for which files of an earlier cluster belong to this one.

use bytes::Bytes;
use reckoner_core::base::refusal::{Reason, Refusal};

/// The cluster's usage archive. It is stored only from storage format 3 on.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ArchiveSetting {
    /// An absolute path, or an S3 address with its options.
    #[prost(string, tag = "1")]
    pub location: String,
    /// Rises with each change by the operator. A shard publishes only while it has this version.
    #[prost(uint64, tag = "2")]
    pub version: u64,
    /// The cluster that chose the location, 16 bytes. After a restore or a recovery, it is an earlier one.
    #[prost(bytes = "bytes", tag = "3")]
    pub cluster: Bytes,
    #[prost(bool, tag = "4")]
    pub is_recording: bool,
    /// 0 keeps all cycles.
    #[prost(uint32, tag = "5")]
    pub keep_months: u32,
    /// Earlier locations whose files are still to be copied.
    #[prost(string, repeated, tag = "6")]
    pub pending_copies: Vec<String>,
    /// Earlier locations whose files have been copied to this one.
    #[prost(string, repeated, tag = "7")]
    pub finished_copies: Vec<String>,
    /// The clusters that this one was restored or recovered from, oldest first.
    #[prost(message, repeated, tag = "8")]
    pub ancestors: Vec<Ancestor>,
}

/// What an earlier cluster had published in the state that this one continues. That cluster may have gone on, and the
/// rows of its later files are either unknown here or still in an outbox.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Ancestor {
    /// 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub cluster: Bytes,
    /// The highest shard id that had been assigned. Ids are never reused.
    #[prost(uint32, tag = "2")]
    pub last_shard: u32,
    /// The shards that had not been removed.
    #[prost(message, repeated, tag = "3")]
    pub shards: Vec<PublishedFiles>,
}

#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct PublishedFiles {
    #[prost(uint32, tag = "1")]
    pub shard: u32,
    /// The number of its newest published file.
    #[prost(uint64, tag = "2")]
    pub number: u64,
}

/// Replaces the setting, unless it has changed since it was read.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ReplaceArchiveSetting {
    #[prost(message, optional, tag = "1")]
    pub before: Option<ArchiveSetting>,
    #[prost(message, optional, tag = "2")]
    pub after: Option<ArchiveSetting>,
}

impl ArchiveSetting {
    /// Whether a cluster may write to the location.
    pub fn belongs_to(&self, cluster: u128) -> bool {
        self.cluster[..] == cluster.to_be_bytes()
    }

    pub fn ancestor(&self, cluster: u128) -> Option<&Ancestor> {
        self.ancestors.iter().find(|ancestor| ancestor.cluster[..] == cluster.to_be_bytes())
    }

    /// Whether a file holds rows that this cluster has counted and that no later file repeats.
    pub fn includes_file(&self, cluster: u128, shard: u32, number: u64) -> bool {
        let Some(ancestor) = self.ancestor(cluster) else { return self.belongs_to(cluster) };
        match ancestor.shards.iter().find(|published| published.shard == shard) {
            Some(published) => number <= published.number,
            // A shard is removed only after it has published everything.
            None => shard <= ancestor.last_shard,
        }
    }
}

impl ReplaceArchiveSetting {
    /// Returns whether the setting changed.
    pub(super) fn apply(self, setting: &mut Option<ArchiveSetting>) -> Result<bool, Refusal> {
        if *setting == self.after {
            return Ok(false);
        }
        if *setting != self.before {
            let detail =
                "another request changed the usage archive at the same time; see 'archive show', and try again";
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }
        *setting = self.after;
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(cluster: u128) -> Bytes {
        Bytes::copy_from_slice(&cluster.to_be_bytes())
    }

    #[test]
    fn an_ancestors_files_count_up_to_the_restored_state() {
        let ancestor = |cluster, last_shard, shards: &[(u32, u64)]| Ancestor {
            cluster: id(cluster),
            last_shard,
            shards: shards.iter().map(|&(shard, number)| PublishedFiles { shard, number }).collect(),
        };
        let ancestors = vec![ancestor(1, 1, &[(1, 2)]), ancestor(2, 3, &[(1, 5), (3, 0)])];
        let setting = ArchiveSetting { cluster: id(3), ancestors, ..ArchiveSetting::default() };
        for (cluster, shard, number, expected, why) in [
            (2, 1, 5, true, "published before the backup"),
            (2, 1, 6, false, "published after the backup"),
            (2, 2, 9, true, "of a shard that was removed before the backup"),
            (2, 3, 1, false, "of a shard that got its slots after the backup"),
            (2, 4, 1, false, "of a shard that was created after the backup"),
            (1, 1, 2, true, "published before the first backup"),
            (1, 1, 3, false, "published after the first backup"),
            (3, 7, 9, true, "of this cluster"),
            (4, 1, 1, false, "of an unrelated cluster"),
        ] {
            assert_eq!(setting.includes_file(cluster, shard, number), expected, "{why}");
        }
    }

    #[test]
    fn only_one_of_two_simultaneous_changes_applies() {
        let version = |version| Some(ArchiveSetting { version, ..ArchiveSetting::default() });
        let mut setting = None;
        let mut replace = |before, after| ReplaceArchiveSetting { before, after }.apply(&mut setting).ok();
        assert_eq!(replace(None, version(1)), Some(true));
        assert_eq!(replace(None, version(1)), Some(false));
        assert_eq!(replace(None, version(2)), None);
        assert_eq!(replace(version(1), version(2)), Some(true));
    }
}

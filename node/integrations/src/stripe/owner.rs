//! Tells a cluster's objects from those of other clusters that use the same Stripe account.
//!
//! An object's metadata names its cluster as `ORIGIN-NONCE`. The origin survives any restore, but clusters that were
//! founded with the same member addresses share it. The nonce is random, but an old backup may not have it yet.

use reckoner_core::base::time::{SECOND, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A Checkout Session creates its PaymentIntent up to an hour later, and clocks differ.
const GRACE_SECONDS: i64 = 2 * 3_600;

/// The stored part of a cluster's name at the provider.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProviderMark {
    pub nonce: u32,
    pub since: Timestamp,
    /// The cluster may own older objects, from release 0.2.0 or from before a restore.
    pub has_history: bool,
}

/// A cluster as Stripe's objects name it.
#[derive(Clone, Copy, Default)]
pub struct ClusterName {
    pub origin: u32,
    pub mark: Option<ProviderMark>,
}

/// The cluster that has created an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    ThisCluster,
    OtherCluster,
    /// The object names no cluster.
    Unknown,
}

impl ClusterName {
    /// The value of `reckoner_cluster` in the metadata of a new object.
    pub fn text(self) -> String {
        let nonce = self.mark.map(|mark| format!("-{:08x}", mark.nonce)).unwrap_or_default();
        format!("{:08x}{nonce}", self.origin)
    }

    pub fn owner_of(self, object: &Value) -> Owner {
        let created = object["created"].as_i64().unwrap_or_default();
        let is_early = self.mark.is_none_or(|mark| created <= mark.since.0 / SECOND + GRACE_SECONDS);
        let is_inherited = is_early && self.mark.is_none_or(|mark| mark.has_history);
        let Some(name) = object["metadata"]["reckoner_cluster"].as_str() else {
            return if is_inherited { Owner::ThisCluster } else { Owner::Unknown };
        };
        match name.strip_prefix(&format!("{:08x}", self.origin)) {
            Some(nonce) if name == self.text() || is_inherited || (nonce.is_empty() && is_early) => Owner::ThisCluster,
            _ => Owner::OtherCluster,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Owner::*;
    use super::*;

    #[test]
    fn only_a_cluster_with_a_history_claims_older_objects_without_its_name() {
        let cluster = |has_history| {
            let mark = ProviderMark { nonce: 1, since: Timestamp(10_000 * SECOND), has_history };
            ClusterName { origin: 0xa, mark: Some(mark) }
        };
        // The owners as seen by a new cluster, and by one that was upgraded or restored at second 10,000.
        for (name, created, owners) in [
            (Some("0000000a-00000001"), 90_000, [ThisCluster, ThisCluster]),
            (Some("0000000a"), 10_001, [ThisCluster, ThisCluster]),
            (Some("0000000a-00000002"), 5_000, [OtherCluster, ThisCluster]),
            (Some("0000000a-00000002"), 90_000, [OtherCluster, OtherCluster]),
            (Some("0000000b-00000001"), 5_000, [OtherCluster, OtherCluster]),
            (None, 5_000, [Unknown, ThisCluster]),
            (None, 13_600, [Unknown, ThisCluster]),
            (None, 90_000, [Unknown, Unknown]),
        ] {
            let object = json!({"created": created, "metadata": {"reckoner_cluster": name}});
            assert_eq!([false, true].map(|has_history| cluster(has_history).owner_of(&object)), owners, "{object}");
        }
    }
}

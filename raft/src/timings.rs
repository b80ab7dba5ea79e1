//! How often groups speak and how long they wait, the same for each of them on every node; and the limits of
//! replication.

use std::time::Duration;

use openraft::{Config, SnapshotPolicy};

/// Entries in one append message. Bytes are the real bound (see `network`); this one only keeps tiny entries from
/// making a message slow to decode.
const MESSAGE_ENTRIES_MAX: u64 = 256;

/// Entries merged into one submission to the journal.
const APPEND_ENTRIES_MAX: u64 = 1_024;

/// Calls that wait for a group's core. Each holds an entry, so this bounds memory; admission happens far below it.
const QUEUE_CALLS_MAX: u64 = 1_024;

/// Delays between attempts to reach a peer.
const BACKOFF: &str = "50ms 100ms ...1s";

/// Heartbeats and elections of a group. All members must have the same: one with a shorter patience would stand against
/// leaders that are well. So they depend on nothing that changes in a cluster's life, such as its number of shards.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timings {
    /// A leader speaks at least this often.
    pub heartbeat: Duration,
    /// A follower that hears nothing waits for the longest of these, since a leader may think so long that it leads,
    /// and then a random time from here ...
    pub election_min: Duration,
    /// ... to here before it asks for votes.
    pub election_max: Duration,
}

impl Default for Timings {
    /// A leader may be silent for 2.5 seconds, as on a machine that is busy with something else. One whose process
    /// ended is replaced without that (see `failover.rs`). Half a second between heartbeats keeps 64 idle groups below
    /// 2 % of a core.
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(500),
            election_min: Duration::from_millis(1_000),
            election_max: Duration::from_millis(1_500),
        }
    }
}

impl Timings {
    /// Timings around the shortest wait before an election.
    pub fn with_election(election: Duration) -> Self {
        Self { heartbeat: election / 3, election_min: election, election_max: election * 2 }
    }

    /// How long a call that carries entries may take: a slow disk must not look like a lost peer.
    pub(crate) fn bulk_timeout(&self) -> Duration {
        self.election_max * 5
    }

    /// openraft's settings for one group.
    pub(crate) fn config(&self, name: String) -> Result<Config, String> {
        let millis = |duration: Duration| duration.as_millis() as u64;
        Config {
            cluster_name: name,
            heartbeat_interval: millis(self.heartbeat),
            // An acknowledged append says the same as a heartbeat; half an interval keeps the sum under an election.
            heartbeat_min_interval: Some(millis(self.heartbeat) / 2),
            election_timeout_min: millis(self.election_min),
            election_timeout_max: millis(self.election_max),
            enable_pre_vote: Some(true),
            // At least lease and election together, or five voters can deadlock in a partial partition.
            quorum_loss_probe_interval: Some(millis(self.election_max) * 2),
            max_payload_entries: MESSAGE_ENTRIES_MAX,
            max_append_entries: Some(APPEND_ENTRIES_MAX),
            api_channel_size: Some(QUEUE_CALLS_MAX),
            notification_channel_size: Some(QUEUE_CALLS_MAX),
            // Snapshots and purges are driven by the host, by bytes and time.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            backoff: BACKOFF.to_owned(),
            // A disk that was put back to an older image tells nobody. What a follower lacks is sent again; a leader
            // that stopped over it would take away the one that has everything.
            allow_log_reversion: Some(true),
            // A restarted leader asks for votes like everybody else.
            enable_leader_restore: Some(false),
            ..Config::default()
        }
        .validate()
        .map_err(|error| error.to_string())
    }
}

/// With each so many bytes of its snapshot a group's log may grow once more, so that it reaches eight times the
/// snapshot: snapshots then are a ninth of what is written (Ongaro's thesis, 5.1.2). The log's room on disk may ask for
/// one sooner.
const LARGE_SNAPSHOT_BYTES: u64 = 8 << 20;

/// A large state takes seconds to restore, and may add so many times [`Limits::snapshot_work`] to that.
const REPLAY_FACTOR_MAX: u64 = 4;

/// What a node allows its groups.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// A snapshot is due when a group's log has grown by this many bytes since the last one; of a large state later.
    pub snapshot_log_bytes: u64,
    /// ... or has taken so long to apply, likewise: a start applies it again, all groups of the node at once.
    pub snapshot_work: Duration,
    /// A snapshot is due after this time where more came than a start reads in a moment.
    pub snapshot_interval: Duration,
    /// ... which is at least so many bytes of log: an idle cluster must not write its state again and again.
    pub snapshot_bytes_min: u64,
    /// Largest proposal. Two of them and their framing fit one 16 MiB message.
    pub entry_bytes_max: usize,
    /// Memory for recent entries, shared by all groups of the node.
    pub cache_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            snapshot_log_bytes: 64 << 20,
            snapshot_work: Duration::from_secs(1),
            snapshot_interval: Duration::from_secs(15 * 60),
            snapshot_bytes_min: 1 << 20,
            entry_bytes_max: 4 << 20,
            cache_bytes: 256 << 20,
        }
    }
}

impl Limits {
    /// Limits for a node on a disk of `total` bytes: on a small one snapshots come sooner, so that the log stays small.
    pub fn for_disk(total: u64) -> Self {
        let most = Self::default();
        Self { snapshot_log_bytes: (total / 160).clamp(1 << 20, most.snapshot_log_bytes), ..most }
    }

    /// The bytes of log, and the time of applying them, after which a snapshot of `bytes` is followed by the next.
    pub(crate) fn between_snapshots(&self, bytes: u64) -> (u64, Duration) {
        let factor = 1 + bytes / LARGE_SNAPSHOT_BYTES;
        let work = self.snapshot_work.saturating_mul(factor.min(REPLAY_FACTOR_MAX) as u32);
        (self.snapshot_log_bytes.saturating_mul(factor), work)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_state_is_written_less_often() {
        for (snapshot_mib, log_mib, seconds) in [(0, 64, 1), (7, 64, 1), (16, 192, 3), (400, 3_264, 4)] {
            let between = Limits::default().between_snapshots(snapshot_mib << 20);
            assert_eq!(between, (log_mib << 20, Duration::from_secs(seconds)), "{snapshot_mib} MiB");
        }
    }

    #[test]
    fn openraft_accepts_the_timings() {
        let check = |timings: Timings, heartbeat_ms, election_ms| {
            let config = timings.config("g".into()).expect("valid");
            assert_eq!(config.heartbeat_interval, heartbeat_ms);
            assert_eq!((config.election_timeout_min, config.election_timeout_max), election_ms);
        };
        check(Timings::default(), 500, (1_000, 1_500));
        for election_ms in [50, 200, 1_000, 60_000] {
            let timings = Timings::with_election(Duration::from_millis(election_ms));
            check(timings, election_ms / 3, (election_ms, election_ms * 2));
        }
    }
}

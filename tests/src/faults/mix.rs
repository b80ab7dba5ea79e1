//! Which faults a run draws, and how many it injected. What injects them is in [`crate::faults`].

use std::time::Duration;

use rand::Rng as _;
use rand::rngs::SmallRng;

use super::cluster_bugs::ClusterBug;

/// Which faults a run injects and how often. Each seed switches every kind on or off for itself: a run with everything
/// on mostly waits for elections, and hides what a single kind would show.
#[derive(Debug, Clone)]
pub struct Mix {
    /// Peer calls lost before they arrive, of a thousand; as many answers are lost on the way back.
    pub loss_permille: u32,
    /// Peer calls delayed, of a thousand.
    pub delay_permille: u32,
    /// The longest such delay.
    pub delay_max: Duration,
    /// Peer calls that arrive a second time, later, of a thousand.
    pub duplicate_permille: u32,
    /// Mean time between cuts of a link, if links are cut.
    pub cut_every: Option<Duration>,
    /// Whether cuts may be one way only.
    pub cut_one_way: bool,
    /// Whether a cut takes one node from all others, which crashes a moment after it is back.
    pub isolates: bool,
    /// Mean time between crashes of one node.
    pub crash_every: Option<Duration>,
    /// Mean time between losses of power everywhere.
    pub power_loss_every: Option<Duration>,
    /// Mean time between disks that refuse a flush; the node stops, as in service.
    pub refuse_every: Option<Duration>,
    /// Mean time between disks that fill up for a while, if they do.
    pub fill_every: Option<Duration>,
    /// Whether a crash leaves a part of what was not flushed.
    pub torn: bool,
    /// Whether a crash may spoil the newest snapshot, once a node: with both generations gone a node has to be rebuilt.
    pub rot: bool,
    /// Whether one node may start on an older copy of its disk: what it acknowledged since is lost.
    pub copies: bool,
    /// Whether entries in that node's log and its bills may be spoilt.
    pub log_rot: bool,
    /// Whether leadership is transferred and voters changed meanwhile. No fault, but it meets them.
    pub operate: bool,
    /// The longest flush; each disk draws its own.
    pub flush_max: Duration,
    /// The longest way of a packet.
    pub latency_max: Duration,
}

impl Mix {
    /// Draws a mix. About half of the kinds are on.
    pub fn draw(random: &mut SmallRng) -> Self {
        let mut some = |most: u32| if random.random_bool(0.5) { random.random_range(1..=most) } else { 0 };
        let (loss_permille, delay_permille, duplicate_permille) = (some(80), some(200), some(100));
        let every = |random: &mut SmallRng, share: f64, from: u64, to: u64| {
            random.random_bool(share).then(|| Duration::from_millis(random.random_range(from..=to)))
        };
        let millis = |random: &mut SmallRng, from: u64, to: u64| Duration::from_millis(random.random_range(from..=to));
        // From a copy: what older kinds draw stays as it was.
        let fill_every = every(&mut random.clone(), 0.3, 1_000, 4_000);
        Self {
            loss_permille,
            delay_permille,
            delay_max: millis(random, 20, 600),
            duplicate_permille,
            cut_every: every(random, 0.5, 800, 3_000),
            cut_one_way: random.random_bool(0.6),
            isolates: false,
            crash_every: every(random, 0.7, 800, 3_000),
            power_loss_every: every(random, 0.4, 2_500, 6_000),
            refuse_every: every(random, 0.2, 2_000, 5_000),
            fill_every,
            torn: random.random_bool(0.5),
            rot: random.random_bool(0.4),
            copies: random.random_bool(0.3),
            log_rot: false,
            operate: random.random_bool(0.4),
            flush_max: millis(random, 0, 15),
            latency_max: millis(random, 1, 20),
        }
    }

    /// The same with crashes and slow disks always on: injected bugs hide from gentle runs.
    pub fn harsh(self, bug: ClusterBug) -> Self {
        let refuses = (bug == ClusterBug::IgnoredRefusal).then_some(Duration::from_millis(2_000));
        let fills =
            [ClusterBug::FullDiskIgnored, ClusterBug::RoomNotSeen].contains(&bug).then_some(Duration::from_millis(700));
        if bug == ClusterBug::SnapshotsGivenUp {
            // A node that starts again tries again.
            let fill_every = Some(Duration::from_millis(700));
            return Self { fill_every, crash_every: None, power_loss_every: None, refuse_every: None, ..self };
        }
        if bug == ClusterBug::LostTruncation {
            // What was to be dropped shows only where a node ends before as much was written over it.
            let cut_every = Some(Duration::from_millis(700));
            return Self { cut_every, isolates: true, crash_every: None, power_loss_every: None, ..self };
        }
        Self {
            crash_every: Some(Duration::from_millis(700)),
            power_loss_every: Some(Duration::from_millis(2_000)),
            cut_every: Some(Duration::from_millis(1_500)),
            refuse_every: refuses.or(self.refuse_every),
            fill_every: fills.or(self.fill_every),
            copies: [ClusterBug::CopiesTrusted, ClusterBug::DoubtForgotten].contains(&bug),
            flush_max: Duration::from_millis(15),
            // Half of what was under way is the torn record's neighbour.
            torn: self.torn || bug == ClusterBug::TornTail,
            ..self
        }
    }

    /// No fault at all, on disks that take a moment: the background of crash points.
    pub fn none() -> Self {
        Self {
            loss_permille: 0,
            delay_permille: 0,
            delay_max: Duration::ZERO,
            duplicate_permille: 0,
            cut_every: None,
            cut_one_way: false,
            isolates: false,
            crash_every: None,
            power_loss_every: None,
            refuse_every: None,
            fill_every: None,
            torn: false,
            rot: false,
            copies: false,
            log_rot: false,
            operate: false,
            flush_max: Duration::from_millis(4),
            latency_max: Duration::from_millis(2),
        }
    }
}

/// How often something was done to the cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct InjectedFaults {
    /// Peer calls or their answers lost at random.
    pub lost: u64,
    /// Peer calls delayed.
    pub delayed: u64,
    /// Peer calls doubled.
    pub doubled: u64,
    /// Links cut.
    pub cuts: u64,
    /// Nodes crashed, each by itself.
    pub crashes: u64,
    /// Losses of power everywhere.
    pub power_losses: u64,
    /// Disks that refused a flush.
    pub refusals: u64,
    /// Disks that filled up.
    pub filled: u64,
    /// Snapshots spoilt.
    pub rotten: u64,
    /// Bills spoilt on a disk.
    pub rotten_bills: u64,
    /// Disks put back to what was on them some time before.
    pub put_back: u64,
    /// Entries of logs spoilt.
    pub rotten_logs: u64,
    /// Nodes ended at a crash point.
    pub crash_points: u64,
    /// Leadership transferred and members changed, as an operator would.
    pub operations: u64,
    /// Clocks set wrong.
    pub clocks: u64,
    /// Certificates that a running node replaced.
    pub renewals: u64,
    /// Runs of record ids that were moved to disk.
    pub id_runs: u64,
}

impl InjectedFaults {
    /// Each kind with its name.
    pub fn kinds(&self) -> [(&'static str, u64); 17] {
        [
            ("calls-lost", self.lost),
            ("calls-delayed", self.delayed),
            ("calls-doubled", self.doubled),
            ("links-cut", self.cuts),
            ("crashes", self.crashes),
            ("power-losses", self.power_losses),
            ("flushes-refused", self.refusals),
            ("disks-filled", self.filled),
            ("snapshots-spoilt", self.rotten),
            ("bills-spoilt", self.rotten_bills),
            ("disks-put-back", self.put_back),
            ("logs-spoilt", self.rotten_logs),
            ("crash-points", self.crash_points),
            ("operations", self.operations),
            ("clocks-wrong", self.clocks),
            ("certificates-renewed", self.renewals),
            ("id-runs", self.id_runs),
        ]
    }

    /// All faults. Moving ids to disk is none.
    pub fn total(&self) -> u64 {
        self.kinds().iter().map(|(_, count)| count).sum::<u64>() - self.id_runs
    }
}

//! Bugs that are injected on purpose, to see that the simulation finds them. Most are in the node's disks, network,
//! clock or clients. A few switch off a safeguard of the node.
//! Where each takes effect is in [`crate::environment`], [`crate::faults`], [`crate::groups`] and
//! [`crate::simulation`].

use std::fmt;
use std::path::Path;
use std::process::ExitStatus;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use clap::ValueEnum;
use reckoner_runtime::injected_bug::InjectedBug;

use crate::recorded_seeds::RecordedSeeds;
use crate::{failure_cause, soak};

/// A bug put in on purpose, chosen when a run starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ClusterBug {
    /// The journal says "on disk" before it is.
    EarlyAcknowledgement,
    /// The journal says that a vote is on disk and never writes it.
    LostVote,
    /// The journal believes a disk that refused a flush, and goes on.
    IgnoredRefusal,
    /// The journal says "on disk" while the disk is full, and forgets what did not fit.
    FullDiskIgnored,
    /// A group whose snapshot once found no room on the disk takes none any more.
    SnapshotsGivenUp,
    /// A disk that was full once is taken to be full for good.
    RoomNotSeen,
    /// The journal does not drop the entries that another leader's replace.
    LostTruncation,
    /// The journal drops more entries than the snapshot holds.
    PurgedTooFar,
    /// A record that a crash tore is taken for good: its place holds what was written there before.
    TornTail,
    /// A node comes back under its old id with an empty disk.
    WipedDisk,
    /// A node trusts an older copy of its disk.
    CopiesTrusted,
    /// A replica that may lack a part of its log forgets so.
    DoubtForgotten,
    /// A snapshot becomes the current one, and the log behind it goes, before its files are synced.
    UnsyncedSnapshot,
    /// The transport answers appends with success that never arrived.
    FalseAcknowledgement,
    /// The transport grants votes that were never asked for.
    FalseVote,
    /// A leader reads its own state without asking whether it still leads.
    UnconfirmedRead,
    /// The machine counts a repeat again.
    CountedTwice,
    /// A snapshot claims an entry that it does not contain.
    SnapshotLacksEntry,
    /// Snapshots lack the numbers up to which producers were heard.
    MarksNotKept,
    /// Snapshots lack the ids that were seen.
    IdsNotKept,
    /// Snapshots lack the list of the runs to which ids have moved.
    IdRunsNotListed,
    /// Runs of ids never reach the disk, although the log that made them is dropped.
    IdRunsNotFlushed,
    /// Snapshots take refused numbers for counted ones: sent again, they are told to be duplicates.
    GapsFilled,
    /// Snapshots lack which accounts came by files, so that their usage is taken for what others sent.
    ArrivalsNotKept,
    /// Snapshots say that every account was there when a number came by: what one that joined later brings is taken for
    /// a repeat.
    JoinersNotKept,
    /// Snapshots lack the epochs that producers were opened under: an old one is given out again.
    HomesNotKept,
    /// Snapshots lack what was counted late.
    LateNotKept,
    /// A producer without a verdict sends its records again under new numbers.
    FreshNumbers,
    /// Bills are announced before they are on disk, and never get there.
    BillsNotFlushed,
    /// The store says that it has every bill: what a replica lacks is never fetched.
    BillsTakenForHere,
    /// Documents are announced before they are on disk.
    BlobsNotKept,
    /// One node reads a price list whose checksum it does not look at.
    WrongPrices,
    /// One node's clock is a day ahead, and every leader stamps by its own.
    ClockAhead,
    /// One node's snapshots hold other sums than were counted.
    FlippedCounter,
    /// Series numbers mean other series after a restart, and are accepted as before.
    StaleNumbers,
    /// Snapshots lack the accounts that moved: usage of them is refused, or taken for a repeat.
    TransfersNotKept,
    /// A cycle that was cut counts again after a restart: what is late counts as in time.
    CutForgotten,
    /// A change that was made from an outdated document replaces the current one.
    VersionsIgnored,
    /// A rejected job keeps its holds.
    HoldsKept,
    /// A new shard starts at machine version 1.
    ShardStartsOld,
    /// Authorization rounds that overlap are all stored.
    NumberIgnored,
    /// A file counts as published although the usage archive reported an error.
    ArchiveErrorsIgnored,
}

impl ClusterBug {
    /// The safeguard that the bug switches off, if any.
    pub(crate) fn in_node(self) -> Option<InjectedBug> {
        match self {
            ClusterBug::VersionsIgnored => Some(InjectedBug::VersionsIgnored),
            ClusterBug::HoldsKept => Some(InjectedBug::HoldsKept),
            ClusterBug::ShardStartsOld => Some(InjectedBug::ShardStartsOld),
            ClusterBug::NumberIgnored => Some(InjectedBug::NumberIgnored),
            ClusterBug::ArchiveErrorsIgnored => Some(InjectedBug::ArchiveErrorsIgnored),
            _ => None,
        }
    }
}

/// Which simulation runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Layer {
    /// Replication alone.
    Groups,
    /// Whole nodes and clients.
    Nodes,
    /// The same through many months.
    Years,
}

/// An injected bug with the simulation that has to find it.
#[derive(Debug, Clone, Copy)]
pub struct Fault {
    /// The bug.
    pub bug: ClusterBug,
    /// Where it is put in.
    pub layer: Layer,
    /// Seeds, from 1 on, within which it must be found: about three times what it took when this was written, or more.
    pub budget: u64,
}

impl Fault {
    /// The bug and the layer, as in the file of recorded seeds.
    pub fn name(&self) -> String {
        format!("{} {}", word(self.bug), word(self.layer))
    }
}

const fn fault(bug: ClusterBug, layer: Layer, budget: u64) -> Fault {
    Fault { bug, layer, budget }
}

/// Every fault that has to be found.
pub const FAULTS: &[Fault] = &[
    fault(ClusterBug::EarlyAcknowledgement, Layer::Groups, 30),
    fault(ClusterBug::EarlyAcknowledgement, Layer::Nodes, 20),
    fault(ClusterBug::LostVote, Layer::Groups, 30),
    fault(ClusterBug::IgnoredRefusal, Layer::Groups, 20),
    fault(ClusterBug::FullDiskIgnored, Layer::Groups, 20),
    fault(ClusterBug::FullDiskIgnored, Layer::Nodes, 20),
    fault(ClusterBug::SnapshotsGivenUp, Layer::Nodes, 20),
    fault(ClusterBug::RoomNotSeen, Layer::Nodes, 20),
    fault(ClusterBug::LostTruncation, Layer::Groups, 150),
    fault(ClusterBug::PurgedTooFar, Layer::Groups, 20),
    fault(ClusterBug::TornTail, Layer::Groups, 30),
    fault(ClusterBug::WipedDisk, Layer::Groups, 20),
    fault(ClusterBug::CopiesTrusted, Layer::Groups, 30),
    fault(ClusterBug::DoubtForgotten, Layer::Groups, 30),
    fault(ClusterBug::UnsyncedSnapshot, Layer::Groups, 20),
    fault(ClusterBug::FalseAcknowledgement, Layer::Groups, 10),
    fault(ClusterBug::FalseAcknowledgement, Layer::Nodes, 10),
    fault(ClusterBug::FalseVote, Layer::Groups, 10),
    fault(ClusterBug::UnconfirmedRead, Layer::Groups, 30),
    fault(ClusterBug::CountedTwice, Layer::Groups, 5),
    fault(ClusterBug::SnapshotLacksEntry, Layer::Groups, 10),
    fault(ClusterBug::MarksNotKept, Layer::Nodes, 20),
    fault(ClusterBug::IdsNotKept, Layer::Nodes, 20),
    fault(ClusterBug::IdRunsNotListed, Layer::Nodes, 20),
    fault(ClusterBug::IdRunsNotFlushed, Layer::Nodes, 20),
    fault(ClusterBug::GapsFilled, Layer::Nodes, 30),
    fault(ClusterBug::ArrivalsNotKept, Layer::Nodes, 30),
    fault(ClusterBug::JoinersNotKept, Layer::Nodes, 30),
    fault(ClusterBug::HomesNotKept, Layer::Nodes, 30),
    fault(ClusterBug::LateNotKept, Layer::Nodes, 20),
    fault(ClusterBug::FreshNumbers, Layer::Nodes, 5),
    fault(ClusterBug::BillsNotFlushed, Layer::Nodes, 30),
    fault(ClusterBug::BillsTakenForHere, Layer::Years, 20),
    fault(ClusterBug::BlobsNotKept, Layer::Nodes, 20),
    fault(ClusterBug::WrongPrices, Layer::Nodes, 20),
    fault(ClusterBug::ClockAhead, Layer::Nodes, 20),
    fault(ClusterBug::FlippedCounter, Layer::Nodes, 20),
    fault(ClusterBug::StaleNumbers, Layer::Nodes, 20),
    fault(ClusterBug::CutForgotten, Layer::Nodes, 20),
    fault(ClusterBug::TransfersNotKept, Layer::Nodes, 20),
    fault(ClusterBug::VersionsIgnored, Layer::Nodes, 10),
    fault(ClusterBug::HoldsKept, Layer::Nodes, 10),
    fault(ClusterBug::ShardStartsOld, Layer::Nodes, 10),
    fault(ClusterBug::NumberIgnored, Layer::Nodes, 10),
    fault(ClusterBug::ArchiveErrorsIgnored, Layer::Nodes, 20),
];

/// The word of a value on the command line.
pub fn word(value: impl ValueEnum) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}

/// When a fault was found.
pub struct BugReport {
    /// What was put in.
    pub fault: Fault,
    /// The seed that found it last time, which was tried first.
    pub recorded: Option<u64>,
    /// The seed that violated an invariant, and the violation. `None` if no seed within the budget did.
    pub by: Option<(u64, String)>,
    /// Seeds that failed without violating an invariant, and how. They do not count.
    pub other_failures: Vec<(u64, String)>,
}

impl BugReport {
    /// The seed that found the bug, if it is not the recorded one.
    pub fn new_seed(&self) -> Option<u64> {
        self.by.as_ref().map(|(seed, _)| *seed).filter(|seed| Some(*seed) != self.recorded)
    }

    /// Records the seed that found the bug, and drops the seeds of faults that no longer exist.
    ///
    /// # Errors
    /// The file of recorded seeds cannot be read or written.
    pub fn record(&self) -> anyhow::Result<()> {
        // Searches run in parallel, and each rewrites the whole file.
        static FILE_LOCK: Mutex<()> = Mutex::new(());
        let _guard = FILE_LOCK.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        let mut seeds = RecordedSeeds::load()?;
        seeds.0.extend(self.new_seed().map(|seed| (self.fault.name(), seed)));
        seeds.0.retain(|name, _| FAULTS.iter().any(|fault| fault.name() == *name));
        Ok(seeds.save()?)
    }
}

impl fmt::Display for BugReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Fault { bug, layer, budget } = self.fault;
        let (seed, check) = match &self.by {
            Some((seed, check)) => (seed.to_string(), check.as_str()),
            None => ("-".to_owned(), "NOT FOUND: the simulation has become blind"),
        };
        write!(f, "{:<22} | {:<6} | {budget:>6} | {seed:>4} | {check}", word(bug), word(layer))?;
        if let Some(seed) = self.new_seed() {
            write!(f, "\n    NEW SEED: record \"{} {seed}\"", self.fault.name())?;
        }
        for (seed, failure) in &self.other_failures {
            write!(f, "\n    seed {seed} does not count: {failure}")?;
        }
        Ok(())
    }
}

/// The header of a table of [`BugReport`].
pub fn header() -> String {
    format!("{:<22} | {:<6} | {:>6} | {:>4} | found by", "fault", "layer", "budget", "seed")
}

/// Looks for one fault with its recorded seed, then within its budget.
pub fn find(program: &Path, fault: Fault, recorded: Option<u64>) -> BugReport {
    let extra = ["--layer", &word(fault.layer), "--bug", &word(fault.bug)].map(str::to_owned);
    search(fault, recorded, |seed| soak::seed_with_status(program, seed, &extra))
}

/// Runs seeds until one violates an invariant.
fn search(
    fault: Fault,
    recorded: Option<u64>,
    mut run_seed: impl FnMut(u64) -> (Option<ExitStatus>, String),
) -> BugReport {
    let mut report = BugReport { fault, recorded, by: None, other_failures: Vec::new() };
    for seed in recorded.into_iter().chain((1..=fault.budget).filter(|seed| Some(*seed) != recorded)) {
        let (status, output) = run_seed(seed);
        if status.is_some_and(failure_cause::is_violation) {
            report.by = Some((seed, summary(&output)));
            break;
        }
        if !status.is_some_and(|status| status.success()) {
            report.other_failures.push((seed, summary(&output)));
        }
    }
    report
}

/// Looks for every one of `faults`, `parallel` at a time, and tells of each as it is found; in their order at the end.
/// Those that were not begun before `until` are left out.
pub fn run(
    program: &Path,
    faults: &[Fault],
    parallel: usize,
    until: Option<Instant>,
    tell: impl Fn(&BugReport) + Sync,
) -> Vec<BugReport> {
    // Recorded seeds only save time, so a program that runs without its sources can do without them.
    let seeds = RecordedSeeds::load().inspect_err(|error| eprintln!("{error:#}")).unwrap_or_default();
    let next = AtomicUsize::new(0);
    let found: Mutex<Vec<(usize, BugReport)>> = Mutex::default();
    std::thread::scope(|scope| {
        for _ in 0..parallel.max(1) {
            scope.spawn(|| {
                loop {
                    let at = next.fetch_add(1, Ordering::Relaxed);
                    let is_over = until.is_some_and(|until| Instant::now() >= until);
                    let Some(fault) = faults.get(at).filter(|_| !is_over) else { break };
                    let caught = find(program, *fault, seeds.0.get(&fault.name()).copied());
                    tell(&caught);
                    found.lock().unwrap_or_else(|poisoned| poisoned.into_inner()).push((at, caught));
                }
            });
        }
    });
    let mut found = found.into_inner().unwrap_or_else(|poisoned| poisoned.into_inner());
    found.sort_by_key(|(at, _)| *at);
    found.into_iter().map(|(_, caught)| caught).collect()
}

/// Characters of a failure's message in a table.
const MESSAGE_CHARS_MAX: usize = 140;

/// One line about a failed run: its cause, or how its process ended if it reported none.
fn summary(output: &str) -> String {
    let cause = output.lines().find_map(|line| line.split_once(" FAILED: ").map(|(_, cause)| cause));
    cause.or(output.lines().last()).unwrap_or_default().chars().take(MESSAGE_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;
    use crate::failure_cause::INVARIANT_EXIT_CODE;

    const VIOLATION: i32 = INVARIANT_EXIT_CODE as i32;

    /// Searches seeds 1 to 4, which end with these exit codes. Also returns the seeds that ran, in order.
    fn search_codes(recorded: Option<u64>, codes: [i32; 4]) -> (BugReport, Vec<u64>) {
        let mut tried = Vec::new();
        let report = search(fault(ClusterBug::LostVote, Layer::Groups, 4), recorded, |seed| {
            tried.push(seed);
            (Some(ExitStatus::from_raw(codes[seed as usize - 1] << 8)), format!("seed {seed} FAILED: why"))
        });
        (report, tried)
    }

    #[test]
    fn the_recorded_seed_is_tried_first() {
        let (report, tried) = search_codes(Some(3), [VIOLATION; 4]);
        assert_eq!((report.new_seed(), tried), (None, vec![3]));
        assert_eq!(report.by, Some((3, "why".to_owned())));
    }

    #[test]
    fn the_search_goes_on_after_a_crash_and_names_the_seed_to_record() {
        let (report, tried) = search_codes(Some(2), [0, 101, VIOLATION, VIOLATION]);
        assert_eq!((report.new_seed(), tried), (Some(3), vec![2, 1, 3]));
        assert!(report.to_string().contains("record \"lost-vote groups 3\""), "{report}");
    }

    #[test]
    fn crashes_alone_find_nothing() {
        let (report, _) = search_codes(None, [1, 2, 101, 0]);
        assert_eq!((report.by, report.other_failures.len()), (None, 3));
    }

    #[test]
    fn every_bug_is_injected_and_has_a_recorded_seed() {
        assert!(ClusterBug::value_variants().iter().all(|bug| FAULTS.iter().any(|fault| fault.bug == *bug)));
        let recorded: BTreeSet<String> = RecordedSeeds::load().unwrap().0.into_keys().collect();
        let names: BTreeSet<String> = FAULTS.iter().map(Fault::name).collect();
        assert_eq!(recorded, names, "run {}", crate::recorded_seeds::RECORD_COMMAND);
    }
}

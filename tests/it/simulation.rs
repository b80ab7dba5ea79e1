//! Seeded runs under faults in virtual time: replication alone, whole nodes, the same seed twice, a node that ends at
//! any call to its disks, and bugs put in on purpose that the runs must find. Each run has a process of its own.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::Path;

use reckoner_model::sample;
use reckoner_tests::faults::cluster_bugs::{self, FAULTS};
use reckoner_tests::recorded_seeds::RECORD_COMMAND;
use reckoner_tests::soak;

fn program() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_reckoner-tests"))
}

/// Processes at a time: the machine that this is measured on has two cores.
const PARALLEL: usize = 2;

fn extra(words: &str) -> Vec<String> {
    words.split_whitespace().map(str::to_owned).collect()
}

fn check_good(count: u64, words: &str) {
    let seeds = sample::seeds(count).map(|seed| seed + 1);
    let soaked = soak::run(program(), soak::seeds(seeds, &extra(words)), PARALLEL, None);
    println!("{soaked}");
    assert!(soaked.failures.is_empty(), "{soaked}");
    assert!(soaked.faults > soaked.seeds && soaked.checked > soaked.seeds, "too little happened: {soaked}");
}

/// One crash point of every `step`th kind of disk call that the run makes.
fn check_crash_points(layer: &str, step: usize) {
    let points = soak::crash_points(program(), 1, layer).unwrap_or_else(|words| panic!("{words}"));
    let mut by_step: BTreeMap<String, Vec<soak::Job>> = BTreeMap::new();
    for point in points {
        let step = point.1.last().and_then(|word| word.split_once(':')).expect("a point has a step").0.to_owned();
        by_step.entry(step).or_default().push(point);
    }
    let drawn = by_step.into_values().step_by(step).map(|mut points| points.swap_remove(points.len() * 2 / 3));
    let drawn: Vec<soak::Job> = drawn.collect();
    let steps = drawn.len();
    let soaked = soak::run(program(), drawn, PARALLEL, None);
    println!("{steps} steps: {soaked}");
    assert!(soaked.failures.is_empty(), "{soaked}");
    assert_eq!(soaked.kinds.get("crash-points"), Some(&(steps as u64)), "every point is reached: {soaked}");
}

#[test]
fn whole_nodes_keep_their_promises_under_faults() {
    check_good(20, "--layer nodes");
}

#[test]
fn years_of_bills_are_whole_under_faults() {
    check_good(10, "--layer years");
}

#[test]
fn replication_keeps_its_promises_under_faults() {
    check_good(100, "--layer groups");
}

/// Runs that once broke a promise, and by what.
const FOUND: &[(u64, &str, &str)] = &[
    (
        1,
        "--layer nodes --quiet --crash vote:3",
        "a node that was away while a catalogue was staged denied that there is one",
    ),
    (46, "--layer nodes", "a node that waits for its cluster answered clients that it never heard of usage"),
    (71, "--layer nodes", "a replica was dropped by a confirmation from before the map changed its mind twice"),
    (95, "--layer nodes", "a node that had just joined denied that there are other nodes"),
    (1145, "--layer groups", "a voter with an older disk withheld its vote for entries that only a learner had"),
    (1411, "--layer groups", "a replica that had lost its whole log had no other node to ask"),
];

#[test]
fn what_was_found_stays_mended() {
    for (seed, words, what) in FOUND {
        let (good, told) = soak::seed(program(), *seed, &extra(words));
        assert!(good, "{what}: {told}");
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let runs = [(7, "--layer groups"), (3, "--layer nodes"), (11, "--layer nodes")];
    for (seed, words) in runs.into_iter().take(if sample::step() == 1 { 3 } else { 2 }) {
        let (good, first) = soak::seed(program(), seed, &extra(words));
        let (_, second) = soak::seed(program(), seed, &extra(words));
        assert!(good && first.contains("trace"), "{first}");
        assert_eq!(first, second, "seed {seed} {words}");
    }
}

#[test]
fn a_node_may_end_at_any_call_to_its_disks() {
    check_crash_points("groups", 1);
    check_crash_points("nodes", sample::step());
}

#[test]
fn injected_bugs_are_found() {
    let faults = Vec::from_iter(FAULTS.iter().copied().step_by(sample::step()));
    let reports = cluster_bugs::run(program(), &faults, PARALLEL, None, |report| {
        println!("{report}");
        if let Some(seed) = report.new_seed() {
            // The test harness hides the output of the print macros when a test passes.
            let line = format!("NEW SEED {} {seed}: record it with `{RECORD_COMMAND}`\n", report.fault.name());
            std::io::stderr().write_all(line.as_bytes()).expect("stderr is writable");
        }
    });
    let missed: Vec<String> = reports.iter().filter(|report| report.by.is_none()).map(ToString::to_string).collect();
    assert!(missed.is_empty(), "{}", missed.join("\n"));
}

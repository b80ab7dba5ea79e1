//! The harness as a program: one seed in a process of its own, soaks over many seeds, and a node as a real process.

use std::path::Path;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap::{Parser, Subcommand};
use reckoner_model::customer::{injected_bugs, life};
use reckoner_model::fold;
use reckoner_tests::faults::cluster_bugs::{self, ClusterBug, Layer};
use reckoner_tests::faults::crash::CrashPoint;
use reckoner_tests::processes::serve;
use reckoner_tests::report::Plan;
use reckoner_tests::soak::command;
use reckoner_tests::soak::command::Soak;
use reckoner_tests::{groups, report, simulation, years};
use tracing_subscriber::EnvFilter;

#[derive(Parser)]
#[command(about = "Runs Reckoner under faults, in virtual time, from a seed")]
struct Arguments {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Runs one seed in this process and prints its trace.
    Seed {
        seed: u64,
        #[command(flatten)]
        what: TestArguments,
    },
    /// Folds random bills by engine and reference model, on all cores.
    Folds {
        /// How many.
        #[arg(long, default_value_t = 100_000)]
        cases: u64,
        /// The first seed.
        #[arg(long, default_value_t = 0)]
        from: u64,
    },
    /// Lets random customers live through fourteen months, by engine and reference model.
    Customers {
        /// How many.
        #[arg(long, default_value_t = 100_000)]
        cases: u64,
        /// The first seed.
        #[arg(long, default_value_t = 0)]
        from: u64,
    },
    /// Injects every fault of a wrong engine in turn and tells after how many random cases it was found.
    InjectedBugs {
        /// How many cases to try at most.
        #[arg(long, default_value_t = fold::injected_bugs::CASES_MAX)]
        cases: u64,
        /// The first seed.
        #[arg(long, default_value_t = 0)]
        from: u64,
    },
    /// Puts in every bug that lives between bills in turn and tells after how many customers it was found.
    InjectedYears {
        /// How many customers to try at most.
        #[arg(long, default_value_t = injected_bugs::CUSTOMERS_MAX)]
        customers: u64,
    },
    /// Runs a node until it is killed.
    Serve(serve::Serve),
    /// Injects every fault of a wrong cluster in turn and tells which seed found it, and by which check.
    InjectedCluster {
        /// Only these; all unless told otherwise.
        #[arg(long, value_enum, value_delimiter = ',')]
        faults: Vec<ClusterBug>,
        /// Faults at a time.
        #[arg(long, default_value_t = 2)]
        parallel: usize,
        /// Write the seeds that found the faults to tests/recorded_seeds.txt, so that later runs try them first.
        #[arg(long)]
        record: bool,
    },
    /// Runs for as long as told: injected faults, crash points, then seeds; each run in a process of its own.
    Soak(Soak),
}

#[derive(clap::Args)]
struct TestArguments {
    /// What runs.
    #[arg(long, value_enum, default_value_t = Layer::Nodes)]
    layer: Layer,
    /// Length of the storm in virtual seconds.
    #[arg(long)]
    seconds: Option<u64>,
    /// A bug to put in on purpose.
    #[arg(long, value_enum)]
    bug: Option<ClusterBug>,
    /// No faults but one node that is away for a while: the background of crash points.
    #[arg(long)]
    quiet: bool,
    /// Where to end a node, such as append-flushed:17.
    #[arg(long)]
    crash: Option<CrashPoint>,
    /// Tell how often each step was taken that a crash point can name.
    #[arg(long)]
    steps: bool,
}

/// Length of the storm unless told otherwise.
const STORM_SECONDS: u64 = 8;

/// The same without faults: long enough for a close and a snapshot that is sent.
const QUIET_SECONDS: u64 = 4;

/// The same for years: about two months in three seconds.
const YEARS_SECONDS: u64 = 45;

fn main() -> ExitCode {
    tracing_subscriber::fmt()
        .with_env_filter(EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new("off")))
        .with_writer(std::io::stderr)
        .with_ansi(false)
        .without_time()
        .init();

    match Arguments::parse().verb {
        Verb::Serve(serve) => {
            let served = tokio::runtime::Runtime::new().map_err(anyhow::Error::from);
            let Err(error) = served.and_then(|runtime| runtime.block_on(serve::run(serve))) else {
                return ExitCode::SUCCESS;
            };
            eprintln!("{error:#}");
            ExitCode::FAILURE
        }

        // These verbs compare the engine's bills with the reference model.
        Verb::Folds { cases, from } => {
            report::remember_panics();
            println!("seeds {from} to {}", (from + cases).saturating_sub(1));
            let soaked = fold::soak::run(from..from + cases);
            println!("{soaked}");
            if soaked.failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Verb::Customers { cases, from } => {
            let differs = |seed: &u64| std::panic::catch_unwind(|| life::live(*seed, None)).is_err();
            let failed =
                (from..from + cases).filter(differs).inspect(|seed| println!("customer {seed} differs")).count();
            println!("{cases} customers from seed {from} on, {failed} differ");
            if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }

        // These verbs show that the comparisons catch injected bugs.
        Verb::InjectedBugs { cases, from } => {
            let caught = fold::injected_bugs::run(from, cases, 1);
            println!("{:<45} | caught after", "fault");
            caught.iter().for_each(|caught| println!("{caught}"));
            let all = caught.iter().all(|caught| caught.after.is_some());
            if all { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Verb::InjectedYears { customers } => {
            report::remember_panics();
            let caught = injected_bugs::run(customers, 1);
            println!("{:<55} | caught after", "bug");
            caught.iter().for_each(|caught| println!("{caught}"));
            let all = caught.iter().all(|caught| caught.after.is_some());
            if all { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }

        // A single seed runs its simulation in this process.
        Verb::Seed { seed, what } => {
            report::remember_panics();
            let seconds = what.seconds.unwrap_or(match what.layer {
                Layer::Years => YEARS_SECONDS,
                _ if what.quiet => QUIET_SECONDS,
                _ => STORM_SECONDS,
            });
            let length = Duration::from_secs(seconds);
            let plan = Plan { seed, length, bug: what.bug, crash: what.crash, quiet: what.quiet };
            let outcome = match what.layer {
                Layer::Groups => groups::run(&plan),
                Layer::Nodes => simulation::run(&plan),
                Layer::Years => years::run(&plan),
            };
            match outcome {
                Ok(report) => {
                    println!("{report}");
                    if what.steps {
                        report.steps.iter().for_each(|(step, count)| println!("step {step} {count}"));
                    }
                    ExitCode::SUCCESS
                }
                Err(failure) => {
                    println!("{failure}");
                    ExitCode::from(failure.cause.exit_code())
                }
            }
        }

        // These verbs run many seeds in child processes.
        Verb::InjectedCluster { faults, parallel, record } => with_program(|program| {
            let wanted = |fault: &&cluster_bugs::Fault| faults.is_empty() || faults.contains(&fault.bug);
            let wanted: Vec<cluster_bugs::Fault> = cluster_bugs::FAULTS.iter().filter(wanted).copied().collect();
            println!("{}", cluster_bugs::header());
            let is_unsaved = AtomicBool::new(false);
            let caught = cluster_bugs::run(program, &wanted, parallel, None, |caught| {
                println!("{caught}");
                // Each seed is saved at once, so an interrupted search keeps its results.
                if record && let Err(error) = caught.record() {
                    eprintln!("{error:#}");
                    is_unsaved.store(true, Ordering::Relaxed);
                }
            });
            Ok(caught.iter().all(|caught| caught.by.is_some()) && !is_unsaved.into_inner())
        }),
        Verb::Soak(soak) => with_program(|program| command::run(program, &soak)),
    }
}

/// Runs what needs this program again, in processes of their own.
fn with_program(run: impl FnOnce(&Path) -> anyhow::Result<bool>) -> ExitCode {
    let done = std::env::current_exe().map_err(anyhow::Error::from).and_then(|program| run(&program));
    match done {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

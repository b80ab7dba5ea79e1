//! What a simulated run leaves behind: its trace, what was checked, and how a failure is told. Shared by the layers.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::OnceLock;
use std::time::{Duration, SystemTime};

use crate::failure_cause::{Cause, Panic};
use crate::faults::cluster_bugs::ClusterBug;
use crate::faults::crash::CrashPoint;
use crate::faults::mix::InjectedFaults;
use crate::virtual_time;

/// Virtual time begins here: 2024-09-15T00:00:00Z, in the middle of a cycle.
pub const EPOCH_SECONDS: u64 = 1_726_358_400;

/// What is to be run.
#[derive(Debug, Clone, Copy)]
pub struct Plan {
    /// Names the run.
    pub seed: u64,
    /// Of the storm, virtual.
    pub length: Duration,
    /// A bug to put in.
    pub bug: Option<ClusterBug>,
    /// Where to end a node.
    pub crash: Option<CrashPoint>,
    /// Without faults, the same for every crash point.
    pub quiet: bool,
}

/// What is gathered while a run goes on.
#[derive(Default)]
pub struct Run {
    trace: DefaultHasher,
    /// Acknowledged records and reads that were checked.
    pub checked: u64,
    /// The first failure, which ends the run.
    pub failure: Option<Cause>,
}

impl Run {
    /// A client heard something: part of the trace, with its time.
    pub fn heard(&mut self, at: Duration, what: &str) {
        tracing::debug!(?at, "{what}");
        (at, what).hash(&mut self.trace);
    }

    /// A promise was broken.
    pub fn violated(&mut self, what: String) {
        self.fail(Cause::Invariant(what));
    }

    /// Ends the run after the current step, unless an earlier failure does.
    pub fn fail(&mut self, cause: Cause) {
        tracing::error!("{cause}");
        self.failure.get_or_insert(cause);
    }

    /// The hash of everything heard, in order.
    pub fn trace(&self) -> u64 {
        self.trace.finish()
    }
}

/// A run that kept every promise.
#[derive(Debug, Clone)]
pub struct Report {
    /// Names the run.
    pub seed: u64,
    /// Equal for equal seeds in fresh processes.
    pub trace: u64,
    /// Virtual time.
    pub simulated: Duration,
    /// What was done to the cluster.
    pub injected: InjectedFaults,
    /// Acknowledged records and reads that were checked.
    pub checked: u64,
    /// How often each step of [`crate::faults::crash::STEPS`] was taken.
    pub steps: BTreeMap<&'static str, u64>,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "seed {} trace {:016x} simulated {:.1} s faults {} checked {}",
            self.seed,
            self.trace,
            self.simulated.as_secs_f64(),
            self.injected.total(),
            self.checked
        )?;
        for (kind, count) in self.injected.kinds().into_iter().filter(|(_, count)| *count > 0) {
            write!(f, " {kind} {count}")?;
        }
        Ok(())
    }
}

/// A run that broke one.
#[derive(Debug, Clone)]
pub struct Failure {
    /// Names the run.
    pub seed: u64,
    /// Why it failed.
    pub cause: Cause,
    /// What was done to the cluster, with the virtual time.
    pub story: Vec<(Duration, String)>,
}

impl Failure {
    /// A failed run. The first panic of the process overrides `cause`: nodes catch some panics, and a check that fails
    /// afterwards may only have noticed that crash.
    pub fn new(seed: u64, cause: Cause, story: Vec<(Duration, String)>) -> Self {
        Self { seed, cause: FIRST_PANIC.get().map_or(cause, Panic::cause), story }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, what) in &self.story {
            writeln!(f, "{:10.3} {what}", at.as_secs_f64())?;
        }
        write!(f, "seed {} FAILED: {}", self.seed, self.cause)
    }
}

/// A simulation's settings.
pub fn builder(seed: u64, tick: Duration, latency_max: Duration) -> turmoil::Builder {
    let mut builder = turmoil::Builder::new();
    builder
        .rng_seed(seed)
        .epoch(SystemTime::UNIX_EPOCH + Duration::from_secs(EPOCH_SECONDS))
        .tick_duration(tick)
        .simulation_duration(Duration::from_secs(100_000))
        .tcp_capacity(1 << 16)
        .enable_random_order()
        .min_message_latency(Duration::from_micros(100))
        .max_message_latency(latency_max);
    builder
}

/// One step; whether all clients are done. A panic inside a node is a failure of the run.
pub fn step(sim: &mut turmoil::Sim<'_>) -> Result<bool, Cause> {
    virtual_time::set(Some(sim.elapsed()));
    let stepped = catch_unwind(AssertUnwindSafe(|| sim.step()));
    virtual_time::set(None);
    match stepped {
        Ok(Ok(done)) => Ok(done),
        Ok(Err(error)) => Err(Cause::Crash(format!("a host ended: {error}"))),
        // The runtime's own panic says only that a task panicked. `Failure::new` looks up the original one.
        Err(_) => Err(Cause::Crash("a node panicked".to_owned())),
    }
}

/// The first panic of this process.
static FIRST_PANIC: OnceLock<Panic> = OnceLock::new();

/// The standard library's messages for a panic that aborts the process.
const ABORTING_PANICS: [&str; 2] = ["panic in a destructor during cleanup", "panic in a function that cannot unwind"];

/// Keeps the first panic for the report and prints it, in case the process cannot report. Later panics are silent. If
/// one of them would abort the process, it exits with the cause of the first instead.
pub fn remember_panics() {
    std::panic::set_hook(Box::new(|panic| {
        let first = FIRST_PANIC.get_or_init(|| {
            eprintln!("first of all {}", panic.to_string().replace('\n', " "));
            let (file, line, column) = panic.location().map_or(("", 0, 0), |at| (at.file(), at.line(), at.column()));
            let message = panic.payload_as_str().unwrap_or_default().replace('\n', " ");
            Panic { file: file.to_owned(), line, column, message }
        });
        if panic.payload_as_str().is_some_and(|message| ABORTING_PANICS.contains(&message)) {
            let cause = first.cause();
            println!("the run FAILED: {cause}");
            std::process::exit(cause.exit_code().into());
        }
    }));
}

#[cfg(test)]
#[cfg(all(target_os = "linux", target_pointer_width = "64"))]
mod tests {
    use super::*;

    #[test]
    fn the_standard_clock_follows_a_simulation() {
        let mut sim = builder(1, Duration::from_millis(2), Duration::from_millis(1)).build();
        sim.client("sleeper", async {
            let begin = std::time::Instant::now();
            tokio::time::sleep(Duration::from_secs(3)).await;
            assert_eq!(begin.elapsed().as_secs(), 3);
            Ok(())
        });
        while !step(&mut sim).unwrap() {}
    }
}

//! Whole nodes under faults, from a seed: producers push through the client library, a cycle ends and is closed in the
//! middle of it, nodes crash and links break, nodes come and go; then everything is healed and compared with what
//! clients were told.
//!
//! What goes wrong is in [`crate::faults`], who takes part in [`crate::participants::producers`],
//! [`crate::participants::members`] and [`crate::participants::layouts`], what is checked in [`crate::final_checks`],
//! what a node is made of in [`crate::cluster`].

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::usage::ids::ID_BYTES;
use reckoner_raft::types::GroupId;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use serde_json::json;

use crate::business;
use crate::cluster::{Machine, Settings};
use crate::failure_cause::Cause;
use crate::faults::archive_store::ArchiveStore;
use crate::faults::cluster_bugs::ClusterBug;
use crate::faults::crash::Steps;
use crate::faults::mix::{InjectedFaults, Mix};
use crate::faults::{Storm, Victim, Wire};
use crate::final_checks::verify;
use crate::oracle::Oracle;
use crate::participants::account_transfers::{self, TransferProgress};
use crate::participants::members::{self, Operator};
use crate::participants::producers::Producer;
use crate::participants::row_caller::RowCaller;
use crate::participants::{
    imported_customers, invoice_numbers, layouts, marketplace, outside_caller, token_holder, usage_archive,
};
use crate::report::{self, Failure, Plan, Report, Run};
use crate::world::{CYCLE, CYCLE_END, ROOTS, SharedWorld, World, hierarchy, is_automatic, root};

/// A step of the simulation.
pub(crate) const TICK: Duration = Duration::from_millis(2);

/// After the storm everything must be answered and equal within this. A connection that lost a packet is only given up
/// after its keep-alive, which takes twenty seconds; a replica that was sent a snapshot has five minutes to take it in,
/// and the answer may be what was lost.
pub(crate) const HEALING_MAX: Duration = Duration::from_secs(400);

/// Sequenced producers, and producers by id.
const SEQUENCED: u64 = 2;
const BY_ID: u64 = 1;

/// Nodes that found the cluster.
const FOUNDERS: u64 = 3;

/// How far a clock is ahead that is wrong.
const DAY: Duration = Duration::from_secs(86_400);

/// A clock that is wrong for a while.
struct WrongClock {
    /// How far it is ahead, nanoseconds.
    clock: Arc<AtomicI64>,
    /// How much further then.
    by: i64,
    from: Duration,
    until: Duration,
    is_wrong: bool,
}

impl WrongClock {
    /// Sets it as it should be now; whether it became wrong with that.
    fn turn(&mut self, now: Duration, stormy: bool) -> bool {
        let wrong = stormy && (self.from..self.until).contains(&now);
        if wrong != self.is_wrong {
            self.is_wrong = wrong;
            self.clock.fetch_add(if wrong { self.by } else { -self.by }, Ordering::Relaxed);
            tracing::info!(by = self.by, wrong, ?now, "a clock is set");
            return wrong;
        }
        false
    }
}

/// The documents of every run.
fn documents(world: &World) -> Vec<proto::Document> {
    let document = |kind: &str, json: serde_json::Value| proto::Document {
        kind: kind.to_owned(),
        json: json.to_string().into(),
        ..Default::default()
    };
    let mut issuer = json!({ "name": "Simulated", "payment_days": 0 });
    if let Some(numbering) = invoice_numbers::settings(world) {
        issuer["numbering"] = numbering;
    }
    let mut documents = vec![document(
        "Catalogue",
        json!({
            "kind": "Catalogue", "name": "simulated", "currency": "USD", "effective": CYCLE,
            "issuer": issuer,
            "terms": [{ "name": "standard", "first_use": "1d", "steps": [{ "id": "reminded", "after": "1d" }] }],
            "meters": [
                { "id": "requests", "service": "gateway", "usage_type": "requests", "scale": 0 },
                { "id": "transfer", "service": "gateway", "usage_type": "transfer", "scale": 3, "bucket": "day" },
            ],
            "skus": [
                { "id": "requests", "match": { "usage_type": "requests" }, "unit": "requests", "rate": "0.010" },
                { "id": "transfer", "match": { "usage_type": "transfer" }, "unit": "GB", "rate": "0.050" },
            ],
        }),
    )];
    documents.extend((1..=ROOTS).map(|number| {
        let transferred = (number == 1).then(|| json!({ "id": account_transfers::account() }));
        document("Hierarchy", hierarchy(number, transferred))
    }));
    documents
}

/// Applies the documents, however often it takes.
pub(crate) async fn set_up(world: World) -> turmoil::Result {
    let client = world.client(1);
    let fail = |message: String| world.shared.lock().run.fail(Cause::SetUp(message));
    loop {
        let done = async {
            client.apply("documents", documents(&world)).await?;
            client.job("documents", Duration::from_secs(1)).await
        };
        match done.await {
            Ok(job) if job.state == "done" => break,
            Ok(job) if job.state == "refused" => {
                fail(format!("the documents are refused: {:?}", job.steps));
                return Ok(());
            }
            Ok(_) => (),
            Err(error) if error.retryable() => world.heard(&format!("not applied yet: {error}")),
            Err(error) => {
                fail(format!("the documents cannot be applied: {error}"));
                return Ok(());
            }
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    world.heard("applied");
    if world.settings.archive.is_some() {
        usage_archive::set_up(&world, &client).await;
    }
    world.shared.lock().open = true;
    Ok(())
}

/// Closes the cycle of the hierarchies that do not close by themselves, and sees to it that all are closed in the end.
async fn close(world: World) -> turmoil::Result {
    world.opened().await;
    let client = world.client(2);
    let mut random = world.random(2);
    let cycle: CycleId = CYCLE.parse().expect("a cycle");
    let mut open: Vec<u64> = (1..=ROOTS).filter(|number| !is_automatic(*number)).collect();
    while !open.is_empty() {
        tokio::time::sleep(Duration::from_millis(random.random_range(50..500))).await;
        let at = random.random_range(0..open.len());
        let name = root(open[at]);
        let closed = client.close(&AccountId::new(&name).expect("a name"), cycle).await;
        world.heard(&format!(
            "close of {name}: {:?}",
            closed.as_ref().map(|reply| &reply.state).map_err(|e| e.to_string())
        ));
        match closed {
            Ok(reply) if reply.state == "issued" => {
                let mut shared = world.shared.lock();
                for bill in reply.bills {
                    let seen = shared.oracle.bill(&bill.customer, &bill.cycle, &bill.payer, &bill.body_hash);
                    if let Err(words) = seen {
                        shared.run.violated(words);
                    }
                }
                open.swap_remove(at);
            }
            Ok(_) => (),
            Err(error) => {
                let running = matches!(&error, Error::Refused { code, .. } if code == "CYCLE_RUNNING");
                if !running && !error.retryable() {
                    world.violated(format!("close of {name}: {error}"));
                    return Ok(());
                }
            }
        }
    }
    Ok(())
}

/// Runs one seed.
///
/// # Errors
/// What was violated, with the story.
pub fn run(plan: &Plan) -> Result<Report, Failure> {
    let Plan { seed, length, bug, .. } = *plan;

    // The seed decides the faults, the time until the cycle's end and the frequency of snapshots.
    let mut random = SmallRng::seed_from_u64(seed ^ 0x5EED);
    let mut mix = Mix::draw(&mut random);
    if let Some(bug) = bug {
        mix = mix.harsh(bug);
    }
    if plan.quiet {
        mix = Mix::none();
    }
    let wire = Wire::new(mix.clone(), random.random(), bug);
    let end: Timestamp = CYCLE_END.parse().expect("an instant");
    let snapshots_often = bug.is_some() || plan.quiet;
    let steps = Steps::new(plan.crash);
    // A clock that is a day ahead has to cut before the end, so that stays out of reach.
    let before_end = if bug == Some(ClusterBug::ClockAhead) { 2.0 } else { random.random_range(0.2..0.7) };
    // In two of three runs, memory holds only 4 to 32 record ids, and the others move to disk.
    let is_of_id_runs = matches!(bug, Some(ClusterBug::IdRunsNotListed | ClusterBug::IdRunsNotFlushed));
    let seals_ids = is_of_id_runs || bug.is_none() && seed % 3 != 0;
    // Three of five runs keep their records, and so do the runs with crash points.
    let has_archive = bug.map_or(plan.quiet || seed % 5 >= 2, |bug| bug == ClusterBug::ArchiveErrorsIgnored);
    let settings = Settings {
        seed,
        founders: FOUNDERS,
        shards: 2,
        base: Timestamp(end.0 - (length.as_nanos() as f64 * before_end) as i64),
        snapshot_bytes: random.random_range(2_000..if snapshots_often { 6_000 } else { 60_000 }),
        ids_bytes_max: seals_ids.then_some((4 << (seed % 4)) * ID_BYTES),
        archive: has_archive.then(|| ArchiveStore::new(seed, if plan.quiet { Duration::ZERO } else { length })),
        wire: wire.clone(),
        steps: steps.clone(),
        bug,
    };

    // Injected bugs and crash points are looked for in clusters that stay as they are.
    let changes = if mix.operate && bug.is_none() { members::draw(&mut random) } else { Vec::new() };
    // Nodes that come and go, or slots; now and then both at once.
    let is_still = changes.is_empty() || random.random_bool(0.4);
    let is_still = is_still && bug.is_none() && !plan.quiet;
    let layout_changes = match is_still && random.random_bool(0.6) {
        true => layouts::draw(&mut random),
        // Crash points lie inside a slot move too.
        false if plan.quiet => layouts::one_move(),
        false => Vec::new(),
    };

    // Every node gets a machine with a skewed clock, including those that join later.
    let joiners = changes.iter().filter(|change| matches!(change, members::Change::Join(_))).count() as u64;
    let machines: Vec<Machine> = (1..=FOUNDERS + joiners)
        .map(|number| {
            let mut ahead = random.random_range(Duration::ZERO..Duration::from_millis(1_500));
            let mut behind = random.random_bool(0.5);
            if bug == Some(ClusterBug::ClockAhead) && number == 1 {
                (ahead, behind) = (DAY, false);
            }
            Machine::new(number, ahead, behind, settings.clone())
        })
        .collect();
    let shared = SharedWorld {
        run: Run::default(),
        oracle: Oracle::default(),
        bad: BTreeSet::new(),
        open: false,
        replicas: FOUNDERS,
        layouts: !layout_changes.is_empty(),
        renewals: 0,
        id_runs: 0,
    };
    let world = World { seed, settings, machines, length, shared: Arc::new(Mutex::new(shared)) };

    // Nodes and administrative clients each run on a simulated host.
    let mut sim = report::builder(seed, TICK, mix.latency_max).build();
    for machine in &world.machines {
        let machine = machine.clone();
        sim.host(machine.victim.name.clone(), move || machine.clone().run());
    }
    sim.client("setup", set_up(world.clone()));
    sim.client("closer", close(world.clone()));
    let changes_nodes = !changes.is_empty();
    if changes_nodes {
        sim.client("operator", Operator::new(world.clone(), changes).work());
    }
    if !layout_changes.is_empty() {
        sim.client("planner", layouts::work(world.clone(), layout_changes));
    }

    // Crash points lie inside account moves too.
    let has_transfers = bug.is_none() && (plan.quiet || seed % 2 == 0);
    let is_of_files = matches!(bug, Some(ClusterBug::ArrivalsNotKept | ClusterBug::JoinersNotKept));
    if has_transfers || is_of_files || bug == Some(ClusterBug::TransfersNotKept) {
        // Every second of these accounts changes hands by files alone.
        let by_files = is_of_files || bug.is_none() && !plan.quiet && seed % 4 == 0;
        let going = TransferProgress::new(by_files);
        if by_files {
            sim.client("transfers", account_transfers::by_files(world.clone(), going.clone()));
        } else {
            sim.client("transfers", account_transfers::work(world.clone(), going.clone(), plan.quiet));
        }
        let transferred = Producer::of_transfer(world.clone(), SEQUENCED + BY_ID + 1, going);
        sim.client(transferred.name.clone(), transferred.work());
    }

    // A clock that goes wrong, by hours or days, for a part of the storm: never those of a majority. In half of these
    // runs another goes as wrong in the moment in which the first is set right.
    let mut wrong_clocks = Vec::new();
    if bug.is_none() && !plan.quiet && random.random_bool(0.5) {
        let machine = random.random_range(0..FOUNDERS as usize);
        let seconds: i64 = random.random_range(3_600..3 * 86_400);
        let by = seconds * 1_000_000_000 * if random.random_bool(0.6) { 1 } else { -1 };
        let from = length.mul_f64(random.random_range(0.0..0.7));
        let until = from + length.mul_f64(random.random_range(0.1..0.6));
        let wrong = |machine: usize, from: Duration, until: Duration| WrongClock {
            clock: world.machines[machine].ahead.clone(),
            by,
            from,
            until,
            is_wrong: false,
        };
        wrong_clocks.push(wrong(machine, from, until));
        if random.random_bool(0.5) {
            wrong_clocks.push(wrong((machine + 1) % FOUNDERS as usize, until, until + length.mul_f64(0.3)));
        }
    }
    let mut clocks = 0;

    // Producers supply the load, and network partitions hit them too.
    let mut bystanders = Vec::new();
    for number in 1..=SEQUENCED + BY_ID {
        let producer = Producer::new(world.clone(), number, number > SEQUENCED);
        bystanders.push(producer.name.clone());
        sim.client(producer.name.clone(), producer.work());
    }
    let by_id = (bug.is_none() || is_of_id_runs).then(|| RowCaller::by_id(world.clone(), SEQUENCED + BY_ID + 3));
    for caller in [RowCaller::new(world.clone(), SEQUENCED + BY_ID + 2)].into_iter().chain(by_id) {
        bystanders.push(caller.name.clone());
        sim.client(caller.name.clone(), caller.work());
    }
    bystanders.push(token_holder::NAME.to_owned());
    sim.client(token_holder::NAME, token_holder::work(world.clone()));
    if bug.is_none() {
        bystanders.push(imported_customers::NAME.to_owned());
        sim.client(imported_customers::NAME, imported_customers::work(world.clone()));
    }
    if bug.is_none() && !plan.quiet {
        bystanders.push(marketplace::NAME.to_owned());
        sim.client(marketplace::NAME, marketplace::work(world.clone()));
    }
    if bug.is_none_or(|bug| bug.in_node().is_some()) && !plan.quiet {
        bystanders.push(business::actor::NAME.to_owned());
        sim.client(business::actor::NAME, business::actor::work(world.clone()));
        bystanders.push(business::prepaid::NAME.to_owned());
        sim.client(business::prepaid::NAME, business::prepaid::work(world.clone()));
    }
    if has_archive {
        sim.client(usage_archive::NAME, usage_archive::work(world.clone()));
    }
    bystanders.push(outside_caller::NAME.to_owned());
    sim.client(outside_caller::NAME, outside_caller::work(world.clone()));

    let victims: Vec<Victim> = world.machines.iter().map(|machine| machine.victim.clone()).collect();
    let groups = (0..=world.settings.shards).map(GroupId).collect();
    // In some runs the cluster is founded in fair weather, in others it is not.
    let fair_start = random.random_bool(0.6);
    // A node that is lost for good beside one that lost a part would be one too many.
    (mix.copies, mix.log_rot) = (mix.copies && !changes_nodes, mix.rot && !changes_nodes);
    let mut storm = Storm::new(mix, random.random(), victims, groups, wire);
    storm.cut_also(bystanders);
    // Under crash points one node is away for a while, so that the others have to send it a snapshot.
    let mut away = plan.quiet.then_some(length / 4);
    let mut calm_since = None;
    let mut judging = false;

    // Faults strike for `length`; then the cluster must heal in time and pass the final checks.
    let outcome = loop {
        match calm_since {
            None if sim.elapsed() >= length => {
                storm.calm(&mut sim);
                calm_since = Some(sim.elapsed());
            }
            None if fair_start && !world.shared.lock().open => (),
            None => storm.step(&mut sim, TICK),
            Some(_) => storm.after(&mut sim),
        }
        for clock in &mut wrong_clocks {
            clocks += u64::from(clock.turn(sim.elapsed(), calm_since.is_none()));
        }
        if away.is_some_and(|at| sim.elapsed() >= at) {
            away = None;
            storm.take_down(&mut sim, FOUNDERS as usize - 1, length / 2);
        }

        // The first violation ends the run.
        let done = match report::step(&mut sim) {
            Ok(done) => done,
            Err(cause) => break Err(cause),
        };
        for machine in &world.machines {
            world.check(machine.equal());
        }
        world.check_machine_versions();
        if let Some(cause) = world.shared.lock().run.failure.take() {
            break Err(cause);
        }

        if done && calm_since.is_some() && !storm.any_down() {
            if judging {
                break Ok(());
            }
            judging = true;
            sim.client("checks", verify(world.clone()));
        }
        if calm_since.is_some_and(|since| sim.elapsed() > since + HEALING_MAX) {
            let missing = world.shared.lock().oracle.unanswered();
            for context in world.machines.iter().filter_map(Machine::context) {
                let (node, status) = (context.node, context.meta.group().status());
                tracing::info!(node, ?status, map = ?context.meta.state(), "what a node knows of the cluster");
            }
            let message = format!("not healed {HEALING_MAX:?} after the storm; {missing} records without a verdict");
            break Err(Cause::Invariant(message));
        }
    };

    let simulated = sim.elapsed();
    // After a panic inside a node its runtime cannot be dropped in order.
    std::mem::forget(sim);
    let shared = world.shared.lock();
    let (crash_points, renewals) = (steps.reached().into(), shared.renewals);
    let injected = InjectedFaults { crash_points, clocks, renewals, id_runs: shared.id_runs, ..storm.injected() };
    tracing::info!(refused = ?shared.oracle.refused(), "refused");
    let (trace, checked) = (shared.run.trace(), shared.run.checked);
    let report = Report { seed, trace, simulated, injected, checked, steps: steps.counts() };
    outcome.map(|()| report).map_err(|cause| Failure::new(seed, cause, storm.story.clone()))
}

//! Years of months in fast motion, under faults: as soon as the usage of a month has its verdicts, all clocks go on to
//! the next one, and cycles close by themselves. Some usage comes long after its month has left memory. In the end the
//! bills of every month charge what was used in it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use reckoner_core::base::id::ProducerId;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_raft::types::GroupId;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;

use crate::cluster::{Machine, Settings};
use crate::failure_cause::Cause;
use crate::faults::crash::Steps;
use crate::faults::mix::Mix;
use crate::faults::{Storm, Victim, Wire};
use crate::final_checks::{millionths, verify_replicas};
use crate::oracle::Oracle;
use crate::participants::invoice_numbers;
use crate::report::{self, Failure, Plan, Report, Run};
use crate::simulation::{HEALING_MAX, TICK, set_up};
use crate::world::{CYCLE, ROOTS, SharedWorld, World, is_automatic, root};

const NODES: u64 = 3;

/// The first day on all clocks.
const BEGIN: &str = "2024-09-15T00:00:00Z";

/// Nodes hear every second what the clocks of others say.
const MONTH: Duration = Duration::from_millis(1_500);

/// Price of a request in millionths of a dollar.
const RATE: i128 = 10_000;

/// After the storm the last months are still being closed.
const CLOSING_LOOKS: u32 = 100;

/// Requests by root and month.
type RequestCounts = Arc<Mutex<BTreeMap<(String, CycleId), i128>>>;

/// Pushes some usage, lets a month pass, and so on.
async fn live(world: World, used: RequestCounts) -> turmoil::Result {
    world.opened().await;
    let (client, mut random) = (world.client(20), world.random(20));
    let mut cycle: CycleId = CYCLE.parse().expect("a cycle");
    let (first, mut sequence) = (cycle, 0);
    loop {
        // Late usage is billed with the next close, so the last month has none.
        let is_last = !world.stormy();
        let mut rows = Vec::new();
        for root in (1..=ROOTS).filter(|number| is_automatic(*number)).map(root) {
            // Some months have no usage.
            for _ in 0..random.random_range(0..3) {
                let quantity = random.random_range(1..1_000);
                let is_late = !is_last && random.random_ratio(1, 8);
                let earlier = CycleId::from_ordinal(random.random_range(first.ordinal()..=cycle.ordinal()));
                let cycle = earlier.filter(|_| is_late).unwrap_or(cycle);
                sequence += 1;
                rows.push(proto::UsageRow {
                    sequence,
                    account: root.clone(),
                    service: "gateway".to_owned(),
                    usage_type: "requests".to_owned(),
                    quantity: quantity.to_string(),
                    start_ns: cycle.start().0,
                    ..Default::default()
                });
                *used.lock().entry((root.clone(), cycle)).or_default() += quantity;
            }
        }
        push(&world, &client, rows, cycle).await;

        let length = cycle.end().0 - cycle.start().0;
        for machine in &world.machines {
            machine.ahead.fetch_add(length, Ordering::Relaxed);
        }
        cycle = cycle.next();
        world.heard(&format!("it is {cycle}"));
        tokio::time::sleep(MONTH).await;
        if is_last {
            return Ok(());
        }
    }
}

/// Sends rows until each is counted. Those of the `running` month cannot be late: clocks stand still in its middle.
async fn push(world: &World, client: &Client, mut rows: Vec<proto::UsageRow>, running: CycleId) {
    let producer = ProducerId::new("meter").expect("a name");
    while !rows.is_empty() {
        let pushed = async {
            let epoch = Some(client.open_producer(&producer, None, None).await?.epoch);
            let request = proto::PushRowsRequest { producer: producer.to_string(), epoch, rows: rows.clone() };
            client.push_rows(request).await
        };
        let reply = match pushed.await {
            Ok(reply) => reply,
            Err(error) => {
                world.heard(&format!("not pushed yet: {error}"));
                tokio::time::sleep(Duration::from_millis(50)).await;
                continue;
            }
        };
        let mut counted = BTreeSet::new();
        for range in reply.verdicts {
            match range.kind() {
                proto::VerdictKind::Accepted | proto::VerdictKind::Duplicate => {
                    counted.extend(range.first..range.first + range.count);
                }
                proto::VerdictKind::Late if rows[range.first as usize].start_ns < running.start().0 => {
                    counted.extend(range.first..range.first + range.count);
                }
                proto::VerdictKind::Retry | proto::VerdictKind::Unspecified => (),
                kind => world.violated(format!("usage is {kind:?}: {:?}", range.refusal)),
            }
        }
        world.shared.lock().run.checked += counted.len() as u64;
        rows = (0..).zip(rows).filter(|(at, _)| !counted.contains(at)).map(|(_, row)| row).collect();
    }
}

/// After the end: every month of every hierarchy has its bill, on all nodes.
async fn verify(world: World, used: RequestCounts) -> turmoil::Result {
    let client = world.client(21);
    let used = used.lock().clone();
    for ((root, cycle), requests) in &used {
        let request =
            proto::ShowBillsRequest { customer: root.clone(), cycle: cycle.to_string(), ..Default::default() };
        let mut total = None;
        for _ in 0..CLOSING_LOOKS {
            let asked = world.insist("bills", || async {
                match client.bills(request.clone()).await {
                    Err(Error::Refused { code, .. }) if code == "NOT_FOUND" => Ok(Default::default()),
                    other => other,
                }
            });
            let Some(reply) = asked.await else { return Ok(()) };
            total = reply.bills.iter().map(|bill| millionths(&bill.detail.as_ref()?.total)).sum();
            if total == Some(requests * RATE) {
                break;
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        if total != Some(requests * RATE) {
            let expected = requests * RATE;
            world.violated(format!("{root} owes {expected} millionths for {cycle}, its bill says {total:?}"));
        }
        world.heard(&format!("{root} {cycle} {total:?}"));
    }
    invoice_numbers::verify(&world, &client).await;
    verify_replicas(&world).await;

    // A replica serves before it has every old bill.
    for machine in &world.machines {
        let is_complete = async || {
            let shards = machine.context().map(|context| context.shards.all()).unwrap_or_default();
            !shards.is_empty() && shards.iter().all(|shard| shard.completeness().missing() == Some(0))
        };
        if !world.comes_to(is_complete).await {
            world.violated(format!("{} does not get the bills of all months", machine.victim.name));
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
    let mut random = SmallRng::seed_from_u64(seed ^ 0xCA1E);
    let mut mix = Mix::draw(&mut random);
    if let Some(bug) = bug {
        mix = mix.harsh(bug);
    }
    let wire = Wire::new(mix.clone(), random.random(), bug);
    let settings = Settings {
        seed,
        founders: NODES,
        shards: 2,
        base: BEGIN.parse::<Timestamp>().expect("an instant"),
        snapshot_bytes: random.random_range(2_000..if bug.is_some() { 6_000 } else { 60_000 }),
        ids_bytes_max: None,
        archive: None,
        wire: wire.clone(),
        steps: Steps::new(None),
        bug,
    };
    let ahead = |random: &mut SmallRng| random.random_range(Duration::ZERO..Duration::from_millis(1_500));
    let machines: Vec<Machine> =
        (1..=NODES).map(|number| Machine::new(number, ahead(&mut random), number == 2, settings.clone())).collect();
    let shared = SharedWorld {
        run: Run::default(),
        oracle: Oracle::default(),
        bad: BTreeSet::new(),
        open: false,
        replicas: NODES,
        layouts: false,
        renewals: 0,
        id_runs: 0,
    };
    let world = World { seed, settings, machines, length, shared: Arc::new(Mutex::new(shared)) };

    let mut sim = report::builder(seed, TICK, mix.latency_max).build();
    for machine in &world.machines {
        let machine = machine.clone();
        sim.host(machine.victim.name.clone(), move || machine.clone().run());
    }
    let used = RequestCounts::default();
    sim.client("setup", set_up(world.clone()));
    sim.client("meter", live(world.clone(), used.clone()));
    let victims: Vec<Victim> = world.machines.iter().map(|machine| machine.victim.clone()).collect();
    let groups = (0..=world.settings.shards).map(GroupId).collect();
    let mut storm = Storm::new(Mix { log_rot: mix.rot, ..mix }, random.random(), victims, groups, wire);

    let (mut calm_since, mut is_judged) = (None, false);
    let outcome = loop {
        match calm_since {
            None if sim.elapsed() >= length => {
                storm.calm(&mut sim);
                calm_since = Some(sim.elapsed());
            }
            None => storm.step(&mut sim, TICK),
            Some(_) => storm.after(&mut sim),
        }
        let done = match report::step(&mut sim) {
            Ok(done) => done,
            Err(cause) => break Err(cause),
        };
        for machine in &world.machines {
            world.check(machine.equal());
        }
        if let Some(cause) = world.shared.lock().run.failure.take() {
            break Err(cause);
        }
        if done && calm_since.is_some() && !storm.any_down() {
            if is_judged {
                break Ok(());
            }
            is_judged = true;
            sim.client("checks", verify(world.clone(), used.clone()));
        }
        if calm_since.is_some_and(|since| sim.elapsed() > since + HEALING_MAX) {
            break Err(Cause::Invariant(format!("not healed {HEALING_MAX:?} after the storm")));
        }
    };
    let simulated = sim.elapsed();
    // After a panic inside a node its runtime cannot be dropped in order.
    std::mem::forget(sim);
    let shared = world.shared.lock();
    let (trace, checked) = (shared.run.trace(), shared.run.checked);
    let report = Report { seed, trace, simulated, injected: storm.injected(), checked, steps: BTreeMap::new() };
    outcome.map(|()| report).map_err(|cause| Failure::new(seed, cause, storm.story.clone()))
}

//! What goes wrong, from a seed: the transport that injects faults, and the storm that crashes nodes and cuts links
//! while a simulation steps. Which faults a run draws is in [`crate::faults::mix`], what their disks do in
//! [`crate::environment`].
//!
//! Faults here are survivable: a run with any of them must keep every promise. [`ClusterBug`] ones are not: each is a
//! bug put in on purpose, and a run with one must fail, else the simulation proves nothing. What is checked is in
//! [`crate::oracle`] and [`crate::groups`].

pub mod archive_store;
pub mod cluster_bugs;
pub mod corrupting_store;
pub mod crash;
pub mod mix;
pub mod snapshot_mutations;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use reckoner_raft::host::Host;
use reckoner_raft::net::transport::{Lane, PeerReply, PeerRequest, Transport, TransportError};
use reckoner_raft::store::journal::{Change, Fatal, Journal as _};
use reckoner_raft::store::memory::MemoryDisk;
use reckoner_raft::store::snapshot::SnapshotStore as _;
use reckoner_raft::types::{GroupId, NodeId};
use reckoner_raft::wire::proto;
use reckoner_raft::wire::proto::peer_reply::Answer;
use reckoner_raft::wire::proto::peer_request::Call;

use crate::faults::cluster_bugs::ClusterBug;
use crate::faults::crash::{Life, Steps};
use crate::faults::mix::{InjectedFaults, Mix};

/// The wire that all nodes' [`FaultyTransport`]s share. Clones are the same wire.
#[derive(Clone)]
pub struct Wire(Arc<Mutex<WireState>>);

struct WireState {
    mix: Mix,
    random: SmallRng,
    calm: bool,
    bug: Option<ClusterBug>,
    injected: InjectedFaults,
}

/// What happens to one call.
#[derive(Debug, Clone, Copy, Default)]
struct CallFaults {
    request_lost: bool,
    answer_lost: bool,
    before: Duration,
    after: Duration,
    again: Option<Duration>,
    answered_falsely: bool,
}

impl Wire {
    /// A wire that injects `mix`.
    pub fn new(mix: Mix, seed: u64, bug: Option<ClusterBug>) -> Self {
        Self(Arc::new(Mutex::new(WireState {
            mix,
            random: SmallRng::seed_from_u64(seed),
            calm: false,
            bug,
            injected: InjectedFaults::default(),
        })))
    }

    /// From now on every call arrives once and at once.
    pub fn calm(&self) {
        self.0.lock().calm = true;
    }

    /// What was done so far.
    pub fn injected(&self) -> InjectedFaults {
        self.0.lock().injected
    }

    /// An operator changed something.
    pub fn operated(&self) {
        self.0.lock().injected.operations += 1;
    }

    fn bug(&self) -> Option<ClusterBug> {
        self.0.lock().bug
    }

    fn faults(&self, request: &PeerRequest) -> CallFaults {
        let mut wire = self.0.lock();
        let WireState { mix, random, calm, bug, injected } = &mut *wire;
        let answered_falsely = match (*bug, &request.call) {
            (Some(ClusterBug::FalseAcknowledgement), Some(Call::Append(append))) => {
                !append.entries.is_empty() && random.random_bool(0.3)
            }
            (Some(ClusterBug::FalseVote), Some(Call::Vote(_) | Call::PreVote(_))) => random.random_bool(0.5),
            _ => false,
        };
        let mut faults = CallFaults { answered_falsely, ..CallFaults::default() };
        if *calm {
            return faults;
        }
        let mut hit = |permille: u32| permille > 0 && random.random_range(0..1_000) < permille;
        faults.request_lost = hit(mix.loss_permille);
        faults.answer_lost = hit(mix.loss_permille);
        let (delayed, doubled) = (hit(mix.delay_permille), hit(mix.duplicate_permille));
        let mut wait = || random.random_range(Duration::ZERO..=mix.delay_max);
        if delayed {
            (faults.before, faults.after) = (wait(), wait());
        }
        faults.again = doubled.then(wait);
        injected.lost += u64::from(faults.request_lost || faults.answer_lost);
        injected.delayed += u64::from(delayed);
        injected.doubled += u64::from(doubled);
        faults
    }
}

/// A [`Transport`] that loses, delays and doubles calls on their way through another one.
#[derive(Clone)]
pub struct FaultyTransport {
    inner: Arc<dyn Transport>,
    wire: Wire,
}

impl FaultyTransport {
    /// Faults of `wire` around `inner`.
    pub fn new(inner: Arc<dyn Transport>, wire: Wire) -> Self {
        Self { inner, wire }
    }
}

impl Transport for FaultyTransport {
    fn call(
        &self,
        to: NodeId,
        address: &str,
        lane: Lane,
        request: PeerRequest,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<PeerReply, TransportError>> {
        let faults = self.wire.faults(&request);
        let (inner, address) = (self.inner.clone(), address.to_owned());
        let late = TransportError::TimedOut { to, after: timeout };
        Box::pin(async move {
            let call = async {
                if faults.answered_falsely {
                    return Ok(falsely(&request));
                }
                if faults.request_lost {
                    return std::future::pending().await;
                }
                tokio::time::sleep(faults.before).await;
                if let Some(wait) = faults.again {
                    let (inner, address, copy) = (inner.clone(), address.clone(), request.clone());
                    tokio::spawn(async move {
                        tokio::time::sleep(wait).await;
                        // Nobody waits for the answer to a copy.
                        let _ = inner.call(to, &address, lane, copy, timeout).await;
                    });
                }
                let reply = inner.call(to, &address, lane, request, timeout).await;
                if faults.answer_lost {
                    return std::future::pending().await;
                }
                tokio::time::sleep(faults.after).await;
                reply
            };
            tokio::time::timeout(timeout, call).await.unwrap_or(Err(late))
        })
    }

    fn is_refused(&self, address: &str) -> BoxFuture<'static, bool> {
        self.inner.is_refused(address)
    }
}

/// The answer to an append that was taken, or a vote that was granted.
fn falsely(request: &PeerRequest) -> PeerReply {
    let answer = match &request.call {
        Some(Call::Vote(call) | Call::PreVote(call)) => {
            Answer::Vote(proto::VoteAnswer { vote: call.vote, granted: true, last: call.last })
        }
        _ => Answer::Append(proto::AppendAnswer { result: Some(proto::append_answer::Result::Success(true)) }),
    };
    PeerReply { format: request.format, answer: Some(answer) }
}

/// A simulated machine under the storm: its name in the simulation and its disk.
#[derive(Clone)]
pub struct Victim {
    /// Host name.
    pub name: String,
    /// Survives crashes, less what was not flushed.
    pub disk: MemoryDisk,
    /// Set by a journal whose flush was refused: in service the process ends there.
    pub fatal: Arc<Mutex<bool>>,
    /// What else happens to the machine when it crashes.
    pub also: Arc<dyn Fn() + Send + Sync>,
    /// Spoils a bill on its disk, the one with that number; false where there is none.
    pub spoil_bill: Arc<dyn Fn(usize) -> bool + Send + Sync>,
    /// Set by an operator who takes the machine away for good.
    pub gone: Arc<Mutex<bool>>,
    /// Whether the disk was put back to an older copy, and the node has not started since.
    pub may_be_old: Arc<Mutex<bool>>,
}

impl Victim {
    /// A machine with an empty disk.
    pub fn new(name: impl Into<String>) -> Self {
        let (disk, also, spoil_bill) = (MemoryDisk::new(), Arc::new(|| ()), Arc::new(|_| false));
        let (fatal, gone, may_be_old) = (Arc::default(), Arc::default(), Arc::default());
        Self { name: name.into(), disk, fatal, also, spoil_bill, gone, may_be_old }
    }

    /// A life of the node on this machine, from its start on.
    pub fn life(&self, steps: &Steps) -> Life {
        Life::begin(steps, &self.fatal)
    }

    /// Doubts the node's log where its disk was put back. Does not return where the disk refuses: the node ends.
    pub async fn doubt(&self, host: &Host) {
        if !*self.may_be_old.lock() {
            return;
        }
        if host.doubt_all().await.is_err() {
            *self.fatal.lock() = true;
            std::future::pending::<()>().await;
        }
        *self.may_be_old.lock() = false;
    }

    /// What a journal on this disk does when a flush is refused.
    pub fn fatal(&self) -> Fatal {
        let fatal = self.fatal.clone();
        Arc::new(move |_| *fatal.lock() = true)
    }
}

/// Crashes nodes and cuts links while a simulation steps, until it is calmed.
pub struct Storm {
    mix: Mix,
    random: SmallRng,
    victims: Vec<Victim>,
    /// Machines that are never crashed, but may be cut off from nodes.
    bystanders: Vec<String>,
    groups: Vec<GroupId>,
    /// Nodes whose snapshot was spoilt.
    rotten: Vec<bool>,
    /// The one node that may lose what it acknowledged: a second one would take the last copy with it.
    unlucky: usize,
    /// Its disk some time ago.
    copy: Option<MemoryDisk>,
    /// Nodes that never start again.
    gone: BTreeSet<usize>,
    wire: Wire,
    injected: InjectedFaults,
    /// Nodes that are down, with the time of their restart.
    down: BTreeMap<usize, Duration>,
    doomed: BTreeMap<usize, Duration>,
    /// Nodes without room on their disks, with the time at which there is some again.
    full: BTreeMap<usize, Duration>,
    /// Cuts from one node to another, with the time of their repair.
    cuts: BTreeMap<(usize, usize), Duration>,
    /// Everything that happened, for whoever reads a failed run.
    pub story: Vec<(Duration, String)>,
}

/// What others leave free: nothing, so that the log waits; room for the log alone; room for snapshots too, and no
/// usage.
const FREE_BYTES: [u64; 3] = [0, 16 << 20, 64 << 20];

/// Cuts at a time: more would leave no pair that talks.
const CUTS_MAX: usize = 2;

impl Storm {
    /// A storm over `victims`, whose disks hold `groups`.
    pub fn new(mix: Mix, seed: u64, victims: Vec<Victim>, groups: Vec<GroupId>, wire: Wire) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        for victim in &victims {
            victim.disk.set_torn(mix.torn);
            victim.disk.set_flush_delay(random.random_range(Duration::ZERO..=mix.flush_max));
        }
        Self {
            mix,
            rotten: vec![false; victims.len()],
            unlucky: random.random_range(0..victims.len()),
            random,
            copy: None,
            gone: BTreeSet::new(),
            victims,
            bystanders: Vec::new(),
            groups,
            wire,
            injected: InjectedFaults::default(),
            down: BTreeMap::new(),
            doomed: BTreeMap::new(),
            full: BTreeMap::new(),
            cuts: BTreeMap::new(),
            story: Vec::new(),
        }
    }

    /// From now on links to these machines are cut too.
    pub fn cut_also(&mut self, bystanders: Vec<String>) {
        self.bystanders = bystanders;
    }

    fn name(&self, at: usize) -> String {
        let victim = self.victims.get(at).map(|victim| victim.name.clone());
        victim.unwrap_or_else(|| self.bystanders[at - self.victims.len()].clone())
    }

    /// What was done so far, on the wire too.
    pub fn injected(&self) -> InjectedFaults {
        let wire = self.wire.injected();
        let InjectedFaults { lost, delayed, doubled, operations, .. } = wire;
        InjectedFaults { lost, delayed, doubled, operations, ..self.injected }
    }

    /// Whether something happens in a step of length `tick` that happens `every` so often.
    fn strikes(&mut self, every: Option<Duration>, tick: Duration) -> bool {
        every.is_some_and(|every| self.random.random_bool((tick.as_secs_f64() / every.as_secs_f64()).min(1.0)))
    }

    fn tell(&mut self, sim: &turmoil::Sim<'_>, what: String) {
        tracing::info!(at = ?sim.elapsed(), "{what}");
        self.story.push((sim.elapsed(), what));
    }

    fn crash(&mut self, sim: &mut turmoil::Sim<'_>, at: usize) {
        if self.down.contains_key(&at) || self.gone.contains(&at) {
            return;
        }
        let victim = self.victims[at].clone();
        sim.crash(victim.name.as_str());
        victim.disk.crash();
        if self.wire.bug() == Some(ClusterBug::WipedDisk) && self.random.random_bool(0.3) {
            self.wipe(&victim.disk);
        }
        (victim.also)();
        victim.disk.set_refusing(false);
        *victim.fatal.lock() = false;
        if self.mix.rot && !self.rotten[at] && self.random.random_bool(0.3) {
            let group = self.groups[self.random.random_range(0..self.groups.len())];
            self.rotten[at] = victim.disk.corrupt_snapshot(group);
            self.injected.rotten += u64::from(self.rotten[at]);
        }
        if at == self.unlucky {
            self.lose(sim, &victim);
            // From a copy: what older kinds draw stays as it was.
            let mut random = self.random.clone();
            if self.mix.log_rot && random.random_bool(0.5) && (victim.spoil_bill)(random.random_range(0..1_000)) {
                self.injected.rotten_bills += 1;
                self.tell(sim, format!("a bill is spoilt on {}", victim.name));
            }
        }
        let until = sim.elapsed() + Duration::from_millis(self.random.random_range(1..1_500));
        self.down.insert(at, until);
        self.tell(sim, format!("{} down until {until:?}", victim.name));
    }

    /// A node that is down may lose a part of what it acknowledged.
    fn lose(&mut self, sim: &turmoil::Sim<'_>, victim: &Victim) {
        if let Some(copy) = self.copy.take().filter(|_| self.mix.copies && self.random.random_bool(0.5)) {
            victim.disk.put_back(&copy);
            *victim.may_be_old.lock() = self.wire.bug() != Some(ClusterBug::CopiesTrusted);
            self.injected.put_back += 1;
            self.tell(sim, format!("{} gets an older disk back", victim.name));
        } else if self.mix.log_rot && self.random.random_bool(0.3) {
            let group = self.groups[self.random.random_range(0..self.groups.len())];
            if victim.disk.corrupt_log(group) {
                self.injected.rotten_logs += 1;
                self.tell(sim, format!("the log of group {group} is spoilt on {}", victim.name));
            }
        }
    }

    /// An injected bug: the node comes back with nothing.
    fn wipe(&self, disk: &MemoryDisk) {
        disk.set_flush_delay(Duration::ZERO);
        let journal = disk.journal(Arc::new(|_| ()));
        for group in &self.groups {
            journal.submit(*group, vec![Change::Forget], Box::new(|_| ()));
            disk.snapshots().forget(*group).expect("the twin has no reason to refuse");
        }
        disk.set_flush_delay(self.mix.flush_max);
    }

    /// One step of the storm, before each step of the simulation.
    pub fn step(&mut self, sim: &mut turmoil::Sim<'_>, tick: Duration) {
        let nodes = self.victims.len();
        if self.strikes(self.mix.crash_every, tick) {
            let at = self.random.random_range(0..nodes);
            self.injected.crashes += 1;
            self.crash(sim, at);
        }
        if self.mix.copies && self.strikes(Some(Duration::from_millis(1_500)), tick) {
            self.copy = Some(self.victims[self.unlucky].disk.copy());
        }
        if self.strikes(self.mix.power_loss_every, tick) {
            self.injected.power_losses += 1;
            (0..nodes).for_each(|at| self.crash(sim, at));
        }
        if self.strikes(self.mix.refuse_every, tick) {
            let at = self.random.random_range(0..nodes);
            self.injected.refusals += 1;
            self.victims[at].disk.set_refusing(true);
            self.tell(sim, format!("{}'s disk refuses", self.victims[at].name));
        }
        if self.strikes(self.mix.fill_every, tick) {
            self.fill(sim);
        }
        if nodes > 1 && self.mix.isolates {
            self.isolate(sim, tick);
        } else if nodes > 1 && self.strikes(self.mix.cut_every, tick) && self.cuts.len() < CUTS_MAX {
            let from = self.random.random_range(0..nodes);
            let all = nodes + self.bystanders.len();
            let to = (from + self.random.random_range(1..all)) % all;
            let until = sim.elapsed() + Duration::from_millis(self.random.random_range(100..2_500));
            let one_way = self.mix.cut_one_way && self.random.random_bool(0.6);
            self.injected.cuts += 1;
            self.cut(sim, from, to, until);
            if !one_way {
                self.cut(sim, to, from, until);
            }
        }
        self.recover(sim);
    }

    /// Somebody else's files take a disk, nearly or as a whole, until they are removed.
    fn fill(&mut self, sim: &turmoil::Sim<'_>) {
        let at = self.random.random_range(0..self.victims.len());
        let free = FREE_BYTES[self.random.random_range(0..FREE_BYTES.len())];
        let until = sim.elapsed() + Duration::from_millis(self.random.random_range(200..3_000));
        self.injected.filled += 1;
        self.victims[at].disk.set_free(free);
        self.full.insert(at, until);
        self.tell(sim, format!("{}'s disk has {free} bytes free, until {until:?}", self.victims[at].name));
    }

    /// One node at a time is taken from the others, and crashes when it is back.
    fn isolate(&mut self, sim: &mut turmoil::Sim<'_>, tick: Duration) {
        let now = sim.elapsed();
        let due: Vec<usize> = self.doomed.iter().filter(|(_, at)| **at <= now).map(|(node, _)| *node).collect();
        for node in due {
            self.doomed.remove(&node);
            self.injected.crashes += 1;
            self.crash(sim, node);
        }
        if self.strikes(self.mix.cut_every, tick) && self.cuts.is_empty() && self.doomed.is_empty() {
            let nodes = self.victims.len();
            let node = self.random.random_range(0..nodes);
            let until = now + Duration::from_millis(self.random.random_range(600..2_000));
            self.injected.cuts += 1;
            for other in (0..nodes).filter(|other| *other != node) {
                self.cut(sim, node, other, until);
                self.cut(sim, other, node, until);
            }
            self.doomed.insert(node, until + Duration::from_millis(self.random.random_range(20..300)));
        }
    }

    fn cut(&mut self, sim: &mut turmoil::Sim<'_>, from: usize, to: usize, until: Duration) {
        let (a, b) = (self.name(from), self.name(to));
        sim.partition_oneway(a.as_str(), b.as_str());
        self.cuts.insert((from, to), until);
        self.tell(sim, format!("{a} no longer reaches {b}, until {until:?}"));
    }

    /// Takes a node down for a while, as by hand.
    pub fn take_down(&mut self, sim: &mut turmoil::Sim<'_>, at: usize, length: Duration) {
        self.injected.crashes += 1;
        self.crash(sim, at);
        self.down.insert(at, sim.elapsed() + length);
    }

    /// Ends what is due, and takes down nodes whose journal gave up.
    fn recover(&mut self, sim: &mut turmoil::Sim<'_>) {
        for at in 0..self.victims.len() {
            if *self.victims[at].fatal.lock() {
                self.crash(sim, at);
            }
            if *self.victims[at].gone.lock() && !self.gone.contains(&at) {
                self.crash(sim, at);
                self.down.remove(&at);
                self.gone.insert(at);
                self.tell(sim, format!("{} is taken away", self.victims[at].name));
            }
        }
        let now = sim.elapsed();
        let due: Vec<usize> = self.down.iter().filter(|(_, until)| **until <= now).map(|(at, _)| *at).collect();
        for at in due {
            self.down.remove(&at);
            let name = self.victims[at].name.clone();
            sim.bounce(name.as_str());
            self.tell(sim, format!("{name} starts"));
        }
        let due: Vec<usize> = self.full.iter().filter(|(_, until)| **until <= now).map(|(at, _)| *at).collect();
        for at in due {
            self.full.remove(&at);
            self.victims[at].disk.set_free(u64::MAX);
        }
        let due: Vec<_> = self.cuts.iter().filter(|(_, until)| **until <= now).map(|(pair, _)| *pair).collect();
        for (from, to) in due {
            self.cuts.remove(&(from, to));
            sim.repair_oneway(self.name(from).as_str(), self.name(to).as_str());
        }
    }

    /// Ends every fault for good. Nodes that are down start at the next [`Storm::after`].
    pub fn calm(&mut self, sim: &mut turmoil::Sim<'_>) {
        self.wire.calm();
        let now = sim.elapsed();
        self.victims.iter().for_each(|victim| victim.disk.set_refusing(false));
        self.down.values_mut().for_each(|until| *until = now);
        self.cuts.values_mut().for_each(|until| *until = now);
        self.full.values_mut().for_each(|until| *until = now);
        self.tell(sim, "calm".to_owned());
        self.recover(sim);
    }

    /// A step after the storm: only what was still to recover.
    pub fn after(&mut self, sim: &mut turmoil::Sim<'_>) {
        self.recover(sim);
    }

    /// Whether a node is down now.
    pub fn any_down(&self) -> bool {
        !self.down.is_empty()
    }
}

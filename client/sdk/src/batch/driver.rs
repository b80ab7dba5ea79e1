//! The one task that owns what is on its way: it packs runs into batches, keeps several in flight a shard, reads the
//! verdicts, and sends again what has none: the same records under the same numbers, in the same order, to the same
//! slot. Gathering records is `gather`'s matter, carrying bytes is `lane`'s.

mod pack;
mod reroute;
mod verdicts;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use reckoner_core::base::id::{ShardId, Slot};
use reckoner_core::base::refusal::Reason;
use reckoner_core::placement::SLOTS;
use reckoner_core::usage::segment::{BATCH_BYTES_MAX, BATCH_RECORDS_MAX};
use reckoner_core::usage::verdict::Verdict;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::gather::{BatchSettings, BatcherShared, Message, Sink};
use super::lane::{Event, InFlight, Lane, LaneEvent};
use super::numbers::Numbers;
use super::records::{AnsweredRecords, Records, ReroutedRecord, Run};
use crate::error::Error;
use crate::retry::Waits;
use crate::routes::REFRESH_INTERVAL;
use crate::{proto, task};

/// A batch ends before a record could take it over the limit: a definition has at most 5 names and 16 attributes of two
/// names, 128 bytes each, and properties have at most 4 KiB.
const BATCH_BYTES_FULL: usize = BATCH_BYTES_MAX - 64 * 1024;
/// How often waits and ages are looked at while there is work.
const TICK: Duration = Duration::from_millis(2);
/// Longest wait before a shard's leader is looked for again, unless a server asks for more.
const LANE_WAIT_MAX: Duration = Duration::from_millis(100);
/// A batch without a verdict for longer may be with a node that leads no more and cannot say so.
const SLOW: Duration = Duration::from_secs(1);
/// A question for the shard map that takes longer is asked anew when the map is needed again.
const MAP_DEADLINE: Duration = Duration::from_secs(2);

/// What is known of a slot.
#[derive(Debug, Default)]
struct SlotState {
    /// Of the slot's table; 0: not learnt.
    generation: u32,
    /// Last number sent in order; falls back to `answered` when something has to be sent again.
    sent: Option<u64>,
    /// Last number that has a verdict.
    answered: Option<u64>,
    /// Segments under way.
    in_flight: u32,
    /// Something has to be sent again: what is in `held` waits until nothing is under way, so that order is kept.
    holding: bool,
    held: VecDeque<Run>,
    /// Set when the server asked for a pause.
    not_before: Option<Instant>,
}

impl SlotState {
    /// Adds a run to what waits, by number.
    fn keep(&mut self, run: Run) {
        let index = self.held.iter().rposition(|held| held.first() < run.first()).map_or(0, |before| before + 1);
        self.held.insert(index, run);
    }
}

/// The number before a run that went to its slot, or nowhere: refused before it was sent, it can still count. Nothing
/// is said where later ones have their verdict already, as after a slot moved.
fn previous(slot: &SlotState, run: &Run) -> Option<u64> {
    match slot.answered {
        Some(answered) if answered >= run.first() => None,
        answered => slot.sent.max(answered).max(run.body.skipped),
    }
}

pub(super) struct Driver {
    shared: Arc<BatcherShared>,
    sink: Box<dyn Sink>,
    inbox: mpsc::UnboundedReceiver<Message>,
    events: mpsc::UnboundedReceiver<LaneEvent>,
    events_in: mpsc::UnboundedSender<LaneEvent>,
    numbers: Numbers,
    slots: Vec<SlotState>,
    lanes: BTreeMap<ShardId, Lane>,
    /// The shard map that the lanes follow: its epoch, and the shard of each slot.
    map: (u64, Arc<[ShardId]>),
    next_tag: u64,
    next_stream: u64,
    /// The shard map should be asked for.
    map_is_old: bool,
    /// A question for the map is under way.
    asking: Arc<AtomicBool>,
    /// When the last verdict came, and what has gone wrong since; for giving up.
    progress: Instant,
    failure: String,
    /// Slots began to hold since the queues were last looked through.
    unswept: bool,
    /// Slots that hold runs.
    holding: Vec<Slot>,
    /// Records whose account may have moved, until they are looked up again.
    to_reroute: Vec<ReroutedRecord>,
}

impl Driver {
    pub fn new(shared: Arc<BatcherShared>, sink: Box<dyn Sink>, inbox: mpsc::UnboundedReceiver<Message>) -> Driver {
        let (events_in, events) = mpsc::unbounded_channel();
        Driver {
            shared,
            sink,
            inbox,
            events,
            events_in,
            numbers: Numbers::default(),
            slots: (0..SLOTS).map(|_| SlotState::default()).collect(),
            lanes: BTreeMap::new(),
            map: (0, Arc::new([])),
            next_tag: 1,
            next_stream: 1,
            map_is_old: false,
            asking: Arc::default(),
            progress: Instant::now(),
            failure: String::new(),
            unswept: false,
            holding: Vec::new(),
            to_reroute: Vec::new(),
        }
    }

    /// Runs until the batcher is dropped, which gives up what has no verdict, or until a fatal error.
    pub async fn run(mut self) {
        let mut tick = Instant::now() + TICK;
        loop {
            let idle = self.shared.outstanding.load(Ordering::Acquire) == 0;
            tokio::select! {
                biased;
                Some(event) = self.events.recv() => self.on_event(event),
                message = self.inbox.recv() => match message {
                    Some(message) => self.on_message(message),
                    None => return,
                },
                () = self.shared.work.notified(), if idle => {}
                () = tokio::time::sleep_until(tick), if !idle => {
                    tick = Instant::now() + TICK;
                    self.shared.dispatch_old();
                    self.on_tick();
                }
            }
            if idle {
                // Who had nothing to send waited for nobody.
                (self.progress, tick) = (Instant::now(), Instant::now() + TICK);
            }
            self.pump();
            if self.shared.failed.get().is_some() {
                self.abandon();
                return;
            }
        }
    }

    fn on_message(&mut self, message: Message) {
        let defined = std::mem::take(&mut self.shared.open.lock().defined);
        defined.into_iter().for_each(|(key, scale)| self.numbers.add(key, scale));
        match message {
            Message::Local { number, id, refusal } => {
                let records = match number {
                    Some(number) => Records::Number(number),
                    None => Records::Id(&id),
                };
                self.shared.count(&Verdict::Refused(refusal.clone()), 1);
                self.sink.answered(AnsweredRecords { verdict: &Verdict::Refused(refusal), records });
                self.shared.acknowledge(1);
            }
            Message::Dispatched(body) => body.into_runs(false).into_iter().for_each(|run| self.route(run)),
            Message::Found(body) => body.into_runs(true).into_iter().for_each(|run| self.route(run)),
            Message::Lost(to_reroute) => self.give_up(&to_reroute),
        }
    }

    /// A new run joins the queue of its slot's shard, or waits behind what is being sent again.
    fn route(&mut self, run: Run) {
        self.follow_map();
        let slot = &mut self.slots[usize::from(run.slot.0)];
        if slot.holding {
            slot.keep(run);
            return;
        }
        match self.shard_of(run.slot) {
            Some(shard) => self.lane(shard).ready.push_back(run),
            None => {
                self.map_is_old = true;
                self.hold(run, None);
            }
        }
    }

    fn shard_of(&self, slot: Slot) -> Option<ShardId> {
        self.map.1.get(usize::from(slot.0)).copied()
    }

    /// Follows a new shard map: what waits in a slot's old lane goes ahead of what comes later, into the new one.
    fn follow_map(&mut self) {
        if self.shared.client.routes().epoch() == self.map.0 {
            return;
        }
        self.map = self.shared.client.routes().map();
        let waiting: Vec<Run> = self.lanes.values_mut().flat_map(|lane| std::mem::take(&mut lane.ready)).collect();
        for run in waiting {
            match self.shard_of(run.slot) {
                Some(shard) => self.lane(shard).ready.push_back(run),
                None => self.hold(run, None),
            }
        }
    }

    fn lane(&mut self, shard: ShardId) -> &mut Lane {
        self.lanes.entry(shard).or_insert_with(|| Lane::new(shard))
    }

    /// Sends whatever may go.
    fn pump(&mut self) {
        self.look_up();
        self.follow_map();
        self.sweep();
        let shards: Vec<ShardId> = self.lanes.keys().copied().collect();
        for shard in shards {
            while self.send_one(shard) {}
        }
    }

    /// Sends one batch to a shard; false where nothing may go now.
    fn send_one(&mut self, shard: ShardId) -> bool {
        let in_flight_max = self.shared.config.in_flight_max;
        let Some(lane) = self.lanes.get_mut(&shard) else { return false };
        let waiting = lane.not_before.is_some_and(|until| until > Instant::now());
        if lane.ready.is_empty() || lane.in_flight.len() >= in_flight_max || waiting {
            return false;
        }
        if !lane.is_up() {
            let id = self.next_stream;
            self.next_stream += 1;
            if let Err(error) = lane.open(&self.shared.client, id, in_flight_max, self.events_in.clone()) {
                self.shared.fail(error);
                return false;
            }
        }
        let runs = std::mem::take(&mut lane.ready);
        let (batch, sent, rest) = self.pack(runs);
        let tag = self.next_tag;
        self.next_tag += 1;
        let map_epoch = self.shared.client.routes().epoch();
        let Some(lane) = self.lanes.get_mut(&shard) else { return false };
        lane.ready = rest;
        let request = proto::PushRequest { tag, shard: shard.0, map_epoch, batch };
        lane.in_flight.insert(tag, InFlight { sent, at: Instant::now() });
        if !lane.send(request) {
            self.lane_down(shard, None);
            return false;
        }
        true
    }

    fn on_event(&mut self, event: LaneEvent) {
        let Some(lane) = self.lanes.get_mut(&event.shard) else { return };
        if !lane.is_current(event.stream) {
            return;
        }
        match event.event {
            Event::Down(error) => self.lane_down(event.shard, error),
            Event::Reply(reply) => {
                let Some(batch) = lane.in_flight.remove(&reply.tag) else { return };
                self.on_reply(event.shard, batch, reply);
            }
        }
    }

    /// A whole batch has no verdict: all of it is sent again.
    fn requeue(&mut self, batch: InFlight) {
        for sent in batch.sent {
            self.come_back(&sent.run);
            self.hold(sent.run, None);
        }
    }

    /// A run waits in its slot until nothing of the slot is under way; later runs of the slot wait behind it.
    fn hold(&mut self, run: Run, reason: Option<Reason>) {
        let at = run.slot;
        let slot = &mut self.slots[usize::from(at.0)];
        if !slot.holding {
            slot.holding = true;
            self.holding.push(at);
            self.unswept = true;
        }
        if let Some(Reason::Moving | Reason::SlotMoving | Reason::ResourceExhausted | Reason::WrongShard) = reason {
            slot.not_before = Some(Instant::now() + self.shared.config.pause);
        }
        slot.keep(run);
    }

    /// Takes queued runs of holding slots out of the queues: they come after what is being sent again, so that a slot
    /// sees numbers in order and keeps them as one range.
    fn sweep(&mut self) {
        if !std::mem::take(&mut self.unswept) {
            return;
        }
        for lane in self.lanes.values_mut() {
            for run in std::mem::take(&mut lane.ready) {
                let slot = &mut self.slots[usize::from(run.slot.0)];
                if slot.holding { slot.keep(run) } else { lane.ready.push_back(run) }
            }
        }
    }

    /// Lets slots go on that have nothing under way and nothing to wait for.
    fn release(&mut self) {
        self.sweep();
        let now = Instant::now();
        let mut waiting = Vec::new();
        for at in std::mem::take(&mut self.holding) {
            let slot = &mut self.slots[usize::from(at.0)];
            let shard = self.map.1.get(usize::from(at.0)).copied();
            let paused = slot.not_before.is_some_and(|until| until > now);
            let (Some(shard), 0, false) = (shard, slot.in_flight, paused) else {
                waiting.push(at);
                continue;
            };
            slot.holding = false;
            slot.not_before = None;
            slot.sent = None;
            let held = std::mem::take(&mut slot.held);
            let lane = self.lanes.entry(shard).or_insert_with(|| Lane::new(shard));
            lane.ready.extend(held);
        }
        self.holding = waiting;
    }

    /// The stream to a shard is over: nothing on it has a verdict.
    fn lane_down(&mut self, shard: ShardId, error: Option<Error>) {
        let Some(lane) = self.lanes.get_mut(&shard) else { return };
        lane.close();
        let address = std::mem::take(&mut lane.address);
        let batches = std::mem::take(&mut lane.in_flight);
        for batch in batches.into_values() {
            self.requeue(batch);
        }
        let error = error.unwrap_or_else(|| Error::unavailable("the stream ended"));
        match &error {
            Error::Unavailable { redirect, retry_after, .. } => {
                if redirect.is_none() {
                    self.shared.client.routes().forget_leader(shard, &address);
                    self.shared.client.routes().heard(&address, false);
                    self.map_is_old = true;
                }
                self.learn(shard, redirect.as_ref());
                let at_once = redirect.as_ref().is_some_and(|redirect| !redirect.leader_address.is_empty());
                self.pause(shard, *retry_after, at_once, &error);
            }
            Error::Refused { .. } | Error::Invalid { .. } => self.shared.fail(error),
        }
    }

    fn learn(&mut self, shard: ShardId, redirect: Option<&proto::Redirect>) {
        let Some(redirect) = redirect else { return };
        self.map_is_old |= self.shared.client.routes().learn_redirect(redirect);
        // The stream goes to the wrong node: what is still on it comes back by itself or is given up with it.
        if redirect.shard == shard.0
            && let Some(lane) = self.lanes.get_mut(&shard)
            && lane.is_up()
            && lane.address != redirect.leader_address
        {
            lane.close();
            let batches = std::mem::take(&mut lane.in_flight);
            for batch in batches.into_values() {
                self.requeue(batch);
            }
        }
    }

    /// No stream to the shard is tried for a while. A redirect to a known leader is followed at once, but not two in a
    /// row: nodes that disagree are not chased in a ring.
    fn pause(&mut self, shard: ShardId, hint: Option<Duration>, at_once: bool, error: &Error) {
        self.failure = error.to_string();
        let (seed, far) = (self.shared.client.config().seed, Instant::now() + Duration::from_secs(3_600));
        let lane = self.lane(shard);
        lane.followed = at_once && !lane.followed;
        if lane.followed {
            lane.not_before = None;
            tracing::debug!(%shard, %error, "a shard is led elsewhere");
            return;
        }
        let wait = lane.waits.get_or_insert_with(|| Waits::new(far, seed)).next(hint).unwrap_or(crate::retry::WAIT_MAX);
        // One stream a shard is looked for, so that asking often costs nobody much, and an election is over soon.
        let wait = if hint.is_none() { wait.min(LANE_WAIT_MAX) } else { wait };
        lane.not_before = Some(Instant::now() + wait);
        tracing::debug!(%shard, %error, ?wait, "a shard does not take batches now");
    }

    fn on_tick(&mut self) {
        let patience = self.shared.config.give_up_after;
        if self.progress.elapsed() >= patience {
            let (spent, why) = (patience.as_secs_f32(), std::mem::take(&mut self.failure));
            self.shared.fail(Error::Unavailable {
                message: format!("the cluster has not acknowledged any usage records for {spent} s: {why}"),
                unknown: true,
                retry_after: None,
                redirect: None,
            });
            return;
        }
        let slow = self.waiting_for(SLOW);
        let interval = if slow.is_empty() { REFRESH_INTERVAL } else { SLOW };
        self.map_is_old |= self.shared.client.routes().wants_refresh(interval);
        // Asked beside this task: verdicts do not wait for the map.
        if self.map_is_old && !self.asking.swap(true, Ordering::AcqRel) {
            self.map_is_old = false;
            let (client, asking) = (self.shared.client.with_deadline(MAP_DEADLINE), self.asking.clone());
            task::spawn(async move {
                if let Err(error) = client.refresh_routes().await {
                    tracing::debug!(%error, "the shard map could not be asked for");
                }
                asking.store(false, Ordering::Release);
            });
        }
        self.release();
        let patience = self.shared.client.config().attempt;
        for shard in self.waiting_for(patience) {
            let message = format!("no response to a batch of usage records within {} s", patience.as_secs_f32());
            self.lane_down(shard, Some(Error::unavailable(message)));
        }
        for shard in slow {
            let leader = self.shared.client.routes().leader_of(shard);
            if leader.is_some_and(|leader| self.lane(shard).is_up() && self.lane(shard).address != leader) {
                self.lane_down(shard, Some(Error::unavailable("the shard's leader has changed")));
            }
        }
    }

    /// Shards with a batch that has waited longer for its verdict.
    fn waiting_for(&self, patience: Duration) -> Vec<ShardId> {
        let oldest = |lane: &&Lane| lane.in_flight.first_key_value().map(|(_, batch)| batch.at.elapsed());
        let lanes = self.lanes.values().filter(|lane| oldest(lane).is_some_and(|waited| waited > patience));
        lanes.map(|lane| lane.shard).collect()
    }

    /// A fatal error: whoever waits is told, nothing more is sent.
    fn abandon(&mut self) {
        self.shared.room.close();
        self.shared.done.notify_waiters();
        self.lanes.clear();
    }
}

impl std::fmt::Debug for Driver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Driver").field("lanes", &self.lanes.len()).finish_non_exhaustive()
    }
}

/// Kept here so that the batcher's settings and the driver's use of them are read together.
impl BatchSettings {
    pub(super) fn bounded(mut self) -> BatchSettings {
        self.records_max = self.records_max.clamp(1, BATCH_RECORDS_MAX);
        self.bytes_max = self.bytes_max.clamp(1, BATCH_BYTES_FULL);
        self.in_flight_max = self.in_flight_max.clamp(1, 64);
        self.records_in_flight_max = self.records_in_flight_max.clamp(self.records_max, 1 << 24);
        self
    }
}

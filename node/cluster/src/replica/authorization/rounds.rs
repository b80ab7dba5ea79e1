//! Runs one round of authorizations at a time for each customer. The rounds of several customers share a read barrier
//! and a log entry, but none waits for another that needs a worker, the disk or a peer.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use parking_lot::Mutex;
use reckoner_core::base::id::{AccountId, ShardId};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::slot_of;
use reckoner_core::usage::verdict::Verdict;
use reckoner_runtime::injected_bug::InjectedBug;
use reckoner_runtime::workers;
use reckoner_sdk::proto::{AllowanceRow, AuthorizeReply};
use reckoner_sdk::task;
use reckoner_shard::machine::authorization::call::AuthorizationCall;
use reckoner_shard::machine::authorization::change::HoldAction;
use reckoner_shard::machine::authorization::round::{RoundResult, decide};
use reckoner_shard::machine::authorization::screening::ScreenedRound;
use reckoner_shard::machine::command::{Command, CommandOutcome, Done};
use reckoner_shard::machine::query::View;
use tokio::sync::oneshot;
use tokio::task::{unconstrained, yield_now};

use super::{replies, sources};
use crate::peers::calls::READ_PATIENCE;
use crate::peers::id_search;
use crate::peers::resources::Resources;
use crate::replica::billing::Source;
use crate::replica::shard::Shard;

/// The calls of one log entry. Screening them keeps the shard busy for less than a millisecond.
pub const ENTRY_CALLS_MAX: usize = 256;

/// A call takes the room of one more call for so many bytes of properties, so that an entry has about 2 MiB of them.
const PROPERTY_BYTES_PER_CALL: usize = 8 << 10;

/// Other tasks get a turn after so many customers are rated.
const CUSTOMERS_PER_YIELD: usize = 32;

/// The call can be repeated if the reason of a refusal heals.
pub type Answer = Result<AuthorizeReply, Refusal>;

pub type WaitingCall = (AuthorizationCall, oneshot::Sender<Answer>);

/// The customers that have a round, with the calls that wait for their next one.
#[derive(Clone, Default)]
pub struct RoundQueues(Arc<Mutex<Queues>>);

type Queues = BTreeMap<(ShardId, AccountId), VecDeque<WaitingCall>>;

/// One shard's leader.
#[derive(Clone)]
pub struct Leader {
    pub resources: Arc<Resources>,
    pub shard: Shard,
    pub queues: RoundQueues,
}

/// One customer's turn.
struct Round {
    queues: RoundQueues,
    key: (ShardId, AccountId),
    calls: Arc<[AuthorizationCall]>,
    senders: Vec<oneshot::Sender<Answer>>,
    is_over: bool,
}

/// The screened calls and their time, with a view unless the customer's headroom covers them.
type Input = Result<(ScreenedRound, Timestamp, Option<Box<View>>), Refusal>;
type Proposal = Result<RoundResult<Vec<AllowanceRow>>, Refusal>;

/// The room that a call takes among [`ENTRY_CALLS_MAX`].
fn weight(call: &AuthorizationCall) -> usize {
    let bytes: usize = call.records.iter().map(|record| record.properties.len()).sum();
    bytes.div_ceil(PROPERTY_BYTES_PER_CALL).max(1)
}

/// Takes calls until they fill a log entry.
pub fn take_entry(calls: &mut impl Iterator<Item = WaitingCall>) -> impl Iterator<Item = WaitingCall> {
    let mut taken = 0;
    std::iter::from_fn(move || {
        (taken < ENTRY_CALLS_MAX).then(|| calls.next()).flatten().inspect(|(call, _)| taken += weight(call))
    })
}

/// A refusal that makes the caller's node try again.
pub fn retry(why: impl ToString) -> Refusal {
    Refusal::new(Reason::ResourceExhausted, why.to_string())
}

impl Drop for Round {
    // A task that panics must not block its customer. The calls that wait are repeated.
    fn drop(&mut self) {
        if !self.is_over {
            self.queues.0.lock().remove(&self.key);
        }
    }
}

impl Leader {
    /// Queues the calls, and starts a round for each of their customers that has none.
    pub fn submit(&self, calls: impl Iterator<Item = WaitingCall>) {
        let overlaps =
            matches!(self.resources.injected_bug, Some(InjectedBug::RoundsOverlap | InjectedBug::NumberIgnored));
        let (mut queues, mut idle) = (self.queues.0.lock(), Vec::new());
        for waiting in calls {
            let queue = queues.entry((self.shard.id(), waiting.0.customer.clone()));
            idle.extend((overlaps || matches!(queue, Entry::Vacant(_))).then(|| queue.key().clone()));
            queue.or_default().push_back(waiting);
        }
        drop(queues);
        self.start(idle);
    }

    /// Starts the next rounds of customers whose turn the caller has, and frees those without waiting calls.
    fn start(&self, customers: Vec<(ShardId, AccountId)>) {
        let (mut entries, mut room) = (Vec::<Vec<Round>>::new(), 0);
        let mut queues = self.queues.0.lock();
        for key in customers {
            let Some(queue) = queues.get_mut(&key) else { continue };
            let mut waiting = std::iter::from_fn(|| queue.pop_front()).filter(|(_, sender)| !sender.is_closed());
            let (calls, senders): (Vec<_>, Vec<_>) = take_entry(&mut waiting).unzip();
            if calls.is_empty() {
                queues.remove(&key);
                continue;
            }
            let needed = calls.iter().map(weight).sum();
            if needed > room {
                entries.push(Vec::new());
                room = ENTRY_CALLS_MAX;
            }
            room = room.saturating_sub(needed);
            let round = Round { queues: self.queues.clone(), key, calls: calls.into(), senders, is_over: false };
            entries.last_mut().expect("an entry has room").push(round);
        }
        drop(queues);
        entries.into_iter().for_each(|rounds| drop(task::spawn(self.clone().run(rounds))));
    }

    async fn run(self, rounds: Vec<Round>) {
        let inputs = self.read(&rounds).await.unwrap_or_else(|why| rounds.iter().map(|_| Err(why.clone())).collect());
        let (mut decided, slow) = (Vec::with_capacity(rounds.len()), FuturesUnordered::new());
        for (count, (round, input)) in (1..).zip(rounds.into_iter().zip(inputs)) {
            let mut proposal = Box::pin(propose(self.resources.clone(), round.calls.clone(), input));
            if let Some(proposal) = unconstrained(&mut proposal).now_or_never() {
                decided.push((round, proposal));
            } else {
                slow.push(task::spawn(async move { (round, proposal.await) }));
            }
            if count % CUSTOMERS_PER_YIELD == 0 {
                yield_now().await;
            }
        }
        self.commit(decided).await;
        let mut slow = slow.ready_chunks(ENTRY_CALLS_MAX);
        while let Some(decided) = slow.next().await {
            self.commit(decided.into_iter().flatten().collect()).await;
        }
    }

    /// Screens each round's calls on a state that has everything that was acknowledged before they arrived.
    async fn read(&self, rounds: &[Round]) -> Result<Vec<Input>, Refusal> {
        self.resources.disks.admit(|| self.shard.voters()).map_err(|full| retry(full.message()))?;
        // The usage would be rejected, and its hold would expire.
        if self.resources.admission.memory_is_short() {
            return Err(retry(format!("node {} is at its memory limit", self.resources.node)));
        }
        self.shard.group().read_barrier(READ_PATIENCE).await.map_err(retry)?;
        let time = self.shard.reading_closely().await.ok_or_else(|| retry("the cluster's time is not known yet"))?;
        let calls = rounds.iter().map(|round| (round.calls.clone(), self.resources.headrooms.get(&round.key.1)));
        let (calls, blobs) = (Vec::from_iter(calls), self.resources.catalogues.clone());
        let inputs = self.shard.inspect_with_views(move |state| {
            state.load(blobs.as_ref()).map_err(retry)?;
            let now = time.now.max(state.stamp());
            Ok(Vec::from_iter(calls.into_iter().map(|(calls, headroom)| {
                let customer = &calls[0].customer;
                let screening = state.screen(customer, (&calls, headroom), now)?;
                let view = screening.covered_cycles().is_none().then(|| state.view_of(slot_of(customer.as_str())));
                Ok((screening, now, view.map(Box::new)))
            })))
        });
        inputs.await.map_err(retry)?
    }

    /// Stores the rounds, answers their calls and starts the next ones.
    async fn commit(&self, mut decided: Vec<(Round, Proposal)>) {
        let (mut commands, mut positions) = (Vec::new(), Vec::new());
        for (position, (_, proposal)) in decided.iter_mut().enumerate() {
            let Some(mut change) = proposal.as_mut().ok().and_then(|result| result.change.take()) else { continue };
            if let (Some(InjectedBug::NumberIgnored), HoldAction::Authorize { number, .. }) =
                (self.resources.injected_bug, &mut change.action)
            {
                *number = None;
            }
            commands.push(Command::ChangeHolds(Box::new(change)));
            positions.push(position);
        }
        if !commands.is_empty() {
            let outcomes = match self.shard.command(&commands).await {
                Ok((outcomes, _)) => outcomes,
                Err(error) => vec![CommandOutcome::Refused(retry(error)); commands.len()],
            };
            positions.into_iter().zip(outcomes).for_each(|(at, outcome)| self.confirm(&mut decided[at].1, outcome));
        }

        let mut customers = Vec::with_capacity(decided.len());
        for (mut round, proposal) in decided {
            let mut decisions = proposal.map(|result| result.decisions.into_iter());
            for (call, sender) in round.calls.iter().zip(round.senders.drain(..)) {
                let decision = match &mut decisions {
                    Ok(decisions) => decisions.next().expect("each call has a decision"),
                    Err(refusal) => Err(refusal.clone()),
                };
                drop(sender.send(decision.map(|decision| replies::reply(call, decision))));
            }
            round.is_over = true;
            customers.push(round.key.clone());
        }
        self.start(customers);
    }

    /// If the change fails, so do the round's denials, because they may be due to its approvals.
    fn confirm(&self, proposal: &mut Proposal, outcome: CommandOutcome) {
        match (&mut *proposal, outcome) {
            (_, CommandOutcome::Refused(refusal)) => *proposal = Err(refusal),
            (Ok(result), CommandOutcome::Done(Done::Authorized(rejected))) if !result.counted.is_empty() => {
                let (counts, accepted) = (&self.resources.counts, result.counted.len() - rejected.len());
                counts.records.inc_by(result.counted.len() as u64);
                counts.add_verdicts(&Verdict::Accepted { late: false }, accepted as u64);
                for (record, refusal) in rejected {
                    result.counted[record as usize]
                        .iter()
                        .for_each(|call| result.decisions[*call] = Err(refusal.clone()));
                }
            }
            _ => {}
        }
    }
}

async fn propose(resources: Arc<Resources>, calls: Arc<[AuthorizationCall]>, input: Input) -> Proposal {
    let (mut screening, now, view) = input?;
    if !screening.search.probes.is_empty() {
        let findings = id_search::search(&resources, &screening.search).boxed().await.map_err(retry)?;
        screening.add_findings(&findings);
    }
    match view {
        Some(view) => rate(&resources, (calls, screening), (view, now)).boxed().await,
        None => decide((&calls, &screening), (screening.covered_cycles().unwrap_or_default(), now), &replies::left),
    }
}

async fn rate(
    resources: &Arc<Resources>,
    (calls, screening): (Arc<[AuthorizationCall]>, ScreenedRound),
    (mut view, now): (Box<View>, Timestamp),
) -> Proposal {
    let root = calls[0].customer.clone();
    view.stamp = now;
    view.expand(&root)?;
    let cycles = view.authorizing_cycles(&root, now)?;
    // The view is dropped here, so that the slot's next write copies nothing.
    let sources = sources::with_holds(resources, (&view.into(), &root), &cycles, now).await?;

    let workers = workers::for_size(resources.workers.as_ref(), sources.iter().map(Source::size).sum());
    let cycles = Vec::from_iter(sources.into_iter().map(|source| (source.fold, source.earlier)));
    let decided = workers::run(workers, move || decide((&calls, &screening), (&cycles, now), &replies::left));
    let mut result = decided.await.map_err(retry)??;
    result.headroom.take().into_iter().for_each(|headroom| resources.headrooms.insert(root.clone(), headroom));
    Ok(result)
}

//! The loop behind payments, collections, webhooks and watches. For each shard that this node leads it asks what is due
//! and starts a task for it, so a slow provider or receiver holds up neither a shard nor anything else here. It keeps
//! nothing that the next leader would miss.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use reckoner_core::base::id::{ShardId, Slot};
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::{MINUTE, Timestamp};
use reckoner_ledger::action::SlotAction;
use reckoner_ledger::ledger::PaymentId;
use reckoner_ledger::notify::mail::MAIL_LANE;
use reckoner_raft::error::Error;
use reckoner_runtime::test_clock::TimedLoop;
use reckoner_sdk::task;
use reckoner_shard::machine::command::{CommandOutcome, Done};
use reckoner_shard::machine::receivables::books_query::{BooksQuestion, WatchedSlot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::errands::OpenErrands;
use super::watcher::{self, LimitWatch, MoneyWatch};
use super::webhooks::FailureStreak;
use super::{errands, mail_delivery, provider_book, revenue, seller_totals, webhooks};
use crate::background::reconciler::{Reconcile, Wake};
use crate::metadata::commerce::{CommerceChange, EndpointStatus};
use crate::replica::payment_recall;
use crate::replica::shard::Shard;
use crate::routing::books;
use crate::routing::context::Context;

/// Slots whose looks share an entry.
const LOOKS_MAX: usize = 8;

/// Lanes of one endpoint and shard at once. An endpoint that hangs so leaves the others theirs.
const LANES_MAX: usize = 8;

/// Slots of one shard that send email at once.
const MAIL_LANES_MAX: usize = 2;

/// How often the revenue of new bills is added to the stored totals.
const REVENUE_INTERVAL: i64 = MINUTE;

/// How often the totals that a seller could not take are sent again.
const TOTALS_RETRY: Duration = Duration::from_secs(5);

/// A look visits every slot, so the next one waits four times as long as it took, within these bounds. Whoever woke it
/// ends meanwhile, and others join in.
const LOOK_PAUSES: (Duration, Duration) = (Duration::from_millis(2), Duration::from_millis(25));

/// Work that has found nothing to do is not started again for so long.
const IDLE_PAUSE: Duration = Duration::from_millis(100);

/// A slot whose look has met an error of the program is left alone for so long.
const BROKEN_PAUSE: Duration = Duration::from_secs(3_600);

pub struct Bookkeeper {
    context: Arc<Context>,
    shards: BTreeMap<ShardId, ShardWork>,
    book: Job,
    /// Turns email on, for the events since this loop began.
    mail_start: (Job, Timestamp),
    /// Before the next look.
    pause: Duration,
}

/// What runs for one shard.
#[derive(Default)]
struct ShardWork {
    looks: Job,
    /// Each with the payments that it has not brought further yet.
    errands: Vec<(Job, OpenErrands)>,
    restores: Job,
    recalls: Job,
    /// With the time of the last round that had the rejected totals too.
    totals: (Job, Option<Instant>),
    /// With the time of the last round, or of the first look.
    revenue: (Job, Option<Timestamp>),
    lanes: BTreeMap<(Slot, u64), Job>,
    streaks: BTreeMap<u64, Arc<FailureStreak>>,
    limits: (Job, Arc<Mutex<LimitWatch>>),
    budgets: (Job, Arc<Mutex<MoneyWatch>>),
    broken: Arc<Mutex<BTreeMap<Slot, Instant>>>,
    first: u16,
}

/// One task at a time, which ends with its owner.
#[derive(Default)]
struct Job(Option<JoinHandle<()>>);

impl Job {
    fn is_idle(&self) -> bool {
        self.0.as_ref().is_none_or(JoinHandle::is_finished)
    }

    fn of(
        context: &Context,
        what: &'static str,
        work: impl Future<Output = Result<bool, String>> + Send + 'static,
    ) -> Job {
        let mut job = Job::default();
        job.start(context, what, work);
        job
    }

    /// Runs work that answers whether it has done anything. After that there may be more; a failure is a pause.
    fn start<E: std::fmt::Display + Send>(
        &mut self,
        context: &Context,
        what: &'static str,
        work: impl Future<Output = Result<bool, E>> + Send + 'static,
    ) {
        let wake = context.books_wake.clone();
        self.0 = Some(task::spawn(async move {
            match work.await {
                Ok(true) => wake.notify_one(),
                Ok(false) => sleep(IDLE_PAUSE).await,
                Err(error) => {
                    tracing::info!(%error, "{what} failed; retrying");
                    sleep(Duration::from_secs(1)).await;
                }
            }
        }));
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        self.0.iter().for_each(JoinHandle::abort);
    }
}

impl Reconcile for Bookkeeper {
    type Arguments = Arc<Context>;

    fn begin(context: Arc<Context>) -> (Self, Wake) {
        let wake = Wake { asked: context.books_wake.clone(), tables: None };
        let mail_start = (Job::default(), context.clock.now());
        (Self { context, shards: BTreeMap::new(), book: Job::default(), mail_start, pause: LOOK_PAUSES.0 }, wake)
    }

    async fn look(&mut self) -> Duration {
        sleep(self.pause).await;
        let (context, begun) = (&self.context, Instant::now());
        let (state, interval) = (context.meta.state(), Duration::from_millis(context.config.cycle_interval_ms));
        if state.cluster() != Some(context.cluster) {
            return interval;
        }
        if context.provider.is_some() && context.meta.leads() && !state.commerce().is_held && self.book.is_idle() {
            self.book.start(
                context,
                "reading provider notifications",
                provider_book::follow(context.clone(), interval),
            );
        }

        if context.mailer.is_some() && state.commerce().mail_since.is_none() && self.mail_start.0.is_idle() {
            self.mail_start.0.start(context, "turning email on", start_mail(context.clone(), self.mail_start.1));
        }

        let led: Vec<Shard> =
            context.shards.all().into_iter().filter(|own| own.leads() && own.has_begun() && own.is_served()).collect();
        self.shards.retain(|id, _| led.iter().any(|shard| shard.id() == *id));
        led.iter().for_each(|shard| _ = self.shards.entry(shard.id()).or_default());
        let looks = self.shards.values_mut().zip(&led).map(|(work, shard)| async move {
            let round = context.test_clock.as_ref().map(|clock| (clock.round(), work.has_jobs()));
            let has_work = work.look(context, shard).await;
            if let Some((clock, (round, had_jobs))) = context.test_clock.as_ref().zip(round) {
                let is_idle =
                    has_work == Some(false) && !had_jobs && !work.has_jobs() && !work.limits.1.lock().is_behind();
                clock.report(round, (shard.id(), TimedLoop::Collection), is_idle);
            }
        });
        join_all(looks).await;
        self.pause = (4 * begun.elapsed()).clamp(LOOK_PAUSES.0, LOOK_PAUSES.1);
        interval
    }
}

impl ShardWork {
    /// Whether a job is running, other than those that follow limits and add up revenue all the time.
    fn has_jobs(&self) -> bool {
        let jobs = [&self.looks, &self.restores, &self.recalls, &self.totals.0, &self.budgets.0].into_iter();
        !jobs.chain(self.errands.iter().map(|(job, _)| job)).chain(self.lanes.values()).all(Job::is_idle)
    }

    /// Starts the work that is due, and returns whether there was any. Nothing starts while clocks are in doubt.
    async fn look(&mut self, context: &Arc<Context>, shard: &Shard) -> Option<bool> {
        let time = shard.reading().filter(|time| time.is_trusted)?;
        let (state, now) = (context.meta.state(), time.now);
        let commerce = state.commerce();

        self.lanes.retain(|_, job| !job.is_idle());
        self.streaks.retain(|id, _| commerce.endpoints.values().any(|own| own.id == *id));
        let most = |id: u64| if self.streaks.get(&id).is_some_and(|own| own.is_down()) { 1 } else { LANES_MAX };
        let room = |id: u64| most(id).saturating_sub(self.lanes.keys().filter(|lane| lane.1 == id).count());
        let endpoints = commerce.endpoints.values().filter(|own| own.status == EndpointStatus::On && !commerce.is_held);
        let is_held = commerce.is_held || commerce.book_awaited.is_some();

        // A few calls that hang keep no other payment waiting.
        self.errands.retain(|(job, _)| !job.is_idle());
        let running: BTreeSet<PaymentId> = self.errands.iter().flat_map(|(_, open)| open.lock().clone()).collect();
        let may_pay = context.provider.is_some() && !is_held && running.len() < errands::CALLS_MAX;

        // After a restore, reminders wait until the provider's payments are back.
        let is_reconciled = !commerce.is_held && (context.provider.is_none() || commerce.book_awaited.is_none());
        let may_mail = context.mailer.is_some() && commerce.mail_since.is_some() && is_reconciled;
        let mail_lanes = self.lanes.keys().filter(|lane| lane.1 == MAIL_LANE).count();
        let mail_room = if may_mail { MAIL_LANES_MAX.saturating_sub(mail_lanes) } else { 0 };
        let restored_at = commerce.restores.last().copied();
        let with_rejected = self.totals.0.is_idle() && self.totals.1.is_none_or(|at| at.elapsed() >= TOTALS_RETRY);
        let question = BooksQuestion {
            errands: if may_pay { books::ENTRY_COMMANDS } else { 0 },
            running,
            restored_at,
            endpoints: endpoints
                .map(|own| (own.id, own.changed_at, room(own.id)))
                .chain([(MAIL_LANE, Timestamp(0), mail_room)])
                .collect(),
            busy: self.lanes.keys().copied().collect(),
            first: self.first,
            totals: self.totals.0.is_idle().then_some(with_rejected),
        };
        self.first = self.first.wrapping_add(61);
        let mut due = shard.inspect(move |state| state.books_due(now, &question)).await.ok()?;

        due.looks.retain(|slot| self.broken.lock().get(slot).is_none_or(|since| since.elapsed() > BROKEN_PAUSE));
        due.looks.truncate(LOOKS_MAX);
        let has_work = !(due.looks.is_empty() && due.errands.is_empty() && due.lanes.is_empty());
        if !due.looks.is_empty() && self.looks.is_idle() {
            self.looks.start(
                context,
                "scheduling collections",
                looks(context.clone(), shard.clone(), due.looks, self.broken.clone()),
            );
        }
        if !due.errands.is_empty() {
            let (mut job, open) = (Job::default(), OpenErrands::default());
            open.lock().extend(due.errands.iter().map(|own| own.payment.id));
            job.start(
                context,
                "running payment attempts",
                errands::run(context.clone(), shard.clone(), due.errands, open.clone()),
            );
            self.errands.push((job, open));
        }
        if let Some(at) = restored_at.filter(|_| !due.restores.is_empty() && self.restores.is_idle()) {
            self.restores.start(
                context,
                "publishing restore events",
                tell_restore(context.clone(), shard.clone(), due.restores, at),
            );
        }
        if !due.totals.is_empty() {
            self.totals.1 = if with_rejected { Some(Instant::now()) } else { self.totals.1 };
            let carry = seller_totals::carry(context.clone(), std::mem::take(&mut due.totals), restored_at);
            self.totals.0.start(context, "crediting sellers", carry);
        }
        if !due.recalls.is_empty() && self.recalls.is_idle() {
            let (own, shard) = (context.clone(), shard.clone());
            self.recalls.start(context, "loading archived payments", async move {
                payment_recall::of_payers(&own, &shard, due.recalls).await
            });
        }
        let mail = due.lanes.extract_if(.., |lane| lane.1 == MAIL_LANE).map(|lane| lane.0);
        let mut mail: Vec<Slot> = due.mail_retries.into_iter().chain(mail).collect();
        mail.retain(|slot| !self.lanes.contains_key(&(*slot, MAIL_LANE)));
        for slot in mail.into_iter().take(mail_room) {
            let turn = mail_delivery::turn(context.clone(), shard.clone(), slot);
            self.lanes.entry((slot, MAIL_LANE)).or_insert_with(|| Job::of(context, "sending email", turn));
        }
        for (slot, endpoint, feed) in due.lanes {
            let streak = self.streaks.entry(endpoint).or_default().clone();
            let turn = webhooks::turn(context.clone(), shard.clone(), (slot, feed), (endpoint, streak));
            self.lanes.entry((slot, endpoint)).or_default().start(context, "delivering webhooks", turn);
        }

        self.watch(context, shard, &due.watched, now);

        let (job, last) = &mut self.revenue;
        if job.is_idle() && (now.0 - last.get_or_insert(now).0).abs() >= REVENUE_INTERVAL {
            *last = Some(now);
            job.start(context, "adding up revenue", revenue::store_totals(context.clone(), shard.clone()));
        }
        Some(has_work)
    }

    fn watch(&mut self, context: &Arc<Context>, shard: &Shard, watched: &[WatchedSlot], now: Timestamp) {
        let (job, memory) = &mut self.limits;
        memory.lock().slots = watched.iter().filter(|own| own.has_limits).copied().collect();
        if job.is_idle() && watched.iter().any(|own| own.has_limits) {
            job.start(
                context,
                "checking usage limits",
                watcher::follow_limits(context.clone(), shard.clone(), memory.clone()),
            );
        }

        // A test node checks budgets and balances without a pause, so that advancing its clock delivers their alerts.
        let turn = if context.test_clock.is_some() { 0 } else { context.config.cycle_interval_ms };
        let ((job, memory), turn) = (&mut self.budgets, Duration::from_millis(turn));
        let slots = if job.is_idle() { memory.lock().due(watched, turn, now) } else { Vec::new() };
        if !slots.is_empty() {
            let look = watcher::look_at_money(context.clone(), shard.clone(), memory.clone(), slots);
            job.start(context, "evaluating alert rules", look);
        }
    }
}

async fn start_mail(context: Arc<Context>, since: Timestamp) -> Result<bool, String> {
    provider_book::change_tables(&context, &CommerceChange::StartMail(since)).await.map_err(|error| error.words().1)
}

async fn tell_restore(context: Arc<Context>, shard: Shard, slots: Vec<Slot>, at: Timestamp) -> Result<bool, Error> {
    let command = |slot| books::command(&context, (slot, SlotAction::Restored { at }));
    let commands: Vec<_> = slots.into_iter().take(books::ENTRY_COMMANDS).map(command).collect();
    Ok(shard.command(&commands).await?.0.contains(&CommandOutcome::Done(Done::Changed)))
}

async fn looks(
    context: Arc<Context>,
    shard: Shard,
    slots: Vec<Slot>,
    broken: Arc<Mutex<BTreeMap<Slot, Instant>>>,
) -> Result<bool, Error> {
    let commands: Vec<_> = slots.iter().map(|slot| books::command(&context, (*slot, SlotAction::Look))).collect();
    let (outcomes, _) = shard.command(&commands).await?;
    for (slot, outcome) in slots.into_iter().zip(&outcomes) {
        if matches!(outcome, CommandOutcome::Refused(refusal) if refusal.reason == Reason::HierarchyHalted) {
            broken.lock().insert(slot, Instant::now());
        }
    }
    Ok(outcomes.contains(&CommandOutcome::Done(Done::Changed)))
}
